// Unit tests of the choice between AV1 and H.264, on the model in media.mjs.
import { strict as assert } from "node:assert";
import { afterEach, test } from "node:test";

import { delay, elapse, load, loadAgain } from "./browser.mjs";
import { av1Decoder, serveVideo } from "./media.mjs";

const app = await load("feed/decoder", "feed/players", "feed/speed");
const DAY_MS = 86_400_000;
const SOFTWARE = { supported: true, smooth: true, powerEfficient: false };
const HARDWARE = { ...SOFTWARE, powerEfficient: true };
const LAPTOP = { userAgent: "Mozilla/5.0 (X11; Linux x86_64)", hasMouse: true };
const PHONE = { userAgent: "Mozilla/5.0 (Linux; Android 10; K) Mobile", hasMouse: false };
const player = app.playerAt(0);
const { element } = player;
let days = 0;

Date.now = () => days * DAY_MS + performance.now();

function useDevice({ userAgent, hasMouse }, decode) {
  navigator.userAgent = userAgent;
  navigator.mediaCapabilities = { decodingInfo: ({ video }) => delay(5, video).then(decode) };
  globalThis.matchMedia = () => ({ matches: hasMouse });
}

/** Starts a feed of four videos that have AV1, on a laptop with a fast link. */
function start({ seconds = 30, quality = null, av1Height = 720, missing = [] } = {}) {
  useDevice(LAPTOP, () => SOFTWARE);
  app.pauseAll();
  app.quality.value = quality;
  dispatchEvent(new Event("online"));
  const link = { rate: 2_500_000, missing };
  const { video, requests } = serveVideo(seconds, link, av1Height);
  const videos = [0, 1, 2, 3].map((place) => ({ ...video, id: `${video.id}-${place}` }));
  app.watch(videos, 0);
  return { videos, requests };
}

/** Returns the sources that are shown within the next `seconds`: "av1", a height of H.264, or 0 for a hole. */
async function shown(seconds, { element } = player) {
  element.shown.clear();
  await elapse(1_000 * seconds);
  return [...element.shown];
}

/** Returns whether a newly loaded page would use an AV1 source of this height. */
async function isUsedInNewPage(height = 720) {
  const { isUsable } = await loadAgain("playback/av1");
  const source = { kind: "av1", width: height, height: 2 * height };
  assert.ok(!isUsable(source), "H.264 is used until the browser has responded");
  await elapse(10);
  return isUsable(source);
}

afterEach(() => {
  days += 10;
  document.hidden = false;
  app.speed.value = 1;
  Object.assign(av1Decoder, { dropped: 0, speed: 1 });
});

test("the first video changes to AV1 after its small start, and later ones begin with it", async () => {
  const { videos } = start();
  assert.deepEqual(await shown(10), [240, "av1"]);
  for (const place of [1, 2]) {
    app.watch(videos, place);
    await elapse(3_000);
  }
  app.watch(videos, 3);
  assert.deepEqual(await shown(5, app.playerAt(3)), ["av1"]);
});

test("only a desktop decodes AV1 in software", async () => {
  const rejected = () => Promise.reject(new TypeError());
  for (const [name, device, decode, isUsed] of [
    ["a laptop", LAPTOP, () => SOFTWARE, true],
    ["a slow laptop", LAPTOP, () => ({ ...SOFTWARE, smooth: false }), false],
    ["a laptop without a decoder", LAPTOP, () => ({ supported: false }), false],
    ["a browser that rejects the question", LAPTOP, rejected, false],
    ["a phone", PHONE, () => SOFTWARE, false],
    ["a phone with a mouse", { ...PHONE, hasMouse: true }, () => SOFTWARE, false],
    ["a tablet or phone that claims to be a desktop", { ...LAPTOP, hasMouse: false }, () => SOFTWARE, false],
    ["a phone with a hardware decoder", PHONE, () => HARDWARE, true],
  ]) {
    useDevice(device, decode);
    assert.equal(await isUsedInNewPage(), isUsed, name);
  }
  navigator.mediaCapabilities = undefined;
  assert.ok(!(await isUsedInNewPage()));
});

test("a source above 720p is judged by its own size, and a smaller one as 720p", async () => {
  useDevice(LAPTOP, ({ height }) => ({ ...SOFTWARE, smooth: height <= 720 }));
  assert.ok(await isUsedInNewPage(720));
  assert.ok(!(await isUsedInNewPage(1080)));
  useDevice(PHONE, ({ height }) => (height <= 480 ? HARDWARE : SOFTWARE));
  assert.ok(!(await isUsedInNewPage(480)));
});

test("AV1 neither lowers the height nor exceeds that of the data saver", async () => {
  start({ av1Height: 480 });
  assert.deepEqual(await shown(10), [240, 720]);
  start({ quality: "saver" });
  assert.deepEqual(await shown(10), [240]);
});

test("after dropped frames, the current and the prefetched videos continue with H.264, for a day", async () => {
  const { videos } = start({ quality: "best" });
  await elapse(5_000);
  av1Decoder.dropped = 0.3;
  const { src } = element;
  assert.deepEqual(await shown(9), ["av1", 720]);
  assert.equal(element.src, src);
  for (const place of [1, 2]) {
    app.watch(videos, place);
    assert.deepEqual(await shown(3, app.playerAt(place)), [720]);
  }
  assert.ok(!(await isUsedInNewPage()));
  days += 1;
  assert.ok(await isUsedInNewPage());
});

test("a completely loaded loop is replaced without a hole, also if the decoder lags and drops nothing", async () => {
  for (const fault of [{ dropped: 0.3 }, { dropped: 0, speed: 0.5 }]) {
    days += 10;
    Object.assign(av1Decoder, { dropped: 0 });
    start({ seconds: 6 });
    await elapse(12_000);
    Object.assign(av1Decoder, fault);
    assert.deepEqual(await shown(15), ["av1", 720]);
    assert.deepEqual(await shown(6), [720]);
  }
});

test("a hidden page, seeks, double speed, a pause and single interruptions do not count", async () => {
  const dropFrames = async (ms) => {
    av1Decoder.dropped = 0.5;
    await elapse(ms);
    av1Decoder.dropped = 0;
  };
  const causes = {
    async hidden() {
      document.hidden = true;
      await dropFrames(8_000);
      document.hidden = false;
    },
    async seeks() {
      for (let count = 0; count < 8; count++) {
        player.skip(count % 2 ? 1 : -1, 1);
        await dropFrames(300);
        await elapse(1_000);
      }
    },
    async speed() {
      app.speed.value = 2;
      await dropFrames(8_000);
      app.speed.value = 1;
    },
    async pause() {
      player.pause();
      await elapse(8_000);
      player.play();
    },
    async interruptions() {
      for (let count = 0; count < 4; count++) {
        await dropFrames(900);
        await elapse(6_000);
      }
    },
  };
  for (const [name, cause] of Object.entries(causes)) {
    start({ seconds: 60 });
    await elapse(5_000);
    await cause();
    await elapse(8_000);
    assert.deepEqual(await shown(2), ["av1"], name);
  }
});

test("a decoding error of AV1 leads to a stream of H.264, and only a second error to the plain file", async () => {
  start();
  await elapse(5_000);
  const position = element.currentTime;
  element.emit("error");
  assert.equal(element.currentTime, position);
  await elapse(1_000);
  assert.match(element.src, /^blob:/);
  assert.deepEqual(await shown(5), [720]);
  element.emit("error");
  assert.equal(element.src, "http://a/720");
});

test("a browser that cannot change the codec within a stream continues with a stream of H.264", async (context) => {
  context.mock.method(console, "warn", () => {});
  start();
  element.buffer.changeType = undefined;
  await elapse(5_000);
  assert.match(element.src, /^blob:/);
  assert.deepEqual(await shown(5), [720]);
});

test("a video continues with its other sources if a file is missing, also within a group of frames", async () => {
  start({ missing: ["av1"] });
  assert.deepEqual(await shown(10), [240, 720]);
  assert.ok(await isUsedInNewPage(), "other videos keep AV1");

  for (const afterMs of [4_000, 4_500, 5_000, 5_500]) {
    const missing = [];
    start({ missing });
    await elapse(afterMs);
    missing.push("av1");
    await elapse(5_000);
    assert.deepEqual(await shown(5), [720]);
    missing.push("720");
    await elapse(5_000);
    assert.deepEqual(await shown(5), [240]);
    missing.push("240");
    await elapse(5_000);
    assert.equal(player.state.value, app.GONE);
  }
});
