// The three <video> elements that all feeds share: the previous, current and next video. More would cost memory,
// and phones limit their number. Phones also allow sound only in elements that a tap has started, so they are reused.
import { chooseSource, measureBandwidth, usualSource } from "./sources.js";
import { beginView, measureView } from "./views.js";
import { change } from "../lib/records.js";
import { withFailover, currentNode, leaveNode, nodes, reachable } from "../lib/server.js";
import { Store, keep, persistentStore, readStored } from "../lib/store.js";

/** The next video loads once this much of the current one is there. Sooner would make the current one stall. */
const AHEAD_S = 2;
/** When a video waits so long without any data, its node may be gone. */
const HEDGE_MS = 1_000;
/** A larger video is not prefetched, because the viewer may never reach it. */
const PREFETCH_BYTES_MAX = 8_000_000;
const FORMAT = "videoFormat";
export const GONE = "videoGone";
export const UNREACHABLE = "videoUnreachable";

/** Starts as it was left. But without a tap, a browser may block sound. */
export const isLoud = new Store(readStored("sound") ?? false);
export const autoplay = persistentStore("autoplay", !matchMedia("(prefers-reduced-motion: reduce)").matches);

/** One <video> element. */
class Player {
  element;
  /** The record of the video that it has. */
  video = null;
  /** `"loading"`, `"playing"`, `"paused"`, or the name of the text that reports why it fails. */
  state = new Store("loading");
  #failures = 0;
  #dataAt = 0;
  #source = null;
  /** When the source began to load; `null` once its bandwidth is measured. */
  #loadedAt = null;
  /** Aborts the prefetch of this video; `null` if none was started. */
  #prefetching = null;

  constructor(element = document.createElement("video")) {
    this.element = element;
    Object.assign(element, { loop: true, playsInline: true, muted: true, preload: "auto", autoplay: false });
    element.disableRemotePlayback = true;
    element.addEventListener("playing", () => this.#playing());
    element.addEventListener("pause", () => { this.state.value = "paused"; });
    element.addEventListener("waiting", () => { this.state.value = "loading"; });
    element.addEventListener("loadedmetadata", () => this.#measure());
    element.addEventListener("progress", () => { this.#dataAt = performance.now(); });
    for (const event of ["progress", "loadeddata", "timeupdate"]) {
      element.addEventListener(event, () => this.isAhead && this.#measureBandwidth());
    }
    // Some phones load the next video only once it plays. The time until then says nothing about the connection.
    element.addEventListener("play", () => {
      this.#prefetching?.abort();
      if (element.networkState === HTMLMediaElement.NETWORK_IDLE) this.#loadedAt = null;
    });
    for (const event of ["playing", "timeupdate"]) {
      element.addEventListener(event, () => this === current && this.video && measureView(this.video, element));
    }
    element.addEventListener("suspend", () => this.#prefetch());
    element.addEventListener("error", () => this.#failed());
  }

  load(video) {
    if (video === this.video && this.state.value !== UNREACHABLE) return;
    // A video that is left before it was ahead shows a slow connection.
    if (this.#isLoading) this.#measureBandwidth();
    this.#loadedAt = null;
    this.#prefetching?.abort();
    this.#prefetching = null;
    this.video = video;
    this.#failures = 0;
    this.#dataAt = performance.now();
    this.state.value = "loading";
    if (video && this.element.src === video.play_url) {
      // The first video plays already, or has failed.
      this.#source = usualSource(video);
      this.#measure();
      if (this.element.error) this.#failed();
      else if (!this.element.paused) this.#playing();
    } else if (video) {
      this.#source = chooseSource(video);
      this.#loadedAt = performance.now();
      this.element.src = reachable(this.#source.url);
    } else {
      this.element.removeAttribute("src");
      this.element.load();
    }
  }

  /** Continues with the same video from the node that responds now. */
  reload() {
    const { element } = this;
    const time = element.currentTime;
    this.#dataAt = performance.now();
    this.#loadedAt = null;
    element.src = reachable(this.#source.url);
    element.currentTime = time;
    if (this === current) this.play();
  }

  async play() {
    this.element.muted = !isLoud.value;
    if (this.state.value === "paused") this.state.value = "loading";
    try {
      await this.element.play();
    } catch (error) {
      if (error.name !== "NotAllowedError") return;
      // Without a tap, browsers reject sound, and some reject everything: then there is a play button.
      if (this.element.muted) this.state.value = "paused";
      else {
        isLoud.value = false;
        this.element.muted = true;
        await this.element.play().catch(() => { this.state.value = "paused"; });
      }
    }
  }

  /** Starts again after it was unreachable. */
  retry() {
    this.#failures = 0;
    this.state.value = "loading";
    this.reload();
  }

  /** It wants to play, but gets nothing. */
  get isStarving() {
    const isWaiting = this.#isLoading && this.state.value === "loading";
    return isWaiting && performance.now() - this.#dataAt > HEDGE_MS;
  }

  get #isLoading() {
    return this.element.networkState === HTMLMediaElement.NETWORK_LOADING;
  }

  get isAhead() {
    const { buffered, currentTime, duration } = this.element;
    const end = buffered.length ? buffered.end(buffered.length - 1) : 0;
    return end >= Math.min(currentTime + AHEAD_S, duration - 0.1);
  }

  /**
   * The next video normally starts from its element's buffer. If the browser declines to preload it, this puts the
   * file into the HTTP cache instead. It must be the whole file: Chromium revalidates a part before it plays it.
   */
  #prefetch() {
    const { element } = this;
    const isDeclined = this.video && this !== current && element.readyState === HTMLMediaElement.HAVE_NOTHING;
    const isCheap = this.#source?.bytes > 0 && this.#source.bytes <= PREFETCH_BYTES_MAX;
    if (!isDeclined || !isCheap || this.#prefetching || navigator.connection?.saveData) return;
    this.#prefetching = new AbortController();
    // If this fails, the element loads the video when it plays.
    fetch(element.src, { priority: "low", signal: this.#prefetching.signal })
      .then((response) => response.blob())
      .catch(() => {});
  }

  /** Measures only the start of a download: later, the browser slows it down deliberately. */
  #measureBandwidth() {
    const { buffered, duration } = this.element;
    if (this.#loadedAt === null || !buffered.length || !this.#source.bytes) return;
    measureBandwidth((this.#source.bytes * buffered.end(0)) / duration, performance.now() - this.#loadedAt);
    this.#loadedAt = null;
  }

  #playing() {
    if (this.element.readyState < HTMLMediaElement.HAVE_CURRENT_DATA) return;
    // An unknown picture format plays as sound alone.
    this.state.value = this.element.videoWidth ? "playing" : FORMAT;
  }

  #measure() {
    const { videoWidth, videoHeight } = this.element;
    if (this.video && videoWidth) change(this.video, { ratio: videoWidth / videoHeight });
  }

  async #failed() {
    const { video, element } = this;
    if (!video) return;
    const node = currentNode.value;
    const response = await fetch(element.src, { method: "HEAD" }).catch(() => null);
    if (video !== this.video) return;
    const hasFile = response?.ok && element.error?.code !== MediaError.MEDIA_ERR_NETWORK;
    this.#failures += 1;
    if (response?.status === 404) {
      this.state.value = GONE;
    } else if (hasFile && this.#failures > 1) {
      // Once, it may have been the node, which was away for a moment.
      this.state.value = FORMAT;
    } else if (this.#failures <= nodes.length) {
      if (!hasFile && node === currentNode.value) leaveNode();
      this.reload();
    } else {
      this.state.value = UNREACHABLE;
    }
  }
}

/** boot.js has started the first video. */
const players = [new Player(globalThis.firstVideo), new Player(), new Player()];
let current = null;
let upcoming = null;

export function playerAt(place) {
  return players[place % players.length];
}

/** Plays one video of a list, and later loads the next one. */
export function watch(videos, place) {
  const player = playerAt(place);
  const [next, last] = [playerAt(place + 1), playerAt(place + 2)];
  beginView(videos[place]);
  current = player;
  upcoming = { player: next, video: videos[place + 1] ?? null };
  // A player that still has another video shows nothing, so that the cover is seen.
  if (next.video !== upcoming.video) next.load(null);
  if (last.video !== videos[place - 1]) last.load(null);
  for (const other of [next, last]) other.element.pause();
  player.load(videos[place]);
  if (autoplay.value) player.play();
  else player.state.value = "paused";
  loadNext();
}

export function pauseAll() {
  beginView(null);
  for (const player of players) player.element.pause();
}

/** Changes the sound for all players. Call this in a tap: phones then let each of them play with sound. */
export function setSound(isOn) {
  keep("sound", isOn);
  isLoud.value = isOn;
  for (const { element } of players) {
    element.muted = !isOn;
    if (!isOn || element === current?.element) continue;
    if (element.src) element.play().then(() => element !== current?.element && element.pause()).catch(() => {});
    else element.load();
  }
  if (isOn) current?.play();
}

function loadNext() {
  if (!upcoming || !current?.isAhead) return;
  upcoming.player.load(upcoming.video);
  upcoming = null;
}

for (const { element } of players) {
  for (const event of ["progress", "timeupdate", "canplaythrough"]) element.addEventListener(event, loadNext);
}

// A video that gets nothing from its node continues at the next one.
currentNode.subscribe(() => {
  for (const player of players) if (player.isStarving) player.reload();
});

// A dead node refuses connections, which is an error. A dead machine says nothing at all: then this asks the next.
setInterval(() => {
  if (!current?.isStarving) return;
  withFailover((node, signal) => fetch(`${node}healthz`, { signal, cache: "no-store" })).catch(() => {});
}, HEDGE_MS);
