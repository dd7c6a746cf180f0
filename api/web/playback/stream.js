// The fragments of one video, on their way into a <video> element. Times are in seconds.
//
// A *group* reaches from one key frame to the next. All sources have the same groups, so each group may come from
// another source. Fragments wait here until the stream has an element. The browser may evict any of them again.
import { isUsable, suspendAv1 } from "./av1.js";
import { URGENT_S } from "./policy.js";

/** iPhones have only the managed kind. */
export const MediaSourceClass = globalThis.ManagedMediaSource ?? globalThis.MediaSource;
/** A request covers at least this much, except at the end of a group. */
const REQUEST_S = 0.85;
const HOLE_MAX_S = 0.5;
/** With less data ahead, a browser may wait for more. */
const RESUME_S = 0.5;
/** If the browser drops the data for one position more often, it does not accept the stream. */
const EVICTIONS_MAX = 5;

export const typeOf = ({ codecs }) => `video/mp4; codecs="${codecs}"`;

/** Returns the fragments that a `sidx` box of version 0 lists, by group. The first one is at the byte `offset`. */
export function parseIndex(view, offset) {
  const groups = [];
  for (let at = 32, start = 0; at < view.byteLength; at += 12) {
    const bytes = view.getUint32(at);
    const end = start + view.getUint32(at + 4) / view.getUint32(16);
    if (view.getUint8(at + 8) & 0x80) groups.push([]);
    groups.at(-1).push({ offset, bytes, start, end });
    offset = offset + bytes;
    start = end;
  }
  return groups;
}

export class Stream {
  element = null;
  /** The request in progress; see scheduler.js. */
  request = null;
  /** After a failed request, it is not loaded in advance before this time. */
  prefetchAt = 0;
  /** When its last request ended, and how many requests only measured the link. */
  idleSince = 0;
  probes = 0;
  /** `null`, or why it cannot continue: "gone" for a URL that has stopped working, or "unsupported". */
  failure = null;
  #sources;
  /** The AV1 source, once it has supplied a fragment. */
  #av1 = null;
  /**
   * The `start`, `end` and `content` of each group. Empty until the first index has arrived.
   *
   * A content has its `source`, the `count` of its fragments, whether it `isComplete`, and the `times` at which the
   * buffer had it. After an eviction, a group is not loaded more than `aheadMax` before it plays. An abandoned group
   * has the operations for its new content `held`.
   */
  #groups = [];
  /** The partly loaded group. Only the one that was appended last can be continued. */
  #open = null;
  #lastSource = null;
  #media = null;
  #buffer = null;
  /** Operations that wait for the buffer. */
  #queue = [];
  /** The positions at which urgent data was last evicted. */
  #evictions = [];

  /** Each of `sources` gets its `init` segment and `groups` once they are loaded. */
  constructor(sources) {
    this.#sources = sources;
  }

  /** The sources to load from. AV1 remains if no other source has the same groups. */
  get sources() {
    const usable = this.#sources.filter(isUsable);
    return usable.length > 0 ? usable : this.#sources;
  }

  /** Whether it has loaded AV1, which has been suspended since. */
  get isOutdated() {
    return Boolean(this.#av1) && !isUsable(this.#av1);
  }

  /** Whether its position is in AV1, with enough data that a delay is not caused by the link. */
  get isDecodingAv1() {
    return this.#upcoming[0]?.group.content?.source === this.#av1 && this.gap.ahead > RESUME_S;
  }

  get position() {
    return this.element?.currentTime ?? 0;
  }

  get duration() {
    return this.#groups.at(-1)?.end ?? 0;
  }

  /**
   * Returns what is missing first: the group's `number`, and its `source` and `count` if it is partly loaded. `ahead`
   * is the time until then, which is infinite if nothing is missing. It `isDeferred` while the buffer has no room.
   */
  get gap() {
    const missing = this.#upcoming.find(({ group }) => !group.content?.isComplete);
    if (!missing) return { number: 0, source: null, count: 0, ahead: this.#groups.length > 0 ? Infinity : 0 };
    const { group, number } = missing;
    const { source = null, count = 0 } = group.content ?? {};
    const ahead = missing.ahead + (source ? source.groups[number][count].start - group.start : 0);
    return { number, source, count, ahead, isDeferred: missing.ahead > group.aheadMax };
  }

  /** Returns the complete groups in the order of playback: `number`, `source`, length in `seconds`, and time `ahead`. */
  get loaded() {
    return this.#upcoming
      .filter(({ group }) => group.content?.isComplete)
      .map(({ group, number, ahead }) => ({
        number,
        ahead,
        source: group.content.source,
        seconds: group.end - group.start,
      }));
  }

  /** All groups from the current one on, each with the time until its start. Videos loop. */
  get #upcoming() {
    const groups = this.#groups;
    const { position, duration } = this;
    const first = Math.max(
      0,
      groups.findLastIndex(({ start }) => start <= position),
    );
    return groups.map((_, step) => {
      const number = (first + step) % groups.length;
      return {
        group: groups[number],
        number,
        ahead: groups[number].start - position + (number < first ? duration : 0),
      };
    });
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
    const spans = source.groups.map((it) => ({ start: it[0].start, end: it.at(-1).end, content: null }));
    if (this.#groups.length === 0) this.#groups = spans;
    const isAligned =
      spans.length === this.#groups.length &&
      spans.every(({ start }, number) => Math.abs(start - this.#groups[number].start) < 0.05);
    if (isAligned) return;
    if (this.#sources.length > 1) this.#sources = this.#sources.filter((it) => it !== source);
    else this.failure = "gone";
  }

  /** Takes consecutive `fragments` of a group. If they begin it, they replace its content. */
  addFragments(source, number, fragments, bytes) {
    const group = this.#groups[number];
    const all = source.groups[number];
    if (fragments[0] === all[0]) {
      if (this.#open) this.#open.content = null;
      Object.assign(group, { content: { source, count: 0, times: [] }, aheadMax: Infinity });
    }
    const { content } = group;
    // Their key frame has been evicted.
    if (!content) return;
    if (source.kind === "av1") this.#av1 = source;
    content.count += fragments.length;
    content.isComplete = content.count === all.length;
    this.#open = content.isComplete ? null : group;
    const steps = [
      () => this.#select(source),
      () => this.#buffer.appendBuffer(bytes),
      // Where one track is shorter, the buffer never reports the data. That must not count as an eviction.
      () => content.times.push(...fragments.map(({ start, end }) => (start + end) / 2).filter(within(this.#buffer))),
    ];
    for (const step of steps)
      (group.held ?? this.#queue).push(() => group.content === content && this.#withRoom(group, step));
    const isBehind = !content.isComplete && this.#isDecoding(group) && fragments.at(-1).end < this.position + RESUME_S;
    if (!isBehind) this.#replace(group);
    this.#drain();
  }

  /** Lets another source supply the partly loaded group. What is buffered plays on until that has caught up. */
  abandon() {
    if (!this.#open) return;
    Object.assign(this.#open, { content: null, held: [] });
    if (!this.#isDecoding(this.#open)) this.#replace(this.#open);
    this.#open = null;
    this.#drain();
  }

  /** Continues without `source`, whose file is missing. If it is the last one, the stream is gone. */
  removeSource(source) {
    const others = this.#sources.filter((it) => it !== source);
    if (!others.some(isUsable)) {
      this.failure = "gone";
      return;
    }
    this.#sources = others;
    if (this.#open?.content.source === source) this.abandon();
  }

  /** Notices evicted data, and skips a small hole. Call this regularly: most browsers evict without an event. */
  check() {
    if (!this.#buffer || this.failure) return;
    // After a seek backwards, no further fragment may come.
    if (this.#open && this.gap.ahead > RESUME_S) this.#replace(this.#open);
    this.#drain();
    if (this.#buffer.updating || this.element.readyState >= HTMLMediaElement.HAVE_FUTURE_DATA) return;
    // GStreamer 1.22 shows reordered frames two frames late, so WebKitGTK has no picture at 0 when it loops.
    const next = rangesOf(this.element).find(([start]) => start > this.position && start < this.position + HOLE_MAX_S);
    if (next && this.gap.ahead > HOLE_MAX_S) this.element.currentTime = next[0] + 0.001;
  }

  /** Call this when it cannot be played. Returns whether AV1 may be the cause, so that a new stream may work. */
  suspectAv1() {
    if (this.#av1) suspendAv1();
    return Boolean(this.#av1);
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
    this.#media = null;
    this.#queue = [];
  }

  /** Prepares the buffer for fragments of `source`. */
  #select(source) {
    if (source === this.#lastSource) return;
    if (!this.#buffer) {
      this.#media.duration = this.duration;
      this.#buffer = this.#media.addSourceBuffer(typeOf(source));
      for (const event of ["updateend", "bufferedchange"]) this.#buffer.addEventListener(event, () => this.#drain());
    } else if (this.#lastSource?.kind !== source.kind) {
      this.#buffer.changeType(typeOf(source));
    }
    // The next line throws if the buffer is full.
    this.#lastSource = null;
    this.#buffer.appendBuffer(source.init);
    this.#lastSource = source;
  }

  /** Runs `append`. If the buffer is full, gives up `group` for now, and removes all that plays after it. */
  #withRoom(group, append) {
    try {
      append();
    } catch (error) {
      if (error.name !== "QuotaExceededError") throw error;
      const { start } = this.#upcoming[0].group;
      const spans =
        group.start < start
          ? [[group.start, start]]
          : [
              [0, start],
              [group.start, Infinity],
            ];
      this.#forget(
        (it) => it === group || (it.content && spans.some(([from, to]) => from <= it.start && it.start < to)),
      );
      for (const [from, to] of spans) if (from < to) this.#queue.unshift(() => this.#buffer.remove(from, to));
    }
  }

  /** Marks the groups that pass `isLost` as missing. */
  #forget(isLost) {
    const lost = this.#upcoming.filter(({ group }) => isLost(group));
    for (const { group, ahead } of lost) {
      // If it were loaded again at once, the browser would evict it again.
      Object.assign(group, { content: null, aheadMax: Math.max(ahead / 2, URGENT_S) });
      if (group === this.#open) this.#open = null;
    }
    if (!lost.some(({ ahead }) => ahead <= URGENT_S)) return;
    this.#evictions = [...this.#evictions.filter((it) => Math.abs(it - this.position) < HOLE_MAX_S), this.position];
    if (this.#evictions.length > EVICTIONS_MAX) this.failure = "unsupported";
  }

  #isDecoding({ start, end }) {
    return this.position > start - 0.3 && this.position < end;
  }

  /** Removes what was abandoned of `group`, and appends what is held. */
  #replace(group) {
    if (!group.held) return;
    this.#queue.push(
      () => this.#buffer?.remove(group.start, group.end),
      // The decoder must begin again at the key frame.
      () => {
        if (this.#isDecoding(group)) this.element.currentTime = this.position;
      },
      ...group.held,
    );
    group.held = null;
  }

  #drain() {
    if (!this.#media || this.#media.readyState === "closed") return;
    try {
      while (this.#queue.length > 0 && !this.#buffer?.updating) this.#queue.shift()();
      if (!this.#buffer || this.#buffer.updating) return;
      // This comes first, because an ended stream reports the picture as buffered to the end of the sound.
      const isBuffered = within(this.#buffer);
      this.#forget(({ content }) => content && !content.times.every(isBuffered));
      if (this.#groups.at(-1).content?.isComplete && this.#media.readyState === "open") this.#media.endOfStream();
    } catch (error) {
      console.warn("adaptive playback failed", error);
      this.failure = "unsupported";
    }
  }
}

function rangesOf({ buffered }) {
  return Array.from(buffered, (_, at) => [buffered.start(at), buffered.end(at)]);
}

/** Returns a function that tests whether `buffer` has data for a time. */
function within(buffer) {
  const ranges = rangesOf(buffer);
  return (time) => ranges.some(([start, end]) => start <= time && time <= end);
}
