/* The banners and the indicator that say whether a page is current.
   The health of the service itself is assessed by `seatwarden doctor` and the alerts. */

import { ApiError } from "./api.js";
import { renderNotice } from "./components.js";
import { byId, el, printable, setText, updateChildren } from "./dom.js";
import { formatTime } from "./format.js";

const LIVE = { label: "Live", severity: "success" };

/** The latest error of each view or action that has failed. */
const failures = new Map();
let status = null;
let pageTitle = document.title;
let lastProblem = null;

/** Show a response of `/api/status`. */
export function showStatus(response) {
  status = response;
  render();
}

/** Show the error of a view or an action. Null withdraws it. */
export function showFailure(source, error) {
  if (error && !(error instanceof ApiError)) console.error(error);
  if (error) failures.set(source, error);
  else if (!failures.delete(source)) return;
  render();
}

export function setPageTitle(title) {
  pageTitle = `${printable(title)} - seatwarden`;
  render();
}

/** Announce a message to screen readers. */
export function announce(message) {
  setText(byId("announcement"), printable(message));
}

function render() {
  const errors = [...failures.values()];
  const offline = errors.find((error) => error.status === 401) ?? errors.find(isUnreachable);
  const others = errors.filter((error) => error.status !== 401 && !isUnreachable(error));
  // The server's problems may have ended since it was last reached.
  const problems = offline ? [] : (status?.problems ?? []);
  const notices = problems
    .filter(({ severity }) => severity !== "info")
    .map(({ severity, label, messages }) => renderNotice(severity, label, messages));
  const distinct = new Map(others.map((error) => [error.message, error]));
  showAlert(byId("offline"), offline ? [renderOffline(offline)] : []);
  showAlert(byId("error"), [...distinct.values()].map(renderError));
  updateChildren(byId("warnings"), notices);
  showIndicator(summarize(offline, problems, others));
}

const isUnreachable = (error) => error.status === 0;

function summarize(offline, problems, errors) {
  if (offline?.status === 401) return { label: "Signed out", severity: "error" };
  if (offline) return { label: "Offline", severity: "error" };
  if (problems.length > 0) return problems[0];
  if (errors.length > 0) return { label: "Error", severity: "error" };
  return status ? LIVE : { label: "Connecting…", severity: "info" };
}

function showAlert(element, children) {
  updateChildren(element, children);
  element.hidden = children.length === 0;
}

function renderOffline(error) {
  const next = new URLSearchParams({ next: location.pathname + location.search });
  return el(
    "p",
    {},
    el("strong", {}, `${error.message}. `),
    status && `Last update: ${formatTime(status.at)} UTC. `,
    error.status === 401
      ? el("a", { href: `/sign-in?${next}${location.hash}` }, "Sign in")
      : error.advice,
  );
}

function renderError(error) {
  const message = error instanceof ApiError ? error.message : `Internal error: ${error.message}`;
  return [
    el("p", {}, el("strong", {}, printable(message[0].toUpperCase() + message.slice(1)))),
    error.advice && el("p", {}, printable(error.advice)),
  ];
}

/** Update the indicator in the header, if the page has one. Problems also appear in the title. */
function showIndicator({ label, severity }) {
  const problem = ["warning", "error"].includes(severity) ? label : null;
  document.title = problem ? `(!) ${problem} - ${pageTitle}` : pageTitle;
  if (!byId("status")) return;
  byId("status").className = `chip ${severity}`;
  setText(byId("status"), status ? `${label} · ${formatTime(status.at)} UTC` : label);
  // A banner with role="alert" is announced already.
  const hasAlert = failures.size > 0;
  if (problem !== lastProblem) announce(hasAlert ? "" : label);
  lastProblem = problem;
}
