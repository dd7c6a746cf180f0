// The recorder's format, and a recorder that delivers nothing.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { elapse, load } from "./browser.mjs";

const app = await load("lib/account", "lib/recording", "lib/uploads");
const SAFARI = "Mozilla/5.0 (iPhone) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/18.4 Safari/604.1";
const track = () => Object.assign(new EventTarget(), { stop() {}, getSettings: () => ({}) });
const stream = () => ({ getVideoTracks: () => [track()], getAudioTracks: () => [], getTracks: () => [] });

globalThis.innerWidth = 390;
globalThis.innerHeight = 844;
globalThis.MediaStream = class {};
globalThis.MediaRecorder = class extends EventTarget {
  static isTypeSupported = () => true;
  /** What `requestData` delivers. */
  static data = "";
  stream = stream();
  #isStopped = false;
  start() {}
  requestData() {
    this.dispatchEvent(Object.assign(new Event("dataavailable"), { data: new Blob([MediaRecorder.data]) }));
  }
  stop() {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.dispatchEvent(new Event("stop"));
  }
};
navigator.mediaDevices = { getUserMedia: async () => stream(), enumerateDevices: async () => [] };
document.createElement = () => ({ getContext: () => ({ drawImage() {} }), captureStream: stream });

async function startRecording(context, userAgent, data) {
  context.mock.method(console, "warn", () => {});
  navigator.userAgent = userAgent;
  MediaRecorder.data = data;
  app.account.value = { id: "1", token: "a" };
  const camera = new app.Camera();
  camera.open(Object.assign(new EventTarget(), { videoWidth: 720, videoHeight: 1280, play() {} }));
  await elapse(0);
  await camera.record();
  return camera;
}

test("only WebKit prefers MP4", async (context) => {
  for (const [userAgent, type] of [
    [SAFARI, "video/mp4"],
    [SAFARI.replace("Version/18.4", "CriOS/156.0"), "video/mp4"],
    [SAFARI.replace("iPhone", "Android").replace("Version/18.4", "Chrome/156.0"), "video/webm"],
    ["Mozilla/5.0 (X11) Gecko/20100101 Firefox/153.0", "video/webm"],
  ]) {
    const camera = await startRecording(context, userAgent, "");
    assert.equal(app.upload.value.source.type, type);
    camera.finish();
  }
});

test("a recorder without data fails within 5 s, and one that must be asked for it continues", async (context) => {
  for (const [data, state] of [
    ["", ["finished", "failed"]],
    ["frames", ["recording", null]],
  ]) {
    const camera = await startRecording(context, SAFARI, data);
    await elapse(5_000);
    assert.deepEqual([camera.value.step, camera.value.problem], state);
    camera.finish();
  }
});
