/* What all pages share: the header, the footer and the status of the console's data. */

import { ApiError, get, post } from "./api.js";
import { showFailure, showStatus } from "./banner.js";
import { byId, el, printable, setChildren, setText } from "./dom.js";
import { formatNumber } from "./format.js";
import { View, wakeViews } from "./live.js";

const SIGNED_OUT_URL = "/sign-in?signed-out=1";
const MONITORING_PAGES = ["/overview", "/chart"];
const LIVE_PAGES = [...MONITORING_PAGES, "/dead-letters"];
const STATUS_INTERVAL_MS = 1000;
/** The server answers at once, so a longer silence means that the network has failed. */
const STATUS_TIMEOUT_MS = 5000;

const signOutChannel = new BroadcastChannel("seatwarden-sign-out");
let lastProblems = "";

/** Set up the header and the footer. A page with a status indicator also follows the status. */
export function initPage() {
  signOutChannel.onmessage = () => location.replace(SIGNED_OUT_URL);
  byId("sign-out").onclick = signOut;
  document.querySelector(".skip-link").onclick = (event) => {
    event.preventDefault(); // The address's fragment may hold a part of the view.
    byId("main").focus();
  };
  document.addEventListener("visibilitychange", () => document.hidden || wakeViews());
  new View(null, { load: () => get("/api/info"), show: showInfo }).open();
  if (byId("status")) followStatus();
}

function followStatus() {
  const load = () => get("/api/status", {}, STATUS_TIMEOUT_MS);
  // Each request keeps the server following the journals and polling the archive. That is worth it
  // for a hidden tab only if it is there to monitor the service, as its title shows any problem.
  const runsWhileHidden = MONITORING_PAGES.includes(location.pathname);
  const options = { load, show: applyStatus, intervalMs: STATUS_INTERVAL_MS, runsWhileHidden };
  new View(null, options).open();
}

function applyStatus(status) {
  showStatus(status);
  setText(byId("dead-letter-count"), status.dead_letters ? formatNumber(status.dead_letters) : "");
  // When a banner disappears, the data below it must not stay old until the view's next request.
  const problems = status.problems.filter(({ severity }) => severity !== "info");
  const labels = problems.map(({ label }) => label).join();
  if (labels !== lastProblems) wakeViews();
  lastProblems = labels;
}

function showInfo(info) {
  setChildren(
    byId("about"),
    `seatwarden ${printable(info.version)} · Default policy: `,
    el("bdi", {}, printable(info.policy)),
    " · Times in UTC",
    info.user && [" · Signed in as ", el("bdi", {}, printable(info.user))],
    !info.has_broker && " · Archive only: live pages need a broker URL",
  );
  if (!info.has_broker) hideLivePages();
  // `info.user` is set only behind an authenticating proxy. The user is then signed in to the
  // proxy, so the console has no session to end.
  byId("sign-out").hidden = !info.requires_token || Boolean(info.user);
}

function hideLivePages() {
  for (const path of LIVE_PAGES) document.querySelector(`header [href="${path}"]`).hidden = true;
  if (LIVE_PAGES.includes(location.pathname)) location.replace("/turn");
}

/** Sign out in all open tabs. */
async function signOut() {
  try {
    await post("/api/sign-out", {}, "sign-out");
  } catch (error) {
    if (error.status !== 401) {
      showFailure(signOut, new ApiError(null, "You are still signed in", error.message));
      return;
    }
  }
  signOutChannel.postMessage("signed-out");
  location.replace(SIGNED_OUT_URL);
}
