/* Countdowns to deadlines. They follow the server's clock, because the browser's may be wrong. */

import { el, setText } from "./dom.js";
import { LATE_MS, MAX_LAG_SECONDS } from "./format.js";

const MAX_CLOCK_SAMPLES = 20;
const TICK_MS = 100;
const URGENT_MS = 3000;

const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");
const clockOffsets = [];
let timer = null;

/** Record a timestamp that the server has just sent. Call this before rendering a countdown. */
export function syncClock(timestamp) {
  clockOffsets.push(Date.parse(timestamp) - performance.now());
  if (clockOffsets.length > MAX_CLOCK_SAMPLES) clockOffsets.shift();
}

/** Render a countdown to a deadline that a seat had at the time `asOf`. Both are RFC 3339
    timestamps. The countdown keeps running while it is on the page. */
export function renderCountdown(deadline, asOf) {
  const element = el("span", { "data-deadline": deadline, "data-as-of": asOf });
  refresh(element);
  timer ??= setInterval(
    () => document.querySelectorAll("[data-deadline]").forEach(refresh),
    TICK_MS,
  );
  return element;
}

function estimateServerTime() {
  // The largest offset belongs to the sample with the least network delay.
  return performance.now() + Math.max(...clockOffsets);
}

function refresh(element) {
  const { deadline, asOf } = element.dataset;
  const [text, className] = describe(Date.parse(deadline), Date.parse(asOf));
  setText(element, text);
  if (element.className !== className) element.className = className;
}

function describe(deadline, asOf) {
  const now = estimateServerTime();
  const remainingMs = deadline - now;
  // Whether the network, the broker or the worker has failed, the player may have acted since, or
  // an outage may have moved the deadline.
  const isCurrent = now - asOf <= 1000 * MAX_LAG_SECONDS;
  if (!isCurrent) return ["unknown", "countdown muted"];
  // Judge lateness as of the seat's data, and not as of now. The service may have decided on time
  // since then.
  const lateMs = asOf - deadline;
  if (lateMs > LATE_MS) return [`${formatCountdown(lateMs)} late`, "countdown late"];
  const className = remainingMs < URGENT_MS ? "countdown urgent" : "countdown";
  return [formatCountdown(Math.max(0, remainingMs)), className];
}

/** Format milliseconds as "01:05.3", rounded up so that zero means expired. */
function formatCountdown(ms) {
  const tenths = Math.ceil(ms / 100);
  const minutes = String(Math.floor(tenths / 600)).padStart(2, "0");
  const seconds = String(Math.floor(tenths / 10) % 60).padStart(2, "0");
  return reducedMotion.matches ? `${minutes}:${seconds}` : `${minutes}:${seconds}.${tenths % 10}`;
}
