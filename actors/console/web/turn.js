/* The Turns page: the latest decisions, search results or one turn, depending on the address. */

import { followAddress, navigate, readAddress } from "./address.js";
import { get } from "./api.js";
import { announce, setPageTitle } from "./banner.js";
import {
  DataTable,
  renderDelay,
  renderEnding,
  renderId,
  renderNotice,
  renderPagination,
  renderProperties,
  renderTurnLink,
} from "./components.js";
import { syncClock } from "./countdown.js";
import { byId, el, printable, setText, showIfChanged, updateChildren } from "./dom.js";
import { ERASED, formatCertainty, formatDateTime, formatNumber, pluralize } from "./format.js";
import { fillForm, keepEarlyEdits, onSubmit, readForm } from "./forms.js";
import { View } from "./live.js";
import { initPage } from "./page.js";
import { SeatTable } from "./seats.js";
import { renderTurn } from "./turn-record.js";

const ID_PARAMETERS = ["table", "hand", "turn", "player"];
const MAX_COUNT = 10_000; // As in actors/archive/queries.py
const LIST_INTERVAL_MS = 3000;
const TURN_INTERVAL_MS = 1500;
const EXACT_IDS = "Ids must be exact: the whole id as the game sent it, in the same case.";
const NOT_CURRENT = "The console's data is not up to date. This page updates itself when it is.";
const RESULT_COLUMNS = [
  { label: "Time", render: (turn) => formatDateTime(turn.time) },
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

const form = byId("search");
const resultTable = new DataTable(byId("result-table"), "Turns", RESULT_COLUMNS, getKey);
const openSeat = el("div");
const openSeatTable = new SeatTable(openSeat, "Turn in progress");

const listView = new View(byId("results"), {
  load: (query) => (query.size > 0 ? get("/api/turns", query) : get("/api/decisions")),
  show: (page, query) => (query.size > 0 ? showMatches(page, query) : showLatestDecisions(page)),
  answers: { "no-archive": (error) => showList({ notice: renderNoArchive(error) }) },
  form,
  intervalMs: LIST_INTERVAL_MS,
  isCostly: true,
});

const turnView = new View(byId("turn"), {
  load: (query) => get("/api/turn", query),
  show: (turn) => (turn.record === null ? showOpenTurn(turn) : showClosedTurn(turn)),
  answers: { "no-archive": showNoArchive, "unknown-turn": showMissingTurn },
  intervalMs: TURN_INTERVAL_MS,
});

/** Explain that the console has no archive. That is a valid setup, and not an error. */
function renderNoArchive({ advice }) {
  return renderNotice("info", "Without an archive, only open turns can be shown", [advice]);
}

// Lists of turns

function showLatestDecisions(page) {
  const empty = page.is_complete ? ["No decisions yet"] : ["Not known yet", [NOT_CURRENT]];
  const notice = page.turns.length === 0 && renderNotice("info", ...empty);
  showList({ ...page, title: "Latest decisions", notice });
}

function showMatches(page, query) {
  const title = countMatches(page, query);
  const pagination = renderPagination(query, page.next_cursor);
  const stillOpen =
    page.still_open && renderNotice("warning", "Some turns ended later", [page.still_open]);
  const notice = [stillOpen, page.turns.length === 0 && renderEmpty(page, query)];
  const download = page.turns.length > 0 && page.total !== null && renderDownload(query);
  showList({ ...page, title, notice, pagination: [pagination, download] });
  announce(title);
}

/** Explain an empty list, unless one of the page's warnings does. */
function renderEmpty(page, query) {
  if (!page.is_current) return renderNotice("warning", "Not known yet", [NOT_CURRENT]);
  if (!page.is_complete || page.still_open) return null;
  const hasIds = ["q", ...ID_PARAMETERS].some((name) => query.get(name));
  return renderNotice("info", "No match", hasIds ? [EXACT_IDS] : []);
}

function countMatches({ total, certain, is_complete: isComplete }, query) {
  if (total === null) return `More than ${formatNumber(MAX_COUNT)} turns found`;
  // During an incident, a list of losses without an end grows as the held turns end.
  const mayGrow = !isComplete || (query.get("at_fault") && !query.get("until"));
  const found = `${pluralize(total, "turn")} found${mayGrow ? " so far" : ""}`;
  if (typeof certain !== "number" || total === 0) return found;
  return `${found}: ${formatCertainty(total, certain)}`;
}

function renderDownload(query) {
  const search = new URLSearchParams(query);
  search.delete("before");
  return el("p", {}, el("a", { href: `/api/turns.csv?${search}` }, "Download as CSV"));
}

function showList({ title = "", notice, turns = [], warnings = [], coverage = "", pagination }) {
  setText(byId("result-title"), title);
  byId("result-title").hidden = !title;
  updateChildren(
    byId("result-notices"),
    warnings.length > 0 && renderNotice("warning", "Incomplete results", warnings),
    notice,
  );
  resultTable.update(turns);
  byId("result-table").hidden = turns.length === 0;
  setText(byId("coverage"), printable(coverage));
  updateChildren(byId("pagination"), pagination);
}

function getKey({ table_id: table, seat, hand_id: hand, turn_id: turn, at, open }) {
  return JSON.stringify([table, seat, hand, turn, at, open]);
}

function renderOutcome(turn) {
  if (turn.open) return el("span", { class: "chip" }, "In progress");
  const [style, label] =
    turn.certainty === "certain" ? ["error", "Certain fault"] : ["", "Possible fault"];
  const mark = el("span", { class: `chip ${style}` }, label);
  const fault = turn.fault && el("div", { class: "muted" }, mark, ` ${printable(turn.fault)}`);
  return [renderEnding(turn.ending, turn.is_provisional), fault];
}

// A single turn

function showNoArchive(error) {
  showIfChanged(byId("turn"), error.body, () => renderNoArchive(error));
}

function showMissingTurn({ body, advice: coverage }) {
  const [severity, title, reasons] = explainAbsence(body);
  showIfChanged(byId("turn"), [title, reasons], () => [
    renderNotice(severity, title, reasons),
    el("p", { id: "turn-coverage", class: "muted" }),
  ]);
  setText(byId("turn-coverage"), printable(coverage));
  announce(title);
}

function explainAbsence({ reason, has_ended: hasEnded }) {
  if (reason === "acted-in-time") {
    const why = "There was nothing to decide, so the turn has no record.";
    return ["success", "The player acted in time", [why]];
  }
  if (reason === "refused") {
    const why = "The reason is below. The turn gets a record when its engine reports how it ended.";
    return ["warning", "The service refused an event of this turn", [why]];
  }
  if (reason === "pending" && hasEnded) {
    const why = "How it ended is not known yet. This page updates itself when the records arrive.";
    return ["info", "This turn has ended", [why]];
  }
  if (reason === "pending") return ["warning", "Not known yet", [NOT_CURRENT]];
  const reasons = [
    "Usually the player acted in time, so there was nothing to decide.",
    "The turn may also lie outside the period that is covered. See below.",
    EXACT_IDS,
  ];
  return ["info", "This turn is not recorded", reasons];
}

function showOpenTurn({ open: seat, at }) {
  syncClock(at);
  openSeatTable.update([seat]);
  showIfChanged(byId("turn"), [seat.turn_id, seat.since], () => [
    renderNotice("info", "Turn in progress"),
    renderProperties({
      Hand: renderId(seat.hand_id),
      Turn: renderId(seat.turn_id),
      Policy: renderId(seat.policy),
      Started: formatDateTime(seat.since),
    }),
    openSeat,
  ]);
}

function showClosedTurn(turn) {
  showIfChanged(byId("turn"), turn, () => [
    turn.warnings.length > 0 && renderNotice("warning", "Damaged records", turn.warnings),
    renderTurn(turn),
    el("h2", {}, "Related turns"),
    el("p", { class: "row" }, renderRelatedLinks(turn.record)),
  ]);
  announce(turn.explanation[0]);
}

function renderRelatedLinks(record) {
  return ["table", "hand", "player"]
    .filter((name) => record[`${name}_id`] !== ERASED)
    .map((name) => {
      const query = new URLSearchParams({ [name]: record[`${name}_id`] });
      return el("a", { href: `/turn?${query}` }, `Same ${name}`);
    });
}

// The address

function showAddress(query) {
  fillForm(form, query);
  if (query.get("table") && query.get("turn")) {
    setPageTitle(`${query.get("turn")} - Turns`);
    listView.close();
    turnView.open(query);
    return;
  }
  byId("query").value ||= joinIds(query);
  setPageTitle(query.size > 0 ? `${byId("query").value || "Search"} - Turns` : "Turns");
  if (query.size === 0) byId("query").focus();
  turnView.close();
  listView.open(query);
}

function joinIds(query) {
  return ID_PARAMETERS.map((name) => query.get(name))
    .filter(Boolean)
    .join(" ");
}

/** Return the form's search. Ids that came from the address keep their types until they are edited.
    Otherwise a search for the player 7 would also find the turns at table 7. */
function readSearch() {
  const search = readForm(form);
  const address = readAddress();
  const isOneTurn = address.get("table") && address.get("turn");
  if (!isOneTurn && search.get("q") && search.get("q") === joinIds(address)) {
    search.delete("q");
    for (const name of ID_PARAMETERS) if (address.get(name)) search.set(name, address.get(name));
  }
  if (!search.get("at_fault")) search.delete("at_fault");
  return search;
}

initPage();
onSubmit(form, () => navigate(readSearch()));
form.addEventListener("input", () => location.search && listView.outdate("Search again."));
keepEarlyEdits(form, () => followAddress(showAddress));
