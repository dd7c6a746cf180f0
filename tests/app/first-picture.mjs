// Measures how soon a picture moves after the page is opened on a slow link. Exits with 1 if it takes too long.
//
//   node first-picture.mjs CHROMIUM OUT URL=PID
//
// OUT gets the videos, which ffmpeg makes. `tests/tests/blackbox/social/app.rs` starts this in long runs.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";

import { PHONE, openBrowser } from "./people.mjs";
import { register } from "./sample.mjs";

const LIMIT_MS = 2_000;
const TRIES = 5;
const BYTES_PER_S = 4_000_000 / 8;
const LINE = { offline: false, latency: 100, downloadThroughput: BYTES_PER_S, uploadThroughput: BYTES_PER_S };
/** So many times slower than this machine's processor. */
const SLOWDOWN = 4;
/** The next videos load as well, so one is not enough. */
const CLIPS = ["lanterns", "city", "sea"];
const BITS_PER_S = "2500k";

const [program, out, node] = process.argv.slice(2);
const [url] = node.split("=");

await publishVideos();
const browser = await openBrowser(program);
const times = [];
while (times.length < TRIES) times.push(await firstPicture());
await browser.close();
const median = times.toSorted((one, other) => one - other)[Math.floor(TRIES / 2)];
console.log(`the first picture moves after ${median} ms (median of ${times.join(", ")})`);
assert.ok(median <= LIMIT_MS, `${LIMIT_MS} ms is the most`);

/** Videos as phones send them to such a line, because those of the story are smaller. */
async function publishVideos() {
  const zoe = await register(url, "zoe");
  for (const title of CLIPS) {
    const clip = new URL(`clips/${title}.mp4`, import.meta.url).pathname;
    const video = `${out}/${title}.mp4`;
    const picture = ["-vf", "scale=720:1280,noise=alls=20:allf=t", "-pix_fmt", "yuv420p"];
    const rate = ["-b:v", BITS_PER_S, "-maxrate", BITS_PER_S, "-bufsize", BITS_PER_S];
    const coding = ["-c:v", "libx264", "-preset", "veryfast", ...rate];
    execFileSync("ffmpeg", ["-v", "error", "-y", "-stream_loop", "1", "-i", clip, ...picture, ...coding, video]);
    await zoe.publish(title, video);
  }
}

/** Opens the page with an empty cache. Returns the time until a video shows its second picture, in ms. */
async function firstPicture() {
  const context = await browser.newContext(PHONE);
  const page = await context.newPage();
  const devtools = await context.newCDPSession(page);
  await devtools.send("Network.enable");
  await devtools.send("Network.emulateNetworkConditions", LINE);
  await devtools.send("Emulation.setCPUThrottlingRate", { rate: SLOWDOWN });
  await page.addInitScript(() => {
    document.addEventListener("playing", ({ target }) => {
      const onPicture = (now, { presentedFrames }) => {
        if (presentedFrames > 1) globalThis.movedAt ??= now;
        else target.requestVideoFrameCallback(onPicture);
      };
      target.requestVideoFrameCallback(onPicture);
    }, { capture: true });
  });
  await page.goto(url);
  const movedAt = await page.waitForFunction(() => globalThis.movedAt);
  const time = await movedAt.jsonValue();
  await context.close();
  return Math.round(time);
}
