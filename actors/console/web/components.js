/* Interface components that several pages share. */

import { el, printable, setChildren, setText, updateChildren } from "./dom.js";
import {
  LATE_MS,
  NO_VALUE,
  STATE_DESCRIPTIONS,
  formatDuration,
  formatState,
  humanize,
} from "./format.js";

/** Render an untrusted identifier, isolated so that it cannot reorder the surrounding text. */
export function renderId(value) {
  if (value === null || value === undefined) return NO_VALUE;
  return el("bdi", { class: "id" }, printable(value));
}

/** Link to a turn. The time of an archived turn distinguishes it from others with the same ids. */
export function renderTurnLink({ table_id: table, turn_id: turn, hand_id: hand, at, open }, label) {
  const query = new URLSearchParams({ table, turn, ...(at && !open && { hand, at }) });
  return el("a", { href: `/turn?${query}` }, renderId(label));
}

export function renderState(state) {
  const title = STATE_DESCRIPTIONS[state];
  return el(
    "span",
    { class: `chip state-${title ? state : "unknown"}`, title },
    formatState(state),
  );
}

export function renderDecision({ action, card, rule }) {
  return [el("strong", {}, humanize(action), card && ` ${printable(card)}`), " ", renderId(rule)];
}

const ENDINGS = {
  applied: "on the decision",
  other_action: "reported by the engine",
  player: "by the player",
  engine: "by the engine",
  fallback: "by the engine's fallback",
  no_action: "No action reported",
  uncovered: "Left to the engine",
  unconfirmed: "Not confirmed",
  played_again: "Played again: this turn did not stand",
};

/** Render how a turn ended. `rule` is set only if the service's decision is the turn's outcome.
    While a turn is provisional, the engine's confirmation may still be on its way. */
export function renderEnding({ how, action, card, rule, shadow, uncovered }, isProvisional) {
  const doubt = isProvisional ? "Not known yet" : ENDINGS.unconfirmed;
  const chip = (text) => [" ", el("span", { class: "chip" }, text)];
  const origin = uncovered && how === "fallback" ? "by the engine's timer" : ENDINGS[how];
  return [
    rule
      ? [renderDecision({ action, card, rule }), how === "unconfirmed" && chip(doubt)]
      : [action && [el("strong", {}, renderId(action), card && ` ${printable(card)}`), " "], origin],
    uncovered && how !== "uncovered" && chip(ENDINGS.uncovered),
    shadow && chip("Shadow"),
  ];
}

/** Render the time between a deadline and its processing, highlighted if that was late. */
export function renderDelay(ms) {
  if (ms === null) return NO_VALUE;
  return el("span", { class: ms > LATE_MS && "error-text" }, formatDuration(ms));
}

/** Render an object as labels and values. Null and undefined values are skipped. */
export function renderProperties(properties, className = "properties") {
  const items = Object.entries(properties)
    .filter(([, value]) => value !== null && value !== undefined)
    .map(([label, value]) => el("div", {}, el("dt", {}, printable(label)), el("dd", {}, value)));
  return el("dl", { class: className }, items);
}

/** Show a row of status figures, given as an object of labels and values. */
export function showStats(container, stats) {
  updateChildren(container, renderProperties(stats, "stats"));
}

/** Render a box with a title and a list of messages.
    The severity is "info", "success", "warning" or "error". */
export function renderNotice(severity, title, messages = []) {
  const items = messages.map((message) => el("li", {}, printable(message)));
  return el(
    "div",
    { class: `notice ${severity}` },
    el("p", {}, el("strong", {}, printable(title))),
    items.length > 0 && el("ul", {}, items),
  );
}

/** Render links to the newer and the older page of a list. The query gains a `before` cursor with
    each step to an older page. The server uses only the last cursor, and "Newer" removes it. */
export function renderPagination(query, nextCursor) {
  const cursors = query.getAll("before");
  if (cursors.length === 0 && !nextCursor) return null;
  const renderLink = (label, linkCursors) => {
    const parameters = new URLSearchParams(query);
    parameters.delete("before");
    for (const cursor of linkCursors) parameters.append("before", cursor);
    return el("a", { href: `${location.pathname}?${parameters}` }, label);
  };
  return el(
    "p",
    { class: "row pagination" },
    cursors.length > 0 && renderLink("Newer", cursors.slice(0, -1)),
    nextCursor && renderLink("Older", [...cursors, nextCursor]),
  );
}

/** Render a button that copies the text of an element. */
export function renderCopyButton(source) {
  const button = el("button", { type: "button" }, "Copy");
  const status = el("span", { role: "status", class: "muted" });
  button.addEventListener("click", async () => {
    try {
      await navigator.clipboard.writeText(source.textContent);
      setText(status, "Copied");
    } catch {
      // The clipboard API needs the user's permission, and HTTPS or localhost.
      source.focus();
      if (source.select) source.select();
      else getSelection().selectAllChildren(source);
      setText(status, "Press Ctrl+C or ⌘C to copy");
    }
  });
  return el("p", { class: "row" }, button, status);
}

/** A table that is updated in place. On narrow screens its rows are displayed as cards. */
export class DataTable {
  #columns;
  #getKey;
  #table;
  #rows = new Map();
  #body = el("tbody");
  #placeholder = el("p", { class: "empty", hidden: true });

  /**
   * @param container The element to render into.
   * @param caption The table's name for screen readers.
   * @param columns Objects with `label`, `render(item)`, and optionally `className` and `tooltip`.
   * @param getKey Identifies an item across updates. The default is its position.
   */
  constructor(container, caption, columns, getKey = (_, index) => index) {
    this.#columns = columns;
    this.#getKey = getKey;
    const headers = columns.map(({ label, className, tooltip }) =>
      el("th", { scope: "col", class: className, title: tooltip }, label),
    );
    this.#table = el(
      "table",
      { hidden: true },
      el("caption", { class: "visually-hidden" }, caption),
      el("thead", {}, el("tr", {}, headers)),
      this.#body,
    );
    setChildren(container, el("div", { class: "data-table" }, this.#table, this.#placeholder));
  }

  /** Show one row per item, or `emptyText` if there are none. */
  update(items, emptyText = "None") {
    this.#table.hidden = items.length === 0;
    this.#placeholder.hidden = items.length > 0;
    setText(this.#placeholder, items.length > 0 ? "" : emptyText);

    const itemsByKey = new Map(items.map((item, index) => [this.#getKey(item, index), item]));
    for (const [key, row] of this.#rows) {
      if (itemsByKey.has(key)) continue;
      row.remove();
      this.#rows.delete(key);
    }
    let nextRow = this.#body.firstChild;
    for (const [key, item] of itemsByKey) {
      const row = this.#rows.get(key) ?? this.#createRow(key);
      this.#columns.forEach(({ render }, index) =>
        updateChildren(row.cells[index].firstChild, render(item)),
      );
      // Moving a row makes it lose focus, so rows that are already in position stay untouched.
      if (row === nextRow) nextRow = nextRow.nextSibling;
      else this.#body.insertBefore(row, nextRow);
    }
  }

  #createRow(key) {
    const cells = this.#columns.map(({ label, className }) =>
      el("td", { class: className, "data-label": label }, el("div")),
    );
    const row = el("tr", {}, cells);
    this.#rows.set(key, row);
    return row;
  }
}

/** Render a table whose content never changes. */
export function renderTable(caption, columns, items) {
  const container = el("div");
  new DataTable(container, caption, columns).update(items);
  return container;
}
