/* The sign-in page. */

import { byId, setAttribute } from "./dom.js";

const parameters = new URLSearchParams(location.search);
// Add the URL's fragment to the form's action. Browsers keep a fragment across redirects, so after
// signing in it reaches the page that the user first requested.
const pageUrl = `/sign-in${location.hash}`;

setAttribute(byId("form"), "action", pageUrl);
// The server checks that `next` is one of the console's own pages, before it redirects there.
if (parameters.has("next")) setAttribute(byId("next"), "value", parameters.get("next"));

for (const notice of ["invalid", "signed-out"]) {
  if (!parameters.has(notice)) continue;
  byId(notice).hidden = false;
  history.replaceState(null, "", pageUrl); // Do not repeat the notice after a reload.
}
byId("token").focus();
