// Unit tests of the players, the scheduler and the streams together, on the model in media.mjs.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { elapse, load, within } from "./browser.mjs";
import { Video, serveVideo } from "./media.mjs";

const app = await load("feed/players", "feed/session", "feed/captions", "feed/speed", "playback/scheduler");
const SLOW = 75_000;
const FAST = 2_500_000;
const player = app.playerAt(0);
const { element } = player;

/** Starts a new video, with no estimate of the link. */
function start(seconds, rate, quality = null) {
  app.pauseAll();
  app.quality.value = quality;
  dispatchEvent(new Event("online"));
  const link = { rate };
  const served = serveVideo(seconds, link);
  app.watch([served.video], 0);
  return { link, ...served };
}

/** Returns the heights that are shown within the next `seconds`; 0 is a hole. */
async function heights(seconds) {
  element.shown.clear();
  await elapse(1_000 * seconds);
  return [...element.shown];
}

function setHidden(hidden) {
  Object.assign(document, { hidden }).dispatchEvent(new Event("visibilitychange"));
}

test("the small start of a video is replaced before it loops, and only once", async () => {
  for (const seconds of [1, 3, 8, 20]) {
    const { requests } = start(seconds, FAST);
    assert.equal((await heights(seconds))[0], 240);
    assert.deepEqual(await heights(seconds), [720]);
    requests.length = 0;
    await elapse(10_000);
    assert.deepEqual(requests, []);
  }
});

test("on a fast link, a short view leaves little unplayed, and other downloads get their turn", async () => {
  start(60, FAST);
  await elapse(3_000);
  for (let step = 0; step < 8; step++) {
    await within(500, app.untilBuffered());
    const { ahead } = player.stream.gap;
    assert.ok(ahead > 1 && ahead < 1.8, `${ahead} s are buffered`);
  }
  assert.deepEqual(await heights(30), [720]);
  assert.ok(player.stream.gap.ahead > 4.5);
});

test("a stream that does not play its short buffer leads to the plain file", async () => {
  start(60, FAST);
  await elapse(3_000);
  for (let tries = 0; tries < 100 && player.stream.gap.ahead > 1.4; tries++) await elapse(10);
  // The position no longer changes.
  element.playbackRate = Number.MIN_VALUE;
  await elapse(6_000);
  assert.equal(element.src, "http://a/720");
});

test("a looping video notices a faster link, unless the viewer saves data", async () => {
  for (const quality of [null, "saver"]) {
    const { link, requests } = start(8, SLOW, quality);
    await elapse(8_000);
    requests.length = 0;
    assert.deepEqual(await heights(16), [240]);
    assert.equal(requests.length, quality ? 0 : 2);
    link.rate = FAST;
    await elapse(20_000);
    assert.deepEqual(await heights(8), [quality ? 240 : 720]);
  }
});

test("double speed applies to the next video, in a size that the link carries and with twice the buffer", async (t) => {
  t.after(() => {
    app.speed.value = 1;
  });
  for (const [speed, height] of [
    [1, 720],
    [2, 240],
  ]) {
    app.speed.value = speed;
    start(60, 560_000);
    await elapse(8_000);
    assert.deepEqual(await heights(10), [height]);
    assert.equal(element.playbackRate, speed);
    assert.ok(player.stream.gap.ahead > 4 * speed);
  }
});

test("a hold plays at double speed, and every way to end it restores the chosen speed", async () => {
  start(8, FAST);
  const down = { clientX: 0, clientY: 0, pointerType: "mouse" };
  for (const speed of [0.5, 2, 1]) {
    app.speed.value = speed;
    for (const name of ["pointerup", "pointercancel", "blur", "visibilitychange", "contextmenu"]) {
      const press = app.beginPress(down, element);
      await elapse(500);
      assert.equal(element.playbackRate, 2);
      dispatchEvent(new Event(name));
      assert.deepEqual([element.playbackRate, press.wasHeld], [speed, true]);
    }
  }
  const tap = () => dispatchEvent(new Event("pointerup"));
  const swipe = () => dispatchEvent(Object.assign(new Event("pointermove"), { clientX: 0, clientY: 30 }));
  for (const interrupt of [tap, swipe, () => player.pause()]) {
    const press = app.beginPress(down, element);
    interrupt();
    await elapse(500);
    assert.deepEqual([element.playbackRate, press.wasHeld], [1, false]);
    press.end();
  }
});

test("a replacement that arrives too slowly leaves no hole", async () => {
  const { link, requests } = start(20, FAST);
  await elapse(14_000);
  const { index_range } = player.stream.sources[0];
  const range = `bytes=${Number(index_range.split("-")[1]) + 1}-`;
  for (let tries = 0; !requests.at(-1).headers.Range?.startsWith(range); tries++) {
    assert.ok(tries < 600, "the start is not replaced");
    await elapse(10);
  }
  link.rate = 40_000;
  assert.deepEqual(await heights(10), [720, 240]);
});

test("the best quality applies to a video that is already loaded", async () => {
  const { link, video } = start(8, SLOW);
  await elapse(12_300);
  app.pauseAll();
  const position = element.currentTime;
  link.rate = FAST;
  app.quality.value = "best";
  app.watch([video], 0);
  assert.equal(element.currentTime, position);
  assert.deepEqual(await heights(9), [720]);
});

test("evicted data is loaded again before it plays", async () => {
  for (const [atMs, from, to] of [
    [9_000, 0, 4],
    [13_000, 5.5, 6],
    [13_000, 10, 12],
    [1_000, 2, 12],
  ]) {
    start(12, FAST, "best");
    await elapse(atMs);
    element.buffer.evict(from, to);
    assert.deepEqual(await heights(12), [720]);
  }
});

test("a full buffer causes neither a hole nor repeated downloads during a pause", async () => {
  const { requests } = start(20, FAST, "best");
  element.buffer.capacity = 12;
  assert.deepEqual(await heights(35), [720]);
  element.pause();
  await elapse(2_000);
  requests.length = 0;
  await elapse(5_000);
  assert.deepEqual(requests, []);
});

test("a buffer that takes nothing leads to the plain file", async () => {
  start(8, FAST);
  element.buffer.capacity = 0;
  await elapse(3_000);
  assert.match(element.src, /^http:..a.\d+$/);
});

test("a short sound track is not taken for an eviction", async () => {
  const { requests } = start(8, FAST, "best");
  element.buffer.soundEnd = 6;
  assert.deepEqual(await heights(16), [720]);
  assert.equal(new Set(requests.map((it) => it.headers.Range)).size, requests.length);
});

test("a hidden page loads only while the system's controls play it", async () => {
  const { requests } = start(20, FAST, "best");
  await elapse(500);
  setHidden(true);
  requests.length = 0;
  assert.deepEqual([await heights(2), requests], [[], []]);
  element.play();
  assert.deepEqual(await heights(12), [720]);
  element.pause();
  setHidden(false);
  assert.ok(element.paused);
});

test("a media key does not start a video that has left the screen", async () => {
  start(8, FAST);
  await elapse(500);
  app.pauseAll();
  element.play();
  assert.deepEqual(await heights(1), []);
});

test("the system's controls pause, and seek in whole steps within the video", () => {
  start(8, FAST);
  const { handlers } = navigator.mediaSession;
  const stop = app.acceptControls(player, { previous: null, next: null });
  handlers.pause();
  assert.ok(element.paused);
  for (const [action, details, position] of [
    ["seekto", { seekTime: 6 }, 6],
    ["seekbackward", {}, 5],
    ["seekforward", { seekOffset: 10 }, 7.95],
    ["seekbackward", { seekOffset: 10 }, 0],
  ]) {
    handlers[action](details);
    assert.equal(element.currentTime, position);
  }
  stop();
  assert.deepEqual(Object.values(handlers).filter(Boolean), []);
});

test("the lock screen names the video while it is shown, without a sensitive cover", () => {
  for (const [labels, artwork] of [
    [[], [{ src: "cover" }]],
    [["sensitive"], []],
  ]) {
    const video = { title: "Boats", author: { id: "1", display_name: "Lin" }, cover_url: "cover", labels };
    const stop = app.showMetadata(video, element);
    assert.deepEqual(navigator.mediaSession.metadata, { title: "Boats", artist: "Lin", artwork });
    stop();
    assert.equal(navigator.mediaSession.metadata, null);
  }
});

test("every short cue appears, at any speed", async () => {
  const cues = Array.from({ length: 25 }, (_, at) => ({ start: 0.16 * at, end: 0.16 * at + 0.08, text: `${at}` }));
  for (const playbackRate of [1, 2]) {
    const video = Object.assign(new Video(), { playbackRate });
    const shown = new Set();
    const stop = app.followCues(cues, video, (text) => text && shown.add(text));
    video.play();
    await elapse(4_000);
    video.pause();
    stop();
    assert.deepEqual(
      [...shown],
      cues.map((it) => it.text),
    );
  }
});

test("without a stream, HLS plays unless it fails or the viewer has chosen a quality", (context) => {
  context.mock.method(MediaSource, "isTypeSupported", () => false);
  const source = () => [element.src, element.crossOrigin];
  start(8, FAST);
  assert.deepEqual(source(), ["http://a/hls", "anonymous"]);
  element.currentTime = 3;
  element.emit("error");
  assert.deepEqual([...source(), element.currentTime, element.paused], ["http://a/240", null, 3, false]);
  start(8, FAST, "best");
  assert.deepEqual(source(), ["http://a/720", null]);
  context.mock.method(element, "canPlayType", () => "");
  start(8, FAST);
  assert.deepEqual(source(), ["http://a/240", null]);
});

test("failures from before the app began do not delay the request to the next node", async () => {
  const { onError } = app.options;
  app.options.onError = () => {};
  const { link, requests } = start(8, FAST);
  link.isFull = true;
  await elapse(3_500);
  app.configure({ onError });
  link.isFull = false;
  requests.length = 0;
  await elapse(200);
  assert.notDeepEqual(requests, []);
});

test("a stream is gone if its file is missing and the only other one has different groups", async () => {
  const { Stream } = await load("playback/stream");
  const { signal } = new AbortController();
  const headOf = async (seconds) => {
    const [source] = serveVideo(seconds, { rate: FAST }).video.sources;
    const response = fetch(source.url, { headers: { Range: `bytes=0-${source.index_range.split("-")[1]}` }, signal });
    const chunk = response.then(({ body }) => body.getReader().read());
    await elapse(100);
    return { source, bytes: (await chunk).value };
  };
  app.pauseAll();
  const missing = await headOf(8);
  const other = await headOf(12);
  const stream = new Stream([missing.source, other.source]);
  stream.addHead(missing.source, missing.bytes);
  stream.removeSource(missing.source);
  assert.equal(stream.failure, null);
  stream.addHead(other.source, other.bytes);
  assert.equal(stream.failure, "gone");
});
