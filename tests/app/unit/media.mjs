// A model of a <video> element, its Media Source, and the server of its renditions.
import { strict as assert } from "node:assert";

import { delay, reply, serve } from "./browser.mjs";

const FRAGMENT_S = 0.5;
const GROUP_FRAGMENTS = 4;
const INIT_BYTES = 8;
const FRAMES_PER_S = 30;
/** The bytes of a fragment, by the name of its source. Each begins with the index of that name, and its number. */
const SIZES = { 720: 150_000, 240: 20_000, av1: 90_000 };
const NAMES = [720, 240, "av1"];

/** The share of AV1 frames that the device drops, and the speed at which it plays them. */
export const av1Decoder = { dropped: 0, speed: 1 };

const objects = new Map();
let ids = 0;

class SourceBuffer extends EventTarget {
  /** The height of each fragment that it has, or "av1". */
  heights = [];
  /** With this many fragments, it is full. */
  capacity = Infinity;
  /** It reports nothing from this fragment on. */
  soundEnd = Infinity;

  get buffered() {
    const starts = this.heights.slice(0, this.soundEnd).flatMap((height, at) => (height ? [at * FRAGMENT_S] : []));
    return { length: starts.length, start: (at) => starts[at], end: (at) => starts[at] + FRAGMENT_S };
  }

  appendBuffer(bytes) {
    if (this.heights.filter(Boolean).length >= this.capacity) throw new DOMException("full", "QuotaExceededError");
    for (let at = 0; at < bytes.length - INIT_BYTES; at += SIZES[NAMES[bytes[at]]]) {
      const height = NAMES[bytes[at]];
      assert.equal(this.type.includes("av01"), height === "av1");
      const number = bytes[at + 1];
      const isKey = number % GROUP_FRAGMENTS === 0;
      // Frames depend on their key frame, and are dropped after a discontinuity.
      if (isKey) this.heights.fill(0, number, number + GROUP_FRAGMENTS);
      else if (this.last !== number - 1 || this.heights[this.last] !== height) continue;
      this.heights[number] = height;
      this.last = number;
    }
    this.#update();
  }

  changeType(type) {
    this.type = type;
  }

  evict(start, end) {
    this.heights.fill(0, start / FRAGMENT_S, end / FRAGMENT_S);
  }

  remove(start, end) {
    this.evict(start, end);
    this.#update();
  }

  #update() {
    if (this.updating) throw new DOMException("updating", "InvalidStateError");
    this.updating = true;
    setTimeout(() => Object.assign(this, { updating: false }).dispatchEvent(new Event("updateend")), 1);
  }
}

class MediaSource extends EventTarget {
  static isTypeSupported = () => true;
  readyState = "open";
  buffer = new SourceBuffer();
  addSourceBuffer = (type) => Object.assign(this.buffer, { type });
  endOfStream() {}
}

/** Like Chromium, it plays on through a hole in the picture. */
export class Video extends EventTarget {
  currentTime = 0;
  playbackRate = 1;
  defaultPlaybackRate = 1;
  readyState = 4;
  paused = true;
  src = "";
  textTracks = new EventTarget();
  /** The heights of the pictures that it has shown; 0 for a hole. */
  shown = new Set();
  canPlayType = () => "maybe";
  frames = { totalVideoFrames: 0, droppedVideoFrames: 0 };
  getVideoPlaybackQuality = () => ({ ...this.frames });
  #timer;

  get buffer() {
    return objects.get(this.src)?.buffer;
  }

  get buffered() {
    return this.buffer?.buffered ?? { length: 0 };
  }

  async play() {
    if (!this.paused) return;
    this.paused = false;
    this.#timer = setInterval(() => this.#advance(), 10);
    queueMicrotask(() => this.emit("play"));
  }

  pause() {
    if (this.paused) return;
    this.#stop();
    this.emit("pause");
  }

  load() {
    this.playbackRate = this.defaultPlaybackRate;
    this.frames = { totalVideoFrames: 0, droppedVideoFrames: 0 };
    this.#stop();
  }

  #stop() {
    this.paused = true;
    clearInterval(this.#timer);
  }

  removeAttribute() {
    Object.assign(this, { src: "", currentTime: 0 });
  }

  emit(name) {
    this.dispatchEvent(new Event(name));
  }

  #advance() {
    const height = this.buffer?.heights[Math.floor(this.currentTime / FRAGMENT_S)] ?? 0;
    if (this.buffer && !(this.buffer.hasStarted ||= height !== 0)) return;
    this.shown.add(height);
    const { dropped, speed } = height === "av1" ? av1Decoder : { dropped: 0, speed: 1 };
    const stepMs = 10 * this.playbackRate * speed;
    const frames = (FRAMES_PER_S * stepMs) / 1_000;
    this.frames.totalVideoFrames += frames;
    this.frames.droppedVideoFrames += frames * dropped;
    const ms = Math.round(this.currentTime * 1_000) + stepMs;
    this.currentTime = (ms / 1_000) % (objects.get(this.src)?.duration ?? Infinity);
    if (ms % 250 === 0) this.emit("timeupdate");
  }
}

/**
 * Serves a video over a `link`, whose `rate` in bytes per second may change. Returns it with its `requests`. With an
 * `av1Height`, it also has AV1. The files that `link.missing` names get 404, and all get 503 if it `isFull`.
 */
export function serveVideo(seconds, link, av1Height = null) {
  const count = seconds / FRAGMENT_S;
  const headBytes = INIT_BYTES + 32 + 12 * count;
  const files = {};
  const names = NAMES.filter((name) => name !== "av1" || av1Height);
  const sources = names.map((name, index) => {
    const size = SIZES[name];
    const file = (files[name] = Buffer.alloc(headBytes + count * size));
    file.writeUint32BE(1 / FRAGMENT_S, INIT_BYTES + 16);
    for (let number = 0; number < count; number++) {
      const entry = [size, 1, number % GROUP_FRAGMENTS ? 0 : 2 ** 31];
      entry.forEach((value, at) => file.writeUint32BE(value, INIT_BYTES + 32 + 12 * number + 4 * at));
      file.set([index, number], headBytes + number * size);
    }
    const ranges = { init_range: `0-${INIT_BYTES - 1}`, index_range: `${INIT_BYTES}-${headBytes - 1}` };
    const height = name === "av1" ? av1Height : name;
    const format = name === "av1" ? { kind: "av1", codecs: "av01" } : { kind: "rendition", codecs: "avc1" };
    return { ...format, url: `http://a/${name}`, width: height, height, bytes: file.length, ...ranges };
  });
  const requests = serve(({ path, headers, signal }) => {
    if (!headers.Range) return reply(200, {});
    if (link.isFull) return delay(20, reply(503));
    if (link.missing?.includes(path)) return delay(20, reply(404));
    let [at, last] = headers.Range.match(/\d+/g).map(Number);
    const read = async () => {
      const value = files[path].subarray(at, Math.min(at + 16_000, last + 1));
      at += value.length;
      await delay((1_000 * value.length) / link.rate);
      signal.throwIfAborted();
      return value.length > 0 ? { value } : {};
    };
    return delay(20, { ...reply(206), body: { getReader: () => ({ read }) } });
  });
  return { video: { id: `${++ids}`, duration_ms: 1_000 * seconds, sources, hls_url: "http://a/hls" }, requests };
}

Object.assign(URL, {
  createObjectURL: (media) => `blob:${objects.set(`blob:${objects.size + 1}`, media).size}`,
  revokeObjectURL() {},
});
Object.assign(document, { createElement: () => new Video(), getElementById: () => ({ replaceChildren() {} }) });
navigator.mediaSession = {
  handlers: {},
  setActionHandler(action, handler) {
    this.handlers[action] = handler;
  },
};
Object.assign(globalThis, {
  MediaMetadata: Object,
  MediaSource,
  HTMLMediaElement: { HAVE_NOTHING: 0, HAVE_CURRENT_DATA: 2, HAVE_FUTURE_DATA: 3, NETWORK_IDLE: 1, NETWORK_LOADING: 2 },
  matchMedia: () => ({ matches: false }),
});
