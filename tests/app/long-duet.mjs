// Measures how far a duet of ten takes is from its source. It is run like story.mjs, and needs an idle machine.
//
// Each frame of the source shows its number, and the camera films the source as it is played. In the rendered duet, both
// tiles should therefore show the same number. The camera's own delay of about a frame counts against the recorder.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";

import { FAKE_CAMERAS } from "./drafts.mjs";
import { PHONE, Person, loggedIn, openBrowser, traceFailures } from "./people.mjs";
import { call, register, until } from "./sample.mjs";

const TAKES = 10;
const OFFSET_MAX_MS = 100;
const FRAME_MS = 1_000 / 30;
/** A frame's number is drawn as this many horizontal bands. */
const BITS = 10;
/** The end is judged by this many frames, because a single one may be repeated. */
const LAST_FRAMES = 15;

const [program, out, node] = process.argv.slice(2);
const [url] = node.split("=");
const ffmpeg = (...args) => execFileSync("ffmpeg", ["-v", "error", "-y", ...args], { cwd: out });

traceFailures(out);
await until(
  () => call(url, undefined, "GET", "site"),
  ({ features }) => features.includes("remixes"),
);
const ada = await register(url, "ada");
const source = await publishSource();
const browser = await openBrowser(program, ...FAKE_CAMERAS);
const { recordedMs, playedMs } = await recordDuet();
await browser.close();
const offsets = await offsetsOfDuet();
const atEnd = median(offsets.slice(-LAST_FRAMES));
const range = `${Math.min(...offsets)} to ${Math.max(...offsets)}`;
console.log(`length: ${recordedMs} ms recorded, ${playedMs} ms played`);
console.log(`pictures: ${atEnd} ms at the end, median ${median(offsets)}, from ${range}`);
assert.ok(Math.abs(recordedMs - playedMs) <= OFFSET_MAX_MS, "the recording is as long as what was played");
assert.ok(Math.abs(atEnd) <= OFFSET_MAX_MS, "the last pictures are in step");

async function publishSource() {
  const bands = `geq=lum='255*mod(floor(N/pow(2,Y)),2)':cb=128:cr=128`;
  const picture = `color=s=2x${BITS}:r=30:d=25,format=yuv444p,${bands},scale=360:640:flags=neighbor`;
  ffmpeg("-f", "lavfi", "-i", picture, "-f", "lavfi", "-i", "sine=d=25", "-pix_fmt", "yuv420p", "source.mp4");
  const { id } = await ada.publish("Numbers", `${out}/source.mp4`);
  return untilReady(id);
}

function untilReady(id) {
  return until(
    () => ada.call("GET", `videos/${id}`),
    ({ status }) => status === "ready",
  );
}

/** Posts a duet. Returns the length of its recording, and the source's position when the last take ended. */
async function recordDuet() {
  const prepare = (context) => Promise.all([loggedIn(ada)(context), context.addInitScript(filmSource)]);
  const person = await Person.arrive(browser, `${url}/#/remix/${source.id}/duet`, PHONE, prepare);
  const { page } = person;
  await person.button("Record").click();
  for (let take = 0; take < TAKES; take++) {
    await page.locator(".shutter").click();
    await page.locator(".is-recording").waitFor();
    await page.waitForTimeout(700 + 97 * take);
    await page.locator(".shutter").click();
    await page.waitForTimeout(150 + 61 * take);
  }
  const playedMs = Math.round(await page.evaluate(() => globalThis.playedMs));
  await person.button("Finish recording").click();
  const [saved] = await Promise.all([page.waitForEvent("download"), person.link("Save to device").click()]);
  await saved.saveAs(`${out}/recording.webm`);
  await person.button("Use video").click();
  await person.field("Title").fill("Ten takes");
  await person.button("Post").click();
  await page.locator(".upload .empty").waitFor();
  const entries = ["-v", "error", "-select_streams", "v", "-show_entries", "packet=pts_time", "-of", "csv=p=0"];
  const times = String(execFileSync("ffprobe", [...entries, `${out}/recording.webm`])).match(/[\d.]+/g);
  return { recordedMs: Math.round(1_000 * times.at(-1) + FRAME_MS), playedMs };
}

/** Returns for each frame of the duet how many milliseconds the own part is behind the source. */
async function offsetsOfDuet() {
  const { items } = await ada.call("GET", `users/${ada.id}/videos`);
  const duet = await untilReady(items[0].id);
  writeFileSync(`${out}/duet.mp4`, Buffer.from(await (await fetch(duet.play_url)).arrayBuffer()));
  const numbersAt = (left) => {
    const filter = `crop=iw/4:ih:${left}:0,scale=1:${BITS}:flags=area,format=gray`;
    const bands = [...ffmpeg("-i", "duet.mp4", "-vf", filter, "-f", "rawvideo", "-")];
    const numberOf = (frame) =>
      bands.slice(frame * BITS, (frame + 1) * BITS).reduce((sum, band, bit) => sum + (band > 128 ? 2 ** bit : 0), 0);
    return Array.from({ length: bands.length / BITS }, (_, frame) => numberOf(frame));
  };
  const own = numbersAt("iw/8");
  return numbersAt("iw*5/8").map((number, frame) => Math.round((number - own[frame]) * FRAME_MS));
}

function median(values) {
  return values.toSorted((one, other) => one - other)[values.length >> 1];
}

/** Runs in the page. Replaces the camera's picture with the source's, and notes its position at each pause. */
function filmSource() {
  const { mediaDevices } = navigator;
  const getUserMedia = mediaDevices.getUserMedia.bind(mediaDevices);
  const sourceElement = () => document.querySelector(".recorder video.source");
  mediaDevices.getUserMedia = async ({ audio }) => {
    const canvas = Object.assign(document.createElement("canvas"), { width: 360, height: 640 });
    const context = canvas.getContext("2d", { alpha: false });
    const timer = setInterval(() => {
      if (sourceElement()) context.drawImage(sourceElement(), 0, 0, canvas.width, canvas.height);
      else clearInterval(timer);
    }, 16);
    const microphone = await getUserMedia({ audio });
    return new MediaStream([...canvas.captureStream().getTracks(), ...microphone.getTracks()]);
  };
  const { pause } = MediaRecorder.prototype;
  MediaRecorder.prototype.pause = function () {
    globalThis.playedMs = 1_000 * sourceElement().currentTime;
    pause.call(this);
  };
}
