/* A policy's statechart as inline SVG, with zoom, badges and a highlighted path. */

import { get } from "./api.js";
import { renderNotice } from "./components.js";
import { setAttribute, setChildren, svg } from "./dom.js";
import { View } from "./live.js";

const ZOOM_FACTOR = 1.25;
const ZOOM_RANGE_PX = [320, 4000];
const MAX_FIT_SCALE = 0.95;
// Badge metrics, in SVG units.
const LINE_HEIGHT = 17;
const CHARACTER_WIDTH = 8.5;
const MARGIN = 2;
// Candidate badge positions as fractions of an edge's length, best first.
const EDGE_POSITIONS = [0.5, 0.4, 0.6, 0.3, 0.7, 0.2, 0.8, 0.1, 0.9];

/** Return a view that shows a policy's diagram. Open it with the policy's digest. An unknown digest
    gives the full statechart. `onDraw` is called with each `Diagram` that is drawn. */
export function createDiagramView(container, onDraw) {
  const showUnavailable = ({ advice, message }) =>
    setChildren(container, renderNotice("info", "No diagram", [advice, message]));
  return new View(container, {
    load: (digest) => get("/api/diagram", { policy: digest ?? "" }),
    show: ({ svg: source }) => onDraw(drawDiagram(container, source)),
    answers: { "diagram-unavailable": showUnavailable },
  });
}

function drawDiagram(container, source) {
  const parsed = new DOMParser().parseFromString(source, "image/svg+xml");
  const root = document.importNode(parsed.documentElement, true);
  root.removeAttribute("width");
  root.removeAttribute("height");
  setAttribute(root, "role", "group");
  setAttribute(root, "aria-label", "Statechart of a seat");
  setChildren(container, root);
  return new Diagram(root);
}

class Diagram {
  constructor(root) {
    const findAll = (selector) => [...root.querySelectorAll(selector)];
    this.root = root;
    this.states = new Map(findAll("[data-state]").map((node) => [node.dataset.state, node]));
    this.edges = findAll("[data-transitions]").map((node) => ({
      node,
      ids: node.dataset.transitions.split(" "),
    }));
    this.fit();
    this.textBoxes = findAll("text").map((text) => text.getBBox());
    this.badges = new Map();
    this.badgeLayer = svg("g", { class: "badges", "aria-hidden": "true" });
    root.querySelector(".graph").append(this.badgeLayer);
  }

  /** Follow the container's width, up to about the diagram's natural size. */
  fit() {
    this.root.style.width = `min(100%, ${MAX_FIT_SCALE * this.root.viewBox.baseVal.width}px)`;
  }

  /** Zoom in by a number of steps, or out if it is negative. */
  zoom(steps) {
    const [min, max] = ZOOM_RANGE_PX;
    const width = this.root.getBoundingClientRect().width * ZOOM_FACTOR ** steps;
    this.root.style.width = `${Math.min(max, Math.max(min, width))}px`;
  }

  /** Call `listener` with a state's name when it is clicked or activated with the keyboard. */
  onSelect(listener) {
    for (const [state, node] of this.states) {
      setAttribute(node, "tabindex", "0");
      setAttribute(node, "role", "button");
      node.classList.add("selectable");
      node.addEventListener("click", () => listener(state));
      node.addEventListener("keydown", (event) => {
        if (event.key !== "Enter" && event.key !== " ") return;
        event.preventDefault();
        listener(state);
      });
    }
  }

  /** Show a badge of one or more lines on a state or an edge. Empty text removes it. */
  setBadge(node, text, className) {
    const previous = this.badges.get(node);
    if (previous?.text === text) return;
    previous?.element.remove();
    this.badges.delete(node);
    if (!text) return;
    const lines = text.split("\n");
    const width = CHARACTER_WIDTH * (1 + Math.max(...lines.map((line) => line.length)));
    const box = this.placeBadge(node, width, LINE_HEIGHT * lines.length);
    const rows = lines.map((line, row) =>
      svg("text", { x: box.x + width / 2, y: box.y + (row + 0.5) * LINE_HEIGHT }, line),
    );
    const element = svg("g", { class: className }, svg("rect", { rx: 4, ...box }), rows);
    this.badgeLayer.append(element);
    this.badges.set(node, { text, box, element });
  }

  /** Return a box for a badge, if possible one that covers no text and no other badge. */
  placeBadge(node, width, height) {
    const obstacles = [...this.textBoxes, ...[...this.badges.values()].map(({ box }) => box)];
    const centers = node.dataset.state ? getCorners(node) : getEdgePoints(node, width / 2);
    const boxes = centers.map(([x, y]) => ({ x: x - width / 2, y: y - height / 2, width, height }));
    return boxes.find((box) => !obstacles.some((other) => overlaps(box, other))) ?? boxes[0];
  }

  /** Highlight a turn's path, given the transition entries of its timeline. Each edge that was taken
      gets a badge with the `number` of its entry. */
  showPath(transitions) {
    this.root.classList.add("has-path");
    for (const { node, ids } of this.edges) {
      const taken = transitions.filter((entry) => ids.includes(entry.transition_id));
      const steps = taken.map((entry) => entry.number);
      node.classList.toggle("taken", steps.length > 0);
      this.setBadge(node, steps.join(","), "badge-step");
    }
    const states = transitions.flatMap(({ from, to }) => [from, to]);
    for (const state of states) this.states.get(state)?.classList.add("visited");
  }

  /** Highlight a row of the decision table, given its index in the full table. */
  showDecision(row) {
    for (const cell of this.root.querySelectorAll("[data-row]")) {
      cell.classList.toggle("applied", cell.dataset.row === String(row));
    }
  }
}

function getCorners(node) {
  const { x, y, width, height } = node.getBBox();
  return [x + width, x].flatMap((cornerX) => [y, y + height].map((cornerY) => [cornerX, cornerY]));
}

/** Return points on an edge, followed by points `offset` to its left and right. */
function getEdgePoints(node, offset) {
  const path = node.querySelector("path");
  const length = path.getTotalLength();
  const points = EDGE_POSITIONS.map((fraction) => path.getPointAtLength(fraction * length));
  return [0, -offset, offset].flatMap((shift) => points.map(({ x, y }) => [x + shift, y]));
}

function overlaps(a, b) {
  return (
    a.x < b.x + b.width + MARGIN &&
    b.x < a.x + a.width + MARGIN &&
    a.y < b.y + b.height + MARGIN &&
    b.y < a.y + a.height + MARGIN
  );
}
