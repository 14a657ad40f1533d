/* The top of the Now page: key figures and the next decision. */

import { count } from "./clock.js";
import { el, fill, id, shown } from "./dom.js";
import { soonestFirst } from "./seats.js";
import { isComplete, showStatus } from "./status.js";
import { actionLabel, counted, ruleWords, turnAddress } from "./wording.js";

const next = { line: null, countdown: el("span"), words: el("span") };

/** Show in `box` how all stands. */
export function showSummary(box, now) {
  const waiting = waitedFor(now);
  next.line ??= el("p", {}, "Next decision ", next.countdown, ": ", next.words);
  if (showStatus(box, now, `${waiting}${whole(now)}`, waiting)) box.append(next.line);
  showNext(now);
}

/** Who is waited for, "" where that is not known. */
function waitedFor(now) {
  const waiting = now.seats.length + (now.seats_left_out ?? 0);
  if (waiting) return `${counted(waiting, "player")} waited for. `;
  return isComplete(now) ? "Nobody waits. " : "";
}

const sum = (numbers) => numbers.reduce((whole, one) => whole + one, 0);

function whole({ states, workers }) {
  const seats = sum(Object.values(states));
  const open = seats - (states.idle ?? 0);
  const told = workers === null ? "workers not counted yet" : counted(workers, "worker");
  return `${counted(open, "open turn")} at ${counted(seats, "known seat")}, ${told}.`;
}

function showNext({ seats, workers }) {
  const [soonest] = soonestFirst(seats.filter((seat) => seat.next));
  next.line.hidden = !soonest || workers === 0; // without a worker nothing is decided then
  if (next.line.hidden) return;
  count(next.countdown, soonest.next.at, "", "in ");
  const { action, rule } = soonest.next;
  const written = JSON.stringify([soonest.table_id, soonest.seat, soonest.turn_id, soonest.next]);
  if (next.words.written === written) return;
  next.words.written = written;
  fill(
    next.words,
    el("strong", {}, actionLabel(action)),
    ", ",
    ruleWords(rule) ?? shown(rule),
    ", at table ",
    el("a", { href: turnAddress(soonest.table_id, soonest.turn_id) }, id(soonest.table_id)),
    `, seat ${soonest.seat}.`,
  );
}
