// The speed of playback: the viewer's choice, and double speed while a video is held.
import { players } from "./players.js";
import { accountStore } from "../lib/changes.js";
import { Store } from "../lib/store.js";
import { options } from "../playback/scheduler.js";

export const SPEEDS = [0.5, 1, 1.25, 1.5, 2];
export const HELD_SPEED = 2;
/** A shorter press is a tap. Phones open their own menu after 500 ms. */
const HOLD_MS = 400;
/** A pointer that moves further before that is swiping. */
const DRIFT_PX = 10;

/** One of `SPEEDS`. It applies to all videos until the page is closed. */
export const speed = accountStore(1);
export const isHeld = new Store(false);

/** Chooses the next faster (1) or slower (-1) speed, if there is one. */
export function stepSpeed(step) {
  speed.value = SPEEDS[SPEEDS.indexOf(speed.value) + step] ?? speed.value;
}

/**
 * Follows the press that the `pointerdown` event `down` begins on a video `element`. The result's `wasHeld` tells it
 * from a tap, and `end` cancels it.
 */
export function beginPress(down, element) {
  const listening = new AbortController();
  const listen = (name, listener) => addEventListener(name, listener, { signal: listening.signal });
  const end = () => {
    listening.abort();
    clearTimeout(timer);
    isHeld.value = false;
  };
  const press = { wasHeld: false, end };
  const timer = setTimeout(() => {
    press.wasHeld = !element.paused;
    isHeld.value = press.wasHeld;
  }, HOLD_MS);
  for (const name of ["pointerup", "pointercancel", "blur", "visibilitychange"]) listen(name, end);
  listen("pointermove", ({ clientX, clientY }) => {
    if (!press.wasHeld && Math.hypot(clientX - down.clientX, clientY - down.clientY) > DRIFT_PX) end();
  });
  // No `pointerup` follows once the browser's menu is open.
  listen("contextmenu", (event) => (down.pointerType === "mouse" || element.paused ? end() : event.preventDefault()));
  return press;
}

function applySpeed() {
  const rate = isHeld.value ? HELD_SPEED : speed.value;
  options.speed = Math.max(rate, 1);
  // A new source resets an element to its default rate.
  for (const { element } of players) Object.assign(element, { defaultPlaybackRate: rate, playbackRate: rate });
}

speed.subscribe(applySpeed);
isHeld.subscribe(applySpeed);
