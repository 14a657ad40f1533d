/* Elements are made here and nowhere else, and only from texts: what others have chosen (ids, the
   bodies of letters) can never become markup. */

const SVG = "http://www.w3.org/2000/svg";
const ADDRESSES = /^(\/(?!\/)|#)/;
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Co}\p{Cs}\p{Zl}\p{Zp}]/gu;
const UNPRINTABLE_BUT_LINES = /[^\P{Cc}\n\t]|[\p{Cf}\p{Co}\p{Cs}\p{Zl}\p{Zp}]/gu;

export const byId = (id) => document.getElementById(id);

/** Make an HTML element; children are texts or nodes, nothing is left out for null. */
export function el(name, attributes = {}, ...children) {
  return dressed(document.createElement(name), attributes, children);
}

/** Make an SVG element. */
export function svg(name, attributes = {}, ...children) {
  return dressed(document.createElementNS(SVG, name), attributes, children);
}

/** Put children in the place of what an element held. */
export function fill(element, ...children) {
  element.replaceChildren(...nodes(children));
  return element;
}

/** Set a text, if it is another one: what reads the page aloud is not disturbed for nothing. */
export function say(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Set an attribute from data. */
export function set(element, name, value) {
  if (/^(on|style$|srcdoc$)/i.test(name)) throw new Error(`${name} is not set from here`);
  if (name === "href" && !ADDRESSES.test(value)) throw new Error(`no address of ours: ${value}`);
  element.setAttribute(name, value);
}

/** Write what others have chosen so that each of its letters is seen: none turns the line around. */
export function shown(value) {
  return String(value).replace(UNPRINTABLE, escaped);
}

/** The same for a text of several lines. */
export function shownLines(value) {
  return String(value).replace(UNPRINTABLE_BUT_LINES, escaped);
}

/** An id of somebody else's, apart from the words around it. */
export function id(value) {
  return value === null || value === undefined
    ? el("span", { class: "soft" }, "unknown")
    : el("bdi", { class: "id" }, shown(value));
}

/** Keep one element for each item, by its key, so that focus and layout outlive an update.
    `make(item)` gives {node, update(item)}. */
export function keep(parent, items, key, make) {
  const before = parent.kept ?? (fill(parent), new Map());
  const now = new Map(items.map((item) => [key(item), null]));
  for (const [name, row] of before) if (!now.has(name)) row.node.remove();
  let place = parent.firstChild;
  for (const item of items) {
    const name = key(item);
    const row = before.get(name) ?? make(item);
    row.update(item);
    now.set(name, row);
    if (row.node === place) place = place.nextSibling;
    else parent.insertBefore(row.node, place);
  }
  parent.kept = now;
}

function escaped(letter) {
  return `\\u{${letter.codePointAt(0).toString(16)}}`;
}

function dressed(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value === true) set(element, name, "");
    else if (value !== null && value !== undefined && value !== false) set(element, name, value);
  }
  element.append(...nodes(children));
  return element;
}

function nodes(children) {
  return children
    .flat(Infinity)
    .filter((child) => child !== null && child !== undefined && child !== false)
    .map((child) => (child instanceof Node ? child : String(child)));
}
