// Decides whether this device gets AV1: the browser must expect it to play well, and it must not have failed here.

/** After a failure, the device gets H.264 for this long. The cause may have been other load. */
const SUSPENSION_MS = 86_400_000;
/** It belongs to the device, so it lacks the prefix of the values that the app deletes with an account. */
const STORAGE_KEY = "yin-av1-suspended-until";
/** Firefox calls every decoder efficient at small sizes. */
const HEIGHT_MIN = 720;

/** By height, whether the browser expects AV1 to play well. */
const forecasts = new Map();
let suspendedUntil = 0;
try {
  suspendedUntil = Number(localStorage.getItem(STORAGE_KEY));
} catch {
  // A browser that forbids storage has kept nothing.
}

/** Returns whether to load `source`. For AV1, the first call asks the browser, and it is false until the response. */
export function isUsable({ kind, width, height }) {
  if (kind !== "av1") return true;
  const side = Math.max(Math.min(width, height), HEIGHT_MIN);
  if (!forecasts.has(side)) forecast(side);
  return forecasts.get(side) && !(Date.now() < suspendedUntil);
}

export function suspendAv1() {
  suspendedUntil = Date.now() + SUSPENSION_MS;
  try {
    localStorage.setItem(STORAGE_KEY, `${suspendedUntil}`);
  } catch {
    // The suspension then ends with the page.
  }
}

/** The API does not tell a source's frame rate. `DecoderMonitor` notices if a higher one is too much. */
async function forecast(height) {
  forecasts.set(height, false);
  const width = Math.round((height * 16) / 9);
  const video = { contentType: 'video/mp4; codecs="av01.0.05M.08"', width, height, bitrate: 1e6, framerate: 30 };
  const info = await navigator.mediaCapabilities?.decodingInfo({ type: "media-source", video }).catch(() => null);
  if (info?.supported) forecasts.set(height, info.powerEfficient || (info.smooth && isDesktop()));
}

/** Decoding in software would drain a small battery. Tablets and phones can send the user agent of a desktop. */
function isDesktop() {
  const hasMouse = matchMedia("(hover: hover) and (pointer: fine)").matches;
  return hasMouse && !/Android|Mobile/.test(navigator.userAgent);
}
