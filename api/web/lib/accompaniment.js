// Plays the source of a remix during each take of a recording.
//
// An element needs a varying time to start, so starting it together with the recorder drifts by up to 2 s in ten takes.
// Instead, each take has a run-up: the source starts early, and the take begins when it passes the recorded length.
import { isWebKit } from "./engine.js";
import { DecodedSound, resumeSound, suspendSound } from "./speaker.js";

const RUN_UP_S = 0.5;
const POLL_MS = 4;
/** If a busy page notices the position later than this, the run-up is repeated. */
const LATE_S = 0.04;
const ATTEMPTS_MAX = 3;
/** A playing element is moved if it is further off than this. A smaller error is removed by its speed, without a gap. */
const SEEK_S = 0.4;
/** The speed changes when the error exceeds the first of these, until it is below the second. */
const OUT_OF_STEP_S = 0.05;
const IN_STEP_S = 0.02;
const SPEED_CHANGE = 0.1;

/** Brings a playing element closer to the position `targetS`. Call this repeatedly. */
export function keepInStep(element, targetS) {
  if (element.seeking) return;
  const lag = targetS - element.currentTime;
  const tolerance = element.playbackRate === 1 ? OUT_OF_STEP_S : IN_STEP_S;
  if (Math.abs(lag) > SEEK_S) element.currentTime = targetS;
  // WebKit interrupts the sound at each change of speed.
  else if (element.muted || !isWebKit())
    element.playbackRate = Math.abs(lag) > tolerance ? 1 + Math.sign(lag) * SPEED_CHANGE : 1;
}

export class Accompaniment {
  #element;
  #startS;
  /** @type {DecodedSound | null} */
  #sound = null;
  #onPaused = () => {};
  /** Changes with each `pause`, which cancels a run-up. */
  #take = 0;

  /** `element` has the source, whose position `startMs` coincides with the recording's beginning. */
  constructor(element, startMs) {
    this.#element = element;
    this.#startS = startMs / 1_000;
  }

  /** Plays this result of `decodeSound` instead of the element's own sound. */
  setSound(buffer) {
    this.#sound = new DecodedSound(buffer);
    this.#element.muted = true;
  }

  /** Call this during a tap that starts a countdown. Safari lets an element play later only after that. */
  allowPlayback() {
    resumeSound();
    if (!this.#element.paused) return;
    this.#element.play().catch(() => {});
    this.#element.pause();
  }

  /**
   * Plays the source, and returns true when it reaches the end of the `recordedMs`, or has ended before that. Returns
   * false if it is paused first. Throws if it cannot play.
   */
  async runUp(recordedMs, usesMicrophone = false) {
    const element = this.#element;
    const take = this.#take;
    const target = this.#startS + recordedMs / 1_000;
    if (target >= element.duration) return true;
    element.playbackRate = 1;
    resumeSound();
    if (this.#sound) this.#sound.usesMicrophone = usesMicrophone;
    for (let attempt = 1; ; attempt++) {
      const beginning = Math.max(0, target - RUN_UP_S);
      element.currentTime = beginning;
      this.#sound?.stop();
      const isInterrupted = () => take !== this.#take || (element.paused && !element.ended);
      await element.play().catch((error) => {
        if (error.name !== "AbortError") throw error;
      });
      while (!isInterrupted() && !element.ended && element.currentTime <= target) {
        if (element.error) throw element.error;
        if (element.currentTime > beginning + IN_STEP_S) this.#sound?.follow(element.currentTime);
        await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      }
      if (isInterrupted()) {
        if (take === this.#take) this.pause();
        return false;
      }
      if (element.currentTime - target <= LATE_S || attempt === ATTEMPTS_MAX) return true;
    }
  }

  /** Call this during a take. On a busy device, the source stalls, and would stay behind until the next take. */
  follow(recordedMs) {
    if (this.#sound?.isInterrupted) return this.#onPaused();
    if (this.#element.paused) return;
    const target = this.#startS + recordedMs / 1_000;
    keepInStep(this.#element, target);
    this.#sound?.follow(target);
  }

  pause() {
    this.#take += 1;
    this.#element.pause();
    this.#sound?.stop();
  }

  close() {
    this.pause();
    suspendSound();
  }

  /** Calls `listener` when the browser pauses the source, as it does for a call. */
  onPaused(listener, signal) {
    const element = this.#element;
    this.#onPaused = listener;
    element.addEventListener("pause", () => element.paused && !element.ended && listener(), { signal });
  }
}
