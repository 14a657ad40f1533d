/* The Now page: waiting players, decisions, shards, outages and storms. */

import { byId, el, fill, say, shown } from "./dom.js";
import { showFault } from "./api.js";
import { showInterruptions } from "./interruptions.js";
import { listen } from "./live.js";
import { showDecisions } from "./minutes.js";
import { me, showLetterCount } from "./page.js";
import { showSeats } from "./seats.js";
import { showShards } from "./shards.js";
import { isComplete } from "./status.js";
import { showStorms } from "./storms.js";
import { showSummary } from "./summary.js";
import { COLUMNS, STATES, counted, stateChip, stateLabel, timeOfDay } from "./wording.js";

const HIDES_NOTHING = 200;

function show(now) {
  showSummary(byId("summary"), now);
  showLetterCount(now.letters);
  const waiting = now.seats.length + (now.seats_left_out ?? 0);
  const caption = `${counted(waiting, "seat")}, soonest decision first`;
  showSeats(
    byId("seats"),
    now.seats,
    caption,
    isComplete(now) ? "Nobody." : "Nobody that this console knows of.",
  );
  showLeftOut(now.seats_left_out ?? 0);
  showRules(now.seats);
  showStates(now.states);
  const { since, is_whole: isWhole } = now.decisions;
  say(
    byId("decisions-title"),
    isWhole || !since
      ? "Decisions of the last hour"
      : `Decisions since ${timeOfDay(since).slice(0, 5)}`,
  );
  showDecisions(byId("decisions"), now.decisions, now.recent, now.reading.length > 0);
  showShards(byId("shards"), now);
  showInterruptions(byId("interruptions"), now);
  showStorms(byId("storms"), now);
}

function showLeftOut(number) {
  const place = byId("seats");
  place.more ??= el("p", { class: "hint" });
  place.more.textContent = number
    ? `${number} more are left out: the ${HIDES_NOTHING} with the soonest deadlines are shown.`
    : "";
  if (number) place.append(place.more);
  else place.more.remove();
}

/** The full sentences of the rules that the table names, once each. */
function showRules(seats) {
  const place = byId("rules");
  const rules = new Map(
    seats
      .filter((seat) => seat.next)
      .map(({ next }) => [JSON.stringify([next.rule, next.whose]), next]),
  );
  const written = JSON.stringify([...rules.keys()].sort());
  place.rules ??= el(
    "details",
    {},
    el("summary", {}, "The rules named here, as the player is told"),
    el("dl", { class: "glossary" }),
  );
  if (rules.size && !place.rules.isConnected) place.append(place.rules);
  if (!rules.size) place.rules.remove();
  if (place.rules.written !== written) {
    place.rules.written = written;
    const told = [...rules.values()].map(({ rule, sentence, whose }) => [
      el("dt", { class: "id" }, shown(rule)),
      el(
        "dd",
        {},
        shown(sentence),
        el("span", { class: "soft" }, ` (${shown(whose)})`),
      ),
    ]);
    fill(place.rules.lastChild, told);
  }
}

function showStates(states) {
  const place = byId("states");
  if (!place.numbers) {
    place.numbers = new Map();
    const tiles = Object.keys(states).map((state) => {
      const number = el("dd");
      place.numbers.set(state, number);
      return el("div", {}, el("dt", {}, stateChip(state)), number);
    });
    fill(place, tiles);
  }
  for (const [state, number] of place.numbers) {
    const text = String(states[state] ?? 0);
    if (number.textContent !== text) number.textContent = text;
  }
}

function showGlossary() {
  const words = Object.entries(STATES).map(([state, { means }]) => [
    el("dt", {}, stateLabel(state)),
    el("dd", {}, means),
  ]);
  words.push(
    ...Object.entries(COLUMNS).map(([name, means]) => [el("dt", {}, name), el("dd", {}, means)]),
  );
  fill(byId("glossary"), words);
}

showGlossary();
me();
listen("/api/live", {
  now(data) {
    try {
      show(data);
    } catch (fault) {
      showFault(fault);
    }
  },
});
