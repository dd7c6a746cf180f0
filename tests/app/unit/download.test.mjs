// Saving a file never leaves the app, and never buffers a large one.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { NODES, load, refusal, reply, serve, silence, within } from "./browser.mjs";

const app = await load("lib/download", "lib/server");
const [HOME, OTHER] = NODES;
const PATH = "media/video/1-a.mp4";
const SMALL = 1_000;
const LARGE = 500_000_000;

const fileOf = (size) => ({
  ...reply(206, null, { "Content-Range": `bytes 0-0/${size}` }),
  blob: async () => new Blob(["video"]),
});
const isProbe = ({ headers }) => Boolean(headers.Range);

/** Returns the result for a file at the current node, which is not the page's. */
function prepare(handle) {
  app.currentNode.value = OTHER;
  serve(handle);
  return within(700_000, app.prepareDownload(OTHER + PATH));
}

test("the page's own node is preferred, because the browser streams from it without navigating", async () => {
  assert.deepEqual(await prepare(() => fileOf(LARGE)), { url: HOME + PATH });
});

for (const [name, fail] of Object.entries({ refusal, silence })) {
  test(`after ${name} at the page's node, a small file is fetched, and a large one needs a tab`, async () => {
    const serving = (size) => (it) => (it.node === HOME ? fail() : fileOf(size));
    assert.equal(await (await prepare(serving(SMALL))).blob.text(), "video");
    assert.deepEqual(await prepare(serving(LARGE)), { url: OTHER + PATH, needsTab: true });
  });
}

const FAILURES = {
  404: () => reply(404, { code: 4002 }),
  503: () => reply(503, { code: 5001 }),
  "a proxy's error": () => reply(502),
  refusal,
  silence,
  "a broken body": () => ({ ...fileOf(SMALL), blob: refusal }),
};
for (const [name, fail] of Object.entries(FAILURES)) {
  test(`${name} is a failure, also after a successful probe`, async () => {
    await assert.rejects(prepare(fail), app.Failure);
    const failLater = (it) => (it.node !== HOME && isProbe(it) ? fileOf(SMALL) : fail());
    await assert.rejects(prepare(failLater), app.Failure);
  });
}
