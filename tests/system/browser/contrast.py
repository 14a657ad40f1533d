"""The contrast of each text that a page shows, by the formula of WCAG 2.2 (1.4.3)."""

from __future__ import annotations

from playwright.async_api import Page

ENOUGH, ENOUGH_IF_LARGE = 4.5, 3.0

_SCRIPT = """
([enough, enoughIfLarge]) => {
  const canvas = new OffscreenCanvas(1, 1).getContext("2d", {willReadFrequently: true});
  const known = new Map();
  const parsed = (colour) => {
    if (!known.has(colour)) known.set(colour, painted(colour));
    return known.get(colour);
  };
  const painted = (colour) => {
    canvas.clearRect(0, 0, 1, 1);
    canvas.fillStyle = colour;
    canvas.fillRect(0, 0, 1, 1);
    return [...canvas.getImageData(0, 0, 1, 1).data];
  };
  const light = ([r, g, b]) => {
    const part = (value) => {
      const one = value / 255;
      return one <= 0.04045 ? one / 12.92 : ((one + 0.055) / 1.055) ** 2.4;
    };
    return 0.2126 * part(r) + 0.7152 * part(g) + 0.0722 * part(b);
  };
  const isPlain = (colour) => colour !== "none" && !colour.startsWith("url");
  const isPainted = (colour) => isPlain(colour) && parsed(colour)[3] === 255;
  const boxBelow = (text) => {
    const place = text.getBoundingClientRect();
    const [x, y] = [place.left + place.width / 2, place.top + place.height / 2];
    const shapes = [...text.ownerSVGElement.querySelectorAll("rect, path, polygon, circle")];
    return shapes.reverse().find((shape) => {
      if (!(shape.compareDocumentPosition(text) & Node.DOCUMENT_POSITION_FOLLOWING)) return false;
      const box = shape.getBoundingClientRect();
      const covers = box.left <= x && x <= box.right && box.top <= y && y <= box.bottom;
      return covers && isPainted(getComputedStyle(shape).fill);
    });
  };
  const ground = (element) => {
    if (element.ownerSVGElement) {
      const shape = boxBelow(element);
      if (shape) return getComputedStyle(shape).fill;
      element = element.ownerSVGElement;
    }
    for (let one = element; one; one = one.parentElement) {
      const colour = getComputedStyle(one).backgroundColor;
      if (parsed(colour)[3] === 255) return colour;
    }
    return getComputedStyle(document.documentElement).backgroundColor;
  };
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const found = [];
  for (let node = walker.nextNode(); node; node = walker.nextNode()) {
    const element = node.parentElement;
    if (!node.textContent.trim() || !element.checkVisibility()) continue;
    if (["title", "desc", "OPTION", "NOSCRIPT"].includes(element.nodeName)) continue;
    if (element.closest(".unseen, .skip, pattern")) continue;
    const style = getComputedStyle(element);
    const colour = element.ownerSVGElement ? style.fill : style.color;
    const pair = [light(parsed(colour)), light(parsed(ground(element)))].sort((a, b) => b - a);
    const ratio = (pair[0] + 0.05) / (pair[1] + 0.05);
    const size = parseFloat(style.fontSize);
    const isLarge = size >= 24 || (size >= 18.66 && parseInt(style.fontWeight) >= 700);
    if (ratio < (isLarge ? enoughIfLarge : enough)) {
      const text = node.textContent.trim().slice(0, 40);
      found.push(`${text}: ${ratio.toFixed(2)} (${colour} on ${ground(element)})`);
    }
  }
  return found;
}
"""


async def low_contrast_texts(page: Page) -> list[str]:
    """Return the texts whose contrast with their background is too low, each with its ratio."""
    found: list[str] = await page.evaluate(_SCRIPT, [ENOUGH, ENOUGH_IF_LARGE])
    return found
