// Keeps the screen on during uploads, because a phone suspends the page when its screen turns off.
import { holdReload } from "./holds.js";

/** Holds a wake lock, and the app's reload, while `isBusy()`, which is checked whenever `store` changes. */
export function keepAwake(store, isBusy) {
  holdReload(isBusy);
  let wakeLock = null;
  const update = () => {
    // The browser releases the lock when the page is hidden.
    const isNeeded = isBusy() && !document.hidden;
    if (isNeeded === Boolean(wakeLock)) return;
    wakeLock?.then((lock) => lock?.release());
    // Without the lock, the upload continues when the screen is on again.
    wakeLock = isNeeded ? Promise.resolve(navigator.wakeLock?.request("screen")).catch(() => null) : null;
  };
  store.subscribe(update);
  document.addEventListener("visibilitychange", update);
}
