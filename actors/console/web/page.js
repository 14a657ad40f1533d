/* What all pages share: the header, the footer, the error banner and screen reader announcements. */

import { ApiError, get, post } from "./api.js";
import { byId, el, printable, setChildren, setText } from "./dom.js";

const SIGNED_OUT_URL = "/sign-in?signed-out=1";
const LIVE_PAGES = ["/overview", "/chart", "/dead-letters"];
const signOutChannel = new BroadcastChannel("seatwarden-sign-out");

/** Set up the header and footer. Return the response of `/api/info`, or null if it failed. */
export async function initPage() {
  signOutChannel.onmessage = () => location.replace(SIGNED_OUT_URL);
  byId("sign-out").onclick = signOut;
  try {
    const info = await get("/api/info");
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
    return info;
  } catch (error) {
    showError(error);
    return null;
  }
}

function hideLivePages() {
  for (const path of LIVE_PAGES) document.querySelector(`header [href="${path}"]`).hidden = true;
  if (LIVE_PAGES.includes(location.pathname)) location.replace("/turn");
}

/** Show the `since` and `until` parameters of a query in the form. */
export function showPeriod(parameters) {
  for (const name of ["since", "until"]) byId(name).value = parameters.get(name) ?? "";
}

/** Sign out in all open tabs. */
async function signOut() {
  try {
    await post("/api/sign-out", {}, "sign-out");
  } catch (error) {
    if (error.status !== 401) {
      showError(error);
      return;
    }
  }
  signOutChannel.postMessage("signed-out");
  location.replace(SIGNED_OUT_URL);
}

/** Render a link to the sign-in page, which then redirects back to this page. */
export function renderSignInLink() {
  const query = new URLSearchParams({ next: location.pathname + location.search });
  return el("a", { href: `/sign-in?${query}` }, "Sign in");
}

export function showDeadLetterCount(count) {
  setText(byId("dead-letter-count"), count ? String(count) : "");
}

/** Announce a message to screen readers. */
export function announce(message) {
  setText(byId("announcement"), printable(message));
}

export function showError(error) {
  const isExpected = error instanceof ApiError;
  if (!isExpected) console.error(error);
  const message = isExpected ? error.message : `Internal error: ${error.message}`;
  setChildren(
    byId("error"),
    el("p", {}, el("strong", {}, printable(message))),
    error.advice && el("p", {}, printable(error.advice)),
    error.status === 401 && el("p", {}, renderSignInLink()),
  );
  byId("error").hidden = false;
}

/** Run an action and return whether it succeeded. The error banner reflects the outcome. */
export async function reportErrors(action) {
  try {
    await action();
    byId("error").hidden = true;
    return true;
  } catch (error) {
    showError(error);
    return false;
  }
}
