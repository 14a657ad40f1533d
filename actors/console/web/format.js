/* Labels for states and rules, and formatting of times and numbers. All times are UTC. */

import { printable } from "./dom.js";

export const NO_VALUE = "–";
/** What the archive returns in place of an erased player id. */
export const ERASED = "[erased]";
/** A decision or timer counts as late this long after its deadline. */
export const LATE_MS = 1000;
/** Live data is out of date when it is older than this. */
export const MAX_LAG_SECONDS = 5;

export const STATE_DESCRIPTIONS = {
  idle: "No open turn",
  acting: "The turn timer is running",
  time_bank: "The turn timer has expired and the time bank is running",
  buffer: "A short wait for delayed events after the turn timer has expired",
  disconnection_grace: "Extra time for an absent player to reconnect",
  returned: "The player has reconnected and may still act",
  discarding: "The player must discard a card",
  auto_action: "Decided, but not yet applied by the game engine",
};

/** Common rules come first, because the order determines their chart colours. */
export const RULE_SUMMARIES = {
  "grace-expired": "Grace period expired",
  "turn-timeout": "Did not act in time",
  "check-available": "Away, can check",
  "nothing-in-pot": "Away, no money of their own in the pot",
  "away-before-turn": "Away before the turn",
  "no-grace": "Policy has no grace period",
  "check-after-grace": "Grace period expired, can check",
  "no-free-check": "Policy has no automatic check",
  "grace-used-up": "Grace budget used up",
  "all-in-protected": "All-in protection",
  "bring-in-posted": "Timed out on the bring-in",
  "stood-pat": "Timed out on the draw",
  "chosen-card": "Card chosen in time",
  "rightmost-card": "No card chosen in time",
};

/** Turn "stand_pat" into "stand pat". */
export const humanize = (name) => printable(name).replaceAll("_", " ");

export const formatState = (state) =>
  state === "disconnection_grace" ? "grace period" : humanize(state);

/** Labels for the values of a player's presence that are not self-explanatory. The value is
    `unknown` while the player's gateway sends no heartbeats. It is `unobserved` during an outage,
    and before any gateway has reported the player. */
const PRESENCES = { unknown: "gateway silent", unobserved: "not known", left: "left the table" };
export const formatPresence = (presence) => PRESENCES[presence] ?? printable(presence);

/** Return whether a timeline's entry reports that a player has left the table. */
export const isLeave = ({ type, payload, trigger }) =>
  (type === "player.disconnected" ? payload?.reason : trigger) === "left";

/** Format an RFC 3339 timestamp as "2026-03-01 20:16:03.250". */
export const formatDateTime = (timestamp) => formatTimestamp(timestamp, 0, 23);

/** Format an RFC 3339 timestamp as "20:16:03.250". */
export const formatPreciseTime = (timestamp) => formatTimestamp(timestamp, 11, 23);

/** Format an RFC 3339 timestamp as "20:16:03". */
export const formatTime = (timestamp) => formatTimestamp(timestamp, 11, 19);

/** Format an RFC 3339 timestamp as "20:16". */
export const formatMinute = (timestamp) => formatTimestamp(timestamp, 11, 16);

function formatTimestamp(timestamp, start, end) {
  if (!timestamp) return NO_VALUE;
  const time = Date.parse(timestamp);
  if (Number.isNaN(time)) return printable(timestamp);
  return new Date(time).toISOString().replace("T", " ").slice(start, end);
}

/** Format milliseconds as "12 ms", "3.2 s", "2 min 5 s" or "3 h 4 min". */
export function formatDuration(ms) {
  if (ms < 0) return `-${formatDuration(-ms)}`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${Number((ms / 1000).toFixed(ms < 10_000 ? 2 : 1))} s`;
  const seconds = Math.round(ms / 1000);
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  const minutes = Math.round(seconds / 60);
  return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/** Format a number with thousands separators. Null means that it is unknown. */
export const formatNumber = (number) => (number === null ? NO_VALUE : number.toLocaleString("en"));

/** Return "1 seat" or "2 seats". */
export const pluralize = (count, noun) => `${formatNumber(count)} ${noun}${count === 1 ? "" : "s"}`;

/** Divide a number of turns at fault into the certain and the possible ones. */
export const formatCertainty = (total, certain) =>
  `${formatNumber(certain)} certain, ${formatNumber(total - certain)} possible`;

export const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);
