/* Live updates over server-sent events, with a warning whenever the displayed data is stale.
   The health of the service itself is assessed by `seatwarden doctor` and the alerts. */

import { get } from "./api.js";
import { renderNotice } from "./components.js";
import { setStale, syncClock } from "./countdown.js";
import { byId, el, setText, updateChildren } from "./dom.js";
import { formatDuration, formatTime } from "./format.js";
import { announce, renderSignInLink, showDeadLetterCount, showError } from "./page.js";

export const MAX_LAG_SECONDS = 5;
const STALE_MS = 4000; // The server sends an update every second.
const CHECK_INTERVAL_MS = 500;
const MIN_RETRY_MS = 500;
const MAX_RETRY_MS = 4000;
const PAGE_TITLE = document.title;

/** Return whether the console has read everything that the workers have written. */
export const isCurrent = (overview) => assessData(overview).severity === "success";

/** Receive updates, and reconnect when the stream ends or stalls.
    `handlers` maps event names to functions that take the event's data. */
export function subscribe(path, handlers) {
  let source = null;
  let retryTimer = null;
  let retryMs = MIN_RETRY_MS;
  let connectedAt = 0;
  let receivedAt = performance.now();
  let lastTimestamp = null;
  let isSignedOut = false;

  function connect() {
    retryTimer = null;
    connectedAt = performance.now();
    source = new EventSource(path);
    source.addEventListener("error", handleStreamError);
    addHandler("overview", recordUpdate);
    for (const [name, handler] of Object.entries(handlers)) addHandler(name, handler);
  }

  function addHandler(name, handler) {
    source.addEventListener(name, (event) => {
      try {
        handler(JSON.parse(event.data));
      } catch (error) {
        showError(error);
      }
    });
  }

  function recordUpdate(overview) {
    receivedAt = performance.now();
    lastTimestamp = overview.at;
    retryMs = MIN_RETRY_MS;
    isSignedOut = false;
    syncClock(overview.at);
    showOnline(overview);
  }

  async function handleStreamError() {
    reconnect();
    // EventSource does not expose the HTTP status, so a second request has to find it out.
    isSignedOut = await get("/api/info").then(
      () => false,
      (error) => error.status === 401,
    );
    if (isSignedOut) showOffline(lastTimestamp, true);
  }

  function reconnect() {
    source.close();
    if (retryTimer !== null) return;
    retryTimer = setTimeout(connect, retryMs);
    retryMs = Math.min(2 * retryMs, MAX_RETRY_MS);
  }

  function checkForStall() {
    const now = performance.now();
    if (now - receivedAt > STALE_MS) showOffline(lastTimestamp, isSignedOut);
    if (now - Math.max(receivedAt, connectedAt) > 2 * STALE_MS) reconnect();
  }

  connect();
  setInterval(checkForStall, CHECK_INTERVAL_MS);
  addEventListener("pagehide", () => source.close());
  // A page restored from the back/forward cache needs a new stream.
  addEventListener("pageshow", (event) => event.persisted && reconnect());
}

function assessData({ broker_unreachable: isUnreachable, errors, loading, read_lag_seconds: lag }) {
  if (isUnreachable) return { label: "Broker unreachable", severity: "error" };
  if (errors.length > 0) return { label: "Incomplete data", severity: "error" };
  if (lag > MAX_LAG_SECONDS) return { label: "Delayed data", severity: "warning" };
  if (loading.length > 0 || lag === null) return { label: "Loading", severity: "info" };
  return { label: "Live", severity: "success" };
}

function showOnline(overview) {
  const { label, severity } = assessData(overview);
  const messages = [...overview.errors, ...overview.loading];
  if (overview.read_lag_seconds > MAX_LAG_SECONDS) {
    messages.push(`The console is ${formatDuration(1000 * overview.read_lag_seconds)} behind.`);
  }
  byId("offline").hidden = true;
  updateChildren(
    byId("warnings"),
    messages.length > 0 && renderNotice(severity, label, messages),
    overview.archive_error &&
      renderNotice("warning", "Statistics are missing", [overview.archive_error]),
  );
  showStatus(label, severity, overview.at);
  showDeadLetterCount(overview.dead_letters);
  setStale(overview.broker_unreachable);
  announce(label);
}

function showOffline(lastTimestamp, isSignedOut) {
  const message = el(
    "p",
    {},
    el("strong", {}, isSignedOut ? "Session expired. " : "Console server unreachable. "),
    lastTimestamp && `Last update: ${formatTime(lastTimestamp)} UTC. `,
    isSignedOut ? renderSignInLink() : "Reconnecting…",
  );
  updateChildren(byId("offline"), message);
  byId("offline").hidden = false;
  showStatus(isSignedOut ? "Signed out" : "Offline", "error", lastTimestamp);
  setStale(true);
  announce(""); // The banner has role="alert", so it is announced already.
}

/** Update the indicator in the header. Problems also appear in the tab's title. */
function showStatus(label, severity, timestamp) {
  byId("status").className = `chip ${severity}`;
  setText(byId("status"), timestamp ? `${label} · ${formatTime(timestamp)} UTC` : label);
  const title = ["warning", "error"].includes(severity)
    ? `(!) ${label} - ${PAGE_TITLE}`
    : PAGE_TITLE;
  if (document.title !== title) document.title = title;
}
