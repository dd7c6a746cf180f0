// Work that exists only in this page's memory. The app does not reload by itself while there is any: see feed/resume.js.

/** @type {(() => boolean)[]} */
const tests = [];

/**
 * Defers that reload while `isNeeded()`. Unlike `beforeunload`, this does not question the user's own reload.
 * @param {() => boolean} isNeeded
 */
export function holdReload(isNeeded) {
  tests.push(isNeeded);
}

/** @returns {boolean} */
export function isReloadHeld() {
  return tests.some((isNeeded) => isNeeded());
}
