// Random actions, with delayed, reordered, rejected and lost responses. The state must end equal to a fresh load.
// YIN_WEB_SEED=N runs the 1,000 sequences from N on.
import { strict as assert } from "node:assert";

import { delay, elapse, load, picker, refusal, reply, serve, within } from "./browser.mjs";
import { Site, USERS, VIDEOS } from "./site.mjs";

const app = await load(
  "lib/account",
  "lib/changes",
  "lib/comments",
  "lib/inbox",
  "lib/keys",
  "lib/reactions",
  "lib/records",
  "feed/videos",
  "pages/relations",
  "ui/menu",
);
const ACTIONS = 8;

// Outside of `test`, whose tracking of promises would take most of the time.
const first = Number(process.env.YIN_WEB_SEED ?? 1);
Error.stackTraceLimit = 0;
for (let seed = first; seed < first + 1_000; seed++) {
  await run(seed).catch((error) => assert.fail(`seed ${seed}: ${error.message}`));
}

async function run(seed) {
  const pick = picker(seed);
  const site = new Site();
  serve(site.handle);
  // The previous sequence's account leaves.
  app.account.value = { id: "0", token: `${seed}` };
  // A sequence keeps to one subject, so that its actions collide.
  const isTalk = seed % 3 === 0;
  const own = isTalk
    ? { "videos/1/comments": app.commentsOf("1"), "conversations/1/messages": app.messagesWith("1") }
    : {};
  const saved = pick(["me/bookmarks", "me/reposts", "users/0/likes"]);
  const lists = isTalk
    ? own
    : { "feeds/latest": app.newest, "feeds/following": app.following, [saved]: app.videosAt(saved) };
  for (const id of VIDEOS) app.cacheVideo(site.video(id));
  const actions = isTalk ? talking : watching;
  const stops = Object.values(own).map((list) => app.onAnyChange(list.apply));
  for (const list of Object.values(lists))
    if (pick([true, false])) stops.push(list.watch({ isPlaying: pick([true, false]) }));
  await within(0, Promise.all(Object.values(lists).map((list) => list.more())));

  serve(unreliable(site, pick));
  for (let step = 0; step < ACTIONS; step++) {
    const list = pick(Object.values(lists));
    const user = app.knownUser(pick(["1", "2"]));
    app.attempt(
      pick([list.more, list.refresh, () => app.block(user, !user.blocked), ...actions({ site, lists, user, pick })]),
    );
    await elapse(pick([0, 0, 100, 300]));
  }
  await elapse(1_000);
  serve(site.handle);
  await elapse(15_000);

  // Each list is shown and scrolled to its end. It reloads only what it knows to be stale.
  for (const list of Object.values(lists)) stops.push(list.watch());
  await elapse(0);
  await within(0, Promise.all(Object.values(lists).map((list) => list.find(null))));
  for (const [path, list] of Object.entries(lists)) compare(list.items, site.list(path), path);
  for (const id of USERS) compare(app.knownUser(id), site.user(id), `user ${id}`);
  compare(app.knownVideo("1"), site.video("1"), "video 1");
  for (const stop of stops) stop();
}

function write(method, path) {
  return app.call(method, path, { key: app.newKey() });
}

function watching({ user, pick }) {
  const video = app.knownVideo(pick(["1", "1", "6"]));
  return [
    () => app.like(video, !video.liked),
    () => app.bookmark(video, !video.bookmarked),
    () => app.repost(video, !video.reposted),
    () => app.follow(user, !user.followed),
    () => app.mute(user, !user.muted),
    () => write("DELETE", `videos/${pick(VIDEOS.slice(0, -1))}`),
  ];
}

function talking({ site, lists, pick }) {
  const comment = pick(lists["videos/1/comments"].items);
  return [
    () => write("POST", "videos/1/comments"),
    () => comment && app.likeComment({ id: "1" }, comment, !comment.liked),
    () => comment && write("DELETE", `videos/1/comments/${comment.id}`),
    () => comment && write(comment.pinned ? "DELETE" : "PUT", `videos/1/comments/${comment.id}/pin`),
    () => write("POST", "conversations/1/messages"),
    () => app.announce({ kind: "message", user_id: "1", message: site.addMessage() }),
  ];
}

function unreliable(site, pick) {
  return async (request) => {
    const fault = pick([null, null, null, null, null, "rejected", "lost"]);
    await delay(pick([0, 100, 400]));
    if (fault === "rejected") return reply(429, { code: 4002, detail: "too many requests" });
    const response = await delay(pick([0, 0, 100, 100, 600, 2_500]), site.handle(request));
    return fault ? refusal() : response;
  };
}

/** Records have further fields, with defaults. */
function compare(shown, expected, path) {
  if (typeof expected !== "object") return assert.ok(shown === expected, `${path} is ${shown}, not ${expected}`);
  compare(shown.length, expected.length, `the length of ${path}`);
  for (const name in expected) compare(shown[name], expected[name], `${path}.${name}`);
}
