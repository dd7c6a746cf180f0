// Decides whether this device gets AV1: the browser must expect it to play well, and it must not have failed here.

/** After a failure, the device gets H.264 for this long. The cause may have been other load. */
const SUSPENSION_MS = 86_400_000;
/** It belongs to the device, so it lacks the prefix of the values that the app deletes with an account. */
const STORAGE_KEY = "yin-av1-suspended-until";
/** Firefox calls every decoder efficient at small sizes. */
const HEIGHT_MIN = 720;
/** Frames are also dropped just after a start or a seek. */
const SETTLE_S = 0.5;
/** A sample is bad if it loses more than this share of its frames or of its time. */
const SAMPLE = { seconds: 1, lossMax: 0.15 };
/** AV1 has failed once this many of the last samples are bad. One interruption can affect two. */
const FAILURE = { bad: 3, of: 5 };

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

/** Suspends AV1 if the decoder drops frames or, as in a video without sound, delays them. */
export class DecoderMonitor {
  /** Whether each of the last samples was bad. They continue across videos, because most views are short. */
  #samples = [];
  /** The previous observation. */
  #last = null;
  /** The first observation of the sample in progress, and the earliest time for it. */
  #first = null;
  #settledAt = 0;

  /** Call this several times a second, with the element that has AV1 data to play, or else `null`. */
  observe(element, now) {
    const last = this.#last;
    const position = element?.currentTime;
    this.#last = { element, position };
    const isContinuous = element === last?.element && position >= last.position && position < last.position + 0.5;
    if (!isContinuous || !playsNormally(element)) {
      this.#first = null;
      this.#settledAt = now + SETTLE_S;
    }
    if (now < this.#settledAt || now < this.#first?.time + SAMPLE.seconds) return;
    const { totalVideoFrames: total, droppedVideoFrames: dropped } = element.getVideoPlaybackQuality();
    const first = this.#first;
    this.#first = { time: now, position, total, dropped };
    if (!first) return;
    // In a slide show, one frame is a large share.
    const droppedShare = (dropped - first.dropped) / Math.max(total - first.total, 15);
    const delayedShare = 1 - (position - first.position) / ((now - first.time) * element.playbackRate);
    this.#samples = [...this.#samples, Math.max(droppedShare, delayedShare) > SAMPLE.lossMax].slice(-FAILURE.of);
    if (this.#samples.filter(Boolean).length < FAILURE.bad) return;
    this.#samples = [];
    suspendAv1();
  }
}

/** Browsers drop frames on purpose in a hidden page, and above the display's frame rate. */
function playsNormally({ paused, seeking, playbackRate }) {
  return !document.hidden && !paused && !seeking && playbackRate > 0 && playbackRate <= 1;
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
