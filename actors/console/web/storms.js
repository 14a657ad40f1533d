/* Storms: many players lost at once. Each shard tells of its own, over all gateways and behind one;
   what comes within a minute under one policy is told as one. */

import { el, fill, shown } from "./dom.js";
import { counted, grouped, timeOfDay } from "./wording.js";

const TOGETHER = 60_000; // milliseconds

/** Whether a storm holds decisions at an instant. */
const holds = ({ held_until: held }, at) =>
  Boolean(held) && Date.parse(held) > Date.parse(at);

/** Return {at, policy, held_until, lost, open_turns, shards, gateways} of each storm over the
    whole service, the latest first; numbers are those of the shards in which there was one. */
function incidents(storms) {
  const found = [];
  const order = [...storms].sort((one, other) => Date.parse(one.at) - Date.parse(other.at));
  for (const storm of order) {
    const one = found.findLast(
      ({ policy, last }) =>
        policy === storm.policy && Date.parse(storm.at) - Date.parse(last) <= TOGETHER,
    );
    if (one) Object.assign(one, { last: storm.at, parts: [...one.parts, storm] });
    else found.push({ policy: storm.policy, last: storm.at, parts: [storm] });
  }
  return found.map(summed).reverse();
}

function summed({ policy, parts }) {
  const shards = new Map();
  for (const part of parts) {
    const key = part.shard ?? null;
    // Those over all gateways hold those behind one of them.
    const before = shards.get(key);
    if (!before || part.open_turns >= before.open_turns) shards.set(key, part);
  }
  const sum = (name) => [...shards.values()].reduce((whole, one) => whole + one[name], 0);
  const ends = parts.map(({ held_until: held }) => held).filter(Boolean);
  return {
    at: parts[0].at,
    policy,
    held_until: ends.length ? ends.reduce((a, b) => (Date.parse(a) > Date.parse(b) ? a : b)) : null,
    lost: sum("lost"),
    open_turns: sum("open_turns"),
    shards: [...shards.keys()].sort((one, other) => one - other),
    gateways: [...new Set(parts.map(({ gateway }) => gateway).filter((one) => one !== null))],
  };
}

/** Show the storms in `place`, the latest first; `at` is the server's now. */
export function showStorms(place, { storms, at, reading, shards }) {
  const told = incidents(storms).map((storm) => ({ storm, isOn: holds(storm, at) }));
  const isReading = reading.length > 0;
  const written = JSON.stringify([told, isReading, shards.length]);
  if (place.written === written) return;
  place.written = written;
  if (!storms.length) {
    fill(place, el("p", { class: "none" }, isReading ? "Not read yet." : "None."));
    return;
  }
  fill(
    place,
    el(
      "ul",
      { class: "storms" },
      told.map((one) => el("li", {}, words(one, shards.length))),
    ),
  );
}

function words({ storm, isOn }, all) {
  const { at, policy, gateways, lost, open_turns: open, held_until: held, shards } = storm;
  const names = gateways.map((one, n) => [n ? ", " : "", el("bdi", { class: "id" }, shown(one))]);
  const where = gateways.length ? [", above all behind ", names] : "";
  const numbers = shards.filter((one) => one !== null);
  const which = numbers.length ? ` (${numbers.join(", ")})` : "";
  return [
    el("strong", {}, timeOfDay(at)),
    ` ${grouped(lost)} of ${counted(open, "player")} in open turns lost at once, in ${shards.length} of ${counted(all, "shard")}${which}`,
    where,
    ". ",
    held
      ? `Decisions by the policy ${shown(policy)} ${isOn ? "are" : "were"} held until ${timeOfDay(held)}.`
      : `The policy ${shown(policy)} holds nothing.`,
  ];
}
