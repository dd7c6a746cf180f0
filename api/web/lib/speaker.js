// Sound for the previews and the takes of remixes, within the rules of iOS: a second audible element pauses the first,
// `volume` has no effect, and a change of `playbackRate` interrupts the sound. Web Audio is exempt from all three.

/** Decoded stereo takes 23 MB a minute. A longer or larger source is played by its element. */
const DECODED_MS_MAX = 180_000;
const ENCODED_BYTES_MAX = 64 << 20;
const SAMPLE_RATE = 48_000;
/** -60 dB. */
const AUDIBLE_MIN = 0.001;
/** A sound starts again if it is this far off on average. Single readings of both clocks can be further off. */
const DRIFT_S = 0.04;
const JUMP_S = 0.25;
const NEW_READING_WEIGHT = 0.1;

/** @type {AudioContext | undefined} */
let context;
/** By element: the volume that was last set, and the gain that replaces it if it had no effect. */
const volumes = new WeakMap();

/**
 * Returns the sound of a media file, or `null` if it is too long, has none, or cannot be decoded.
 * @param {Blob} file
 * @param {number | undefined} durationMs
 * @returns {Promise<AudioBuffer | null>}
 */
export async function decodeSound(file, durationMs) {
  if (!(durationMs <= DECODED_MS_MAX) || file.size > ENCODED_BYTES_MAX) return null;
  try {
    return await new OfflineAudioContext(2, 1, SAMPLE_RATE).decodeAudioData(await file.arrayBuffer());
  } catch (error) {
    console.warn(error);
    return null;
  }
}

/**
 * Returns whether a sound track has nothing to hear, as that of a screen recording.
 * @param {AudioBuffer} sound
 */
export function isInaudible(sound) {
  const channels = Array.from({ length: sound.numberOfChannels }, (_, index) => sound.getChannelData(index));
  return channels.every((samples) => samples.every((it) => Math.abs(it) < AUDIBLE_MIN));
}

/**
 * Sets the volume of a media element, from 0 to 1. Call this repeatedly: iOS takes a new `volume` back a moment later.
 * @param {HTMLMediaElement} element
 */
export function setVolume(element, volume) {
  let { asked = element.volume, gain = null } = volumes.get(element) ?? {};
  if (!gain && !element.paused && !element.muted && Math.abs(element.volume - asked) > 0.01) {
    gain = newGain();
    context.createMediaElementSource(element).connect(gain);
    resumeSound();
  }
  if (gain) gain.gain.value = volume;
  asked = gain ? 1 : volume;
  element.volume = asked;
  element.muted = volume === 0;
  volumes.set(element, { asked, gain });
}

/** Call this when playback starts. Browsers allow Web Audio only after a tap. */
export function resumeSound() {
  context?.resume().catch(console.warn);
}

/** Lets the device's audio output sleep until `resumeSound`. */
export function suspendSound() {
  context?.suspend().catch(console.warn);
}

/** Plays a result of `decodeSound` in step with a clock, always at its own speed. */
export class DecodedSound {
  #buffer;
  #gain = newGain();
  /** @type {AudioBufferSourceNode | null} */
  #node = null;
  /** The position that is heard, minus the time of the context. */
  #offsetS = 0;
  #driftS = 0;
  /** A phone's silent switch mutes Web Audio, unless the page records, or says that it plays media. */
  usesMicrophone = false;

  /** @param {AudioBuffer} buffer */
  constructor(buffer) {
    this.#buffer = buffer;
  }

  /** From 0 to 1. */
  set volume(volume) {
    this.#gain.gain.value = volume;
  }

  /** Whether the system has taken the audio output away, as for a call. */
  get isInterrupted() {
    return Boolean(this.#node) && context.state !== "running";
  }

  /** Plays from `positionS`, unless that is being heard. Call this repeatedly while the clock runs. */
  follow(positionS) {
    if (context.state !== "running") return;
    const errorS = this.#offsetS + context.currentTime - positionS;
    this.#driftS += (errorS - this.#driftS) * NEW_READING_WEIGHT;
    if (this.#node && Math.abs(errorS) < JUMP_S && Math.abs(this.#driftS) < DRIFT_S) return;
    this.#node?.stop();
    if (!this.usesMicrophone) setSession("playback");
    this.#node = new AudioBufferSourceNode(context, { buffer: this.#buffer });
    this.#node.connect(this.#gain);
    this.#node.start(0, positionS + (context.outputLatency ?? 0));
    this.#offsetS = positionS - context.currentTime;
    this.#driftS = 0;
  }

  stop() {
    if (!this.#node) return;
    this.#node.stop();
    this.#node = null;
    // The other type would keep the microphone from opening.
    setSession("auto");
  }
}

function newGain() {
  context ??= new AudioContext();
  const gain = context.createGain();
  gain.connect(context.destination);
  return gain;
}

function setSession(type) {
  const { audioSession } = /** @type {{ audioSession?: { type: string } }} */ (navigator);
  if (audioSession) audioSession.type = type;
}
