/* Interruptions of the last hour: who is called comes after them, when all is well again. */

import { el, fill, shown } from "./dom.js";
import { counted, grouped, lasting, timeOfDay } from "./wording.js";

/** List them in `place`, the latest first. */
export function showInterruptions(place, { interruptions, shards, reading }) {
  const written = JSON.stringify([interruptions, shards.length, reading.length > 0]);
  if (place.written === written) return;
  place.written = written;
  if (!interruptions.length) {
    fill(place, el("p", { class: "none" }, reading.length ? "Not read yet." : "None."));
    return;
  }
  fill(
    place,
    el(
      "ul",
      { class: "storms" },
      interruptions.map((one) => el("li", {}, words(one, shards.length))),
    ),
  );
}

function words(one, all) {
  const { from, until, seconds, shards, moved, tables, tables_left_out: more } = one;
  const whole = shards.length === all;
  const where = whole
    ? "all shards"
    : `${shards.length === 1 ? "shard" : "the shards"} ${shards.join(", ")}`;
  const names = tables.map((table, n) => [n ? ", " : "", el("bdi", { class: "id" }, shown(table))]);
  return [
    el("strong", {}, `${timeOfDay(from)} to ${timeOfDay(until)}`),
    ` (${lasting(1000 * seconds)}), ${where}. `,
    moved
      ? [
          `${counted(moved, "deadline")} within it moved to ${timeOfDay(until)}, at the ${tables.length === 1 && !more ? "table" : "tables"} `,
          names,
          more ? ` and ${grouped(more)} more` : "",
          ".",
        ]
      : "No deadline lay within it, as far as was read.",
  ];
}
