// Full screen. It shows the whole page, so that swipes, captions, warnings and dialogs keep working. An iPhone allows it
// only for a <video> element, in the system's player.
import { players } from "./players.js";
import { Store } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { isVeiled } from "../lib/video.js";
import { showNotice } from "../ui/notice.js";

export const isFullscreen = new Store(false);

export function canFillScreen(video) {
  return document.fullscreenEnabled || ("webkitEnterFullscreen" in HTMLVideoElement.prototype && !isVeiled(video));
}

export function isWide(video) {
  return (video.ratio ?? video.width / video.height) > 1;
}

/** Enters full screen for the current `video`, or leaves it. Call this in a tap or a key press. A failure is a notice. */
export async function toggleFullscreen(video) {
  if (document.fullscreenElement) return leaveFullscreen();
  if (!video || !canFillScreen(video)) return;
  try {
    if (document.fullscreenEnabled) await document.documentElement.requestFullscreen();
    else players.find((it) => it.video === video).element.webkitEnterFullscreen();
  } catch {
    showNotice(t("fullscreen.failed"));
  }
}

export function leaveFullscreen() {
  if (document.fullscreenElement) document.exitFullscreen().catch(console.warn);
}

/** Turns a phone's screen on its side. Returns a function that cancels it. */
export function lockLandscape() {
  const orientation = /** @type {any} */ (screen.orientation);
  // Other devices reject this.
  const locking = orientation?.lock?.("landscape").then(
    () => true,
    () => false,
  );
  return () => locking?.then((isLocked) => isLocked && orientation.unlock());
}

document.addEventListener("fullscreenchange", () => {
  isFullscreen.value = document.fullscreenElement === document.documentElement;
});
