// The fragments of one video, on their way into a <video> element. Times are in seconds.
//
// A *group* reaches from one key frame to the next. All sources have the same groups, so each group may come from
// another source. Fragments wait here until the stream has an element.

/** iPhones have only the managed kind. */
export const MediaSourceClass = globalThis.ManagedMediaSource ?? globalThis.MediaSource;
/** A request covers at least this much, except at the end of a group. */
const REQUEST_S = 0.85;
const HOLE_MAX_S = 0.5;

export const typeOf = ({ codecs }) => `video/mp4; codecs="${codecs}"`;

/** Returns the fragments that a `sidx` box of version 0 lists, by group. The first one is at the byte `offset`. */
export function parseIndex(view, offset) {
  const groups = [];
  for (let at = 32, start = 0; at < view.byteLength; at += 12) {
    const [bytes, end] = [view.getUint32(at), start + view.getUint32(at + 4) / view.getUint32(16)];
    if (view.getUint8(at + 8) & 0x80) groups.push([]);
    groups.at(-1).push({ offset, bytes, start, end });
    [offset, start] = [offset + bytes, end];
  }
  return groups;
}

export class Stream {
  element = null;
  /** The request in progress; see scheduler.js. */
  request = null;
  /** After a failed request, it is not loaded in advance before this time. */
  prefetchAt = 0;
  /** `null`, or why it cannot continue: "gone" for a URL that has stopped working, or "unsupported". */
  failure = null;
  /** The start and end of each group, and whether it `isLoaded`. Empty until the first index has arrived. */
  #groups = [];
  /** The `number`, `source` and `count` of loaded fragments of the group that can be continued, if any. */
  #open = null;
  #lastSource = null;
  #media = null;
  #buffer = null;
  /** Operations that wait for the buffer. */
  #queue = [];
  /** The positions at which evicted data was last noticed. */
  #evictions = [];

  /** Each of `sources` gets its `init` segment and `groups` once they are loaded. */
  constructor(sources) {
    this.sources = sources;
  }

  get position() {
    return this.element?.currentTime ?? 0;
  }

  /**
   * Returns what is missing first: the group's `number`, and its `source` and `count` if it is partly loaded. `ahead`
   * is the time until then, which is infinite if nothing is missing. Videos loop.
   */
  get gap() {
    const [groups, { position }] = [this.#groups, this];
    const first = Math.max(
      0,
      groups.findLastIndex(({ start }) => start <= position),
    );
    for (let step = 0; step < groups.length; step++) {
      const number = (first + step) % groups.length;
      if (groups[number].isLoaded) continue;
      const { source = null, count = 0 } = this.#open?.number === number ? this.#open : {};
      const start = source?.groups[number][count].start ?? groups[number].start;
      return { number, source, count, ahead: start - position + (number < first ? groups.at(-1).end : 0) };
    }
    return { number: 0, source: null, count: 0, ahead: groups.length > 0 ? Infinity : 0 };
  }

  /** Returns the fragments of `source` to request for the gap. */
  nextFragments(source, bytesMax) {
    const { number, count, ahead } = this.gap;
    const rest = source.groups[number]
      .slice(count)
      .filter((it, at, all) => at === 0 || it.offset + it.bytes - all[0].offset <= bytesMax);
    // With an empty buffer, a second request would cost a round trip too many.
    const isUrgent = this.element?.paused === false && ahead < 0.5;
    const end = rest[0].start + REQUEST_S;
    return isUrgent || rest.at(-1).end < end + 0.6 ? rest : rest.filter(({ start }) => start < end);
  }

  /** Takes the initialization segment and the index of `source`. */
  addHead(source, bytes) {
    const [first, last] = source.index_range.split("-").map(Number);
    source.init = bytes.subarray(0, bytes.length - (last + 1 - first));
    source.groups = parseIndex(new DataView(bytes.buffer, bytes.byteOffset + source.init.length), last + 1);
    const spans = source.groups.map((it) => ({ start: it[0].start, end: it.at(-1).end, isLoaded: false }));
    if (this.#groups.length === 0) this.#groups = spans;
    const isAligned =
      spans.length === this.#groups.length &&
      spans.every(({ start }, number) => Math.abs(start - this.#groups[number].start) < 0.05);
    if (!isAligned) this.sources = this.sources.filter((it) => it !== source);
  }

  /** Takes the next fragment of a group. */
  addFragment(source, number, fragment, bytes) {
    const [previous, count] = [this.#lastSource, source.groups[number].indexOf(fragment) + 1];
    if (source !== previous) {
      this.#enqueue(() => {
        if (!previous) this.#createBuffer(source);
        else if (previous.kind !== source.kind) this.#buffer.changeType(typeOf(source));
        this.#buffer.appendBuffer(source.init);
      });
    }
    this.#lastSource = source;
    this.#groups[number].isLoaded = count === source.groups[number].length;
    this.#open = this.#groups[number].isLoaded ? null : { number, source, count };
    this.#enqueue(() => this.#buffer.appendBuffer(bytes));
  }

  /** Drops the partly loaded group, so that another source can supply it. */
  abandon() {
    if (!this.#open) return;
    const { start, end } = this.#groups[this.#open.number];
    this.#open = null;
    this.#enqueue(() => this.#buffer.remove(start, end));
    // The decoder must begin again at the key frame.
    this.#enqueue(() => {
      if (this.position > start - 0.3) this.element.currentTime = this.position;
    });
  }

  /** Skips a small hole, and notices data that the browser has evicted. Call this while the element waits. */
  recover() {
    if (!this.#buffer || this.#buffer.updating || this.#queue.length > 0) return;
    const { buffered } = this.element;
    const ranges = Array.from(buffered, (_, at) => [buffered.start(at), buffered.end(at)]);
    // GStreamer 1.22 shows reordered frames two frames late, so WebKitGTK has no picture at 0 when it loops.
    const next = ranges.find(([start]) => start > this.position && start < this.position + HOLE_MAX_S);
    if (next && this.gap.ahead > HOLE_MAX_S) this.element.currentTime = next[0] + 0.001;
    const has = (time) => ranges.some(([start, end]) => start <= time && time <= end);
    const lost = this.#groups.filter(
      ({ isLoaded, start, end }) => isLoaded && end - start > 0.6 && !has((start + end) / 2),
    );
    for (const group of lost) group.isLoaded = false;
    if (lost.length === 0) return;
    // If the browser drops the same data again and again, it does not accept it.
    this.#evictions = [...this.#evictions.filter((it) => it === this.position), this.position];
    if (this.#evictions.length > 5) this.failure = "unsupported";
  }

  attach(element) {
    this.element = element;
    this.#media = new MediaSourceClass();
    const url = URL.createObjectURL(this.#media);
    this.#media.addEventListener("sourceopen", () => this.#drain(), { once: true });
    // A managed source opens only if there is no remote playback.
    Object.assign(element, { disableRemotePlayback: true, preload: "auto", src: url });
    this.objectUrl = url;
  }

  close() {
    this.request?.abort();
    if (this.objectUrl) URL.revokeObjectURL(this.objectUrl);
    [this.#media, this.#queue] = [null, []];
  }

  #createBuffer(source) {
    this.#media.duration = this.#groups.at(-1).end;
    this.#buffer = this.#media.addSourceBuffer(typeOf(source));
    this.#buffer.addEventListener("updateend", () => this.#drain());
  }

  #enqueue(operation) {
    this.#queue.push(operation);
    this.#drain();
  }

  #drain() {
    if (!this.#media || this.#media.readyState === "closed") return;
    try {
      while (this.#queue.length > 0 && !this.#buffer?.updating) this.#queue.shift()();
      const isAtEnd = this.#groups.at(-1)?.isLoaded && this.#media.readyState === "open";
      if (isAtEnd && !this.#buffer.updating) this.#media.endOfStream();
    } catch (error) {
      console.warn("adaptive playback failed", error);
      this.failure = "unsupported";
    }
  }
}
