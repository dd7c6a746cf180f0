// The three <video> elements that all feeds share: the previous, current and next video. More would cost memory,
// and phones limit their number. Phones also allow sound only in elements that a tap has started, so they are reused.
import { hasAhead, isOnlyPlain, measureDownload, prefetchFile, probeNode } from "./downloads.js";
import { beginView, measureView, seekView } from "./views.js";
import { onChanges } from "../lib/changes.js";
import { change } from "../lib/records.js";
import { currentNode, leaveNode, nodes, reachable } from "../lib/server.js";
import { Store, keep, persistentStore, readStored } from "../lib/store.js";
import * as scheduler from "../playback/scheduler.js";

/** A plain file loads once this much of the current one is there. Sooner would make the current one stall. */
const AHEAD_S = 2;
/** When a video waits so long without any data, its node may be gone. */
const HEDGE_MS = 1_000;
/** A stream or HLS that has its data, but does not play for this long, is replaced by H.264 or a plain file. */
const STUCK_MS = 5_000;
const RETRY_MS = 3_000;
/** After so many failed attempts, a video waits for the viewer or for the network's return. */
const ATTEMPTS_MAX = 100;
/** A browser may report the size of the picture only after a few `timeupdate` events. */
const SIZE_UPDATES = 5;
/** A key moves by a tenth of the video, within these limits. */
const SKIP_S = { min: 1, max: 5 };
/** A seek stops this far before the end, where the video would loop. */
const END_S = 0.05;
const FORMAT = "videoFormat";
export const GONE = "videoGone";
export const UNREACHABLE = "videoUnreachable";

/** Starts as it was left. But without a tap, a browser may block sound. */
export const isLoud = new Store(readStored("sound") ?? false);
export const autoplay = persistentStore("autoplay", !matchMedia("(prefers-reduced-motion: reduce)").matches);
/** `null` (automatic), "saver" or "best". */
export const quality = persistentStore("quality", null);

/** One <video> element. It plays a stream of the scheduler, or else HLS or a plain file. */
class Player {
  element;
  /** The record of the video that it has. */
  video = null;
  /** `"loading"`, `"playing"`, `"paused"`, or the name of the text that reports why it fails. */
  state = new Store("loading");
  stream = null;
  /** The id of the video that boot.js has started in this element, until the app has loaded it. */
  firstId;
  /** Where to continue, if the video was unloaded or not yet loaded; otherwise `null`. */
  #resumeAt = null;
  #progress = { position: 0, at: 0 };
  #failures = 0;
  #updates = 0;
  #dataAt = 0;
  #source = null;
  /** When the source began to load; `null` once its bandwidth is measured. */
  #loadedAt = null;
  /** Aborts the prefetch of this video; `null` if none was started. */
  #prefetching = null;

  /** `first` is what boot.js plays. */
  constructor(first = null) {
    const element = first?.element ?? document.createElement("video");
    this.element = element;
    this.firstId = first?.id;
    this.stream = first?.stream;
    this.#source = first?.source;
    Object.assign(element, { loop: true, playsInline: true, muted: true, preload: "auto", autoplay: false });
    element.disableRemotePlayback = true;
    element.addEventListener("playing", () => this.#playing());
    element.addEventListener("pause", () => {
      this.state.value = "paused";
    });
    element.addEventListener("waiting", () => {
      if (!this.#hasFailed) this.state.value = "loading";
    });
    element.addEventListener("timeupdate", () => this.#advanced());
    for (const event of ["loadedmetadata", "resize"]) element.addEventListener(event, () => this.#measure());
    element.addEventListener("progress", () => {
      this.#dataAt = performance.now();
    });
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
    element.addEventListener("seeking", () => seekView(element));
    element.addEventListener("suspend", () => {
      if (this.video && !this.stream && this !== current)
        this.#prefetching ??= prefetchFile(element, this.#source?.bytes);
    });
    element.addEventListener("error", () => this.#failed());
    // The app draws the captions, so those of an HLS playlist would appear twice.
    element.textTracks.addEventListener("addtrack", ({ track }) => {
      if (track.kind === "subtitles") track.mode = "disabled";
    });
  }

  /** The URL of one of the files that it plays. */
  get url() {
    return (this.stream?.sources[0] ?? this.#source)?.url ?? "";
  }

  /** Takes a video. Nothing is downloaded before `open`. */
  load(video) {
    if (video === this.video && !this.firstId && this.state.value !== UNREACHABLE) return;
    const isFirst = video && video.id === this.firstId;
    if (!isFirst) this.#unload();
    this.video = video;
    this.firstId = null;
    this.#failures = this.#updates = 0;
    this.#resumeAt = isFirst ? null : 0;
    this.state.value = "loading";
    if (!isFirst) return;
    this.#measure();
    this.#dataAt = this.#progress.at = performance.now();
    if (this.element.error) this.#failed();
    else if (!this.element.paused) this.#playing();
  }

  /** Gives the element its source, unless it has one. */
  open(isPlain = false) {
    const { element, video } = this;
    if (!video || this.#resumeAt === null) return;
    this.#dataAt = this.#progress.at = performance.now();
    // After a list has changed, another element may still have this video.
    for (const other of players)
      if (other !== this && (other.video?.id ?? other.firstId) === video.id) other.load(null);
    this.stream = isPlain ? null : scheduler.streamOf(video);
    if (this.stream) {
      this.stream.attach(element);
    } else {
      this.#source = scheduler.nativeSource(video, element, isPlain);
      this.#loadedAt = this.#resumeAt ? null : performance.now();
      // With "auto", Chromium loads 14 seconds, and Firefox everything.
      Object.assign(element, { preload: "metadata", src: reachable(this.#source.url) });
    }
    if (this.#resumeAt) element.currentTime = this.#resumeAt;
    this.#resumeAt = null;
  }

  /** In seconds; 0 if it is unknown. */
  get duration() {
    return [this.element.duration, this.video?.duration_ms / 1_000, 0].find(Number.isFinite);
  }

  /** Moves to a position, also before the video has been played. */
  seek(seconds) {
    this.open();
    this.element.currentTime = Math.max(0, Math.min(seconds, this.duration - END_S));
    isActive = true;
    loadNext();
  }

  /** Moves forward by `steps`, or back if that is negative. */
  skip(steps, stepS = Math.max(SKIP_S.min, Math.min(this.duration / 10, SKIP_S.max))) {
    this.seek((this.#resumeAt ?? this.element.currentTime) + steps * stepS);
  }

  /** Pauses at the viewer's request, so it stays paused when a hidden page returns. */
  pause() {
    interrupted = null;
    this.element.pause();
    this.state.value = "paused";
  }

  toggle() {
    if (this.element.paused) this.play();
    else this.pause();
  }

  /** Pauses. A plain file would go on loading, so it is unloaded until it plays again. */
  stop() {
    const { buffered, paused } = this.element;
    const isComplete = buffered.length === 1 && hasAhead(this.element, Infinity);
    this.element.pause();
    if (!this.stream && !paused && !isComplete) this.#unload();
  }

  /** Continues at the same position, with the video's current URLs and the node that responds now. */
  reload(isPlain = false) {
    const isWanted = this === current && this.state.value !== "paused";
    this.#unload();
    this.open(isPlain);
    if (isWanted) this.play();
    else loadNext();
  }

  /** Drops what is loaded, and keeps the position. */
  discard() {
    if (this === current && isActive && !interrupted) this.reload();
    else this.#unload();
  }

  #unload() {
    // A video that is left before it was ahead shows a slow connection.
    if (this.#isLoading) this.#measureBandwidth();
    if (this.stream) scheduler.release(this.stream);
    this.#prefetching?.abort();
    this.stream = this.#loadedAt = this.#prefetching = null;
    if (!this.element.src) return;
    this.#resumeAt = this.element.currentTime;
    this.element.removeAttribute("src");
    this.element.load();
  }

  async play() {
    this.open();
    isActive = true;
    queueMicrotask(loadNext);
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
        await this.element.play().catch(() => {
          this.state.value = "paused";
        });
      }
    }
  }

  /** Starts again after it was unreachable. */
  retry() {
    this.#failures = 0;
    this.state.value = "loading";
    scheduler.retry();
    this.reload();
  }

  /** It wants to play, but gets nothing. */
  get isStarving() {
    if (this.stream) return scheduler.silenceOf(this.stream) * 1_000 > HEDGE_MS;
    const isWaiting = this.#isLoading && this.state.value === "loading";
    return isWaiting && performance.now() - this.#dataAt > HEDGE_MS;
  }

  /** If it fails, the plain file may still play. */
  get #isAdaptive() {
    return Boolean(this.stream || this.#source?.isHls);
  }

  get #hasFailed() {
    return [GONE, UNREACHABLE].includes(this.state.value);
  }

  /** Handles what no event reports. */
  check() {
    const { stream, element } = this;
    const now = performance.now();
    const isStill = element.currentTime === this.#progress.position && !element.paused && element.playbackRate > 0;
    if (!isStill || !this.isAhead) this.#progress = { position: element.currentTime, at: now };
    if (stream?.failure === "gone") {
      // The buffer plays out, and a paused video stays paused.
      if (this.state.value !== "loading" && !(this.state.value === "playing" && stream.gap.ahead < 0.5)) return;
      this.#source = stream.sources[0];
      this.#dataAt = now;
      this.#unload();
      this.state.value = GONE;
    } else if (this.#isAdaptive && (stream?.failure || now - this.#progress.at > STUCK_MS)) {
      this.reload(!stream?.suspectAv1());
    } else if (!stream && this.state.value === UNREACHABLE && now - this.#dataAt > RETRY_MS) {
      if (mayTryAgain()) this.retry();
    }
  }

  get #isLoading() {
    return this.element.networkState === HTMLMediaElement.NETWORK_LOADING;
  }

  get isAhead() {
    if (this.stream) return this.stream.gap.ahead >= Math.min(AHEAD_S - 0.5, scheduler.urgentS());
    return hasAhead(this.element, AHEAD_S);
  }

  /** Measures only the start of a download: later, the browser slows it down deliberately. */
  #measureBandwidth() {
    if (this.#loadedAt === null || !this.element.buffered.length || !this.#source.bytes) return;
    measureDownload(this.element, this.#source.bytes, performance.now() - this.#loadedAt);
    this.#loadedAt = null;
  }

  #playing() {
    if (this.element.readyState < HTMLMediaElement.HAVE_CURRENT_DATA) return;
    // An unknown picture format plays as sound alone.
    const hasPicture = this.element.videoWidth || this.#source?.isHls || this.#updates < SIZE_UPDATES;
    this.state.value = hasPicture ? "playing" : FORMAT;
  }

  #advanced() {
    if (this.element.paused || !["playing", FORMAT].includes(this.state.value)) return;
    this.#updates += 1;
    attempts = 0;
    this.#playing();
  }

  #measure() {
    const { videoWidth, videoHeight } = this.element;
    if (this.video && videoWidth) change(this.video, { ratio: videoWidth / videoHeight });
  }

  async #failed() {
    const { video, element } = this;
    if (!video) return;
    if (this.#isAdaptive) return this.reload(!this.stream?.suspectAv1());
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
      this.reload(true);
    } else {
      this.state.value = UNREACHABLE;
    }
  }
}

/** boot.js has started the first video. */
export const players = [new Player(globalThis.firstVideo), new Player(), new Player()];
let current = null;
/** The player of the next video, and the video after that. */
let upcoming = null;
/** Whether the current video has been started, and its feed is on the screen. Otherwise nothing is downloaded. */
let isActive = false;
/** Whether the current video is on the screen. */
let isShown = false;
/** The player that was paused because the page was hidden. */
let interrupted = null;
/** The failed attempts since a video has last played. */
let attempts = 0;

export function playerAt(place) {
  return players[place % players.length];
}

/** Plays one video of a list, and later loads the next one. */
export function watch(videos, place) {
  const player = playerAt(place);
  const next = playerAt(place + 1);
  const last = playerAt(place + 2);
  beginView(videos[place]);
  // In a hidden page, only the system's controls keep a video playing.
  const isAttended = !document.hidden || current?.element.paused === false;
  current = player;
  attempts = 0;
  isShown = true;
  isActive = false;
  interrupted = !isAttended && autoplay.value ? player : null;
  for (const other of [next, last]) other.stop();
  player.load(videos[place]);
  if (!isAttended) player.element.pause();
  if (autoplay.value && isAttended) player.play();
  else player.state.value = "paused";
  if (last.video !== videos[place - 1]) last.load(null);
  expect(videos, place);
}

/** Names the videos that follow the current one. Call this again when the list has grown. */
export function expect(videos, place) {
  upcoming = { player: playerAt(place + 1), later: videos[place + 2] };
  upcoming.player.load(videos[place + 1] ?? null);
  loadNext();
}

export function pauseAll() {
  beginView(null);
  isShown = false;
  isActive = false;
  interrupted = null;
  for (const player of players) player.stop();
  scheduler.schedule([]);
  document.getElementById("first").replaceChildren();
}

/** Changes the sound for all players. Call this in a tap: phones then let each of them play with sound. */
export function setSound(isOn) {
  keep("sound", isOn);
  isLoud.value = isOn;
  for (const { element } of players) {
    element.muted = !isOn;
    if (!isOn || element === current?.element) continue;
    // The call alone grants the permission.
    if (element.src) element.play().catch(() => {});
    else element.load();
    element.pause();
  }
  if (isOn && current?.element.paused === false) current.play();
}

/** Tells the scheduler what to load. It cannot hold back a plain file, so that waits for the current video. */
function loadNext() {
  if (!current) return;
  const { player: next, later } = upcoming;
  if (!isActive) return scheduler.schedule([]);
  if (!autoplay.value || !(current.stream || current.isAhead)) return scheduler.schedule([current.stream]);
  const isPlainDue = current.isAhead && scheduler.conditions().quality !== "saver";
  if (next.stream?.isOutdated) next.discard();
  if (next.video && (isPlainDue || scheduler.streamOf(next.video))) next.open();
  scheduler.schedule([current.stream, next.stream, later && scheduler.streamOf(later)]);
}

for (const player of players) {
  const { element } = player;
  for (const event of ["progress", "timeupdate", "canplaythrough", "seeking"])
    element.addEventListener(event, loadNext);
  // The browser's own controls act on the element.
  element.addEventListener("play", () => {
    if (element.paused || player.firstId) return;
    if (player !== current || !isShown) return element.pause();
    isActive = true;
    interrupted = null;
    loadNext();
  });
  element.addEventListener("volumechange", () => {
    if (player === current && element.readyState > 0 && element.muted === isLoud.value) setSound(!element.muted);
  });
  element.addEventListener("playing", () => {
    const floating = document.pictureInPictureElement;
    if (player === current && floating && floating !== element) element.requestPictureInPicture().catch(console.warn);
  });
}

scheduler.configure({ quality: quality.value, resolve: reachable, onError });
quality.subscribe((value) => {
  scheduler.options.quality = value;
  // What is loaded may have a smaller size.
  for (const player of players) if (player.video && (value === "best" || !player.stream)) player.discard();
});

/** Counts a failed attempt. After too many, it stops all downloads until the video is started again. */
function mayTryAgain() {
  attempts = (attempts + 1) % ATTEMPTS_MAX;
  if (attempts > 0) return true;
  if (current?.state.value === "loading") current.state.value = UNREACHABLE;
  isActive = false;
  loadNext();
  return false;
}

addEventListener("online", () => isShown && current.state.value === UNREACHABLE && current.retry());

async function onError(url, count) {
  if (url.startsWith(currentNode.value)) leaveNode();
  mayTryAgain();
  if (count <= nodes.length + 1 || current?.state.value !== "loading" || !current.stream) return;
  current.state.value = UNREACHABLE;
  const { stream } = current;
  if ((await isOnlyPlain(url)) && stream === current.stream) current.reload(true);
}

// A video that gets nothing from its node continues at the next one.
currentNode.subscribe(() => {
  for (const player of players.filter((it) => it.isStarving)) {
    if (player.stream) player.stream.request.abort();
    else player.reload(true);
  }
});

document.addEventListener("visibilitychange", () => {
  if (!document.hidden) interrupted?.play();
  const isPlaying = current && !current.element.paused && !document.pictureInPictureElement;
  interrupted = document.hidden && isPlaying ? current : null;
  // An unloaded video would disappear from the lock screen, which lists only videos with sound.
  if (isLoud.value) interrupted?.element.pause();
  else interrupted?.stop();
});

onChanges(["left"], () => {
  pauseAll();
  for (const player of players) player.load(null);
  current = upcoming = globalThis.firstVideo = null;
});

setInterval(() => {
  if (!isActive || (document.hidden && current.element.paused)) return;
  current.check();
  if (players.some((it) => it.isStarving && (it === current || it.stream))) probeNode();
}, HEDGE_MS / 4);
