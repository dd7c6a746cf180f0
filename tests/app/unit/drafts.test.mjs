// Drafts in a browser that refuses IndexedDB, and the repair of an interrupted recording.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { elapse, load, reply, serve, silence, within } from "./browser.mjs";

const app = await load("lib/account", "lib/changes", "lib/remixes", "lib/site", "lib/store", "lib/uploads", "lib/webm");
const TUS = { "Tus-Resumable": "1.0.0" };
const FILE = new File(["a video"], "a.mp4");
const RECIPE = { remix_of: "7", remix_kind: "duet", remix_start_ms: 0, own_volume: 0, source_volume: 100 };
const draftNames = () => app.storedNames().filter((name) => name.startsWith("draft."));

/** The uploads and the posts of a site. Requests with the method `silent` are applied, but get no response. */
class Site {
  uploads = new Map();
  posts = [];
  silent = null;
  /** The id of a video that can no longer be remixed. */
  withdrawn = null;
  isFull = false;
  #created = 0;

  constructor() {
    serve((request) => {
      const response = this.#handle(request);
      return request.method === this.silent ? silence() : response;
    });
  }

  #handle({ method, path, body }) {
    if (path === "healthz") return reply(200);
    if (path === "videos") return this.#post(JSON.parse(body));
    if (method === "POST") {
      this.uploads.set(`${++this.#created}`, { offset: 0 });
      return reply(201, null, { Location: `uploads/${this.#created}` });
    }
    const id = path.split("/").pop();
    const upload = this.uploads.get(id);
    if (!upload || upload.video) return reply(404, method === "DELETE" ? { code: 3093 } : null, TUS);
    if (method === "DELETE") this.uploads.delete(id);
    upload.offset += body?.byteLength ?? 0;
    return reply(204, null, { "Upload-Offset": upload.offset });
  }

  #post(fields) {
    const upload = this.uploads.get(fields.upload_id);
    // In the order of the server's checks.
    if (upload?.video) return reply(201, upload.video);
    if (this.isFull) return reply(503, { code: 5006 });
    if (fields.remix_of === this.withdrawn) return reply(404, { code: app.SOURCE_GONE });
    if (!upload) return reply(404, { code: 3093 });
    upload.video = { id: `${this.posts.push(fields)}`, share_url: "http://a/v/1" };
    return reply(201, upload.video);
  }
}

/** Reading a file takes real turns of the event loop. */
async function until(isReached) {
  for (let turns = 0; !isReached(app.upload.value); turns++) {
    assert.ok(turns < 10_000, `waited in vain for ${isReached}`);
    await elapse(0);
  }
}

/** Runs `body` with a new site, and a draft whose upload is complete. */
function scene(name, body) {
  test(name, async ({ mock }) => {
    mock.method(console, "warn", () => {});
    app.account.value = { id: "1", token: name };
    const site = new Site();
    app.choose(FILE);
    app.edit({ title: "Dunes", access: { audience: "private" }, trim: { trim_end_ms: 900 } });
    await until(({ sent, isMoving }) => sent === FILE.size && !isMoving);
    await body(site);
  });
}

async function reload() {
  app.resetUpload();
  await within(0, app.restore());
}

async function postWithoutResponse(site) {
  site.silent = "POST";
  app.publish({});
  await until(() => site.posts.length === 1);
  app.cancel();
  site.silent = null;
}

/** Begins a duet from 1 s of a source of 10 s, and records it. */
async function recordDuet() {
  app.beginRemix({ ...RECIPE, remix_start_ms: 1_000 });
  await record();
}

async function record() {
  const take = app.beginRecording("video/mp4", { ratio: 1, original: { id: "7", durationMs: 10_000 } });
  take.add(new Blob(["a take"]));
  await take.finish({});
}

function changeInOtherTab(change) {
  const name = `draft.video.${app.upload.value.id}`;
  const draft = app.readStored(name);
  app.keep(name, { ...draft, ...change(draft) });
  dispatchEvent(Object.assign(new Event("storage"), { key: `yin.${name}` }));
}

scene("a complete upload is posted without its file, and its draft is deleted", async (site) => {
  assert.equal(app.upload.value.isKept, false);
  await reload();
  await within(0, app.publish({}));
  assert.deepEqual(site.posts, [{ title: "Dunes", audience: "private", trim_end_ms: 900, upload_id: "1" }]);
  assert.deepEqual(draftNames(), []);
});

scene("an incomplete upload continues when its file is chosen again, under any name", async (site) => {
  site.uploads.get("1").offset = 3;
  await reload();
  assert.equal(app.upload.value.failure.text, app.FILE_MISSING);
  app.choose(new File([FILE], "other.mp4"));
  await app.publish({});
  assert.deepEqual(site.posts, [{ title: "Dunes", audience: "private", trim_end_ms: 900, upload_id: "1" }]);
});

scene("an upload that expires in the open form is sent again", async (site) => {
  site.uploads.clear();
  await app.publish({});
  assert.equal(site.posts[0].upload_id, "2");
});

scene("after a lost response, a reload finds the video", async (site) => {
  await postWithoutResponse(site);
  await reload();
  assert.deepEqual([app.upload.value.step, site.posts.length, draftNames()], ["done", 1, []]);
});

scene("a reload does not publish what the cluster never got", async (site) => {
  await postWithoutResponse(site);
  site.posts = [];
  site.uploads.get("1").video = null;
  await reload();
  assert.deepEqual([app.upload.value.step, site.posts], ["editing", []]);
});

scene("after a lost response and the upload's expiry, only the user can post again", async (site) => {
  await postWithoutResponse(site);
  site.uploads.clear();
  await app.publish({});
  assert.equal(site.posts.length, 1);
  assert.equal(app.upload.value.failure.text, app.MAYBE_POSTED);
  await app.publish({});
  assert.equal(site.posts.length, 2);
});

scene("a tab posts the upload that another tab has made for the same draft", async (site) => {
  site.uploads.set("9", { offset: FILE.size });
  changeInOtherTab(({ stored }) => ({ stored: { ...stored, id: "9" } }));
  await app.publish({});
  assert.equal(site.posts[0].upload_id, "9");
});

scene("another tab's video leaves the draft alone, and discarding deletes only its own", async (site) => {
  const before = draftNames();
  app.resetUpload();
  app.choose(new File(["another video"], "b.mp4"));
  await until(({ stored }) => stored);
  await within(0, app.discard());
  assert.deepEqual([draftNames(), [...site.uploads.keys()]], [before, ["1"]]);
});

scene("a remix keeps its recipe through a reload and another file", async (site) => {
  app.setRecipe(RECIPE);
  await reload();
  app.choose(new File(["another video"], "b.mp4"));
  await app.publish({});
  assert.deepEqual(site.posts, [{ title: "Dunes", audience: "private", ...RECIPE, upload_id: "2" }]);
});

scene("a remix whose source is gone keeps its upload, and is not posted without its recipe", async (site) => {
  site.withdrawn = "7";
  app.setRecipe(RECIPE);
  await app.publish({});
  assert.equal(app.upload.value.failure.code, app.SOURCE_GONE);
  await reload();
  await app.publish({});
  assert.deepEqual([site.posts, [...site.uploads.keys()]], [[], ["1"]]);
  app.setRecipe({ ...RECIPE, remix_of: "8" });
  assert.equal(app.upload.value.failure, null);
  await app.publish({});
  const [{ remix_of, own_volume, upload_id }] = site.posts;
  assert.deepEqual([remix_of, own_volume, upload_id], ["8", 0, "1"]);
});

scene("a new remix leaves the tab's draft stored, without the recipe", async () => {
  const [name] = draftNames();
  app.beginRemix(RECIPE);
  assert.deepEqual([app.upload.value.source, app.upload.value.access], [null, RECIPE]);
  assert.deepEqual(app.readStored(name).access, { audience: "private" });
});

scene("a post has the volume that another tab has set while the file was sent", async (site) => {
  app.setRecipe({ ...RECIPE, own_volume: 100 });
  app.choose(new File(["another video"], "b.mp4"));
  const posting = app.publish({});
  changeInOtherTab(({ access }) => ({ access: { ...access, own_volume: 0 } }));
  await posting;
  assert.equal(site.posts[0].own_volume, 0);
});

scene("the recipe of a draft that may have been posted cannot change", async (site) => {
  app.setRecipe({ ...RECIPE, own_volume: 100 });
  await postWithoutResponse(site);
  app.setRecipe(RECIPE);
  assert.equal(app.upload.value.access.own_volume, 100);
  site.uploads.clear();
  await app.publish({});
  app.setRecipe(RECIPE);
  await app.publish({});
  assert.equal(site.posts[1].own_volume, 0);
});

scene("a rejection frees the recipe if no earlier attempt has made a video", async (site) => {
  app.setRecipe(RECIPE);
  await postWithoutResponse(site);
  site.withdrawn = "7";
  site.uploads.get("1").video = null;
  await app.publish({});
  assert.deepEqual([app.mayBePosted(), app.isSourceRejected()], [false, true]);
});

for (const hasLostResponse of [false, true]) {
  scene(`a full disk leaves a draft as locked as it was: ${hasLostResponse}`, async (site) => {
    if (hasLostResponse) await postWithoutResponse(site);
    site.uploads.get("1").video = null;
    site.isFull = true;
    await within(60_000, app.publish({}));
    assert.deepEqual([app.upload.value.failure.code, app.mayBePosted()], [5006, hasLostResponse]);
  });
}

scene("a draft does not stay locked after its upload has expired and its source is withdrawn", async (site) => {
  app.setRecipe(RECIPE);
  await postWithoutResponse(site);
  site.withdrawn = "7";
  site.uploads.clear();
  await app.publish({});
  assert.deepEqual([app.mayBePosted(), app.upload.value.failure.text], [false, app.MAYBE_POSTED]);
});

scene("a microphone stays off after a retake and a reload, but not for the next remix", async () => {
  app.beginRemix(RECIPE);
  app.edit({ wantsSound: false });
  await record();
  app.removeVideo();
  const { id } = app.upload.value;
  app.resetUpload();
  await within(0, app.restore(id));
  assert.equal(app.upload.value.wantsSound, false);
  app.beginRemix(RECIPE);
  assert.equal(app.upload.value.wantsSound, null);
});

scene("a remix without a take leaves nothing that hides the previous draft", async () => {
  const before = draftNames();
  app.beginRemix(RECIPE);
  app.edit({ wantsSound: false });
  assert.ok(app.forgetPreparation());
  await within(0, app.restore());
  assert.deepEqual([app.upload.value.title, draftNames()], ["Dunes", before]);
});

scene("a trimmed take stays in step with its source, which never starts after its end", async (site) => {
  await recordDuet();
  const startAfter = (trim_start_ms) => {
    app.edit({ trim: { trim_start_ms } });
    app.setRecipe({ ...app.recipeOf(app.upload.value), source_volume: 50 });
    return app.recipeOf(app.upload.value).remix_start_ms;
  };
  assert.deepEqual([2_000, 20_000, 0, 2_000].map(startAfter), [3_000, 9_900, 1_000, 3_000]);
  await app.publish({});
  assert.equal(site.posts[0].remix_start_ms, 3_000);
});

scene("the start of a trimmed take can be corrected, and a retake is in step again", async () => {
  const start = () => app.recipeOf(app.upload.value).remix_start_ms;
  await recordDuet();
  app.edit({ trim: { trim_start_ms: 2_000 } });
  app.setRecipe({ ...RECIPE, remix_start_ms: 500 });
  assert.equal(start(), 500);
  app.removeVideo();
  assert.equal(start(), 0);
  await record();
  app.edit({ trim: { trim_start_ms: 2_000 } });
  assert.equal(start(), 2_000);
  app.setRecipe({ remix_of: "8", remix_kind: "sound" });
  assert.equal(start(), 0);
});

scene("edited photos replace the stored ones only when the browser has responded", async () => {
  app.choosePhotos(new File(["one"], "photos.avi"));
  await elapse(0);
  const [name] = draftNames();
  app.choosePhotos(new File(["one, two"], "photos.avi"));
  assert.equal(app.readStored(name).source?.size, 3);
  await elapse(0);
  assert.deepEqual(draftNames(), [`draft.video.${app.upload.value.id}`]);
});

scene("a cancelled post that has not arrived leaves a draft that can be changed", async (site) => {
  site.isFull = true;
  site.silent = "POST";
  app.publish({});
  await until(({ step }) => step === "checking");
  app.cancel();
  Object.assign(site, { isFull: false, silent: null });
  await within(0, app.withdraw());
  assert.deepEqual([app.mayBePosted(), site.uploads.size], [false, 0]);
  app.edit({ title: "Sea" });
  app.publish({});
  await until(({ step }) => step === "done");
  assert.deepEqual(
    site.posts.map((it) => it.title),
    ["Sea"],
  );
});

scene("a cancelled post that has arrived shows its video, until that is deleted", async (site) => {
  await postWithoutResponse(site);
  app.withdraw();
  await until(({ step }) => step === "done");
  assert.equal(site.posts.length, 1);
  for (const [id, step] of [
    ["2", "done"],
    ["1", "editing"],
  ]) {
    app.announce({ kind: `DELETE videos/${id}` });
    assert.equal(app.upload.value.step, step);
  }
});

scene("a video above the limit on length is sent only once it is trimmed", async (site) => {
  const limits = app.site.value;
  app.site.value = { ...limits, max_duration_ms: 10_000 };
  const addEventListener = (_, listener) => listener();
  document.createElement = () => ({ duration: 12, currentTime: 0, addEventListener, removeAttribute() {}, load() {} });
  app.choose(new File(["a longer video"], "b.mp4"));
  await until(({ isMoving }) => !isMoving);
  assert.deepEqual([site.uploads.size, app.upload.value.failure?.text], [0, "error3014"]);
  app.edit({ trim: { trim_start_ms: 1_001 } });
  app.publish({});
  await until(({ step }) => step === "done");
  app.site.value = limits;
});

scene("a draft of release 0.12.0 can be posted", async (site) => {
  app.keep(draftNames()[0], null);
  app.keep("draft.title.1", "Old");
  app.keep("draft.trim.1", { file: "7 a.mp4", trim: { trim_start_ms: 5 } });
  app.keep("draft.upload.1", { id: "1", fingerprint: "7-123", name: "a.mp4" });
  await reload();
  await within(0, app.publish({}));
  assert.deepEqual([site.posts, draftNames()], [[{ title: "Old", trim_start_ms: 5, upload_id: "1" }], []]);
});

test("a recording that is cut at any byte ends with its last complete frame", async () => {
  const unknownSize = "01ffffffffffffff";
  const cluster = `1f43b675${unknownSize}e78100`;
  const frames = [`1a45dfa38018538067${unknownSize}${cluster}a382a3a3`, "a34003000000", `${cluster}a083a18100`];
  const bytes = Buffer.from(frames.join(""), "hex");
  const ends = frames.map((_, last) => frames.slice(0, last + 1).join("").length / 2);
  for (let size = 0; size <= bytes.length; size++) {
    const expected = ends.findLast((end) => end <= size) ?? 0;
    assert.equal(await app.completeSizeOf(new Blob([bytes.subarray(0, size)])), expected, `${size} bytes`);
  }
});
