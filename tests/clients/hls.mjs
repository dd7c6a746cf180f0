// Plays a public video through a caching proxy, and a private one, with hls.js, Shaka, ffmpeg, GStreamer and VLC.
//
//     node tests/clients/hls.mjs YIN CHROMIUM [PLAYER...]
//
// The libraries are installed in a temporary directory. `deploy/install-deps.sh --long` installs the programs.
import { strict as assert } from "node:assert";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { promisify } from "node:util";

import { openBrowser } from "../app/people.mjs";
import { until } from "../app/sample.mjs";
import { startSite } from "../bench/media/cluster.mjs";

/** At 25 per second, so that the last segment has a single frame. */
const FRAMES = 151;
const SECONDS = 6.04;
const [yin, chromium, ...chosen] = process.argv.slice(2);
const dir = mkdtempSync(`${tmpdir()}/yin-hls-`);
const site = await startSite(resolve(yin), dir);
process.on("exit", () => rmSync(dir, { recursive: true, maxRetries: 5 }));

async function run(line, options = { env: { PATH: process.env.PATH } }) {
  const [program, ...words] = line.split(" ");
  const { stdout, stderr } = await promisify(execFile)(program, words, { cwd: dir, timeout: 300_000, maxBuffer: 1 << 28, ...options });
  return stdout + stderr;
}

const cached = new Map();
const cdn = createServer(async ({ url }, response) => {
  const get = async (it) => [it.status, Object.fromEntries(it.headers), Buffer.from(await it.arrayBuffer())];
  const found = cached.get(url) ?? (await fetch(`http://127.0.0.1:${site.port}${url}`, { headers: { "accept-encoding": "identity" } }).then(get));
  if (found[1]["cache-control"]?.startsWith("public, max-age")) cached.set(url, found);
  response.writeHead(found[0], found[1]).end(found[2]);
});
const pages = createServer((_, response) => response.setHeader("content-type", "text/html").end("<video muted crossorigin></video>"));
await Promise.all([cdn, pages].map((it) => once(it.listen(0, "127.0.0.1"), "listening")));
const [cdnUrl, pageUrl] = [cdn, pages].map((it) => `http://127.0.0.1:${it.address().port}`);
site.admin(`config set api.cdn_url ${cdnUrl}`);

await run("npm install --prefix . --ignore-scripts --no-audit --no-fund hls.js@1.7.5 shaka-player@5.3.8", {});
await run(`ffmpeg -f lavfi -i testsrc2=s=320x320:r=25,noise=alls=30:allf=t -f lavfi -i sine -t ${SECONDS} -preset ultrafast -b:v 2M clip.mp4`);
const { id } = await site.author.publish("Clip", `${dir}/clip.mp4`);
await site.author.call("PUT", `videos/${id}/captions/en`, new Blob(["00:01,000 --> 00:05,000\nHello"]));
await until(() => site.author.call("GET", `videos/${id}`), (it) => it.sources.length === 3 && it.hls_url?.startsWith(cdnUrl), 600);
const browser = await openBrowser(chromium);

/** `start` runs in the page, and resolves to the first cue. */
async function inBrowser(script, url, start) {
  const page = await browser.newPage();
  await page.goto(pageUrl);
  await page.addScriptTag({ path: `${dir}/node_modules/${script}` });
  const ended = page.waitForFunction(() => document.querySelector("video").ended, null, { timeout: 120_000, polling: 200 });
  const [cue] = await Promise.all([page.evaluate(start, url), ended]);
  assert.deepEqual(cue, [1, "Hello"]);
  const [seconds, sound] = await page.$eval("video", (it) => [it.played.end(0) - it.played.start(0), it.webkitAudioDecodedByteCount]);
  assert.ok(sound > 0, "no sound");
  await page.close();
  return Math.round(25 * seconds);
}

/** Each returns the number of frames that it has played. */
const players = {
  "hls.js": (url) => inBrowser("hls.js/dist/hls.min.js", url, async (url) => {
    const video = document.querySelector("video");
    const hls = new Hls({ subtitlePreference: { lang: "en" } });
    hls.loadSource(url);
    hls.attachMedia(video);
    await Promise.all([video.play(), new Promise((done) => (video.onended = done))]);
    const [cue] = video.textTracks[0].cues;
    return [cue.startTime, cue.text];
  }),
  shaka: (url) => inBrowser("shaka-player/dist/shaka-player.compiled.js", url, async (url) => {
    const video = document.querySelector("video");
    const player = new shaka.Player();
    await player.attach(video);
    await player.load(url);
    player.selectTextTrack(player.getTextTracks()[0]);
    await Promise.all([video.play(), new Promise((done) => (video.onended = done))]);
    const [cue] = [...video.textTracks].flatMap((it) => [...(it.cues ?? [])]);
    return [cue.startTime, cue.text];
  }),
  ffmpeg: async (url) => (await run(`ffmpeg -i ${url} -sn -fps_mode passthrough -f framecrc -`)).match(/^0,/gm).length,
  async gstreamer(url) {
    const sinks = "video-sink=checksumsink audio-sink=fakesink text-sink=fakesink";
    return (await run(`gst-launch-1.0 -q playbin3 uri=${url} ${sinks}`)).match(/^0:00:/gm).length;
  },
  async vlc(url) {
    // It refuses to run as root, and drops frames when it changes the size.
    const user = process.getuid() === 0 ? { uid: 65_534, gid: 65_534 } : {};
    const line = `vlc -vv -I dummy --play-and-exit --adaptive-logic highest --no-sout-all --sout #transcode{vcodec=I420}:stats ${url}`;
    return (await run(line, { ...user, cwd: "/", env: { PATH: process.env.PATH } })).match(/type:Video segment_number/g).length;
  },
};

for (const audience of ["public", "private"]) {
  const { hls_url } = await site.author.call("PATCH", `videos/${id}`, { audience });
  assert.equal(hls_url.startsWith(cdnUrl), audience === "public");
  for (const name of chosen.length ? chosen : Object.keys(players)) {
    const frames = await players[name](hls_url);
    console.log(`${name}, ${audience}: ${frames} of ${FRAMES} frames`);
    assert.ok(Math.abs(frames - FRAMES) <= 1);
  }
}

await site.author.call("PATCH", `videos/${id}`, { audience: "public" });
const page = await browser.newPage();
await page.goto(pageUrl);
await page.setContent(`<iframe sandbox="allow-scripts" src="http://127.0.0.1:${site.port}/embed/${id}"></iframe>`);
const video = page.frameLocator("iframe").locator("video");
await video.evaluate((it) => Object.assign(it, { muted: true }).play());
await until(() => video.evaluate((it) => it.textTracks[0].cues?.[0]?.text), (it) => it === "Hello");
console.log("the embed page plays with captions in a sandboxed frame");
await browser.close();
process.exit(0);
