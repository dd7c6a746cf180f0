// The reload between two videos, and the links of a tab that has moved, together with the other features of the app.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { NODES, elapse, load, loadAgain, reply, serve } from "./browser.mjs";
import "./media.mjs";

globalThis.sessionStorage = Object.create(Object.getPrototypeOf(localStorage));
const app = await load(
  "feed/resume",
  "feed/videos",
  "import/job",
  "lib/account",
  "lib/changes",
  "lib/photos",
  "lib/server",
  "ui/codes",
);
const [A, B] = NODES;
/** The addresses that were reloaded. */
let reloads = [];
location.reload = () => reloads.push(location.search + location.hash);
history.replaceState = (state, _, url = location.search + location.hash) => {
  const { search, hash } = new URL(url, A + location.search);
  history.state = state;
  Object.assign(location, { search, hash });
};
serve(() => reply(200, { items: [] }));

/** Shows the fifth video of a feed by three authors, in a tab that waits to reload. */
function start(search = "") {
  app.account.value = null;
  app.account.value = { id: "9", name: "ivo", token: "token" };
  reloads = [];
  for (const name of Object.keys(sessionStorage)) sessionStorage.removeItem(name);
  history.replaceState({ depth: 0 }, "", `${A}${search}#/`);
  const items = Array.from({ length: 20 }, (_, id) => ({ id: `${id}`, author: { id: `${id % 3}` }, share_url: A }));
  app.forYou.resume({ items, next_cursor: "next" }, 4);
  app.reloadBetweenVideos(async () => true);
}

/** Moves to the next video, and returns the number of reloads so far. */
async function swipe() {
  app.forYou.moveTo(app.forYou.place + 1);
  await elapse(100);
  return reloads.length;
}

for (const kind of ["video_withdrawn 0", "users_suspended 0", "PUT users/0/block", "PUT users/1/mute"]) {
  test(`"${kind}" shifts the feed, but causes no reload before the next swipe`, async () => {
    start();
    app.announce({ kind });
    await elapse(100);
    assert.ok(app.forYou.place < 4);
    assert.deepEqual(reloads, []);
    assert.equal(await swipe(), 1);
  });
}

test("the reload waits for the plan and the failures of an import", async () => {
  start();
  for (const step of ["reading", "reviewing", "sending", "done"]) {
    app.edit({ step, items: [{ isDone: true }, {}] });
    assert.equal(await swipe(), 0, step);
  }
  app.edit({ items: [{ isDone: true }, { isExcluded: true }] });
  assert.equal(await swipe(), 1);
  app.reset();
});

test("the reload waits while recovery codes are only in memory", async () => {
  start();
  app.postponeCodes(["code"]);
  assert.equal(await swipe(), 0);
  app.hasUnsavedCodes.value = null;
  assert.equal(await swipe(), 1);
});

test("the reload waits while photos are added to a draft", async () => {
  start();
  const idle = app.adding.value;
  app.adding.value = { ...idle, left: 3 };
  assert.equal(await swipe(), 0);
  app.adding.value = idle;
  assert.equal(await swipe(), 1);
});

for (const search of ["", "?redirected"]) {
  test(`the reload of "/${search}" is not redirected to a nearer node, which lacks the login`, async () => {
    start(search);
    await swipe();
    assert.deepEqual(reloads, ["?redirected#/"]);
    await loadAgain("feed/resume");
    assert.deepEqual([location.search, location.hash], [search, "#/"]);
  });
}

test("the feed of a cancelled reload does not outlast the account", async () => {
  start();
  await swipe();
  assert.ok(sessionStorage.getItem("yin.feed"));
  app.account.value = null;
  assert.equal(sessionStorage.getItem("yin.feed"), null);
});

test("a page that does not resume the saved feed deletes it", async () => {
  start();
  await swipe();
  history.replaceState({ depth: 1 }, "", "#/inbox");
  await loadAgain("feed/resume");
  assert.equal(sessionStorage.getItem("yin.feed"), null);
});

test("a link keeps the public URL after a move, also if the page's list has that URL", () => {
  app.nodes.push("http://public/");
  app.currentNode.value = B;
  assert.equal(app.atNode("http://public/v/7"), "http://public/v/7");
  assert.equal(app.atNode(`${A}v/7`), `${B}v/7`);
});
