/* DOM helpers. Strings only ever become text nodes, so untrusted data cannot inject markup. */

const SVG_NAMESPACE = "http://www.w3.org/2000/svg";
const LOCAL_URL = /^(\/(?!\/)|#)/;
const UNSAFE_ATTRIBUTE = /^(on|style$|srcdoc$)/i;
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Co}\p{Cs}\p{Zl}\p{Zp}]/gu;

const renderedData = new WeakMap();

export const byId = (id) => document.getElementById(id);

/** Create an HTML element. Children are strings, numbers, nodes or arrays of these.
    Attributes and children that are null, undefined or false are skipped. */
export function el(name, attributes = {}, ...children) {
  return populate(document.createElement(name), attributes, children);
}

/** Create an SVG element, with the same arguments as `el`. */
export function svg(name, attributes = {}, ...children) {
  return populate(document.createElementNS(SVG_NAMESPACE, name), attributes, children);
}

export function setChildren(element, ...children) {
  element.replaceChildren(...flatten(children));
}

/** Replace the children only if they differ, which preserves focus and text selection. */
export function updateChildren(element, ...children) {
  const updated = element.cloneNode(false);
  setChildren(updated, children);
  if (!updated.isEqualNode(element)) element.replaceChildren(...updated.childNodes);
}

/** Replace the children with `render()`, unless they were last rendered from equal data. This suits
    content that changes after it is rendered. A `details` element with a `data-key` stays open, and
    its summary or a link keeps the focus. */
export function showIfChanged(element, data, render) {
  const json = JSON.stringify(data);
  if (renderedData.get(element) === json) return;
  const findDetails = () => [...element.querySelectorAll("details[data-key]")];
  const openKeys = findDetails().flatMap(({ open, dataset }) => (open ? [dataset.key] : []));
  const focusKey = element.contains(document.activeElement) && getFocusKey(document.activeElement);
  setChildren(element, render());
  renderedData.set(element, json);
  for (const details of findDetails()) details.open = openKeys.includes(details.dataset.key);
  if (focusKey) {
    const controls = [...element.querySelectorAll("a, summary")];
    controls.find((control) => getFocusKey(control) === focusKey)?.focus({ preventScroll: true });
  }
}

const getFocusKey = (control) => control.getAttribute("href") ?? control.parentElement.dataset.key;

/** Replace the text only if it differs, so that screen readers do not repeat it. */
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Set an attribute. Throws for event handlers, inline styles and links to other sites. */
export function setAttribute(element, name, value) {
  if (UNSAFE_ATTRIBUTE.test(name)) throw new Error(`unsafe attribute: ${name}`);
  if (name === "href" && !LOCAL_URL.test(value)) throw new Error(`not a local URL: ${value}`);
  element.setAttribute(name, value);
}

/** Escape invisible characters, such as right-to-left overrides, except those in `allowed`. */
export function printable(value, allowed = "") {
  return String(value).replace(UNPRINTABLE, (character) =>
    allowed.includes(character) ? character : `\\u{${character.codePointAt(0).toString(16)}}`,
  );
}

/** Call `draw(width)` once the element is laid out, and again whenever its width changes. */
export function observeWidth(element, draw) {
  let lastWidth = 0;
  new ResizeObserver(([entry]) => {
    const width = Math.floor(entry.contentRect.width);
    if (width > 0 && width !== lastWidth) draw(width);
    lastWidth = width;
  }).observe(element);
}

/** Return an SVG `fill` value for diagonal stripes, coloured by a CSS class. */
export function stripedFill(className) {
  const id = `pattern-${className}`;
  if (!byId(id)) {
    const pattern = svg(
      "pattern",
      { id, width: 6, height: 6, patternUnits: "userSpaceOnUse", patternTransform: "rotate(45)" },
      svg("rect", { width: 2, height: 6, class: className }),
    );
    document.body.append(svg("svg", { class: "visually-hidden", "aria-hidden": "true" }, pattern));
  }
  return `url(#${id})`;
}

const isPresent = (value) => value !== null && value !== undefined && value !== false;

const flatten = (children) => children.flat(Infinity).filter(isPresent);

function populate(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (isPresent(value)) setAttribute(element, name, value === true ? "" : value);
  }
  element.append(...flatten(children));
  return element;
}
