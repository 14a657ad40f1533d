"""Read and measure the text of the SVG picture on a page."""

from dataclasses import dataclass

from playwright.async_api import Page

_READ = """() => {
  const root = document.querySelector("svg");
  root.style.maxWidth = "none";
  root.style.width = `${root.viewBox.baseVal.width}px`;
  root.style.height = `${root.viewBox.baseVal.height}px`;

  // The box of a line of text is slightly larger than its letters.
  const SLACK = 3;
  const intersects = (a, b) =>
    Math.min(a.right, b.right) - Math.max(a.left, b.left) > 0 &&
    Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > SLACK;
  const contains = (outer, inner) =>
    inner.left >= outer.left - SLACK && inner.right <= outer.right + SLACK &&
    inner.top >= outer.top - SLACK && inner.bottom <= outer.bottom + SLACK;

  const picture = { lines: [], wrapped: [], restyled: [], hidden: [], overlaps: [] };
  const earlier = [];
  const states = [...root.querySelectorAll(".node")];
  const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    const text = walker.currentNode.data.replace(/\\s+/g, " ").trim();
    const element = walker.currentNode.parentElement;
    const label = element.closest("foreignObject, text");
    if (!text || !label) continue;
    picture.lines.push(text);

    const style = getComputedStyle(element);
    // Mermaid itself may draw the title of a frame in bold.
    const isBold = style.fontWeight !== getComputedStyle(label).fontWeight;
    const hasMarkup = element.closest("a, code, del, li") !== null;
    if (isBold || hasMarkup || style.fontStyle !== "normal") picture.restyled.push(text);

    const range = document.createRange();
    range.selectNode(walker.currentNode);
    const boxes = [...range.getClientRects()];
    if (boxes.some((box) => box.top > boxes[0].top + SLACK)) picture.wrapped.push(text);

    const bounds = range.getBoundingClientRect();
    const fits = [root, label].every((outer) => contains(outer.getBoundingClientRect(), bounds));
    const isUnpainted = label.matches("text") && style.fill === "none";
    if (!fits || !bounds.width || isUnpainted) picture.hidden.push(text);

    for (const other of earlier) {
      if (other.label !== label && intersects(other.bounds, bounds)) {
        picture.overlaps.push([other.text, text]);
      }
    }
    for (const state of states) {
      if (!state.contains(label) && intersects(state.getBoundingClientRect(), bounds)) {
        picture.overlaps.push([state.textContent, text]);
      }
    }
    earlier.push({ text, label, bounds });
  }
  return picture;
}"""


@dataclass(frozen=True)
class Picture:
    """The lines of text in a picture, and those of them that have a defect."""

    lines: list[str]
    wrapped: list[str]
    restyled: list[str]
    hidden: list[str]
    """The lines that are invisible or cut off."""
    overlaps: list[list[str]]
    """Pairs of two lines, or of a state and a line that does not belong to it."""

    @property
    def text(self) -> str:
        return " ".join(self.lines)


async def read_picture(page: Page) -> Picture:
    """Scale the page's picture to its natural size, and measure it."""
    return Picture(**await page.evaluate(_READ))
