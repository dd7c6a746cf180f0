// Reactions, lists, and the state of an account.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { delay, elapse, load, refusal, reply, serve, silence, within } from "./browser.mjs";
import { Site } from "./site.mjs";

const app = await load(
  "lib/account",
  "lib/changes",
  "lib/comments",
  "lib/credentials",
  "lib/inbox",
  "lib/list",
  "lib/me",
  "lib/outage",
  "lib/reactions",
  "lib/records",
  "lib/route",
  "lib/server",
  "lib/site",
  "lib/store",
  "feed/videos",
  "ui/notice",
);
const REJECTED = reply(400, { code: 9999, detail: "rejected" });
const ENDED = reply(401, { code: 2002 });
const ids = (list) => list.items.map(({ id }) => id).join("");

/** Runs `body` with a new site and account, and the newest video. */
function scene(name, body) {
  test(name, async () => {
    const site = new Site();
    serve(site.handle);
    app.account.value = { id: "0", token: name };
    await elapse(5_000);
    app.currentNode.value = app.home;
    await app.newest.more();
    await body(site, app.newest.items[0]);
  });
}

scene("a rejected bookmark is undone and reported, and a simultaneous like stays", async (site, video) => {
  serve((it) =>
    it.method === "GET" ? silence() : delay(100, it.path.endsWith("bookmark") ? REJECTED : site.handle(it)),
  );
  app.like(video, true);
  app.bookmark(video, true);
  await elapse(0);
  assert.deepEqual([video.liked, video.bookmarked], [true, true]);
  await elapse(200);
  assert.deepEqual(
    [video.liked, video.like_count, video.bookmarked, app.notice.value.text],
    [true, 8, false, "rejected"],
  );
});

scene("a profile has its pins first and each video once, also after a pin changed on another device", async (site) => {
  let pins = ["2", "5"];
  const pageOf = (ids, next_cursor) => reply(200, { items: [...ids].map(site.video), next_cursor });
  serve((it) => {
    if (it.path === "users/1/pins") return pageOf(pins);
    if (it.path !== "users/1/videos") return site.handle(it);
    return it.query.has("cursor") ? pageOf("321") : pageOf("654", "4");
  });
  const before = app.site.value;
  app.site.value = { ...before, features: ["pins"] };
  const list = app.profileVideos("1");
  await list.more();
  assert.equal(ids(list), "2564");
  assert.equal(await list.find("1"), 5);
  assert.equal(ids(list), "256431");
  pins = ["5"];
  await list.refresh();
  assert.equal(ids(list), "564321");
  // These pins are also on the first page, and must not count twice towards the length to reload.
  pins = ["4", "5", "6"];
  await list.refresh();
  assert.equal(ids(list), "456321");
  app.site.value = before;
});

scene("a profile whose pins fail has its videos, and the earlier pins that still exist", async (site) => {
  let pins = null;
  const pageOf = (ids) => reply(200, { items: [...ids].map(site.video) });
  serve((it) => {
    if (it.path === "users/2/pins") return pins ? pageOf(pins) : reply(503, { code: 5001 });
    return it.path === "users/2/videos" ? pageOf("654") : site.handle(it);
  });
  const before = app.site.value;
  app.site.value = { ...before, features: ["pins"] };
  const list = app.profileVideos("2");
  const reload = () => within(60_000, list.refresh()).then(() => ids(list));
  assert.equal(await reload(), "654");
  pins = "25";
  assert.equal(await reload(), "2564");
  pins = null;
  assert.deepEqual([await reload(), list.firstPage.pinned, list.failure], ["2564", ["2", "5"], null]);
  app.announce({ kind: "DELETE videos/2" });
  assert.equal(await reload(), "564");
  app.site.value = before;
});

scene("a late response does not undo a like", async (site, video) => {
  serve((it) => delay(it.path === "feeds/latest" ? 8_000 : 0, site.handle(it)));
  app.newest.refresh();
  await elapse(0);
  await within(9_000, app.like(video, true));
  assert.deepEqual([video.liked, video.like_count], [true, 8]);
});

scene("a like whose responses are all lost ends as the server has it", async (site, video) => {
  serve((it) => (it.method === "PUT" ? site.handle(it) && refusal() : site.handle(it)));
  await within(5_000, app.like(video, true));
  assert.equal(video.liked, true);
});

scene("an unfollowed user leaves the playing feed, and the viewer keeps their video", async (site, video) => {
  site.relations.add("users/1/follow").add("users/3/follow");
  await app.following.more();
  app.following.moveTo(1);
  await app.follow(video.author, false);
  assert.deepEqual([ids(app.following), app.following.place], ["5", 0]);
});

for (const path of ["users/1/follow", "me/followers/1"]) {
  scene(`DELETE ${path} removes that user's videos for friends`, async (site, video) => {
    const items = [{ ...site.video(video.id), audience: "friends" }, site.video("5")];
    serve(() => reply(200, { items }));
    const list = app.videosAt("me/bookmarks");
    await within(0, list.more());
    serve((it) => (it.method === "GET" ? site.handle(it) : reply(200, {})));
    await within(0, app.call("DELETE", path));
    assert.equal(ids(list), "5");
  });
}

scene("a page that was on its way does not restore a deleted video", async (site) => {
  serve((it) => delay(it.method === "GET" ? 500 : 100, site.handle(it)));
  app.forYou.more();
  await elapse(0);
  await within(1_000, app.call("DELETE", "videos/5"));
  assert.equal(ids(app.forYou), "643");
});

scene("a burst of events costs two loads, and leaves older pages alone", async (site) => {
  for (let count = 0; count < 9; count++) site.addMessage();
  const list = app.messagesWith("1");
  await list.find(null);
  const stop = list.watch();
  const requests = serve((it) => delay(100, site.handle(it)));
  site.addMessage();
  for (let count = 0; count < 50; count++) await within(1, list.apply({ kind: "message", user_id: "1" }));
  await elapse(500);
  assert.deepEqual([requests.length, list.items], [2, site.messages]);
  stop();
});

scene("a list repeats a failed load only while it is shown", async () => {
  const requests = serve(() => reply(429, { code: 4002 }));
  const stop = app.commentsOf("1").watch();
  await elapse(4_000);
  stop();
  await elapse(60_000);
  assert.equal(requests.length, 2);
});

scene("a list that has become forbidden is emptied", async () => {
  serve(() => reply(404, { code: 3001 }));
  await app.newest.refresh();
  assert.equal(ids(app.newest), "");
});

scene("a pin that moves between two pages is shown once", async (site) => {
  const list = app.commentsOf("1");
  for (const id of [4, 1]) {
    site.handle({ method: "PUT", path: `videos/1/comments/${id}/pin`, headers: {} });
    await list.more();
  }
  assert.deepEqual(
    list.items.map((it) => it.pinned),
    [false, false, false, true],
  );
});

scene("a message request follows a change at another device", async () => {
  const folder = app.REQUESTS.get("requests");
  const messages = app.messagesWith("1");
  serve(() => reply(200, { items: [{ user: { id: "1" } }], folder: "requests" }));
  const stops = [folder.watch(), messages.watch(), app.onAnyChange(messages.apply)];
  await elapse(0);
  serve(() => reply(200, { items: [], folder: "accepted" }));
  await within(0, app.announce({ kind: "folder", user_id: "1" }));
  assert.deepEqual([folder.isEmpty, messages.firstPage.folder], [true, "accepted"]);
  for (const stop of stops) stop();
});

const elsewhere = (own, event, fields) => () => {
  app.keep("account", own);
  dispatchEvent(Object.assign(new Event(event), fields));
};
const DEPARTURES = {
  "a logout": () => app.logOut(),
  "an ended session": () => assert.rejects(app.read("me")),
  "a deletion": () => app.deleteAccount(""),
  "a security reset": () => app.secureProviderAccount(undefined, () => {}),
  "a logout in another tab": elsewhere(null, "storage", { key: "yin.account" }),
  "another login in another tab": elsewhere({ id: "9", token: "other" }, "storage", { key: "yin.account" }),
  "clearing the storage": elsewhere(null, "storage", { key: null }),
  "a logout while the page was cached": elsewhere(null, "pageshow", { persisted: true }),
};
for (const [name, leave] of Object.entries(DEPARTURES)) {
  scene(`${name} discards records, lists, drafts, routes and requests`, async (site, video) => {
    const requests = serve((it) =>
      it.path === "me" ? ENDED : it.path.startsWith("me/") ? reply(204) : delay(100, site.handle(it)),
    );
    for (const name of ["draft.message.1", "unforeseen", "theme"]) app.keep(name, "dark");
    app.linkKeys.set("6", "secret");
    app.go("/search?q=secret");
    app.newest.more();
    for (const isOn of [true, false]) app.like(video, isOn);
    await elapse(0);
    await within(500, leave());
    assert.deepEqual(
      [ids(app.newest), app.knownVideo("6"), app.knownVideo("1"), app.linkKeys.size],
      ["", undefined, undefined, 0],
    );
    assert.deepEqual(
      Object.keys(localStorage).filter((it) => localStorage[it] === '"dark"'),
      ["yin.theme"],
    );
    assert.equal(location.hash, "#/search");
    assert.equal(requests.filter((it) => it.path.endsWith("like")).length, 1);
  });
}

for (const [id, isRepeated] of [
  ["0", true],
  ["9", false],
]) {
  scene(
    `after the session ends, a write is ${isRepeated ? "repeated for its author" : "dropped for another user"}`,
    async (site, video) => {
      serve(() => ENDED);
      app.like(video, true);
      await elapse(0);
      serve(site.handle);
      app.begin({ user: { id }, token: "new" });
      await within(0, app.loginRequest.value());
      assert.equal(site.video("6").liked, isRepeated);
    },
  );
}

scene("a guest who logs in keeps their place and their draft, and gets their likes", async (site) => {
  app.account.value = null;
  const lists = [app.forYou, app.newest];
  const stops = lists.map((list) => list.watch({ isPlaying: true }));
  for (const list of lists) list.moveTo(await list.find("2"));
  app.keep("draft.comment.2", "hello");
  site.relations.add("videos/2/like").add("users/1/mute");
  await within(0, app.begin({ user: { id: "0" }, token: "new" }));
  for (const { items, place } of lists) assert.deepEqual([items[place].id, items[place].liked], ["2", true]);
  assert.deepEqual([ids(app.newest), app.readStored("draft.comment.2")], ["5421", "hello"]);
  for (const stop of stops) stop();
});

scene("a late response does not replace a newer profile or site", async () => {
  serve(() => delay(300, reply(200, { id: "0", name: "old", features: [] })));
  const late = Promise.all([app.loadMe(), app.loadSite()]);
  serve(() => reply(200, { id: "0", name: "new", features: [] }));
  app.cacheMe(await app.call("PUT", "me/name"));
  await app.loadSite();
  await within(300, late);
  assert.deepEqual([app.me.value.name, app.account.value.name, app.siteName.value], ["new", "new", "new"]);
});

/** The home node serves only guests. */
function cutOff(others, staleness = "9000") {
  return serve((it) => {
    if (it.node !== app.home) return others(it);
    if (it.path === "site") return reply(200, {}, { "X-Yin-Staleness-Ms": staleness });
    return it.headers.Authorization ? silence() : new Site().handle(it);
  });
}

scene("the app leaves a node that is cut off", async (site) => {
  const requests = cutOff((it) => (it.node === "http://c/" ? site.handle(it) : silence()));
  await within(1_000, app.forYou.more());
  assert.deepEqual([app.currentNode.value, app.isCutOff.value], ["http://c/", false]);
  assert.ok(requests.at(-1).headers.Authorization);
});

for (const staleness of ["9000", "unknown"]) {
  scene(`without another node, it shows what is public, and recovers (staleness ${staleness})`, async (site, video) => {
    await within(0, app.bookmark(video, true));
    cutOff(silence, staleness);
    const saved = app.videosAt("me/bookmarks");
    const stop = saved.watch();
    await within(1_500, app.forYou.more());
    assert.deepEqual(
      [app.isCutOff.value, ids(app.forYou), video.bookmarked, saved.failure.status],
      [true, "654", true, 503],
    );
    serve(site.handle);
    await elapse(5_000);
    assert.deepEqual([app.isCutOff.value, ids(saved), app.account.value.id], [false, "6", "0"]);
    stop();
  });
}

scene("a node that is only slow is not read as a guest", async (site) => {
  const requests = serve((it) => delay(it.path === "site" ? 0 : 5_000, site.handle(it)));
  await within(5_000, app.forYou.more());
  assert.ok(requests.every((it) => it.path === "site" || it.headers.Authorization));
});

scene("a route from before the login is discarded too, unless the session was never valid", async () => {
  app.account.value = null;
  app.go("/messages/1");
  for (const isValid of [false, true]) {
    app.begin({ user: { id: "0" }, token: "new" });
    if (isValid) app.cacheMe({ id: "0" });
    app.account.value = null;
    assert.equal(location.hash, isValid ? "#/messages" : "#/messages/1");
  }
});

scene("an unfollow withdraws the reason of a recommendation", async (site, video) => {
  await within(0, app.follow(video.author, true));
  serve(() => reply(200, { items: [{ ...site.video(video.id), reason: { kind: "following" } }] }));
  await within(0, app.forYou.more());
  assert.equal(app.reasonFor(app.forYou, video).kind, "following");
  serve(site.handle);
  await within(0, app.follow(video.author, false));
  assert.equal(app.reasonFor(app.forYou, video).kind, undefined);
});

test("a list that is shown again drops what has vanished from its later pages", async () => {
  const pages = { first: [..."12"], second: [..."34"] };
  const list = new app.List(async (cursor) => ({
    items: pages[cursor ?? "first"].map((id) => ({ id })),
    next_cursor: cursor === "second" ? undefined : "second",
  }));
  await list.more();
  await list.more();
  pages.second = ["3"];
  await list.reload();
  assert.equal(ids(list), "123");
});

test("a list that keeps failing pauses ever longer, stops, and can be tried again", async () => {
  const times = [];
  const list = new app.List(async () => {
    times.push(performance.now());
    throw new app.Failure({ status: 503 });
  });
  const stop = list.watch();
  await elapse(3_600_000);
  assert.deepEqual([times.length, times[1] - times[0], times.at(-1) - times.at(-2)], [41, 3_000, 30_000]);
  await list.more();
  assert.equal(times.length, 42);
  stop();
});
