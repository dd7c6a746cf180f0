// The place in a feed, the shape of its videos, and the ends of a player's failures.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { elapse, load, serve, within } from "./browser.mjs";
import { serveVideo } from "./media.mjs";
import { Site } from "./site.mjs";

const app = await load("lib/account", "lib/changes", "lib/video", "feed/videos", "feed/players");
const ids = (list) => list.items.map(({ id }) => id).join("");
const write = (method, path) => within(1_000, app.call(method, path, { key: `${Math.random()}` }));
const player = app.playerAt(0);

/** Loads all of a feed, and mutes the author of its videos 4 and 1 at the first of them. */
async function muteIn(list) {
  serve(new Site().handle);
  app.account.value = { id: "0", token: "token" };
  list.restart();
  await within(1_000, list.find("1"));
  const stop = list.watch({ isPlaying: true });
  list.moveTo(2);
  await write("PUT", "users/2/mute");
  assert.deepEqual([ids(list), list.place], ["6532", 2]);
  return stop;
}

for (const name of ["forYou", "newest"]) {
  const list = app[name];
  test(`undoing a mute returns to its video in ${name}, unless the viewer has moved on`, async () => {
    for (const [place, shown] of [
      [2, "4"],
      [3, "2"],
      [0, "6"],
    ]) {
      const stop = await muteIn(list);
      list.moveTo(place);
      await write("DELETE", "users/2/mute");
      assert.deepEqual([ids(list), list.items[list.place].id], ["654321", shown]);
      stop();
    }
  });

  test(`undoing a mute restores why a video is in ${name}, also after a reload of the list`, async () => {
    const stop = await muteIn(list);
    const entry = list.entries.get("4");
    list.entries.delete("4");
    await write("DELETE", "users/2/mute");
    assert.equal(list.entries.get("4"), entry);
    stop();
  });

  test(`undoing a mute does not bring a deleted video back to ${name}`, async () => {
    const stop = await muteIn(list);
    await write("DELETE", "videos/4");
    await write("DELETE", "users/2/mute");
    await within(1_000, list.find("1"));
    assert.equal(ids(list), "65321");
    stop();
  });
}

test("a video that stays unreachable stops asking, and starts again when the network returns", async () => {
  const link = { rate: 2_500_000, isFull: true };
  const { video, requests } = serveVideo(8, link);
  app.watch([video], 0);
  await elapse(320_000);
  requests.length = 0;
  await elapse(20_000);
  assert.deepEqual([requests.length, player.state.value], [0, app.UNREACHABLE]);
  link.isFull = false;
  dispatchEvent(new Event("online"));
  await elapse(1_000);
  assert.ok(player.element.currentTime > 0);
  app.pauseAll();
});

test("a format is called unsupported only while it plays without a picture", async () => {
  app.watch([serveVideo(8, { rate: 2_500_000 }).video], 0);
  player.element.emit("playing");
  await elapse(500);
  assert.equal(player.state.value, "playing");
  await elapse(2_000);
  assert.equal(player.state.value, "videoFormat");
  player.element.videoWidth = 240;
  await elapse(500);
  assert.equal(player.state.value, "playing");
  app.pauseAll();
});

test("a phone cuts an upright video to fill its screen, but no photo post", () => {
  const fills = (video, ratio, height) => app.fillsScreen(video, ratio, 390 / height);
  assert.ok(fills({}, 9 / 16, 788));
  assert.ok(!fills({ photo_post: true }, 9 / 16, 788));
  assert.ok(!fills({}, 3 / 4, 608));
});

test("photos are counted only in a photo post", () => {
  const countOf = (duration_ms, photo_post = true) => app.photoCountOf({ duration_ms, photo_post });
  assert.deepEqual(
    [3_000, 6_023, 8_990, 60_000].map((ms) => countOf(ms)),
    [1, 2, 3, 20],
  );
  assert.deepEqual([countOf(6_000, false), countOf(undefined)], [0, 0]);
});
