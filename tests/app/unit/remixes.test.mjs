// The file of a photo post, the run-up of a take, and the preview of a remix.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { elapse, load, within } from "./browser.mjs";
import { Element, IosElement, webAudio } from "./elements.mjs";

const app = await load(
  "lib/accompaniment",
  "lib/account",
  "lib/avi",
  "lib/mix",
  "lib/photos",
  "lib/remixes",
  "lib/video",
);
const RECIPE = { remix_of: "7", remix_kind: "duet", remix_start_ms: 0, own_volume: 100, source_volume: 100 };

/** Stands in for a decoded sound. */
const SOUND = {};

/** Returns a source with the rules of iOS, on a page without other elements. */
function iosSource(context, options) {
  navigator.userAgent = "AppleWebKit/605.1.15 Safari/604.1";
  navigator.audioSession = { type: "auto" };
  IosElement.all = [];
  webAudio.nodes = [];
  context.after(() => delete navigator.userAgent);
  return new IosElement({ duration: 60, ...options });
}

function assertNear(seconds, expected, tolerance) {
  assert.ok(Math.abs(seconds - expected) <= tolerance, `${seconds} is not ${expected}`);
}

/** Returns a player that has been started, with an own part of 8 s. */
function playMix(context, recipe, source, trim = {}, sound = null) {
  const own = new source.constructor({ duration: 8, loop: true });
  const player = new app.MixPlayer({ preview: own, origin: 0, durationMs: 8_000 }, source, sound);
  player.settings = { recipe: { ...RECIPE, ...recipe }, trim };
  player.open();
  player.play();
  context.after(() => player.close());
  return { own, player };
}

test("an AVI file returns its frames, also those of an odd size", async () => {
  const frames = ["odd", "LIST", "00dc?"];
  const file = app.writeAvi(
    frames.map((text) => new Blob([text])),
    { width: 720, height: 1280, frameMs: 3_000 },
  );
  assert.equal(Buffer.from(await file.arrayBuffer()).readUInt32LE(4), file.size - 8);
  assert.deepEqual(await app.readAviSize(file), { width: 720, height: 1280 });
  assert.deepEqual(await Promise.all((await app.readAvi(file)).map((frame) => frame.text())), frames);
});

test("each take begins where the recording ends, however long the source needs to start", async () => {
  const element = new Element({ duration: 60 });
  const accompaniment = new app.Accompaniment(element, 2_000);
  for (let take = 0; take < 10; take++) {
    element.delayMs = 90 * take;
    const recordedMs = 700 * take;
    const position = accompaniment.runUp(recordedMs).then(() => element.currentTime);
    assertNear(await within(2_000, position), 2 + recordedMs / 1_000, 0.005);
    accompaniment.pause();
  }
});

test("a source that stalls during a take catches up, and returns to its speed", async () => {
  for (const stallS of [0.2, 2]) {
    const element = new Element({ duration: 60 });
    const accompaniment = new app.Accompaniment(element, 0);
    await within(1_000, accompaniment.runUp(5_000));
    const beganAt = performance.now() - element.currentTime * 1_000;
    element.currentTime -= stallS;
    const timer = setInterval(() => accompaniment.follow(performance.now() - beganAt), 33);
    await elapse(3_000);
    clearInterval(timer);
    assertNear(element.currentTime, (performance.now() - beganAt) / 1_000, 0.02);
    assert.equal(element.playbackRate, 1);
  }
});

test("a pause cancels a run-up, and a source that has ended needs none", async () => {
  const element = new Element({ duration: 3 });
  const accompaniment = new app.Accompaniment(element, 0);
  const runUp = accompaniment.runUp(2_000);
  await elapse(100);
  accompaniment.pause();
  assert.equal(await within(10, runUp), false);
  assert.equal(await within(0, accompaniment.runUp(3_000)), true);
  assert.ok(element.paused);
});

test("the preview keeps a slow source in step with the trimmed own part, at both volumes", async (context) => {
  const source = new Element({ duration: 60, delayMs: 150 });
  const recipe = { remix_start_ms: 10_000, own_volume: 0, source_volume: 40 };
  const { own } = playMix(context, recipe, source, { trim_start_ms: 1_000, trim_end_ms: 5_000 });
  // The second round follows a jump of both.
  for (const ms of [3_000, 4_000]) {
    await elapse(ms);
    assertNear(source.currentTime, 10 + own.currentTime - 1, 0.05);
  }
  assert.deepEqual([own.muted, source.muted, source.volume], [true, false, 0.4]);
});

test("in the preview, a shorter source waits at its end", async (context) => {
  const source = new Element({ duration: 2 });
  const { player } = playMix(context, {}, source);
  await elapse(5_000);
  assert.deepEqual([source.paused, player.value.isPlaying], [true, true]);
  assertNear(source.currentTime, 2, 0.05);
  await elapse(4_000);
  assertNear(source.currentTime, 1, 0.05);
});

test("the preview of a stitch alternates between the source's part and the own one", async (context) => {
  const source = new Element({ duration: 60 });
  const { own, player } = playMix(
    context,
    { remix_kind: "stitch", remix_start_ms: 4_000, remix_end_ms: 6_000 },
    source,
  );
  for (const [ms, playing, position] of [
    [1_000, source, 5],
    [4_000, own, 3],
    [6_000, source, 5],
  ]) {
    await elapse(ms);
    assert.deepEqual([player.value.showsSource, !source.paused], [playing === source, playing === source]);
    assert.equal(own.paused, playing === source);
    assertNear(playing.currentTime, position, 0.1);
  }
});

test("on iOS, the preview plays both sounds in step, at their volumes, and without a gap", async (context) => {
  const source = iosSource(context, { delayMs: 150 });
  const recipe = { remix_start_ms: 10_000, own_volume: 60, source_volume: 40 };
  const { own, player } = playMix(context, recipe, source, {}, SOUND);
  await elapse(5_000);
  assertNear(own.currentTime, 5, 0.05);
  const [sound, ...restarts] = webAudio.nodes;
  assertNear(sound.position, 15, 0.02);
  assertNear(source.currentTime, 15, 0.05);
  assert.deepEqual([own.loudness, source.loudness, sound.output.gain.value], [0.6, 0, 0.4]);
  assert.deepEqual([restarts, source.interruptions, navigator.audioSession.type], [[], 0, "playback"]);
  await elapse(4_000);
  const playing = () => webAudio.nodes.filter((it) => it.isPlaying);
  assert.equal(playing().length, 1);
  assertNear(playing()[0].position, 11, 0.02);
  player.pause();
  assert.deepEqual([playing(), navigator.audioSession.type], [[], "auto"]);
});

test("on iOS, a source that is too long to decode plays alone, and the preview says so", async (context) => {
  const source = iosSource(context, { delayMs: 150 });
  const { own, player } = playMix(context, { source_volume: 40 }, source);
  await elapse(3_000);
  assertNear(own.currentTime, 3, 0.05);
  assert.deepEqual([own.loudness, source.loudness, source.interruptions], [0, 0.4, 0]);
  assert.ok(player.value.hasOneSound);
});

test("on iOS, a stitch continues after a pause in either part", async (context) => {
  const source = iosSource(context);
  const recipe = { remix_kind: "stitch", remix_end_ms: 2_000, own_volume: 60, source_volume: 40 };
  const { own, player } = playMix(context, recipe, source, {}, SOUND);
  for (const loudness of [
    [0, 0.4],
    [0.6, 0],
  ]) {
    await elapse(1_500);
    player.pause();
    player.play();
    await elapse(100);
    assert.deepEqual([own.loudness, source.loudness], loudness);
  }
});

test("on iOS, the sound of a take has no gap when its picture stalls, and a call pauses the take", async (context) => {
  const element = Object.assign(iosSource(context, { delayMs: 90 }), { addEventListener() {} });
  const accompaniment = new app.Accompaniment(element, 0);
  const onPaused = context.mock.fn();
  accompaniment.setSound(SOUND);
  accompaniment.onPaused(onPaused);
  await within(600, accompaniment.runUp(5_000, true));
  const beganAt = performance.now() - element.currentTime * 1_000;
  const recordedMs = () => performance.now() - beganAt;
  element.currentTime -= 0.2;
  const timer = setInterval(() => accompaniment.follow(recordedMs()), 33);
  await elapse(4_000);
  assert.deepEqual([element.interruptions, webAudio.nodes.length, navigator.audioSession.type], [0, 1, "auto"]);
  for (const position of [webAudio.nodes[0].position, element.currentTime])
    assertNear(position, recordedMs() / 1_000, 0.02);
  webAudio.context.state = "interrupted";
  await elapse(33);
  clearInterval(timer);
  assert.equal(onPaused.mock.callCount(), 1);
  accompaniment.close();
  assert.equal(webAudio.nodes[0].isPlaying, false);
});

test("only a source of up to three minutes is decoded", async () => {
  const { decodeSound } = await load("lib/speaker");
  globalThis.OfflineAudioContext = class {
    decodeAudioData = async () => SOUND;
  };
  const sounds = await Promise.all([180_000, 180_001, undefined].map((ms) => decodeSound(new Blob(["a"]), ms)));
  assert.deepEqual(sounds, [SOUND, null, null]);
});

test("a sound track is inaudible only if all of its channels are", async () => {
  const { isInaudible } = await load("lib/speaker");
  const sound = (...channels) => ({ numberOfChannels: channels.length, getChannelData: (index) => channels[index] });
  assert.deepEqual([sound([0, 0.0001], [0, 0]), sound([0, 0], [0, -0.1])].map(isInaudible), [true, false]);
});

test("a photo post has the shape of its photos, and is not so narrow that a phone cuts a wider one", () => {
  const [wide, tall, panorama] = [
    [4032, 3024],
    [1080, 1920],
    [9000, 1000],
  ].map(([width, height]) => ({ width, height }));
  const frames = [[[wide]], [[tall]], [[panorama]], [[tall, tall, wide]], [[wide], tall], [[tall], wide]].map((it) =>
    Object.values(app.frameFor(...it)).join("x"),
  );
  assert.deepEqual(frames, ["960x720", "720x1280", "1280x720", "720x960", "720x960", "960x720"]);
});

test("only a file with sound can be louder than its author wants", () => {
  const isLowered = (source, own_volume) => app.isOwnSoundLowered({ source, access: { ...RECIPE, own_volume } });
  assert.deepEqual([isLowered({}, 0), isLowered({}, 95), isLowered({}, 100)], [true, true, false]);
  assert.deepEqual(
    [isLowered({ hasPhotos: true }, 0), isLowered({ recording: { isSilent: true } }, 0)],
    [false, false],
  );
});

test("a moderator can play a hidden remix until it is purged, but its author cannot", () => {
  app.account.value = { id: "1", token: "a" };
  const isWithheld = (id, failure_reason) =>
    app.isWithheld({ status: "source_unavailable", author: { id }, failure_reason });
  assert.deepEqual([isWithheld("1"), isWithheld("2"), isWithheld("2", "a source was deleted")], [true, false, true]);
});
