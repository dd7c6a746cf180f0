// Media elements and Web Audio on the simulated clock, for the tests of remixes.

/** A <video> element that needs `delayMs` to start. */
export class Element {
  paused = true;
  #positionS = 0;
  #movesAt = 0;
  #rate = 1;

  constructor({ duration, delayMs = 0, loop = false }) {
    Object.assign(this, { duration, delayMs, loop });
  }

  get currentTime() {
    const elapsedS = this.paused ? 0 : Math.max(0, performance.now() - this.#movesAt) / 1_000;
    const position = this.#positionS + elapsedS * this.#rate;
    return this.loop ? position % this.duration : Math.min(position, this.duration);
  }

  set currentTime(seconds) {
    this.#positionS = seconds;
    this.#movesAt = performance.now() + this.delayMs;
  }

  get playbackRate() {
    return this.#rate;
  }

  set playbackRate(rate) {
    this.#positionS = this.currentTime;
    this.#movesAt = Math.max(this.#movesAt, performance.now());
    this.#rate = rate;
  }

  get ended() {
    return this.currentTime >= this.duration;
  }

  async play() {
    if (!this.paused) return;
    this.paused = false;
    this.#movesAt = performance.now() + this.delayMs;
  }

  pause() {
    this.#positionS = this.currentTime;
    this.paused = true;
  }
}

/**
 * An element with the rules of iOS: it pauses the other audible ones when it starts, takes a new `volume` back, and
 * counts the `interruptions` of its sound by a change of speed.
 */
export class IosElement extends Element {
  static all = [];
  interruptions = 0;
  /** The gain through which it plays, if any. */
  output = null;
  #volume = 1;

  constructor(options) {
    super(options);
    IosElement.all.push(this);
  }

  /** The volume at which it is heard. */
  get loudness() {
    return this.paused || this.muted ? 0 : (this.output?.gain.value ?? 1);
  }

  get volume() {
    return this.#volume;
  }

  set volume(volume) {
    this.#volume = volume;
    setTimeout(() => {
      this.#volume = 1;
    }, 0);
  }

  get playbackRate() {
    return super.playbackRate;
  }

  set playbackRate(rate) {
    if (rate !== this.playbackRate && this.loudness > 0) this.interruptions += 1;
    super.playbackRate = rate;
  }

  play() {
    for (const other of IosElement.all) if (other !== this && !this.muted && !other.muted) other.pause();
    return super.play();
  }
}

/** The buffers that were started, and the only context. */
export const webAudio = { nodes: [], context: null };

globalThis.AudioContext = class {
  state = "suspended";

  constructor() {
    webAudio.context = this;
  }

  get currentTime() {
    return performance.now() / 1_000;
  }

  async resume() {
    this.state = "running";
  }

  async suspend() {
    this.state = "suspended";
  }

  createGain() {
    return { gain: { value: 1 }, connect() {} };
  }

  createMediaElementSource(element) {
    return { connect: (output) => Object.assign(element, { output }) };
  }
};

globalThis.AudioBufferSourceNode = class {
  isPlaying = false;
  #offsetS = 0;

  get position() {
    return this.#offsetS + performance.now() / 1_000;
  }

  connect(output) {
    this.output = output;
  }

  start(_, position) {
    this.#offsetS = position - performance.now() / 1_000;
    this.isPlaying = true;
    webAudio.nodes.push(this);
  }

  stop() {
    this.isPlaying = false;
  }
};
