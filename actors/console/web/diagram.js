/* The statechart as the server draws it, made one with the page: with numbers, a path, and states
   that can be chosen. */

import { ApiError } from "./api.js";
import { setAttribute, setChildren, svg } from "./dom.js";

const ENLARGE = 1.25;
const LEAST = 46 * 15; // pixels: the drawing's letters can just be read

/** Fetch the drawing into `place`; ApiError where there is none. */
export async function loadDiagram(place) {
  const response = await fetch("/chart.svg").catch(() => null);
  if (!response?.ok)
    throw new ApiError(
      response?.status ?? 0,
      "The drawing of the chart could not be fetched.",
      null,
    );
  const drawn = new DOMParser().parseFromString(
    await response.text(),
    "image/svg+xml",
  ).documentElement;
  if (drawn.nodeName !== "svg")
    throw new ApiError(0, "The drawing of the chart cannot be read.", null);
  const root = document.importNode(drawn, true);
  root.removeAttribute("width");
  root.removeAttribute("height");
  setAttribute(root, "role", "group");
  setAttribute(root, "aria-label", "Statechart of a seat");
  for (const title of root.querySelectorAll("title")) title.remove();
  setChildren(place, root);
  return new Diagram(place, root);
}

class Diagram {
  constructor(place, root) {
    this.place = place;
    this.root = root;
    this.states = new Map(
      [...root.querySelectorAll("[data-state]")].map((g) => [g.dataset.state, g]),
    );
    this.edges = [...root.querySelectorAll("[data-lines]")].map((g) => ({
      g,
      lines: g.dataset.lines.split(/\s+/).filter(Boolean),
    }));
    this.top = svg("g", { class: "badges", "aria-hidden": "true" });
    (root.querySelector("g") ?? root).append(this.top);
    this.badges = new Map();
    this.words = wordsOf(root);
    this.ways = waysOf(root);
    this.isFitted = true;
    new ResizeObserver(() => this.isFitted && this.fit()).observe(place);
    this.fit();
  }

  /** Take the width that there is, now and when the page becomes wider or narrower. */
  fit() {
    this.isFitted = true;
    this.width = Math.max(LEAST, Math.min(this.place.clientWidth - 2, 960));
    this.root.style.width = `${this.width}px`;
  }

  enlarge(times) {
    this.isFitted = false;
    this.width = Math.min(4000, Math.max(320, this.width * ENLARGE ** times));
    this.root.style.width = `${this.width}px`;
  }

  /** Let states be chosen with a click, Enter or the space bar. */
  choose(chosen) {
    for (const [state, g] of this.states) {
      setAttribute(g, "tabindex", "0");
      setAttribute(g, "role", "button");
      g.classList.add("can-be-chosen");
      g.addEventListener("click", () => chosen(state));
      g.addEventListener("keydown", (event) => {
        if (event.key !== "Enter" && event.key !== " ") return;
        event.preventDefault();
        chosen(state);
      });
    }
  }

  /** Write a label at a state's upper right corner, or on an edge, in one line or more; "" for none. */
  label(g, text, look) {
    let badge = this.badges.get(g);
    if (!badge) {
      if (!text) return;
      badge = { g: svg("g"), box: { width: 0, height: 0 }, text: "", look: "" };
      this.badges.set(g, badge);
      this.top.append(badge.g);
    }
    if (badge.text === text && badge.look === look) return;
    Object.assign(badge, { text, look });
    const lines = text.split("\n");
    const [width, height] = sizeOf(lines);
    if (width > badge.box.width || height > badge.box.height) this.settle(g, badge, width, height);
    const written = lines.map((line, row) =>
      svg("text", { "text-anchor": "middle", y: 3.2 - height / 2 + LINE / 2 + row * LINE }, line),
    );
    setChildren(
      badge.g,
      svg("rect", { rx: 4, x: -width / 2, y: -height / 2, width, height }),
      written,
    );
    setAttribute(badge.g, "class", text ? look : "none");
  }

  /** Find a place where a badge of this size covers no word and no other badge. */
  settle(g, badge, width, height) {
    const others = [
      ...this.words,
      ...[...this.badges.values()].filter((one) => one !== badge).map((one) => one.box),
    ];
    const [wide, high] = [width + 2 * AIR, height + 2 * AIR];
    const isFree = isFreeOf(others, wide, high);
    const isFreeBeside = isFreeOf([...others, ...this.ways], wide, high);
    const [x, y] =
      g.dataset.lines === undefined ? corner(g, isFree) : beside(g, isFree, isFreeBeside, width);
    badge.box = { x: x - width / 2, y: y - height / 2, width, height };
    setAttribute(badge.g, "transform", `translate(${x} ${y})`);
  }

  /** Mark the way that a turn has taken: the edges by their turn in it, and the states. */
  showPath(path, states) {
    const taken = new Map();
    let step = 0;
    for (const line of path) {
      const edges = this.edges.filter((edge) => edge.lines.includes(line));
      if (edges.length) step += 1;
      for (const edge of edges) taken.set(edge.g, [...(taken.get(edge.g) ?? []), step]);
    }
    for (const [g, steps] of taken) {
      g.classList.add("taken");
      this.label(g, steps.join(","), "badge-step");
    }
    for (const state of states) this.states.get(state)?.classList.add("visited");
    return step;
  }
}

const LINE = 12; // the height of a badge's line, in the points of the drawing
const LETTER = 5.6;
const AIR = 2; // between a badge and words, lines or another badge
const ALONG = [0.5, 0.45, 0.55, 0.4, 0.6, 0.35, 0.65, 0.3, 0.7, 0.25, 0.75, 0.2, 0.8, 0.15, 0.85];

/** At one of a state's corners. */
function corner(g, isFree) {
  const { x, y, width, height } = g.getBBox();
  const places = [
    [x + width - 8, y + 2],
    [x + width - 8, y + height - 2],
    [x + 8, y + 2],
    [x + 8, y + height - 2],
  ];
  return places.find(isFree) ?? places[0];
}

/** On an edge, or close beside it where no other edge runs. */
function beside(g, isFree, isFreeBeside, wide) {
  const path = g.querySelector("path");
  if (!path) return corner(g, isFree);
  const length = path.getTotalLength();
  const on = ALONG.map((part) => {
    const { x, y } = path.getPointAtLength(part * length);
    return [x, y];
  });
  const off = [-1, 1].flatMap((side) => on.map(([x, y]) => [x + side * (wide / 2 + 2 * AIR), y]));
  return on.find(isFree) ?? off.find(isFreeBeside) ?? off.find(isFree) ?? on[0];
}

/** The boxes in which the drawing has words. */
function wordsOf(root) {
  return [...root.querySelectorAll("text")].map((text) => text.getBBox());
}

/** Points of all edges, close enough to each other that no badge slips between. */
function waysOf(root) {
  return [...root.querySelectorAll(".edge > path")].flatMap((path) => {
    const steps = Math.ceil(path.getTotalLength() / LINE);
    return Array.from({ length: steps + 1 }, (_, step) => {
      const { x, y } = path.getPointAtLength((step / steps) * path.getTotalLength());
      return { x, y, width: 0, height: 0 };
    });
  });
}

const sizeOf = (lines) => [
  8 + LETTER * Math.max(...lines.map((line) => line.length)),
  1 + LINE * lines.length,
];

function isFreeOf(taken, width, height) {
  return ([x, y]) =>
    !taken.some(
      (box) =>
        Math.abs(box.x + box.width / 2 - x) < (box.width + width) / 2 &&
        Math.abs(box.y + box.height / 2 - y) < (box.height + height) / 2,
    );
}
