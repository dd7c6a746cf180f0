// The outbox, the read mark, and links to the site itself.
import { strict as assert } from "node:assert";
import { beforeEach, test } from "node:test";

import { delay, elapse, load, loadAgain, refusal, reply, serve, silence } from "./browser.mjs";

const app = await load(
  "lib/account",
  "lib/changes",
  "lib/inbox",
  "lib/links",
  "lib/outbox",
  "lib/site",
  "lib/store",
  "lib/texts",
);
await app.textsLoaded;

const CHAT = "conversations/2/messages";
const HOUR_MS = 3_600_000;
const SITE = { name: "yin", features: ["keep_unread"] };
/** How long the device has slept. Timers stand still meanwhile. */
let sleptMs = 0;
Date.now = () => HOUR_MS + sleptMs + performance.now();

const write = (text, path = CHAT) => app.enqueue({ path, text, body: app.messageBody(text), after: 0 });
const states = () => app.outbox.value.map(({ text, state }) => `${text}: ${state}`);
const logIn = (id) => {
  app.account.value = { id, name: `user${id}`, token: `token${performance.now()}` };
};

/** Returns the texts that a cluster stores. `transmit(apply, body, request)` is the network between the app and it. */
function cluster(transmit = (apply) => apply()) {
  const texts = [];
  const keys = new Map();
  serve((request) => {
    if (navigator.onLine === false) return refusal();
    if (request.method !== "POST") return reply(200, SITE);
    const body = JSON.parse(request.body);
    const key = request.headers["Idempotency-Key"];
    const apply = () => {
      if (!(Date.now() - keys.get(key)?.at < HOUR_MS)) keys.set(key, { at: Date.now(), id: texts.push(body.text) });
      return reply(201, { id: String(keys.get(key).id) });
    };
    return transmit(apply, body, request);
  });
  return texts;
}

beforeEach(async () => {
  app.account.value = null;
  app.site.value = SITE;
  navigator.onLine = true;
  await elapse(70_000);
  logIn("1");
});

test("a rejected text stays with its reason, lets later ones pass, and can be retried or deleted", async () => {
  let isFiltered = true;
  const rejection = reply(422, { code: 9999, detail: "a filtered word" });
  const texts = cluster((apply, { text }) => (isFiltered && text !== "b" ? rejection : apply()));
  for (const text of "abc") write(text);
  await elapse(60_000);
  assert.deepEqual(states(), ["a: rejected", "c: rejected"]);
  const [first, last] = app.outbox.value;
  assert.equal(app.explainRejection(first), "a filtered word");
  isFiltered = false;
  app.retry(first);
  app.discard(last);
  await elapse(0);
  assert.deepEqual([texts, states()], [["b", "a"], []]);
});

test("a conversation that waits does not delay another", async () => {
  const texts = cluster((apply, { text }) => (text === "a" ? silence() : apply()));
  write("a");
  write("b");
  write("c", "videos/1/comments");
  await elapse(0);
  assert.deepEqual(texts, ["c"]);
});

test("after the device has slept during an attempt, the user decides whether it is repeated", async () => {
  const texts = cluster((apply) => (apply() && texts.length === 1 ? silence() : apply()));
  write("a");
  write("b");
  await elapse(1_000);
  sleptMs += 2 * HOUR_MS;
  await elapse(60_000);
  assert.deepEqual(texts, ["a"]);
  assert.deepEqual(states(), ["a: unconfirmed", "b: pending"]);
  app.discard(app.outbox.value[0]);
  await elapse(0);
  assert.deepEqual(texts, ["a", "b"]);
});

test("what was written offline is sent when the network returns, at any age, and marks nothing as read", async () => {
  const texts = cluster((apply, body) => (body.keep_unread ? apply() : refusal()));
  navigator.onLine = false;
  write("a");
  await elapse(60_000);
  sleptMs += 24 * HOUR_MS;
  navigator.onLine = true;
  dispatchEvent(new Event("online"));
  await elapse(1_000);
  assert.deepEqual(texts, ["a"]);
});

test("unsent text leaves the storage with its session, and only its writer can continue after a revocation", async () => {
  for (const [isLogout, next, expected] of [
    [true, "1", []],
    [false, "3", []],
    [false, "1", ["hush"]],
  ]) {
    logIn("1");
    cluster(() => (isLogout ? silence() : reply(401, { code: 2001 })));
    write("hush");
    assert.match(JSON.stringify(localStorage), /hush/);
    if (isLogout) app.account.value = null;
    await elapse(5_000);
    assert.doesNotMatch(JSON.stringify(localStorage), /hush/);
    const texts = cluster();
    logIn(next);
    await elapse(60_000);
    assert.deepEqual([texts, states()], [expected, []]);
  }
});

test("a session that expires leaves its texts and drafts in the storage, until another user logs in", async () => {
  for (const [next, expected] of [
    ["1", ["hush"]],
    ["3", []],
  ]) {
    serve(() => reply(200, { items: [{ current: true, expires_at: new Date(Date.now() + HOUR_MS).toISOString() }] }));
    await app.noteExpiry();
    sleptMs += HOUR_MS;
    cluster(() => reply(401, { code: 2002 }));
    app.keep("draft.video.1", "recorded");
    write("hush");
    await elapse(5_000);
    assert.deepEqual([app.account.value, states()], [null, []]);
    assert.match(JSON.stringify(localStorage), /hush/);
    // A rejected attempt leaves no doubt, however late the login is.
    sleptMs += 2 * HOUR_MS;
    const texts = cluster();
    logIn(next);
    await elapse(60_000);
    assert.deepEqual(texts, expected);
    assert.doesNotMatch(JSON.stringify(localStorage), /hush/);
    assert.equal(app.readStored("draft.video.1"), next === "1" ? "recorded" : null);
  }
});

test("a session that a restore has lost leaves its drafts, but one that is revoked later does not", async () => {
  const expires_at = new Date(Date.now() + 9 * HOUR_MS).toISOString();
  for (const [confirmedIn, current, expected] of [
    [[undefined], "2.a", "recorded"],
    [["2.a"], "3.b", "recorded"],
    [[undefined, "2.a"], "2.a", null],
    [["2.a"], "2.a", null],
    [[undefined], undefined, null],
    // A node of 0.12.0 names no timeline.
    [["2.a"], undefined, null],
  ]) {
    for (const [index, timeline] of confirmedIn.entries()) {
      serve(() => reply(200, { timeline, items: [{ current: true, expires_at }] }));
      // The login is in a page that has loaded an earlier timeline.
      await app.noteExpiry(index === 0 ? "1.z" : timeline);
    }
    app.keep("draft.video.1", "recorded");
    serve(({ path }) => (path === "site" ? reply(200, { timeline: current }) : reply(401, { code: 2002 })));
    await assert.rejects(app.read("me"), { status: 401 });
    assert.equal(app.account.value, null);
    await elapse(1_000);
    logIn("1");
    assert.equal(app.readStored("draft.video.1"), expected, `${confirmedIn} and then ${current}`);
  }
});

test("a tab that has slept through a logout and a login neither sends old texts nor erases new ones", async () => {
  cluster(silence);
  write("new");
  const later = { ...localStorage };
  app.account.value = null;
  await elapse(1);
  logIn("1");
  write("old");
  app.removeStored(() => true);
  Object.assign(localStorage, later);
  const texts = cluster();
  dispatchEvent(Object.assign(new Event("pageshow"), { persisted: true }));
  await elapse(60_000);
  assert.deepEqual(texts, ["new"]);
});

test("the outbox works without storage, and is bounded", async (context) => {
  context.mock.method(Object.getPrototypeOf(localStorage), "setItem", () => assert.fail("the storage is full"));
  const texts = cluster();
  const written = Array.from({ length: 200 }, (_, at) => String(at));
  for (const text of written) write(text);
  assert.throws(() => write("more"), { text: "outbox.full" });
  await elapse(0);
  assert.deepEqual(texts, written);
});

test("a message that the list has loaded before its response is not shown twice, but a repeated text is", async () => {
  cluster((apply) => delay(400, apply()));
  const items = [{ id: "1", sender_id: "1", text: "ok" }];
  const listed = () => app.outbox.value.map((entry) => app.isListed(entry, items));
  write("ok");
  write("ok");
  await elapse(0);
  assert.deepEqual(listed(), [true, false]);
  await elapse(400);
  assert.deepEqual(listed(), [false]);
});

test("a conversation keeps loading while one message after another is sent, and loses none of them", async () => {
  const stored = [];
  const add = (text) => stored.unshift({ id: String(stored.length + 1), text });
  serve(({ method, body }) => {
    if (method === "GET") return delay(500, reply(200, { items: stored }));
    add(JSON.parse(body).text);
    return delay(200, reply(201, stored[0]));
  });
  const list = app.messagesWith("2");
  const stops = [list.watch(), app.onAnyChange(list.apply)];
  const shown = () => list.items.map(({ text }) => text);
  for (let number = 1; number <= 20; number++) write(String(number));
  await elapse(1_000);
  add("answer");
  for (let number = 6; number <= 15; number++) {
    await elapse(200);
    assert.equal(shown().filter(Number).at(-number), String(number));
  }
  assert.ok(shown().includes("answer"));
  for (const stop of stops) stop();
});

test("share URLs of any node become routes, and a video's is sent as that video if possible", async () => {
  const routes = {
    "http://a/v/7": "/video/7",
    "http://b/v/7?key=k": "/video/7?key=k",
    "http://alias/#/video/7?comment=9": "/video/7?comment=9",
    "http://a/embed/7": "/video/7",
    "http://a/@ann": "/name/ann",
    "http://a/terms": "/about/terms",
    "http://a/@ann/feed.xml": undefined,
    "http://a/#/reset-password?code=1": undefined,
    "http://a.example/v/7": undefined,
  };
  for (const [url, route] of Object.entries(routes)) assert.equal(app.routeOfUrl(url), route, url);
  assert.deepEqual(app.messageBody("http://b/v/7?key=k"), { video_id: "7", key: "k" });
  assert.deepEqual(app.messageBody("See http://a/v/7!"), { text: "See http://a/v/7!", video_id: "7", key: undefined });
  const texts = cluster((apply, body) => (body.video_id ? reply(404, { code: 3002 }) : apply()));
  write("http://a/v/7");
  await elapse(0);
  assert.deepEqual(texts, ["http://a/v/7"]);
});

test("read marks are combined, and none is sent for the next account", async () => {
  const requests = serve(() => delay(100, reply(204)));
  const mark = app.readMarker("2");
  for (const id of ["1", "2", "3"]) mark(id);
  await elapse(800);
  mark("4");
  logIn("3");
  await elapse(5_000);
  assert.deepEqual(
    requests.map(({ body }) => JSON.parse(body).message_id),
    ["1", "3"],
  );
});

// The last test, because its second tab stays open.
test("texts from two tabs arrive once and in order, although requests are late, limited and lost", async () => {
  let seed = Number(process.env.YIN_WEB_SEED ?? 1);
  const random = (bound) => {
    seed = (seed * 48_271 + 1) % 2_147_483_647;
    return seed % bound;
  };
  const networks = [
    (apply) => delay(random(400), apply()),
    (apply) => delay(random(9_000)).then(apply),
    (apply) => apply() && refusal(),
    (apply) => apply() && silence(),
    () => reply(429, { code: 4004 }, { "Retry-After": "2" }),
    () => reply(503, { code: 5002 }),
    refusal,
  ];
  const texts = cluster((apply) => networks[random(networks.length)](apply));
  const tabs = [app, await loadAgain("lib/outbox")];
  const written = Array.from({ length: 200 }, (_, at) => String(at));
  for (const text of written) {
    tabs[random(2)].enqueue({ path: CHAT, text, body: { text } });
    await elapse(random(6_000));
  }
  await elapse(HOUR_MS / 2);
  assert.deepEqual(texts, written);
  assert.doesNotMatch(JSON.stringify(localStorage), /outbox/);
});

test("a comment on an unlisted video keeps the key of its link", async () => {
  const texts = cluster((apply, _, { query }) =>
    query.get("key") === "secret" ? apply() : reply(404, { code: 3002 }),
  );
  navigator.onLine = false;
  app.linkKeys.set("7", "secret");
  write("a", "videos/7/comments");
  await elapse(1_000);
  // As in a new tab.
  app.linkKeys.clear();
  navigator.onLine = true;
  await elapse(60_000);
  assert.deepEqual([texts, states()], [["a"], []]);
});

test("a rate limit's Retry-After is honoured, whatever happens meanwhile", async () => {
  const times = [];
  const texts = cluster((apply, _, { at }) =>
    times.push(at) === 1 ? reply(429, { code: 4004 }, { "Retry-After": "30" }) : apply(),
  );
  write("a");
  await elapse(1_000);
  write("b");
  dispatchEvent(new Event("online"));
  await elapse(60_000);
  assert.deepEqual([texts, times[1] - times[0]], [["a", "b"], 30_000]);
});

test("a logout also drops the texts that the browser could not store", async (t) => {
  cluster(silence);
  const full = t.mock.method(Object.getPrototypeOf(localStorage), "setItem", () => assert.fail("the storage is full"));
  write("hush");
  full.mock.restore();
  assert.deepEqual(states(), ["hush: pending"]);
  app.account.value = null;
  await elapse(5_000);
  const texts = cluster();
  logIn("1");
  await elapse(60_000);
  assert.deepEqual([texts, states()], [[], []]);
});

test("a shared video that is gone is rejected, but its pasted link is sent as text", async () => {
  const texts = cluster((apply, { video_id }) => (video_id ? reply(404, { code: 3002 }) : apply()));
  app.enqueue({ path: CHAT, text: "A title", body: { video_id: "7" } });
  write("http://a/v/7");
  await elapse(1_000);
  assert.deepEqual([texts, states()], [["http://a/v/7"], ["A title: rejected"]]);
});
