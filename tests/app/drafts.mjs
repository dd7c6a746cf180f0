// The story about recording, and about drafts, which outlive the browser but not a logout. It needs Chromium.
import { strict as assert } from "node:assert";
import { copyFileSync, readFileSync, rmSync } from "node:fs";

import { configure } from "./community.mjs";
import { PASSWORD, PHONE, Person, withProfile } from "./people.mjs";
import { until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

export const FAKE_CAMERAS = ["--use-fake-device-for-media-stream=device-count=2", "--use-fake-ui-for-media-stream"];
const CLIP = new URL("../fixtures/clip1.mp4", import.meta.url);
const KEPT = "Draft saved in this browser";

export async function draftsStory({ program, home, out, sample, step }) {
  const profile = `${out}/profile`;
  rmSync(profile, { recursive: true, force: true });
  await configure({ "quota.uploads_per_day": "1" });
  const browser = withProfile(program, profile, ...FAKE_CAMERAS);
  const open = () => Person.arrive(browser, `${home.url}/#/upload`, PHONE, (it) => it.addInitScript(watchDevices));
  const cast = { node: home.url, client: sample.maya, out, step };
  await record(await open(), cast);
  const maya = await open();
  await post(maya, cast);
  await meetQuota(maya, cast);
  await leave(maya, cast);
  maya.hasNoErrors(401, 404, 429);
  await maya.context.close();
  rmSync(profile, { recursive: true });
}

async function record(maya, { out, step }) {
  const deny = (...denied) => maya.page.evaluate((denied) => void Object.assign(globalThis, { denied }), denied);

  await step("maya's phone offers the gallery and the camera, and says why a device is missing", async () => {
    await logIn(maya, "maya");
    assert.equal(await maya.field("Title").isVisible(), false);
    await deny("video", "audio");
    await maya.link("Record a video").click();
    await maya.sees("Allow access to your camera");
    assert.equal(await maya.menu("Home").isVisible(), false);
    await glanceAt(maya, "camera-denied", out);
    await deny("audio");
    await maya.button("Try again").click();
    await maya.reads("recording without sound");
    await maya.button("Close").click();
    await deny();
  });

  await step("she records with both cameras, and closes the browser during her third take", async () => {
    await maya.link("Record a video").click();
    await maya.button("Start recording").click();
    await recordUntil(maya, 1);
    await maya.button("Pause").click();
    await maya.sees("Paused");
    await maya.button("Switch camera").click();
    await maya.button("Resume").click();
    await recordUntil(maya, 3);
    // She closes the recorder while a slow camera opens. It must not resume behind the question.
    await maya.page.evaluate(() => {
      globalThis.opening = Promise.withResolvers();
    });
    await maya.button("Switch camera").click();
    await maya.button("Close").click();
    await maya.page.evaluate(() => globalThis.opening.resolve());
    await maya.page.locator(".shutter:enabled").waitFor();
    assert.equal(await maya.page.locator(".is-recording").count(), 0);
    await maya.press("Cancel");
    await glanceAt(maya, "recorder", out);
    const cameras = await maya.page.evaluate(() => tracks.filter((it) => it.kind === "video").map((it) => it.label));
    assert.equal(new Set(cameras).size, 2);
    const microphone = await maya.page.evaluate(() => tracks.findLast((it) => it.kind === "audio").getSettings());
    assert.equal(microphone.noiseSuppression, false, "it fades music");
    assert.equal(microphone.autoGainControl, false);
    assert.equal(microphone.echoCancellation, true);
    const { files } = await maya.page.evaluate(readStorage);
    await maya.button("Resume").click();
    await untilStored(maya, (it) => it.files > files);
    maya.hasNoErrors();
    await maya.context.close();
  });
}

async function post(maya, { node, client, out, step }) {
  await step("she opens the browser again, reviews the recording, and saves it to her device", async () => {
    await maya.reads("Your recording was interrupted");
    await maya.link("Review your recording").click();
    await maya.page.waitForFunction(() => {
      const { currentTime, duration } = document.querySelector(".recorder video[controls]") ?? {};
      return currentTime > 0.3 && currentTime < duration - 0.3;
    });
    await maya.page.locator(".recorder video").evaluate((video) => video.pause());
    await glanceAt(maya, "review", out);
    const saved = await download(maya);
    await maya.button("Use video").click();
    await maya.sees("Ready to post");
    assert.equal((await client.call("GET", "me/usage")).stored_bytes, saved.length);
  });

  await step("her fields survive a reload, and the stored file replaces an expired upload", async () => {
    await maya.field("Title").fill("hush cameras");
    await maya.field("Description").fill("hush description");
    await maya.field("Who can watch").selectOption("unlisted");
    await maya.field("End").fill("2000");
    const [, id] = (await maya.page.evaluate(readStorage)).text.match(/"stored":\{"id":"(\d+)"/);
    const headers = { Authorization: `Bearer ${client.token}`, "Tus-Resumable": "1.0.0" };
    assert.equal((await fetch(`${node}/v1/uploads/${id}`, { method: "DELETE", headers })).status, 204);
    await maya.page.reload();
    await maya.sees("2.00s selected");
    await maya.page.locator(".preview video").evaluate((video) => video.pause());
    await maya.sees("Ready to post");
    await lookAt(maya, "draft", out);
  });

  await step("she posts it in a second tab, which ends the draft in both", async () => {
    const other = await maya.context.newPage();
    other.setDefaultTimeout(90_000);
    await other.goto(`${node}/#/upload`);
    await other.getByRole("button", { name: "Post", exact: true }).click();
    await other.getByText("Your video is published.").waitFor();
    await other.close();
    await maya.seesNotice("in another tab");
    await untilStored(maya, isErased);
    const { items } = await client.call("GET", `users/${client.id}/videos`);
    const fields = items.map(({ title, description, audience }) => [title, description, audience]);
    assert.deepEqual(fields, [["hush cameras", "hush description", "unlisted"]]);
    assert.ok(items[0].width < items[0].height && items[0].duration_ms > 1_000, JSON.stringify(items));
  });
}

async function meetQuota(maya, { out, step }) {
  await step("she is told of her quota first, records after a countdown, and discards that draft", async () => {
    await maya.reads("today’s limit of uploads");
    await glanceAt(maya, "quota", out);
    await maya.link("Record a video").click();
    await maya.button("Countdown: off").click();
    await maya.reads("today’s limit of uploads");
    const pressed = performance.now();
    await maya.button("Start recording").click();
    await recordUntil(maya, 1);
    assert.ok(performance.now() - pressed > 3_900);
    await untilStored(maya, ({ files }) => files > 1);
    // Leaving the page turns the camera off, and keeps the recording.
    await maya.page.goBack();
    await maya.link("Review your recording").click();
    await maya.button("Close").click();
    await glanceAt(maya, "keep-recording", out);
    await maya.press("Keep as a draft");
    await maya.sees(KEPT);
    assert.ok(await maya.page.evaluate(() => tracks.every(({ readyState }) => readyState === "ended")));
    await maya.field("Title").fill("hush tomorrow");
    await maya.button("Discard draft").click();
    await maya.press("Discard");
    await untilStored(maya, isErased);
  });
}

async function leave(maya, { out, step }) {
  const draft = async () => {
    copyFileSync(CLIP, `${out}/hush clip.mp4`);
    await maya.page.locator("input[type=file]").setInputFiles(`${out}/hush clip.mp4`);
    await maya.field("Title").fill("hush title");
    await maya.sees(KEPT);
    await untilStored(maya, ({ text, files }) => text.includes("hush title") && files === 1);
  };

  await step("a chosen file outlives its original, but not a logout and another user's login", async () => {
    await draft();
    rmSync(`${out}/hush clip.mp4`);
    await maya.page.reload();
    assert.ok((await download(maya)).equals(readFileSync(CLIP)));
    await maya.open("#/settings");
    // The upload's code is never loaded in the page that logs out.
    await maya.page.route("**/lib/uploads.js", (route) => route.fulfill({ status: 404 }));
    await maya.page.reload();
    await maya.button("Log out").click();
    await maya.press("Log out");
    await untilStored(maya, isErased);
    await maya.page.unrouteAll({ behavior: "wait" });
    await maya.open("#/upload");
    await logIn(maya, "emil");
    assert.ok(isErased(await maya.page.evaluate(readStorage)));
  });

  await step("the next start finishes an erasure that was interrupted", async () => {
    await draft();
    await maya.open("#/settings");
    await maya.page.evaluate(() => {
      indexedDB.deleteDatabase = () => {};
    });
    await maya.button("Log out").click();
    await maya.press("Log out");
    await maya.open("#/upload");
    await logIn(maya, "noa");
    assert.equal((await maya.page.evaluate(readStorage)).files, 1);
    await maya.page.reload();
    await untilStored(maya, isErased);
  });
}

/** Waits until the recorder's timer shows at least `seconds`. */
export function recordUntil({ page }, seconds) {
  const hasReached = (seconds) => document.querySelector("[role=timer]").textContent.match(/:(\d+)/)[1] >= seconds;
  return page.waitForFunction(hasReached, seconds);
}

/** Waits until the result of `readStorage` passes `test`. */
export function untilStored({ page }, test) {
  return until(() => page.evaluate(readStorage), test);
}

/** Every private text of the story begins with "hush ". */
function isErased({ text, files }) {
  return !text.includes("hush ") && files === 0;
}

async function logIn(person, name) {
  await person.page.locator(".empty").getByRole("button", { name: "Log in" }).click();
  await person.submit({ "User name": name, Password: PASSWORD });
  await person.sees("Choose a video");
}

async function download(person) {
  const [saved] = await Promise.all([person.page.waitForEvent("download"), person.link("Save to device").click()]);
  return readFileSync(await saved.path());
}

/** Runs in the page. Returns all of its storage as `text`, and the number of `files`: blobs, and cached data or media. */
async function readStorage() {
  const resultOf = (request) =>
    new Promise((resolve, reject) => {
      request.onsuccess = () => resolve(request.result);
      request.onerror = () => reject(request.error);
    });
  const values = [{ ...localStorage }, { ...sessionStorage }];
  let files = 0;
  for (const { name } of await indexedDB.databases()) {
    const database = await resultOf(indexedDB.open(name));
    for (const store of database.objectStoreNames) {
      values.push(await resultOf(database.transaction(store).objectStore(store).getAll()));
    }
    database.close();
  }
  for (const cacheName of await caches.keys()) {
    for (const { url } of await (await caches.open(cacheName)).keys()) {
      if (/\/(v1|static)\//.test(url)) files += 1;
      values.push(url, await (await caches.match(url, { cacheName }))?.text());
    }
  }
  const text = JSON.stringify(values, (_, value) => {
    if (value instanceof Blob) files += 1;
    return value;
  });
  return { text, files };
}

/** Runs in the page. Keeps all `tracks`, denies the kinds of devices in `denied`, and waits for `opening`. */
function watchDevices() {
  const { mediaDevices } = navigator;
  const getUserMedia = mediaDevices.getUserMedia.bind(mediaDevices);
  Object.assign(globalThis, { tracks: [], denied: [] });
  mediaDevices.getUserMedia = async (wanted) => {
    if (denied.some((kind) => wanted[kind])) throw new DOMException("Permission denied", "NotAllowedError");
    await globalThis.opening?.promise;
    const stream = await getUserMedia(wanted);
    tracks.push(...stream.getTracks());
    return stream;
  };
}
