"""Check text contrast against WCAG 2.2, success criterion 1.4.3."""

from playwright.async_api import Page

MIN_RATIO = 4.5
MIN_LARGE_TEXT_RATIO = 3.0

_SCRIPT = """
([minRatio, minLargeTextRatio]) => {
  const canvas = new OffscreenCanvas(1, 1).getContext("2d", {willReadFrequently: true});
  const cache = new Map();
  const toRgba = (colour) => {
    if (!cache.has(colour)) cache.set(colour, rasterize(colour));
    return cache.get(colour);
  };
  const rasterize = (colour) => {
    canvas.clearRect(0, 0, 1, 1);
    canvas.fillStyle = colour;
    canvas.fillRect(0, 0, 1, 1);
    return [...canvas.getImageData(0, 0, 1, 1).data];
  };
  const luminance = ([r, g, b]) => {
    const linearize = (value) => {
      const channel = value / 255;
      return channel <= 0.04045 ? channel / 12.92 : ((channel + 0.055) / 1.055) ** 2.4;
    };
    return 0.2126 * linearize(r) + 0.7152 * linearize(g) + 0.0722 * linearize(b);
  };
  const isSolid = (colour) => colour !== "none" && !colour.startsWith("url");
  const isOpaque = (colour) => isSolid(colour) && toRgba(colour)[3] === 255;
  const findShapeBehind = (text) => {
    const bounds = text.getBoundingClientRect();
    const [x, y] = [bounds.left + bounds.width / 2, bounds.top + bounds.height / 2];
    const shapes = [...text.ownerSVGElement.querySelectorAll("rect, path, polygon, circle")];
    return shapes.reverse().find((shape) => {
      if (!(shape.compareDocumentPosition(text) & Node.DOCUMENT_POSITION_FOLLOWING)) return false;
      const box = shape.getBoundingClientRect();
      const covers = box.left <= x && x <= box.right && box.top <= y && y <= box.bottom;
      return covers && isOpaque(getComputedStyle(shape).fill);
    });
  };
  const findBackground = (element) => {
    if (element.ownerSVGElement) {
      const shape = findShapeBehind(element);
      if (shape) return getComputedStyle(shape).fill;
      element = element.ownerSVGElement;
    }
    for (let ancestor = element; ancestor; ancestor = ancestor.parentElement) {
      const colour = getComputedStyle(ancestor).backgroundColor;
      if (toRgba(colour)[3] === 255) return colour;
    }
    return getComputedStyle(document.documentElement).backgroundColor;
  };
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const failures = [];
  for (let node = walker.nextNode(); node; node = walker.nextNode()) {
    const element = node.parentElement;
    if (!node.textContent.trim() || !element.checkVisibility()) continue;
    if (["title", "desc", "OPTION", "NOSCRIPT"].includes(element.nodeName)) continue;
    if (element.closest(".visually-hidden, .skip-link, pattern")) continue;
    const style = getComputedStyle(element);
    const colour = element.ownerSVGElement ? style.fill : style.color;
    const levels = [colour, findBackground(element)].map(toRgba).map(luminance);
    const ratio = (Math.max(...levels) + 0.05) / (Math.min(...levels) + 0.05);
    const size = parseFloat(style.fontSize);
    const isLarge = size >= 24 || (size >= 18.66 && parseInt(style.fontWeight) >= 700);
    if (ratio < (isLarge ? minLargeTextRatio : minRatio)) {
      const text = node.textContent.trim().slice(0, 40);
      failures.push(`${text}: ${ratio.toFixed(2)} (${colour} on ${findBackground(element)})`);
    }
  }
  return failures;
}
"""


async def low_contrast_texts(page: Page) -> list[str]:
    """Return the texts whose contrast with their background is too low, each with its ratio."""
    failures: list[str] = await page.evaluate(_SCRIPT, [MIN_RATIO, MIN_LARGE_TEXT_RATIO])
    return failures
