/* What a turn's record tells, as it is drawn and listed: spans and points in milliseconds since the
   turn's start. */

const PART_BEFORE = 0.3;
const LEAST_AFTER = 5000;
const PART_AFTER = 0.25;
const PART_BEYOND = 0.02;

const HOLDS = /^(storm-hold-at-turn-end:|storm-hold-in-grace$)/;

/** Read the data of a record; `whose` says on what its decision rests. */
export function storyOf({ entries }, whose = "", isPublished = false) {
  const start = startOf(entries);
  const since = (stamp) =>
    stamp === null || stamp === undefined ? null : Date.parse(stamp) - start;
  const numbered = entries.map((entry, place) => ({ ...entry, number: place + 1 }));
  const of = (what) => numbered.filter((entry) => entry.what === what);
  const changes = of("change").map((one) => ({
    ...one,
    at: since(one.at),
    until: since(one.until),
  }));
  const words = of("input").map((one) => ({
    ...one,
    said: since(one.time),
    arrived: since(one.arrival),
  }));
  const decision =
    of("decision").map((one) => ({
      ...one,
      at: since(one.deadline),
      noticed: since(one.noticed),
    }))[0] ?? null;
  const moved = of("interruption").map((one) => ({
    from: since(one.start) ?? since(one.at),
    to: since(one.end) ?? since(one.at),
  }));
  const range = rangeOf(words, changes, decision, moved);
  return {
    whose,
    isPublished,
    // A storm holds what would be decided: the state stays, and its end moves.
    holds: changes
      .filter((one) => HOLDS.test(one.line ?? "") && one.until !== null)
      .map((one) => ({ from: one.at, to: Math.min(one.until, range[1]), number: one.number })),
    start,
    since,
    numbered,
    words,
    changes,
    decision,
    moved,
    range,
    bands: bandsOf(changes, range[1]),
    presence: presenceOf(numbered, since, range[1]),
    deadlines: changes.filter((one) => one.until !== null),
    states: [...new Set(changes.flatMap((one) => [one.from, one.to]))],
  };
}

/** When an entry counts: a word from its arrival, the rest from its own instant. */
export const instantOf = (entry) => entry.arrival ?? entry.at ?? entry.deadline ?? null;

function startOf(entries) {
  const first = entries.find((entry) => entry.what === "input");
  if (first) return Date.parse(first.type === "turn.started" ? first.reference : first.arrival);
  return Date.parse(instantOf(entries[0] ?? {}) ?? 0) || 0;
}

/** Words long before and after would make all that counts too small: they are drawn at the edge. */
function rangeOf(words, changes, decision, moved) {
  const points = [
    0,
    ...changes.map((one) => one.at),
    ...(decision ? [decision.at, decision.noticed] : []),
    ...moved.flatMap((one) => [one.from, one.to]),
  ];
  const closing = changes.findLast((one) => one.to === "idle");
  const inner = points.filter(
    (point) => !closing || point !== closing.at || closing.from !== "auto_action",
  );
  const core = Math.max(1000, ...inner);
  const all = [...points, ...words.flatMap((one) => [one.arrived, one.said ?? one.arrived])];
  const from = Math.max(Math.min(...all), -PART_BEFORE * core);
  const to = Math.min(Math.max(...all), core + Math.max(LEAST_AFTER, PART_AFTER * core));
  return [from, Math.max(to, core) + PART_BEYOND * (to - from)];
}

function bandsOf(changes, end) {
  const bands = [];
  changes.forEach((change, place) => {
    const to = changes[place + 1]?.at ?? end;
    const last = bands.at(-1);
    if (last?.state === change.to) last.to = to;
    else if (change.to !== "idle")
      bands.push({ state: change.to, from: change.at, to, number: change.number });
  });
  return bands;
}

function presenceOf(entries, since, end) {
  const bands = [];
  for (const entry of entries) {
    if (typeof entry.connected !== "boolean" || entry.what === "decision") continue;
    const last = bands.at(-1);
    const at = Math.max(0, since(instantOf(entry)));
    if (!last)
      bands.push({ connected: entry.connected, from: entry.what === "change" ? 0 : at, to: end });
    else if (entry.what === "input" && last.connected !== entry.connected) {
      last.to = at;
      bands.push({ connected: entry.connected, from: at, to: end });
    }
  }
  return bands.filter((band) => band.to >= band.from);
}
