/* A bar chart of decisions per minute, stacked by rule, with a legend and an equivalent table. */

import { renderId, renderTable } from "./components.js";
import {
  el,
  observeWidth,
  printable,
  setChildren,
  stripedFill,
  svg,
  updateChildren,
} from "./dom.js";
import { RULE_SUMMARIES, formatMinute, formatNumber, pluralize, sum } from "./format.js";

export const HEIGHT = 130;
export const MARGIN = { left: 44, right: 16, top: 12, bottom: 22 };
const PLOT_HEIGHT = HEIGHT - MARGIN.top - MARGIN.bottom;
const MINUTE_MS = 60_000;
const ZOOMED_MINUTES = 15;
const MIN_LABEL_SPACING = 60;
const COLOUR_COUNT = 8;
const KNOWN_RULES = Object.keys(RULE_SUMMARIES);

export class DecisionsChart {
  #plot = el("div", { class: "plot" });
  #legend = el("ul", { class: "legend" });
  #table = el("div", { class: "scrollable", tabindex: 0 });
  #decisions = null;

  constructor(container) {
    const details = el("details", {}, el("summary", {}, "Show as table"), this.#table);
    setChildren(container, this.#plot, el("div", { class: "plot-footer" }, this.#legend, details));
    observeWidth(this.#plot, () => this.#draw());
  }

  update(decisions) {
    this.#decisions = decisions;
    this.#draw();
    updateChildren(this.#legend, renderLegend(decisions.by_rule));
    updateChildren(this.#table, renderMinuteTable(decisions));
  }

  #draw() {
    if (this.#decisions)
      updateChildren(this.#plot, drawChart(this.#decisions, this.#plot.clientWidth));
  }
}

const abbreviate = new Intl.NumberFormat("en", { notation: "compact" }).format;
const countDecisions = (minute) => sum(Object.values(minute.by_rule));

/** Return the keys of `counts` in display order, with unknown rules last. */
function sortRules(counts) {
  const unknown = Object.keys(counts).filter((rule) => !KNOWN_RULES.includes(rule));
  return [...KNOWN_RULES.filter((rule) => rule in counts), ...unknown.sort()];
}

/** Zoom in on the last few minutes if all the decisions fall within them. */
function selectMinutes(minutes) {
  const hasEarlierDecisions = minutes.slice(0, -ZOOMED_MINUTES).some(countDecisions);
  return hasEarlierDecisions ? minutes : minutes.slice(-ZOOMED_MINUTES);
}

/** Return the grid lines of a bar chart, and the function that maps a count to its position. */
export function drawAxis(counts, width) {
  const maximum = roundUpAxis(Math.max(...counts));
  const toY = (count) => MARGIN.top + PLOT_HEIGHT * (1 - count / maximum);
  const gridLines = [0, maximum / 2, maximum].map((count) => [
    svg("path", { class: "grid", d: `M${MARGIN.left} ${toY(count)} H${width - MARGIN.right}` }),
    svg("text", { x: MARGIN.left - 6, y: toY(count) + 4, "text-anchor": "end" }, abbreviate(count)),
  ]);
  return { toY, gridLines };
}

function drawChart({ minutes: lastHour, total, since }, width) {
  const minutes = selectMinutes(lastHour);
  const { toY, gridLines } = drawAxis(minutes.map(countDecisions), width);
  const barWidth = (width - MARGIN.left - MARGIN.right) / minutes.length;
  const labelInterval = [1, 5, 10].find((count) => count * barWidth >= MIN_LABEL_SPACING) ?? 20;
  const unread = minutes.filter(
    ({ at }) => !since || Date.parse(at) + MINUTE_MS <= Date.parse(since),
  );
  const bars = minutes.map((minute, index) => {
    const x = MARGIN.left + index * barWidth;
    const hasLabel = new Date(minute.at).getUTCMinutes() % labelInterval === 0;
    return [
      drawBar(minute, x, barWidth, toY),
      hasLabel &&
        svg("text", { x, y: HEIGHT - 6, "text-anchor": "middle" }, formatMinute(minute.at)),
    ];
  });
  return svg(
    "svg",
    {
      width,
      height: HEIGHT,
      role: "img",
      "aria-label": `${pluralize(total, "decision")} by minute`,
    },
    gridLines,
    unread.length > 0 && drawNoData(unread.length * barWidth),
    bars,
  );
}

function drawBar({ at, by_rule: counts }, x, width, toY) {
  const rules = sortRules(counts);
  let stacked = 0;
  const segments = rules.map((rule) => {
    const bottom = toY(stacked);
    stacked += counts[rule];
    const y = toY(stacked);
    return drawSegment(rule, {
      x,
      y,
      width: 0.8 * width,
      height: Math.max(1, bottom - y - 1),
    });
  });
  const tooltip = [formatMinute(at), ...rules.map((rule) => `${printable(rule)}: ${counts[rule]}`)];
  return svg("g", {}, svg("title", {}, tooltip.join("\n")), segments);
}

/** Draw a rectangle in a rule's colour. Once the colours run out, they repeat with stripes. */
function drawSegment(rule, bounds) {
  const index = KNOWN_RULES.indexOf(rule);
  const isStriped = index < 0 || index >= COLOUR_COUNT;
  return [
    svg("rect", { ...bounds, class: `series-${index < 0 ? "other" : index % COLOUR_COUNT}` }),
    isStriped && svg("rect", { ...bounds, fill: stripedFill("series-stripe") }),
  ];
}

/** Shade the minutes that were not read, to distinguish them from minutes without decisions. */
function drawNoData(width) {
  const { left: x, top: y } = MARGIN;
  const centre = { x: x + width / 2, y: y + PLOT_HEIGHT / 2, "text-anchor": "middle" };
  return svg(
    "g",
    { class: "no-data" },
    svg("title", {}, "No data"),
    svg("rect", { x, y, width, height: PLOT_HEIGHT, fill: stripedFill("faint-stripe") }),
    width > 60 && svg("text", centre, "No data"),
  );
}

/** Round up to one of 2, 4, 10, 20, 40, 100 and so on. */
function roundUpAxis(count) {
  for (let scale = 1; ; scale *= 10) {
    const factor = [2, 4, 10].find((candidate) => candidate * scale >= count);
    if (factor) return factor * scale;
  }
}

function renderLegend(counts) {
  const size = { width: 12, height: 12 };
  return sortRules(counts).map((rule) =>
    el(
      "li",
      { title: RULE_SUMMARIES[rule] },
      svg("svg", { ...size, "aria-hidden": "true" }, drawSegment(rule, size)),
      renderId(rule),
      el("strong", {}, ` ${formatNumber(counts[rule])}`),
    ),
  );
}

function renderMinuteTable({ minutes, by_rule: counts }) {
  const columns = [
    { label: "Minute", render: (minute) => formatMinute(minute.at) },
    ...sortRules(counts).map((rule) => ({
      label: printable(rule),
      render: (minute) => minute.by_rule[rule] ?? 0,
    })),
  ];
  return renderTable("Decisions per minute", columns, minutes.filter(countDecisions));
}
