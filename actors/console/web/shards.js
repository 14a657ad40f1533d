/* The shards: whose they are, how far each is behind, and under each what is wrong with it. */

import { el, fill, keep, shown } from "./dom.js";
import { isComplete } from "./status.js";
import { counted, lasting, timeOfDay } from "./wording.js";

const COLUMNS = ["Shard", "Worker", "Since", "Backlog", "Lag", "Slots"];

/** Show the shards in `place`, those with a problem first. */
export function showShards(place, now) {
  if (!place.body) {
    place.told = el("p");
    place.body = el("tbody");
    const head = el(
      "tr",
      {},
      COLUMNS.map((text) => el("th", { scope: "col" }, text)),
    );
    const table = el(
      "table",
      { class: "cards dense" },
      el("caption", { class: "unseen" }, "Shards, under each its problems"),
      el("thead", {}, head),
      place.body,
    );
    fill(place, place.told, el("div", { class: "fits" }, table));
  }
  const shards = now.shards.map((shard) => ({
    ...shard,
    told: shard.problem === null ? [] : [shard.problem],
    isServed: now.cut_off || now.workers !== 0,
    // Nobody is behind for being seen as it was before.
    lag_seconds: now.cut_off ? null : shard.lag_seconds,
  }));
  const text = summary(now, shards);
  if (place.told.textContent !== text) place.told.textContent = text;
  const rows = shards
    .sort(worstFirst)
    .flatMap((shard) => [
      { key: `${shard.shard}`, shard },
      ...shard.told.map((told, n) => ({ key: `${shard.shard} ${n}`, told })),
    ]);
  keep(
    place.body,
    rows,
    ({ key }) => key,
    ({ shard }) => (shard ? row() : problemRow()),
  );
}

const isBad = (shard) => shard.told.length > 0;
const worstFirst = (one, other) => isBad(other) - isBad(one) || one.shard - other.shard;

function summary(now, shards) {
  const bad = shards.filter(isBad).length;
  const backlog = shards.reduce((sum, shard) => sum + (shard.backlog ?? 0), 0);
  const workers =
    now.workers === null
      ? ", workers not counted yet"
      : now.workers
        ? ` with ${counted(now.workers, "worker")}`
        : " and no worker";
  const told = `${counted(shards.length, "shard")}${workers}, ${counted(backlog, "message")} not yet read`;
  if (now.workers === 0 && !now.cut_off) return `${told}; none at work.`;
  if (bad) return `${told}; ${counted(bad, "shard")} with a problem.`;
  return isComplete(now) ? `${told}; all at work.` : `${told}.`;
}

function workerOf(shard) {
  if (shard.owner === null) return "nobody";
  return isBad(shard) || !shard.isServed ? `was ${shown(shard.owner)}` : shown(shard.owner);
}

function row() {
  const cells = COLUMNS.map((text, place) =>
    el(
      place ? "td" : "th",
      place ? { "data-column": text } : { scope: "row", "data-column": text },
    ),
  );
  const node = el("tr", {}, cells);
  function update({ shard }) {
    const texts = [
      shard.shard,
      workerOf(shard),
      timeOfDay(shard.since),
      shard.backlog ?? "?",
      shard.lag_seconds === null ? "?" : lasting(shard.lag_seconds * 1000),
      shard.slots ?? "",
    ];
    texts.forEach((text, place) => {
      if (cells[place].textContent !== String(text)) cells[place].textContent = text;
    });
    node.className = isBad(shard) || !shard.isServed ? "is-bad" : "";
  }
  return { node, update };
}

/** A row of its own: a long text makes no column narrow. */
function problemRow() {
  const text = el("td", { colspan: COLUMNS.length, class: "whole", "data-column": "Problem" });
  const node = el("tr", { class: "is-bad" }, text);
  function update({ told }) {
    const written = shown(told);
    if (text.textContent !== written) text.textContent = written;
  }
  return { node, update };
}
