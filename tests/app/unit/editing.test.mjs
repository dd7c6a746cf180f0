// Edits of a video, conflicts with other devices, schedules, and proposed user names.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { elapse, load, reply, serve } from "./browser.mjs";

const app = await load("lib/edits", "lib/names", "lib/records", "lib/schedules");
Date.now = () => performance.now();

const VIDEO = { id: "7", share_url: "http://a/v/7", author: { id: "1" } };
const scheduledIn = (ms) => ({ ...VIDEO, audience: "private", publish_at: new Date(Date.now() + ms).toISOString() });

test("turning a schedule off leaves a private video private, saved or not", () => {
  const fields = [{ audience: "public" }, { publish_at: "2030-01-01T00:00:00Z" }, { publish_at: undefined }];
  for (const video of [{ audience: "private" }, scheduledIn(60_000)]) {
    const audienceAfter = (count) =>
      fields.slice(0, count).reduce((all, field) => app.withVideoChange(video, all, field), {}).audience;
    assert.deepEqual([1, 2, 3].map(audienceAfter), ["public", "public", "private"]);
  }
});

test("a video that is published while it is edited keeps only a withdrawal", () => {
  const later = { title: "New", audience: "public", publish_at: "2030-01-01T00:00:00Z" };
  assert.deepEqual(app.withoutSchedule(later), { title: "New" });
  assert.deepEqual(app.withoutSchedule({ audience: "private", publish_at: undefined }), { audience: "private" });
});

test("a newer value is replaced only by a second save, and other fields do not conflict", () => {
  const seen = { title: "old" };
  const stored = { title: "theirs", description: "theirs" };
  app.checkUnchanged({ title: "theirs" }, seen, stored);
  assert.throws(() => app.checkUnchanged({ title: "mine" }, seen, stored), { text: "changedElsewhere" });
  app.checkUnchanged({ title: "mine" }, seen, stored);
});

test("a scheduled video is reloaded from its time on, until it is published", async () => {
  const scheduled = scheduledIn(3_600_000);
  const video = app.cacheVideo(scheduled);
  const requests = serve(() => reply(200, requests.length < 3 ? scheduled : { ...VIDEO, audience: "public" }));
  app.watchSchedule(video);
  await elapse(3_599_000);
  assert.equal(requests.length, 0);
  await elapse(600_000);
  assert.deepEqual([video.audience, video.publish_at, requests.length], ["public", null, 3]);
});

test("reloads of a schedule end", async () => {
  const scheduled = scheduledIn(0);
  const requests = serve(() => reply(200, scheduled));
  app.watchSchedule(app.cacheVideo(scheduled));
  await elapse(24 * 3_600_000);
  assert.equal(requests.length, 10);
});

test("a proposed name can be mentioned, and a good one stays", () => {
  const proposals = {
    "Ben Carter": "Ben_Carter",
    "O’Neil Jr.": "ONeil_Jr",
    "mei❤️": "mei",
    "@ann": "ann",
    "李 雷": "李_雷",
    "a.b-c": "a.b-c",
  };
  for (const [typed, expected] of Object.entries(proposals)) {
    assert.equal(app.mentionableName(typed), expected);
    assert.ok(app.isOneWord(`@${expected}`));
  }
  assert.equal(app.mentionableName("😀"), "");
});
