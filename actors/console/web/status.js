/* The status box of the live pages: key figures, and whether the console's data is current.
   It does not assess the service's health; `seatwarden doctor` and the alerts do that. */

import { el, fill, shown } from "./dom.js";
import { announceStanding, entitle } from "./page.js";
import { lasting } from "./wording.js";

const MAX_LAG_SECONDS = 5;

/** Return a warning and its CSS class if the data is stale or incomplete, or two empty strings. */
function warningFor({ cut_off: isDisconnected, errors, behind, reading }) {
  if (isDisconnected) return ["Cut off from the broker", "bad"];
  if (errors.length) return ["Incomplete data", "bad"];
  if (behind > MAX_LAG_SECONDS) return [`This console is ${lasting(1000 * behind)} behind`, "warn"];
  if (reading.length || behind === null) return ["Loading", ""];
  return ["", ""];
}

/** Return whether the console has read everything that the workers have written. */
export const isCurrent = (data) => !warningFor(data)[0];

/** Return whether every shard is also keeping up, so that an empty list of seats is reliable. */
export const isComplete = (data) =>
  isCurrent(data) &&
  data.workers > 0 &&
  data.shards.every(({ lag_seconds: lag }) => lag !== null && lag <= MAX_LAG_SECONDS);

/** Render `figures` in the box and announce `spoken` to screen readers.
    Return whether the content of the box was replaced. */
export function showStatus(box, data, figures, spoken = "") {
  const [warning, severity] = warningFor(data);
  const headline = warning && `${warning}. `;
  entitle(severity ? `(!) ${warning}` : null);
  announceStanding(headline + spoken, warning.replace(/[\d.]/g, ""));
  const notes = [...data.errors, ...data.reading];
  const content = JSON.stringify([headline, figures, notes]);
  if (box.rendered === content) return false;
  box.rendered = content;
  box.className = `box summary ${severity}`.trim();
  fill(
    box,
    el("p", {}, el("strong", {}, headline), figures),
    notes.map((note) => el("p", {}, shown(note))),
  );
  return true;
}
