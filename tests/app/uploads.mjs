// Resumable uploads in Chromium. The web app goes offline and is reloaded. Then its node is killed, while
// tus-js-client sends to the same node through a balancer.
//
//   node uploads.mjs BROWSER OUT URL=PID URL=PID URL=PID
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, readFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

import { PHONE, Person, need, openBrowser, traceFailures } from "./people.mjs";
import { call, register, until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

const CHUNK = 1 << 20;
const [program, out, ...given] = process.argv.slice(2);
const nodes = given.map((text) => ({ url: text.split("=")[0], pid: Number(text.split("=")[1]) }));

// Filler makes the clip large without making it expensive to decode.
const path = `${out}/large.mp4`;
const recipe = "-t 2 -an -c:v libx264 -preset ultrafast -b:v 40M -minrate 40M -maxrate 40M -bufsize 2M -nal-hrd cbr";
execFileSync("ffmpeg", [
  "-v",
  "error",
  "-y",
  "-i",
  new URL("clips/sea.mp4", import.meta.url).pathname,
  ...recipe.split(" "),
  path,
]);
const buffer = readFileSync(path);
assert.ok(buffer.length > 8 * CHUNK, `the clip has only ${buffer.length} bytes`);

const { id, name, token } = await register(nodes[0].url, "ada");

/** Relays connections to the node that `pick` returns. Once `passes(bytes, node)` is false, one stays silent. */
async function relay(pick, passes) {
  const server = createServer((client) => {
    const picked = pick();
    const node = connect(new URL(picked.url).port, "127.0.0.1");
    client.on("data", (bytes) => (passes(bytes.length, picked) ? node.write(bytes) : client.pause()));
    client.on("end", () => node.end()).on("error", () => node.destroy());
    node.on("error", () => client.destroy()).pipe(client);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

/** The app enters a tunnel after this many more bytes of an upload. */
let untilTunnel = buffer.length / 4;
const patches = [];
traceFailures(out);
const browser = await openBrowser(program);
const origins = nodes.map(({ url }) => ({
  origin: url,
  localStorage: [{ name: "yin.account", value: JSON.stringify({ id, name, token }) }],
}));
const ada = await Person.arrive(
  browser,
  `${nodes[0].url}/#/upload`,
  { ...PHONE, storageState: { origins } },
  async (context) => {
    for (const node of nodes) {
      const line = await relay(
        () => node,
        (bytes) => (untilTunnel -= bytes) > 0,
      );
      await context.route(`${node.url}/v1/uploads/*`, (route) => {
        const request = route.request();
        if (request.method() === "PATCH")
          patches.push({ node, url: request.url(), offset: Number(request.headers()["upload-offset"]) });
        return route.continue({ url: request.url().replace(node.url, line) });
      });
    }
  },
);
const choose = async (name) => {
  // Playwright would take seconds to pass a buffer to the page.
  copyFileSync(path, `${out}/${name}`);
  await ada.page.locator("input[type=file]").setInputFiles(`${out}/${name}`);
  await freezePreview();
};
const freezePreview = () =>
  ada.page.locator(".preview video").evaluate((video) => {
    video.playbackRate = 0;
  });
/** Waits until the app is in the tunnel, and the cluster has some of the file. Returns the upload's offset. */
async function stalled() {
  for (let tries = 0; untilTunnel > 0; tries++) {
    assert.ok(tries < 900, "the app does not send");
    await sleep(100);
  }
  await ada.sees("Waiting for a connection…");
  const { url } = patches.at(-1);
  const headers = { Authorization: `Bearer ${token}`, "Tus-Resumable": "1.0.0" };
  return until(
    async () => Number((await fetch(url, { method: "HEAD", headers })).headers.get("Upload-Offset")),
    (offset) => offset > 0,
  );
}

console.log("the upload begins before there is a title, and continues after a tunnel");
await ada.sees("Choose a video");
await glanceAt(ada, "upload-empty", out);
await choose("IMG_4711.mp4");
const beforeTunnel = await stalled();
await ada.context.setOffline(true);
await ada.page.getByLabel("Title").fill("From the train");
await ada.field("Who can watch").selectOption("Anyone with the link");
await glanceAt(ada, "upload-offline", out);
untilTunnel = buffer.length / 4;
await ada.context.setOffline(false);
const beforeReload = await stalled();
assert.ok(
  beforeTunnel > 0 && patches.at(-1).offset >= beforeTunnel,
  `continued at ${patches.at(-1).offset} of ${beforeTunnel}`,
);

console.log("it resumes after a reload, from the stored file");
await ada.sees("Draft saved in this browser");
await ada.page.goto("about:blank");
untilTunnel = buffer.length / 4;
await ada.page.goto(`${nodes[0].url}/#/upload`);
await freezePreview();
await ada.button("Post").click();
await stalled();
assert.ok(patches.at(-1).offset >= beforeReload, `resumed at ${patches.at(-1).offset} of ${beforeReload}`);
await lookAt(ada, "upload-posting", out);

console.log("their node dies when tus-js-client has sent half of its file");
const victim = patches.at(-1).node;
const survivor = nodes.find((node) => node !== victim);
let received = 0;
const balancer = await relay(
  () => (received < buffer.length / 2 ? victim : survivor),
  (bytes, node) => {
    // The browser may try several idle connections before it learns that they are closed.
    if (node === victim && received >= buffer.length / 2) return true;
    if (received < buffer.length / 2 && received + bytes >= buffer.length / 2) process.kill(victim.pid, "SIGKILL");
    return (received += bytes);
  },
);

// A page of another origin, so that CORS is tested too.
const page = await browser.newPage({ bypassCSP: true });
page.setDefaultTimeout(90_000);
await page.goto(`${survivor.url}/healthz`);
await page.setContent("<input type=file><video muted></video>");
await page.addScriptTag({ path: need.resolve("tus-js-client").replace(/lib\.es5.*/, "dist/tus.min.js") });
await page.locator("input").setInputFiles(path);
const { url, responses } = await page.evaluate(
  (options) =>
    new Promise((resolve, onError) => {
      const responses = [];
      const upload = new tus.Upload(document.querySelector("input").files[0], {
        ...options,
        onError,
        onAfterResponse: (request, response) => {
          responses.push({
            method: request.getMethod(),
            status: response.getStatus(),
            offset: response.getHeader("Upload-Offset"),
          });
        },
        onSuccess: () => resolve({ url: upload.url, responses }),
      });
      upload.start();
    }),
  {
    endpoint: `${balancer}/v1/uploads`,
    headers: { Authorization: `Bearer ${token}` },
    chunkSize: CHUNK,
    retryDelays: [0, 1_000, 3_000, 5_000, 10_000, 20_000],
  },
);
console.log(`tus-js-client sent ${received} bytes, with headers, for a file of ${buffer.length} in chunks of ${CHUNK}`);
const history = responses.map(({ method, status, offset }) => `${method} ${status} ${offset}`).join(", ");
const offsets = responses.filter((it) => it.offset).map((it) => Number(it.offset));
assert.ok(
  offsets.every((offset, place) => place === 0 || offset >= offsets[place - 1]),
  `acknowledged bytes were lost: ${history}`,
);
// The death costs one chunk. So does each that is rejected, as it is when the election outlasts a request's timeout.
const rejected = responses.filter(({ method, status }) => method === "PATCH" && [409, 423].includes(status));
const repeated = received - buffer.length;
assert.ok(repeated > 0 && repeated < (1 + rejected.length) * CHUNK + 40_000, `${repeated} bytes repeated: ${history}`);
await assert.rejects(fetch(`${victim.url}/healthz`));
const video = await call(survivor.url, token, "POST", "videos", { upload_id: url.split("/").pop(), title: "By tus" });
await page.locator("video").evaluate((player, src) => Object.assign(player, { src }).play(), video.play_url);
await page.waitForFunction(() => document.querySelector("video").currentTime > 0.1);
await page.close();

console.log("the app finishes at another node, with the title and the audience from before the reload");
untilTunnel = Infinity;
await ada.button("Share link").waitFor();
assert.equal(new Set(patches.map((it) => it.url.split("/").pop())).size, 1);
const { items } = await call(survivor.url, token, "GET", `users/${id}/videos`);
assert.deepEqual(
  items.map((it) => [it.title, it.audience]),
  [
    ["From the train", "unlisted"],
    ["By tus", "public"],
  ],
);
const original = async (it) => Buffer.from(await (await fetch(it.sources[0].url)).arrayBuffer());
assert.ok((await original(items[0])).equals(await original(items[1])));

console.log("a file that is removed leaves the cluster, and one that is no video is rejected before it is posted");
await ada.button("Post another one").click();
await choose("IMG_4712.mp4");
await ada.sees("Ready to post");
await glanceAt(ada, "upload-ready", out);
await ada.button("Discard draft").click();
await Promise.all([ada.page.waitForResponse((it) => it.request().method() === "DELETE"), ada.press("Discard")]);
await ada.page
  .locator("input[type=file]")
  .setInputFiles({ name: "a.mp4", mimeType: "video/mp4", buffer: Buffer.alloc(CHUNK, "a") });
await ada.page.getByRole("alert").waitFor();
await glanceAt(ada, "upload-rejected", out);

console.log("a proxy's size limit makes the chunks smaller, and posting again after a lost response makes one video");
const tooLarge = { status: 413, headers: { "Access-Control-Allow-Origin": "*", "Access-Control-Expose-Headers": "*" } };
let oversized = 0;
// By size, because the restored draft of the rejected file may send its small chunk first.
await ada.context.route("**/v1/uploads/*", (route) => {
  if ((route.request().postDataBuffer()?.length ?? 0) <= 4 * CHUNK) return route.fallback();
  oversized += 1;
  return route.fulfill(tooLarge);
});
await ada.page.goto("about:blank");
await ada.page.goto(`${survivor.url}/#/upload`);
await choose("IMG_4714.mp4");
await ada.page.getByLabel("Title").fill("Only once");
await ada.sees("Ready to post");
assert.ok(oversized > 0, "no chunk exceeded the limit");
const published = new Promise((resolve) => {
  ada.routeOnce("**/v1/videos", (route) => route.fetch().then(resolve));
});
await ada.button("Post").click();
await published;
await ada.button("Cancel").click();
await ada.button("Post another one").waitFor();
const own = await call(survivor.url, token, "GET", `users/${id}/videos`);
assert.equal(own.items.filter((it) => it.title === "Only once").length, 1);

ada.hasNoErrors(400, 409, 413, 423);
await browser.close();
// The relays still have silent connections.
process.exit();
