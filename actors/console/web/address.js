/* The address holds the view. A page changes what it shows only by changing its address, so a link,
   a reload and Back all give the same form and the same result. */

let showAddress = null;

/** Call `show` with the address's parameters: now, and whenever they change. */
export function followAddress(show) {
  showAddress = () => show(readAddress());
  addEventListener("popstate", showAddress);
  addEventListener("pageshow", (event) => event.persisted && showAddress());
  showAddress();
}

/** Go to the view with these parameters. Those in `fragment` are not sent when the page is loaded,
    so they can be longer than a server allows. */
export function navigate(query, fragment = {}) {
  writeAddress(query, fragment, null);
  return showAddress();
}

/** Put a form that has not been submitted into the address. The next change replaces this entry in
    the history, so Back does not step through every edit. The fragment is kept. */
export function saveDraft(query) {
  writeAddress(query, location.hash.slice(1), { isDraft: true });
}

/** Write the parameters that the page has chosen by default into the current address. */
export function completeAddress(query) {
  history.replaceState(null, "", toUrl(query, {}));
}

export function readAddress() {
  return new URLSearchParams(`${location.search}&${location.hash.slice(1)}`);
}

function writeAddress(query, fragment, state) {
  const url = toUrl(query, fragment);
  if (url === location.href) history.replaceState(history.state && state, "", url);
  else if (history.state?.isDraft) history.replaceState(state, "", url);
  else history.pushState(state, "", url);
}

function toUrl(query, fragment) {
  const url = new URL(location.href);
  url.search = new URLSearchParams(query);
  url.hash = new URLSearchParams(fragment);
  return url.href;
}
