// Records the README's animation from a running demo: the leader is killed, a video plays on, and a like is stored.
//
//   node animation.mjs BROWSER OUT.gif
//
// `make animation` starts this. Both windows are recorded in real time, and only the text around them is added. The
// killed node is restarted afterwards. Needs ffmpeg, and an otherwise idle machine.
import { strict as assert } from "node:assert";
import { execFile, execFileSync } from "node:child_process";
import { mkdtemp, readFile, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { NO_DELAY } from "./delays.mjs";
import { PHONE, Person, loggedIn, openBrowser, traceFailures } from "./people.mjs";
import { call, logIn, until } from "./sample.mjs";

const URLS = { 1: "http://localhost:8080", 2: "http://localhost:8081", 3: "http://localhost:8082" };
const TITLE = "Five minutes from the beach";
const FRAME_MS = 100;
const BYTES_MAX = 1_200_000;
/** Each caption is shown for at least this long. */
const READING_MS = 2_500;

const [program, out] = process.argv.slice(2);
const make = (...words) => promisify(execFile)("make", words, { cwd: new URL("../..", import.meta.url) });

const mei = await logIn(URLS[1], "mei", "yin-demo");
const { items: nodes } = await until(
  () => mei.call("GET", "admin/nodes"),
  ({ items }) => items.filter((it) => it.is_alive && ["leader", "voter"].includes(it.role)).length === 3,
);
const leader = nodes.find((it) => it.role === "leader").id;
const survivor = nodes.find((it) => it.role === "voter").id;
const { items: videos } = await mei.call("GET", "feeds/latest");
const video = videos.find((it) => it.title.startsWith(TITLE));
await mei.call("DELETE", `videos/${video.id}/like`);

traceFailures(await mkdtemp(`${tmpdir()}/yin-animation-`));
const browser = await openBrowser(program);
const frames = await compose(await record());
await browser.close();
encode(frames);
const { size } = await stat(out);
console.log(`${out}: ${(frames.length * FRAME_MS) / 1_000} s, ${size} bytes`);
assert.ok(size <= BYTES_MAX, `the animation exceeds ${BYTES_MAX} bytes: record it again on an idle machine`);

/** Returns the `start` and `end` time, and the `changes` of the elements of animation.html, each `{time, id, value}`. */
async function record() {
  const prepare = loggedIn(mei);
  const open = (route, options) =>
    Person.arrive(browser, `${URLS[leader]}/#/${route}`, { ...options, ...NO_DELAY }, prepare);
  const admin = await open("admin", { viewport: { width: 580, height: 640 } });
  const phone = await open(`video/${video.id}`, { ...PHONE, viewport: { width: 360, height: 670 } });
  await admin.reads("3 nodes are running");
  await admin.page.evaluate(hideAllBelowTheNodes);
  await admin.page.getByText("Up to date").nth(2).waitFor();
  await phone.page.waitForFunction(() => document.querySelector("article video")?.currentTime > 2);

  const changes = [];
  const show = (id, value, time = Date.now()) => changes.push({ time, id, value });
  await capture(admin, (image, time) => show("admin", image, time));
  await capture(phone, (image, time) => show("phone", image, time));
  show("caption", `Node ${leader} is the leader, and serves this phone.`);
  const start = Date.now();
  await sleep(READING_MS);

  show("command", `make node-kill N=${leader}`);
  const { stdout } = await make("--silent", "node-kill", `N=${leader}`);
  try {
    show("output", stdout);
    show("caption", `Node ${leader} is killed. The video plays on.`);
    await Promise.all([phone.button("Like").click(), sleep(READING_MS)]);
    await phone.seesNotice("Switched to another server");
    await until(
      () => call(URLS[survivor], mei.token, "GET", `videos/${video.id}`),
      (it) => it.liked,
    );
    const successor = admin.page.locator(".server:has(.is-leader) b", { hasNotText: `Node ${leader}` });
    show("caption", `${await successor.textContent()} is the new leader. The like is saved.`);
    await admin.reads("1 of 3 nodes is down");
    await sleep(READING_MS);
    const end = Date.now();
    for (const person of [phone, admin]) {
      person.hasNoErrors();
      await person.context.close();
    }
    return { start, end, changes };
  } finally {
    await make("node-start", `N=${leader}`);
  }
}

/** Runs in the page. The frame would cut through a line of text. */
function hideAllBelowTheNodes() {
  const sheet = new CSSStyleSheet();
  sheet.replaceSync(".zones ~ *, .cluster ~ * { visibility: hidden }");
  document.adoptedStyleSheets.push(sheet);
}

/** Passes each new picture of a page to `receive`, as a data URL with its time. Returns after the first. */
async function capture({ context, page }, receive) {
  const devtools = await context.newCDPSession(page);
  devtools.on("Page.screencastFrame", ({ data, metadata, sessionId }) => {
    receive(`data:image/png;base64,${data}`, 1_000 * metadata.timestamp);
    devtools.send("Page.screencastFrameAck", { sessionId }).catch((error) => assert.match(error.message, /closed/));
  });
  const first = new Promise((resolve) => devtools.once("Page.screencastFrame", resolve));
  await devtools.send("Page.startScreencast", { format: "png" });
  await first;
}

/** Returns the frames as PNG files. */
async function compose({ start, end, changes }) {
  const page = await browser.newPage({ viewport: { width: 920, height: 590 } });
  await page.setContent(await readFile(new URL("animation.html", import.meta.url), "utf8"));
  changes.sort((a, b) => a.time - b.time);
  const frames = [];
  for (let time = start; time < end; time += FRAME_MS) {
    const past = changes.filter((it) => it.time <= time);
    await page.evaluate(fill, Object.fromEntries(past.map((it) => [it.id, it.value])));
    frames.push(await page.screenshot());
  }
  return frames;
}

/** Runs in the page. */
async function fill(values) {
  for (const [id, value] of Object.entries(values)) {
    const element = document.getElementById(id);
    element[element.matches("img") ? "src" : "textContent"] = value;
  }
  await Promise.all([...document.images].map((image) => image.decode()));
}

/** Ordered dithering keeps unchanged areas identical, so that the file stores them once. */
function encode(frames) {
  const input = ["-f", "image2pipe", "-framerate", `${1_000 / FRAME_MS}`, "-i", "-"];
  const palette = "split[a][b];[a]palettegen[p];[b][p]paletteuse=dither=bayer:bayer_scale=4";
  execFileSync("ffmpeg", ["-v", "error", "-y", ...input, "-vf", palette, out], { input: Buffer.concat(frames) });
}
