/* The Turns page: the latest decisions, search results or one turn, depending on the URL. */

import { get } from "./api.js";
import {
  renderDelay,
  renderEnding,
  renderId,
  renderNotice,
  renderProperties,
  renderTable,
  renderTurnLink,
} from "./components.js";
import { byId, el, printable, setChildren, updateChildren } from "./dom.js";
import { ERASED, formatDateTime, pluralize } from "./format.js";
import { renderTurn } from "./turn-record.js";
import { announce, initPage, reportErrors, showPeriod } from "./page.js";
import { SeatTable } from "./seats.js";

const ID_PARAMETERS = ["table", "hand", "turn", "player"];
const POLL_MS = 2000;
/** How many times to request a turn again if it has no record, in case it has only just ended. */
const MAX_RETRIES = 10;
const EXACT_IDS = "Ids must be exact: the whole id as the game sent it, in the same case.";
const RESULT_COLUMNS = [
  { label: "Time", render: (turn) => formatDateTime(turn.ending?.at ?? turn.at) },
  { label: "Turn", render: (turn) => renderTurnLink(turn, turn.turn_id) },
  { label: "Table", render: (turn) => renderId(turn.table_id) },
  { label: "Seat", render: (turn) => turn.seat },
  { label: "Hand", render: (turn) => renderId(turn.hand_id) },
  { label: "Player", render: (turn) => renderId(turn.player_id) },
  { label: "Outcome", render: renderOutcome },
  {
    label: "Delay",
    tooltip: "Time from the deadline to the decision",
    render: (turn) => renderDelay(turn.late_ms),
  },
];

/** The seat table of the displayed turn, or null unless that turn is open. */
let openTurnTable = null;

/** Explain that the console has no archive. That is a valid setup, and not an error. */
function showNoArchive(advice) {
  const title = "Without an archive, only open turns can be shown";
  openTurnTable = null;
  setChildren(byId("turn"));
  setChildren(byId("results"), renderNotice("info", title, [advice]));
  announce(title);
}

// The latest decisions

async function showLatestDecisions() {
  let page;
  try {
    page = await get("/api/decisions");
  } catch (error) {
    if (error.code !== "no-archive") throw error;
    showNoArchive(error.advice);
    return;
  }
  setChildren(
    byId("results"),
    page.warnings.length > 0 && renderNotice("warning", "Incomplete results", page.warnings),
    el("h2", {}, "Latest decisions"),
    page.turns.length > 0
      ? renderTable("Latest decisions, newest first", RESULT_COLUMNS, page.turns)
      : el("p", { class: "empty" }, "No decisions yet"),
    el("p", { class: "muted" }, page.coverage),
  );
}

// Search

/** Show a page of results. The query gains a `before` cursor with each step to an older page. The
    server uses only the last cursor, and the "Newer" link removes it. */
async function search(query) {
  const ids = ID_PARAMETERS.map((name) => query.get(name)).filter(Boolean);
  byId("query").value = query.get("q") ?? ids.join(" ");
  showPeriod(query);
  document.title = `${printable(byId("query").value || "Search")} - Turns - seatwarden`;
  setChildren(byId("results"), el("p", {}, "Searching…"));
  announce("Searching");
  let page;
  try {
    page = await get("/api/turns", query).finally(() => setChildren(byId("results")));
  } catch (error) {
    if (error.code !== "no-archive") throw error;
    showNoArchive(error.advice);
    return;
  }
  const title = `${pluralize(page.turns.length, "turn")} found`;
  setChildren(
    byId("results"),
    page.warnings.length > 0 && renderNotice("warning", "Incomplete results", page.warnings),
    el("h2", {}, title),
    page.turns.length > 0
      ? renderTable("Search results, newest first", RESULT_COLUMNS, page.turns)
      : renderNotice("info", "No match", byId("query").value ? [EXACT_IDS] : []),
    el("p", { class: "muted" }, page.coverage),
    renderPagination(query, query.getAll("before"), page.next_cursor),
  );
  announce(title);
}

function renderOutcome(turn) {
  if (turn.open) return el("span", { class: "chip" }, "In progress");
  return renderEnding(turn.ending);
}

function renderPagination(query, cursors, nextCursor) {
  if (cursors.length === 0 && !nextCursor) return null;
  return el(
    "nav",
    { class: "row pagination", "aria-label": "Pagination" },
    cursors.length > 0 && renderSearchLink("Newer", query, cursors.slice(0, -1)),
    nextCursor && renderSearchLink("Older", query, [...cursors, nextCursor]),
  );
}

function renderSearchLink(label, query, cursors = []) {
  const parameters = new URLSearchParams(query);
  parameters.delete("before");
  for (const cursor of cursors) parameters.append("before", cursor);
  return el("a", { href: `/turn?${parameters}` }, label);
}

// A single turn

/** Show a turn, and reload it periodically while it is open or its record may still arrive. */
async function pollTurn(query, retries = MAX_RETRIES) {
  document.title = `${printable(query.get("turn"))} - Turns - seatwarden`;
  let isMissing = false;
  await reportErrors(async () => {
    let turn;
    try {
      turn = await get("/api/turn", query);
    } catch (error) {
      isMissing = error.code === "unknown-turn";
      if (isMissing) showMissingTurn(error.advice);
      else if (error.code === "no-archive") showNoArchive(error.advice);
      else throw error;
      return;
    }
    setChildren(byId("results"));
    if (turn.record === null) showOpenTurn(turn.open);
    else await showClosedTurn(turn);
  });
  if (openTurnTable !== null) setTimeout(() => pollTurn(query), POLL_MS);
  else if (isMissing && retries > 0) setTimeout(() => pollTurn(query, retries - 1), POLL_MS);
}

/** Explain that a turn has no record. That is normal for a link from a live page. */
function showMissingTurn(coverage) {
  const title = "This turn is not recorded";
  const reasons = [
    "Usually the player acted in time, so there was nothing to decide.",
    "If the turn has only just ended, its record may appear here in a few seconds.",
    "The turn may also have been refused, or lie outside the period that is covered. See below.",
    EXACT_IDS,
  ];
  openTurnTable = null;
  setChildren(byId("turn"));
  updateChildren(
    byId("results"),
    renderNotice("info", title, reasons),
    el("p", { class: "muted" }, printable(coverage)),
  );
  announce(title);
}

function showOpenTurn(seat) {
  if (!byId("turn").hasChildNodes()) {
    const container = el("div");
    openTurnTable = new SeatTable(container, "Turn in progress");
    const properties = renderProperties({
      Hand: renderId(seat.hand_id),
      Turn: renderId(seat.turn_id),
      Policy: renderId(seat.policy),
      Started: formatDateTime(seat.since),
    });
    setChildren(byId("turn"), renderNotice("info", "Turn in progress"), properties, container);
  }
  openTurnTable.update([seat]);
}

async function showClosedTurn(turn) {
  openTurnTable = null;
  const { content, drawDiagram } = renderTurn(turn);
  const links = ["table", "hand", "player"]
    .filter((name) => turn.record[`${name}_id`] !== ERASED)
    .map((name) => renderSearchLink(`Same ${name}`, { [name]: turn.record[`${name}_id`] }));
  setChildren(
    byId("turn"),
    turn.warnings.length > 0 && renderNotice("warning", "Damaged records", turn.warnings),
    content,
    el("h2", {}, "Related turns"),
    el("p", { class: "row" }, links),
  );
  announce(turn.explanation[0]);
  await drawDiagram();
}

function route() {
  const query = new URLSearchParams(location.search);
  if (query.get("table") && query.get("turn")) {
    pollTurn(query);
  } else if (location.search) {
    reportErrors(() => search(query));
  } else {
    byId("query").focus();
    reportErrors(showLatestDecisions);
  }
}

initPage();
route();
