// Plays a draft together with its source, as the server will combine them. The own part is the clock.
import { keepInStep } from "./accompaniment.js";
import { FULL_VOLUME } from "./remixes.js";
import { DecodedSound, resumeSound, setVolume, suspendSound } from "./speaker.js";
import { Store } from "./store.js";

const TICK_MS = 30;
/** About one frame. */
const TOLERANCE_S = 0.03;

/**
 * The value has `isPlaying`, and `showsSource` during the first part of a stitch. It `hasOneSound` if the own part is
 * muted because the browser cannot play both.
 */
export class MixPlayer extends Store {
  /** @type {{ recipe: Recipe | null, trim: Record<string, number> }} */
  settings = { recipe: null, trim: {} };
  #own;
  #origin;
  #durationMs;
  #source;
  /** @type {DecodedSound | null} */
  #sound;
  /** Where the source was to be at the beginning of the own part, at the last tick. */
  #shiftMs = 0;
  #timer;
  /** The position of the own part at the last tick. */
  #lastMs = 0;

  /**
   * `preview` is a <video> element that loops, or behaves like one. `origin` is its `currentTime` at the beginning.
   * `source` is the element with the source, or `null`. With `sound`, its result of `decodeSound`, it stays muted.
   */
  constructor({ preview, origin, durationMs }, source, sound = null) {
    super({ isPlaying: false, showsSource: false, hasOneSound: false });
    this.#own = preview;
    this.#origin = origin;
    this.#durationMs = durationMs;
    this.#source = source;
    this.#sound = sound && new DecodedSound(sound);
  }

  /** Begins to control the elements. */
  open() {
    this.#timer = setInterval(() => this.#tick(), TICK_MS);
    if (this.#isStitch) this.#showSource(!this.#own.paused);
    this.#tick();
  }

  close() {
    clearInterval(this.#timer);
    this.#source?.pause();
    this.#sound?.stop();
    suspendSound();
  }

  play() {
    resumeSound();
    if (this.#isStitch) {
      const [shown, waiting] = this.value.showsSource ? [this.#source, this.#own] : [this.#own, this.#source];
      // Safari lets an element play later only if it has played during a tap.
      this.#start(waiting);
      waiting.pause();
      this.#start(shown);
    } else {
      this.#start(this.#own);
      if (this.#source) this.#startBeside();
    }
    this.#tick();
  }

  pause() {
    this.#own.pause();
    this.#source?.pause();
    this.#tick();
  }

  get #isStitch() {
    return Boolean(this.#source) && this.settings.recipe?.remix_kind === "stitch";
  }

  get #ownMs() {
    return (this.#own.currentTime - this.#origin) * 1_000;
  }

  #tick() {
    this.#setVolumes();
    if (this.#isStitch) this.#alternate();
    else this.#accompany();
    this.#lastMs = this.#ownMs;
    const isPlaying = !(this.value.showsSource ? this.#source : this.#own).paused;
    // The trimmer also starts the own part.
    if (isPlaying && !this.value.isPlaying) resumeSound();
    this.#set({ isPlaying });
  }

  #setVolumes() {
    const { own_volume = FULL_VOLUME, source_volume = FULL_VOLUME } = this.settings.recipe ?? {};
    const isDecoded = Boolean(this.#sound) && !this.#isStitch;
    const givesWay = this.value.hasOneSound && source_volume > 0;
    setVolume(this.#own, givesWay ? 0 : own_volume / FULL_VOLUME);
    if (this.#source) setVolume(this.#source, isDecoded ? 0 : source_volume / FULL_VOLUME);
    if (isDecoded) this.#sound.volume = source_volume / FULL_VOLUME;
  }

  #accompany() {
    const { recipe, trim } = this.settings;
    const { trim_start_ms: start = 0, trim_end_ms: end = Infinity } = trim;
    const source = this.#source;
    if (!this.#own.paused && (this.#ownMs >= end || this.#ownMs < start - TICK_MS)) this.#rewind();
    if (!source || !recipe || source.readyState === 0) return;
    const shiftMs = recipe.remix_start_ms - start;
    const target = Math.min(source.duration, Math.max(0, shiftMs + this.#ownMs) / 1_000);
    const isStill = this.#own.paused || target >= source.duration - TOLERANCE_S;
    if (isStill || shiftMs !== this.#shiftMs) this.#sound?.stop();
    // An element does not move at once after a start or a seek.
    else if (this.#ownMs > this.#lastMs && !this.#own.seeking) this.#sound?.follow(target);
    this.#shiftMs = shiftMs;
    if (source.seeking) return;
    if (!isStill && !source.paused) keepInStep(source, target);
    else if (Math.abs(target - source.currentTime) > TOLERANCE_S) source.currentTime = target;
    if (isStill) source.pause();
    // An element that has ended would start from its beginning.
    else if (source.paused && !source.ended) this.#startBeside();
  }

  /** Starts the source while the own part plays. If both are audible, iOS pauses the own part at once. */
  #startBeside() {
    this.#start(this.#source);
    if (!this.#own.paused || this.#source.paused) return;
    this.#set({ hasOneSound: true });
    this.#setVolumes();
    this.#start(this.#own);
  }

  #alternate() {
    const { recipe, trim } = this.settings;
    const source = this.#source;
    if (!this.value.showsSource) {
      const end = trim.trim_end_ms ?? this.#durationMs;
      const isOver = this.#ownMs >= end - TICK_MS || this.#ownMs < this.#lastMs - TICK_MS;
      if (isOver && !this.#own.paused) this.#showSource(true);
      return;
    }
    // The trimmer plays and moves the own part.
    const isTrimmed = !this.#own.paused || Math.abs(this.#ownMs - this.#lastMs) > TICK_MS;
    if (!isTrimmed && !source.ended && source.currentTime * 1_000 < recipe.remix_end_ms) return;
    source.pause();
    this.#set({ showsSource: false });
    if (isTrimmed) return;
    this.#rewind();
    this.#start(this.#own);
  }

  #showSource(isPlaying) {
    this.#own.pause();
    this.#rewind();
    this.#lastMs = this.#ownMs;
    this.#source.currentTime = this.settings.recipe.remix_start_ms / 1_000;
    this.#set({ showsSource: true });
    if (isPlaying) this.#start(this.#source);
  }

  #rewind() {
    this.#own.currentTime = this.#origin + (this.settings.trim.trim_start_ms ?? 0) / 1_000;
  }

  #start(element) {
    element.play().catch((error) => error.name === "AbortError" || this.pause());
  }

  #set(changes) {
    const isSame = Object.entries(changes).every(([name, value]) => this.value[name] === value);
    if (!isSame) this.value = { ...this.value, ...changes };
  }
}
