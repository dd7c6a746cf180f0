// Keeps the app and its dialogs above the on-screen keyboard. iOS ignores `interactive-widget`: it keeps the page's
// height, and pushes the top out of view. style/pages.css uses what this module sets.

/** Less than this is rounding, or a bar of the browser. */
const KEYBOARD_MIN_PX = 80;

function fitAboveKeyboard() {
  const { height, offsetTop, scale } = visualViewport;
  const root = document.documentElement;
  // Zooming also shrinks the visual viewport.
  const isOpen = Math.abs(scale - 1) < 0.01 && root.clientHeight - height > KEYBOARD_MIN_PX;
  root.style.setProperty("--visible-top", `${offsetTop}px`);
  root.style.setProperty("--visible-height", `${height}px`);
  root.classList.toggle("has-keyboard", isOpen);
}

globalThis.visualViewport?.addEventListener("resize", fitAboveKeyboard);
globalThis.visualViewport?.addEventListener("scroll", fitAboveKeyboard);
