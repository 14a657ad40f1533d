/* Countdowns to deadlines. They follow the server's clock, because the browser's may be wrong. */

import { el, setText } from "./dom.js";
import { LATE_MS } from "./format.js";

const MAX_CLOCK_SAMPLES = 20;
const TICK_MS = 100;
const URGENT_MS = 3000;

const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");
const clockOffsets = [];
let lastUpdateTime = null;
let isStale = false;
let timer = null;

/** Record a timestamp that the server has just sent. */
export function syncClock(timestamp) {
  lastUpdateTime = Date.parse(timestamp);
  clockOffsets.push(lastUpdateTime - performance.now());
  if (clockOffsets.length > MAX_CLOCK_SAMPLES) clockOffsets.shift();
}

/** While the data is stale, a past deadline is shown as "unknown" instead of "late". */
export function setStale(value) {
  isStale = value;
}

/** Render a countdown to an RFC 3339 timestamp. It keeps running while it is on the page. */
export function renderCountdown(deadline) {
  const element = el("span", { "data-deadline": deadline });
  refresh(element);
  timer ??= setInterval(
    () => document.querySelectorAll("[data-deadline]").forEach(refresh),
    TICK_MS,
  );
  return element;
}

function estimateServerTime() {
  // The largest offset belongs to the sample with the least network delay.
  return clockOffsets.length > 0 ? performance.now() + Math.max(...clockOffsets) : Date.now();
}

function refresh(element) {
  const [text, className] = describe(Date.parse(element.dataset.deadline));
  setText(element, text);
  if (element.className !== className) element.className = className;
}

function describe(deadline) {
  const now = estimateServerTime();
  const remainingMs = deadline - now;
  // Judge lateness as of the last update, and not as of now. The service may have decided on time
  // since that update.
  const isLate = (lastUpdateTime ?? now) - deadline > LATE_MS;
  if (isStale && remainingMs < 0) return ["unknown", "countdown muted"];
  if (isLate) return [`${formatCountdown(-remainingMs)} late`, "countdown late"];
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
