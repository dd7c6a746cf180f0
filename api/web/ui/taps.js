// Keeps the second half of a double tap from acting. After a tap, this watches what lies under the finger; after a key,
// what has the focus. Another press there is ignored while that has only just appeared, moved there or changed its
// name, and while it would repeat the write of the first.
import { lastClick } from "./modal.js";
import { lastWrite } from "../lib/account.js";

/** A user needs this long to notice a change. */
const SETTLE_MS = 500;
/** On a slow line, the page can change this long after a press. */
const WATCH_MS = 15_000;
const LOOK_MS = 50;
/** How far apart the halves of a double tap can be. */
const FINGER_PX = 24;
const MOUSE_PX = 6;
const CONTROLS = "a, button, input, label, select, summary, textarea";
/** These show their new state at once, so a later press is meant to switch them back. */
const TOGGLES = "[aria-pressed], label, [type=checkbox]";

/** @typedef {{ x: number, y: number }} Point */

/** What has become of the place of the last press. */
class Press {
  /** @type {Element} */
  #control;
  /** @type {string} */
  #name;
  #changedAt = -Infinity;
  /** The time of the last write of the pressed control, or `Infinity` while that is on its way. */
  #wroteAt = -Infinity;

  /** @param {Point | null} point `null` for a key. */
  constructor(point) {
    this.point = point;
    this.time = performance.now();
    this.#control = controlAt(point);
    this.#name = nameOf(this.#control);
    // Such a button stays the same, but its next press would remove something else.
    if (this.#control.matches("[data-removes]")) this.#changedAt = this.time;
    // A write that begins in this task belongs to the press.
    setTimeout(lastWrite.subscribe((write) => this.#noteWrite(write)));
  }

  get isOver() {
    return performance.now() - Math.max(this.time, this.#wroteAt) > WATCH_MS;
  }

  get hasChanged() {
    return this.#changedAt > -Infinity;
  }

  look() {
    const control = controlAt(this.point);
    const name = nameOf(control);
    if (control === this.#control && name === this.#name) return;
    this.#control = control;
    this.#name = name;
    this.#changedAt = performance.now();
    this.#wroteAt = -Infinity;
  }

  /**
   * Returns whether another press is ignored.
   * @param {Point | null} point
   * @param {number} time
   */
  blocks(point, time) {
    this.look();
    const isRepeated = time < this.#wroteAt + SETTLE_MS && controlAt(point) === this.#control;
    return isRepeated || time < this.#changedAt + SETTLE_MS;
  }

  /** @param {Promise<unknown>} write */
  async #noteWrite(write) {
    // Further taps on a video add hearts, or pause it.
    if (!this.#control.matches(CONTROLS)) return;
    this.#wroteAt = this.#control.matches(TOGGLES) ? performance.now() : Infinity;
    await Promise.allSettled([write]);
    if (this.#wroteAt === Infinity) this.#wroteAt = performance.now();
  }
}

/** @type {Press | null} */
let last = null;
/** @type {{ point: Point, control: Element, isSecond: boolean, isIgnored: boolean } | null} The pointer that is down. */
let down = null;
/** @type {Point | null} */
let mouse = null;
/** @type {string | null} The key that will cause the next click. A screen reader clicks without one. */
let key = null;
let timer;
const mutations = new MutationObserver(refresh);

/**
 * Returns the control, or else the part of the page, that is at `point` or has the focus.
 * @param {Point | null} point
 * @returns {Element}
 */
function controlAt(point) {
  const element = point ? document.elementFromPoint(point.x, point.y) : document.activeElement;
  return element?.closest(CONTROLS) ?? element?.closest("dialog, article, .shade") ?? document.body;
}

/**
 * Returns what tells a control from another that reuses its element. Counters and clocks do not.
 * @param {Element} control
 */
function nameOf(control) {
  if (!control.matches("a, button")) return "";
  return `${control.getAttribute("aria-label")} ${(control.closest("li") ?? control).textContent}`.replace(
    /\s*\d+/g,
    "",
  );
}

/**
 * @param {Point} point
 * @param {number} distance
 */
function isNearLast({ x, y }, distance) {
  return Boolean(last?.point) && Math.hypot(x - last.point.x, y - last.point.y) <= distance;
}

/** @param {Press | null} press */
function watch(press) {
  unmark();
  last = press;
  clearInterval(timer);
  mutations.disconnect();
  if (!press) return;
  timer = setInterval(refresh, LOOK_MS);
  mutations.observe(document.body, { subtree: true, childList: true, characterData: true });
}

/** Notes a change. A control that would ignore the mouse does not react to its hovering either. */
function refresh() {
  if (!last) return;
  if (last.isOver) return watch(null);
  unmark();
  last.look();
  if (!mouse || down || !isNearLast(mouse, MOUSE_PX) || !last.blocks(mouse, performance.now())) return;
  const control = controlAt(mouse);
  if (control !== document.body) control.toggleAttribute("data-settling", true);
}

function unmark() {
  document.querySelector("[data-settling]")?.removeAttribute("data-settling");
}

/** @param {Event} event */
function ignore(event) {
  event.preventDefault();
  event.stopPropagation();
}

/** @param {PointerEvent} event */
function onPointerDown(event) {
  const point = { x: event.clientX, y: event.clientY };
  const wasMarked = event.pointerType === "mouse" && document.querySelector("[data-settling]") !== null;
  unmark();
  const isSecond = isNearLast(point, event.pointerType === "mouse" ? MOUSE_PX : FINGER_PX);
  const isIgnored = isSecond && (wasMarked || last.blocks(point, event.timeStamp));
  down = { point, control: controlAt(point), isSecond, isIgnored };
  if (isIgnored) ignore(event);
  if (!isSecond) watch(null);
}

/** @param {MouseEvent} event */
function onClick(event) {
  if (event.detail === 0) return onKeyClick(event);
  if (!down) return;
  const { point, control, isSecond, isIgnored } = down;
  down = null;
  // The system may allow a double click more time than `SETTLE_MS`.
  const isSlowDouble = isSecond && event.detail === 2 && last?.hasChanged;
  if (isIgnored || isSlowDouble || (isSecond && controlAt(point) !== control)) ignore(event);
  else watch(new Press(point));
}

/**
 * Handles a click that a key or a screen reader has caused.
 * @param {MouseEvent} event
 */
function onKeyClick(event) {
  // A tapped label passes its click on to its input.
  if (!event.isTrusted || (last?.point && event.target instanceof HTMLInputElement)) return;
  const cause = key;
  key = null;
  // Enter was checked when it went down.
  const isBlocked = cause !== "Enter" && last && !last.point && last.blocks(null, event.timeStamp);
  // A screen reader moves the focus itself, so a change of that counts only right after the last press.
  const isIntended = !cause && last?.hasChanged && event.timeStamp > last.time + SETTLE_MS;
  if (isBlocked && !isIntended) ignore(event);
  else watch(new Press(null));
}

/** @param {KeyboardEvent} event */
function onKeyDown(event) {
  key = ["Enter", " "].includes(event.key) ? event.key : null;
  // It presses a button only when it is released.
  if (event.key === " " && !last?.point) return;
  if (event.key !== "Enter" || event.isComposing || event.shiftKey) return watch(null);
  const control = controlAt(null);
  const isHeld = event.repeat && !control.matches("textarea");
  if (isHeld || (last && !last.point && last.blocks(null, event.timeStamp))) ignore(event);
  else watch(new Press(null));
}

/** @param {PointerEvent} event */
function onPointerMove(event) {
  mouse = event.pointerType === "mouse" ? { x: event.clientX, y: event.clientY } : null;
  if (event.buttons === 0) down = null;
  refresh();
}

addEventListener("pointerdown", onPointerDown, true);
addEventListener("mousedown", (event) => down?.isIgnored && ignore(event), true);
addEventListener("click", onClick, true);
addEventListener("keydown", onKeyDown, true);
addEventListener("pointermove", onPointerMove, true);
// The user has begun to scroll or to type. The `input` event of a switch has no `inputType`.
for (const name of ["pointercancel", "wheel"]) addEventListener(name, () => watch(null), true);
addEventListener("input", (event) => "inputType" in event && watch(null), true);

// The first tap may have caused this module to load.
if (lastClick.value?.detail) watch(new Press({ x: lastClick.value.clientX, y: lastClick.value.clientY }));
