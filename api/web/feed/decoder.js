// Watches whether this device keeps up with AV1. The feed loads this with the first video that has that codec.
import { suspendAv1 } from "../playback/av1.js";
import { options } from "../playback/scheduler.js";

/** Frames are also dropped just after a start or a seek. */
const SETTLE_S = 0.5;
/** A sample is bad if it loses more than this share of its frames or of its time. */
const SAMPLE = { seconds: 1, lossMax: 0.15 };
/** AV1 has failed once this many of the last samples are bad. One interruption can affect two. */
const FAILURE = { bad: 3, of: 5 };

/** Suspends AV1 if the decoder drops frames or, as in a video without sound, delays them. */
class DecoderMonitor {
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

options.monitor = new DecoderMonitor();
