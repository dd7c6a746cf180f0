// A viewer at a full node: when the app moves, stays and reloads. The page names the nodes a, b and c.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { NODES, delay, elapse, load, loadAgain, network, picker, reply, serve, within } from "./browser.mjs";
import { serveVideo } from "./media.mjs";

globalThis.sessionStorage = Object.create(Object.getPrototypeOf(localStorage));
const app = await load(
  "feed/players",
  "feed/videos",
  "lib/account",
  "lib/awake",
  "lib/room",
  "lib/route",
  "lib/server",
);
const { Store, cutOffNodes } = await load("lib/store", "lib/outage", "feed/congestion");
const [A, B, C] = NODES;
const JOINED = "http://d/";
const SLOW = 75_000;
const FAST = 2_500_000;
const pick = picker(1);
const FRACTIONS = Array.from({ length: 1_000 }, (_, at) => at / 1_000);
Math.random = () => pick(FRACTIONS);
let reloads = 0;
location.reload = () => {
  reloads += 1;
};

/** Responds to `/edge/nearest` as the node of `request` would. */
function nearest({ node, query }, loads) {
  const isListed = (url) => !query.get("among") || query.get("among").includes(url);
  const urls = Object.keys(loads).filter(isListed);
  const nodes = urls.map((url) => ({ url: url.slice(0, -1), load: loads[url], round_trip_ms: 10 }));
  return reply(200, { nodes, load: loads[node], cut_off: false });
}

/** Adds to a response what a trial reads, at this rate. */
async function timed(response, { headers }, rate) {
  const size = Number(headers.Range?.match(/\d+$/)) + 1;
  return { ...(await response), arrayBuffer: () => delay((1_000 * size) / rate) };
}

/** Plays a long video at the first node, on a good link. Returns the `rates` and `loads` by node, to be changed. */
async function start(origin = A) {
  app.pauseAll();
  await elapse(700_000);
  app.currentNode.value = A;
  dispatchEvent(new Event("online"));
  const rates = { [A]: FAST, [B]: FAST, [C]: FAST };
  const loads = { [A]: 1, [B]: 0, [C]: 0 };
  const { video, requests } = serveVideo(120, {
    get rate() {
      return rates[app.currentNode.value];
    },
  });
  for (const source of video.sources) source.url = source.url.replace(A, origin);
  const { handle } = network;
  network.handle = (request) =>
    request.path === "edge/nearest" ? nearest(request, loads) : timed(handle(request), request, rates[request.node]);
  app.watch([video], 0);
  app.playerAt(0).element.emit("playing");
  await elapse(5_000);
  requests.length = 0;
  return { rates, loads, requests, looks: () => requests.filter((it) => it.path === "edge/nearest").length };
}

test("a video that plays well causes no request, however loaded its node is", async () => {
  const { loads, looks } = await start();
  loads[A] = 500;
  await elapse(30_000);
  assert.equal(looks(), 0);
});

test("a viewer leaves a full node, gets the large picture again, and is not led back", async () => {
  const { rates, loads, requests } = await start();
  rates[A] = SLOW;
  loads[A] = 60;
  await elapse(25_000);
  const moved = app.currentNode.value;
  assert.notEqual(moved, A);
  const { shown } = app.playerAt(0).element;
  await elapse(5_000);
  shown.clear();
  await elapse(5_000);
  assert.deepEqual([...shown], [720]);
  requests.length = 0;
  app.nearerNode.value = A;
  await elapse(61_000);
  assert.deepEqual([...new Set(requests.filter((it) => it.path === "edge/probe").map((it) => it.node))].sort(), [B, C]);
  assert.equal(app.currentNode.value, moved);
});

test("a viewer whom a failover brings back leaves again, also for nodes that once looked stale", async () => {
  const { rates, loads } = await start();
  rates[A] = SLOW;
  loads[A] = 60;
  for (let ms = 0; ms < 25_000 && app.currentNode.value === A; ms += 500) await elapse(500);
  assert.notEqual(app.currentNode.value, A);
  await elapse(1_000);
  cutOffNodes.add(B).add(C);
  app.failOverTo(A);
  await elapse(25_000);
  assert.notEqual(app.currentNode.value, A);
  cutOffNodes.clear();
});

test("a viewer whose own link is slow stays, and looks ever more rarely", async () => {
  const { rates, loads, looks } = await start();
  Object.assign(rates, { [A]: SLOW, [B]: SLOW, [C]: SLOW });
  Object.assign(loads, { [A]: 60, [JOINED]: 0 });
  await elapse(60_000);
  const early = looks();
  assert.ok(early > 0);
  await elapse(40_000);
  assert.ok(looks() - early <= early / 2, `${early}, then ${looks() - early}`);
  assert.equal(app.currentNode.value, A);
});

test("a viewer leaves a full node although the files have the public URL, which the page's list omits", async () => {
  const { rates, loads } = await start("http://public/");
  rates[A] = SLOW;
  loads[A] = 60;
  await elapse(25_000);
  assert.notEqual(app.currentNode.value, A);
  assert.equal(app.reachable("http://public/media/1"), `${app.currentNode.value}media/1`);
  assert.equal(app.reachable("http://public.cdn/media/1"), "http://public.cdn/media/1");
});

for (const [name, load] of [
  ["has no room", 60],
  ["is idle", 0],
]) {
  test(`a viewer leaves a small node for a large one with more load, if a second small one ${name}`, async () => {
    const { rates, loads } = await start();
    Object.assign(rates, { [A]: SLOW, [B]: SLOW });
    Object.assign(loads, { [A]: 60, [B]: load, [C]: 130 });
    await elapse(60_000);
    assert.equal(app.currentNode.value, C);
  });
}

test("a viewer whose own link is slow tries each busier node once", async () => {
  const { rates, loads, requests } = await start();
  const tried = () => requests.filter((it) => it.node !== A && it.headers?.Range && it.headers.Range !== "bytes=0-0");
  Object.assign(rates, { [A]: SLOW, [B]: SLOW, [C]: SLOW });
  Object.assign(loads, { [A]: 20, [B]: 30, [C]: 130 });
  await elapse(100_000);
  assert.deepEqual([app.currentNode.value, ...tried().map((it) => it.node)], [A, C, B]);
});

test("a rate that was underestimated is no reason to move to a busier node", async () => {
  app.pauseAll();
  app.currentNode.value = A;
  app.forgetTrials();
  const loads = { [A]: 5, [B]: 5, [C]: 5 };
  serve((request) => (request.path === "edge/nearest" ? nearest(request, loads) : timed(reply(206), request, FAST)));
  const moving = app.moveToRoom({ path: "720", bytes: 1e6, rate: SLOW }, () => {});
  assert.equal((await within(1_000, moving)).outcome, "stayed");
});

test("of a crowd, as many leave as make the loads equal, and they spread", async () => {
  app.pauseAll();
  const loads = { [A]: 300, [B]: 0, [C]: 0 };
  serve((request) => (request.path === "edge/nearest" ? nearest(request, loads) : timed(reply(206), request, FAST)));
  const counts = { [A]: 0, [B]: 0, [C]: 0 };
  for (let viewer = 0; viewer < loads[A]; viewer++) {
    app.currentNode.value = A;
    await within(
      200,
      app.moveToRoom({ path: "720", bytes: 1e6, rate: SLOW }, () => {}),
    );
    counts[app.currentNode.value] += 1;
  }
  for (const count of Object.values(counts)) assert.ok(Math.abs(count - 100) < 30, JSON.stringify(counts));
});

test("a node that joined later is reached by one reload between videos, which loses nothing", async () => {
  const { rates, loads } = await start();
  const list = app.forYou;
  const author = { id: "1" };
  const items = FRACTIONS.slice(0, 20).map((_, id) => ({ id: `${id}`, author, share_url: A, reason: { kind: "new" } }));
  const cover_url = "http://cdn/media/cover/5";
  Object.assign(items[5], {
    title: `${B}v/1`,
    cover_url,
    play_url: `${B}media/5`,
    sources: [{ url: `${C}media/5?s=1` }],
  });
  list.resume({ items, next_cursor: "next" }, 0);
  const swipe = async () => {
    list.moveTo(list.place + 1);
    await elapse(500);
    return reloads;
  };
  Object.assign(rates, { [A]: SLOW, [B]: SLOW, [C]: SLOW });
  Object.assign(loads, { [A]: 60, [B]: 60, [C]: 60, [JOINED]: 0 });
  await elapse(40_000);
  assert.equal(reloads, 0, "not within a video");

  const isBusy = new Store(true);
  app.keepAwake(isBusy, () => isBusy.value);
  assert.equal(await swipe(), 0, "an upload");
  isBusy.value = false;
  app.panel.value = "comments";
  assert.equal(await swipe(), 0, "the comments");
  app.panel.value = null;
  let hasUnsaved = true;
  addEventListener("beforeunload", (event) => hasUnsaved && event.preventDefault());
  assert.equal(await swipe(), 0, "unsaved work");
  hasUnsaved = false;
  app.lastWrite.value = delay(1_000);
  assert.equal(await swipe(), 0, "a write");
  await elapse(1_000);
  list.items[5].liked = true;
  assert.equal(await swipe(), 1);

  list.restart();
  // The new page names other nodes.
  const named = app.nodes.splice(0, Infinity, A, JOINED);
  await loadAgain("feed/resume");
  const resumed = list.items[5];
  const urls = [resumed.play_url, resumed.sources[0].url];
  assert.deepEqual(urls.map(app.pathInSite), ["media/5", "media/5?s=1"]);
  assert.deepEqual([resumed.cover_url, resumed.title], [cover_url, `${B}v/1`]);
  app.nodes.splice(0, Infinity, ...named);
  assert.deepEqual([list.place, list.items.length, list.cursor], [5, 20, "next"]);
  assert.deepEqual([list.entries.get("5").liked, list.entries.get("5").reason], [true, { kind: "new" }]);
  assert.equal(history.state.isResumed, false);
  await elapse(50_000);
  assert.equal(await swipe(), 1, "no loop");
});
