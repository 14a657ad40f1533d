/* The sign-in page. */

import { byId, setAttribute } from "./dom.js";

const parameters = new URLSearchParams(location.search);
// Browsers keep the fragment across redirects, so it reaches the page that was requested.
const pageUrl = `/sign-in${location.hash}`;

setAttribute(byId("form"), "action", pageUrl);
// The server checks that this is one of the console's own pages.
if (parameters.has("next")) setAttribute(byId("next"), "value", parameters.get("next"));

for (const notice of ["invalid", "signed-out"]) {
  if (!parameters.has(notice)) continue;
  byId(notice).hidden = false;
  history.replaceState(null, "", pageUrl); // Do not repeat the notice after a reload.
}
byId("token").focus();
