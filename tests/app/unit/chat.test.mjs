// Replies, reactions, clearing and groups: what is hidden leaves every list, and nothing is sent or created twice.
import { strict as assert } from "node:assert";
import { readFileSync } from "node:fs";
import { afterEach, beforeEach, test } from "node:test";
import { runInNewContext } from "node:vm";

import { delay, elapse, load, loadAgain, refusal, reply, serve, silence, within } from "./browser.mjs";

const app = await load(
  "lib/account",
  "lib/changes",
  "lib/chat",
  "lib/groups",
  "lib/inbox",
  "lib/outbox",
  "lib/site",
  "lib/texts",
);
await app.textsLoaded;

const GROUP = String(2 ** 51);
const PATH = `conversations/${GROUP}/messages`;
const SITE = { name: "yin", features: ["keep_unread", "groups"] };
const SECRET = { id: "1", sender_id: "2", text: "secret" };
const ANSWER = {
  id: "2",
  sender_id: "3",
  text: "answer",
  reply_to: "1",
  quoted: SECRET,
  reactions: [{ user_id: "2", emoji: "👍" }],
};
const ROW = { group: { id: GROUP, name: "Boats", member_count: 3 }, last_message: SECRET };
const stops = [];

const problem = (status, code, errors = []) => reply(status, { status, code, errors });
const keysOf = (requests) => new Set(requests.map((request) => request.headers["Idempotency-Key"]));
const messageOf = (id, sender_id = "2") => ({ id: String(id), sender_id, text: `text ${id}` });
/** All that a list holds in memory. */
const contentOf = (list) => JSON.stringify([list.items, [...list.entries.values()], list.firstPage, list.withdrawn]);

function serveChat(messages = [ANSWER, SECRET]) {
  return serve(({ path }) => reply(200, { items: path === "conversations" ? [ROW] : messages }));
}

/** Returns the loaded messages of the group. Unless it `isShown`, the list is like one that is kept for Back. */
async function open({ isShown = true } = {}) {
  const list = app.messagesWith(GROUP);
  stops.push(app.onAnyChange(list.apply));
  if (isShown) stops.push(list.watch());
  await within(0, Promise.all([list.more(), app.inbox.refresh()]));
  return list;
}

/** Serves the messages with the ids from `count` to 1, in pages of three. `messages` can be changed afterwards. */
function serveHistory(count, ms = 0) {
  const messages = Array.from({ length: count }, (_, at) => messageOf(count - at));
  const requests = serve(({ method, path, query }) => {
    if (method !== "GET") return reply(204);
    if (path !== PATH) return reply(200, { items: [] });
    const rest = messages.filter(({ id }) => id < Number(query.get("cursor") ?? Infinity));
    const page = reply(200, { items: rest.slice(0, 3), next_cursor: rest[3] && rest[2].id });
    return ms ? delay(ms, page) : page;
  });
  return { messages, requests };
}

beforeEach(async () => {
  app.account.value = null;
  app.site.value = SITE;
  await elapse(70_000);
  app.account.value = { id: "1", name: "ann", token: `token${performance.now()}` };
  serveChat();
});

afterEach(() => {
  for (const stop of stops.splice(0)) stop();
});

test("the ids of groups have a range of their own", () => {
  const ids = [1, 2 ** 51 - 1, 2 ** 51, 2 ** 52 - 1, 2 ** 52, "requests"];
  assert.deepEqual(ids.map(String).map(app.isGroup), [false, false, true, true, false, false]);
});

const HIDING = {
  "a deletion": { kind: "message_deleted", group_id: GROUP, message_id: "1" },
  "a block": { kind: "PUT users/2/block" },
  clearing: { kind: `DELETE conversations/${GROUP}` },
};
for (const [name, change] of Object.entries(HIDING)) {
  test(`${name} removes a text and its quotes from all lists, without a response`, async () => {
    const lists = [await open(), await open({ isShown: false })];
    serve(silence);
    app.announce(change);
    for (const list of lists) assert.doesNotMatch(contentOf(list), /secret/);
    assert.doesNotMatch(JSON.stringify(app.inbox.items), /secret/);
  });
}

test("a deletion in another conversation changes nothing", async () => {
  const list = await open();
  app.announce({ kind: "message_deleted", user_id: "2", message_id: "1" });
  assert.deepEqual([list.items, app.inbox.items[0].last_message], [[ANSWER, SECRET], SECRET]);
});

test("a response that was on its way does not bring a deleted text back", async () => {
  const list = await open();
  let requests = 0;
  serve(() => (requests++ === 0 ? delay(500, reply(200, { items: [ANSWER, SECRET] })) : silence()));
  list.refresh();
  await elapse(100);
  app.announce(HIDING["a deletion"]);
  await elapse(500);
  assert.doesNotMatch(contentOf(list), /secret/);
});

test("a deletion reloads no messages", async () => {
  await open();
  const requests = serveChat();
  await within(0, app.announce(HIDING["a deletion"]));
  assert.deepEqual(requests, []);
});

test("new messages do not wait for a reload of all pages, which still ends", async () => {
  serveHistory(60);
  const list = await open();
  await within(0, list.find(null));
  const { messages } = serveHistory(60, 100);
  messages.splice(-2, 1);
  for (let id = 61; id <= 80; id++) {
    messages.unshift(messageOf(id));
    app.announce({ kind: "conversation_changed", group_id: GROUP });
    app.announce({ kind: "message", group_id: GROUP });
    await elapse(350);
    assert.deepEqual(list.items.slice(0, 50), messages.slice(0, 50));
    assert.ok(list.entries.has(String(id)));
  }
  assert.deepEqual(list.items, messages);
  await elapse(10_000);
  assert.deepEqual([list.items, list.isLoading, list.isComplete], [messages, false, true]);
});

for (const [name, senders, upTo] of [
  ["includes a message that was just sent", ["1", "2"], "3"],
  ["spares an unseen message before one that was just sent", ["2", "1"], "2"],
]) {
  test(`clearing ${name}`, async () => {
    serveHistory(2);
    const list = await open();
    const { messages, requests } = serveHistory(2, 100);
    messages.unshift(messageOf(4, senders[1]), messageOf(3, senders[0]));
    app.announce({ kind: `POST ${PATH}`, result: messages.find((it) => it.sender_id === "1") });
    const clear = app.clearerOf(GROUP, list, list.items);
    await within(1_000, clear());
    assert.equal(requests.find(({ method }) => method === "DELETE").query.get("up_to"), upTo);
  });
}

test("there is nothing to clear before a message is shown", async () => {
  assert.equal(app.clearerOf(GROUP, await open(), []), undefined);
});

test("the search for an original loads a limited number of pages at a time", async () => {
  const { requests } = serveHistory(90);
  const list = await open();
  requests.length = 0;
  assert.equal(await within(0, app.loadOriginal(list, "10")), undefined);
  assert.equal(requests.length, 20);
  assert.deepEqual(await within(0, app.loadOriginal(list, "10")), messageOf(10));
  assert.equal(list.isComplete, false);
});

test("after a removal, no list has the group's messages", async () => {
  const shown = await open();
  const kept = await open({ isShown: false });
  serve(() => problem(404, 3001));
  app.announce({ kind: "conversation_changed", group_id: GROUP });
  await elapse(0);
  assert.deepEqual([shown.items, kept.items, app.inbox.items], [[], [], []]);
  assert.ok(shown.failure.isNotFound);
});

test("a removed member can report what was loaded, without deleted texts, until the page is left", async () => {
  const list = await open({ isShown: false });
  const leave = list.watch();
  serve(() => problem(404, 3001));
  for (const kind of ["conversation_changed", "reset"]) await within(0, app.announce({ kind, group_id: GROUP }));
  assert.deepEqual([list.items, list.withdrawn], [[], [ANSWER, SECRET]]);
  app.announce(HIDING["a deletion"]);
  assert.doesNotMatch(contentOf(list), /secret/);
  leave();
  assert.doesNotMatch(contentOf(list), /answer/);
});

test("a member who is added again keeps nothing from before", async () => {
  const list = await open();
  serve(() => problem(404, 3001));
  await within(0, list.refresh());
  serveChat([messageOf(3)]);
  await within(0, list.refresh());
  assert.doesNotMatch(contentOf(list), /answer/);
});

test("an original is loaded, hidden, or outside the loaded pages", () => {
  const items = [
    { id: "9", text: "a" },
    { id: "7", deleted: true },
    { id: "5", text: "b" },
  ];
  const entries = new Map(items.map((item) => [item.id, item]));
  const originals = ["9", "8", "7", "4"].map((id) => app.originalOf({ items, entries, isComplete: false }, id));
  assert.deepEqual(originals, [items[0], null, null, undefined]);
  assert.equal(app.originalOf({ items, entries, isComplete: true }, "4"), null);
  // Message 12 was just sent, so the list may lack those before it.
  const list = { items: [messageOf(12), ...items], entries, isComplete: true };
  for (const id of ["10", "13"]) assert.equal(app.originalOf(list, id), undefined);
});

test("the reactions of others need no request, and one that was missed arrives after a reconnection", async () => {
  const list = await open();
  const reactions = [{ user_id: "3", emoji: "😂" }];
  const requests = serveChat([ANSWER, SECRET]);
  app.announce({ kind: "message_changed", group_id: GROUP, message_id: "1", message: { ...SECRET, reactions } });
  await elapse(0);
  assert.deepEqual([list.items[1].reactions, requests], [reactions, []]);
  app.announce({ kind: "resumed" });
  await elapse(0);
  assert.equal(list.items[1].reactions, undefined);
});

test("the last reaction that was chosen is shown throughout, and a rejected one is undone", async () => {
  const list = await open();
  const own = () => app.reactionsOf(GROUP, list.items[0], "1").find((it) => it.user_id === "1")?.emoji;
  serve(({ method, body }) => {
    if (method === "GET") return silence();
    return delay(500, body?.includes("😢") ? problem(403, 3020) : reply(204));
  });
  app.react(GROUP, "2", "❤️");
  app.react(GROUP, "2", "😂");
  for (let step = 0; step < 4; step++) {
    assert.equal(own(), "😂");
    await elapse(400);
  }
  const rejected = app.react(GROUP, "2", "😢");
  assert.equal(own(), "😢");
  await assert.rejects(within(500, rejected));
  assert.equal(own(), "😂");
  await within(500, app.react(GROUP, "2", undefined));
  assert.deepEqual(list.items[0].reactions, ANSWER.reactions);
});

test("a late response to a reaction does not undo a newer one from another device", async () => {
  const list = await open();
  const message = { ...SECRET, reactions: [{ user_id: "1", emoji: "😂" }] };
  serve(({ method }) => (method === "GET" ? reply(200, { items: [ANSWER, message] }) : delay(500, reply(204))));
  app.react(GROUP, "1", "❤️");
  await elapse(100);
  app.announce({ kind: "message_changed", group_id: GROUP, message_id: "1", message });
  await elapse(1_000);
  assert.deepEqual(app.reactionsOf(GROUP, list.items[1], "1"), message.reactions);
});

test("a reply to a hidden message is sent once without its quote, also by two tabs", async () => {
  const stored = new Map();
  const requests = serve(({ body, headers }) => {
    if (JSON.parse(body).reply_to) return delay(100, problem(404, 3040));
    stored.set(headers["Idempotency-Key"], JSON.parse(body).text);
    return delay(100, reply(201, { id: "3" }));
  });
  app.enqueue({ path: PATH, title: "Boats", text: "yes", body: { text: "yes", reply_to: "1" } });
  await loadAgain("lib/outbox");
  await elapse(1_000);
  assert.deepEqual([[...stored.values()], app.outbox.value], [["yes"], []]);
  assert.equal(keysOf(requests).size, 2);
});

test("a text for a group that the user has left stays, with that reason", async () => {
  serve(() => problem(404, 3001));
  app.enqueue({ path: PATH, title: "Boats", text: "wait", body: { text: "wait" } });
  await elapse(0);
  assert.equal(app.explainRejection(app.outbox.value[0]), "You weren’t in this group at the time.");
});

test("the inbox asks for groups", async () => {
  const requests = serveChat();
  stops.push(app.inbox.watch());
  await elapse(0);
  assert.equal(requests[0].query.get("groups"), "true");
});

test("attempts to create a group share a key through a reload and an edit, until one has an outcome", async () => {
  const body = { name: "Boats", member_ids: ["2", "3"] };
  let respond = refusal;
  const requests = serve(() => respond());
  await assert.rejects(within(60_000, app.createGroup(body)), app.Failure);
  const reloaded = await loadAgain("lib/groups");
  assert.deepEqual(reloaded.unconfirmedGroup(), body);
  respond = () => problem(422, 1009);
  await assert.rejects(within(0, reloaded.createGroup({ ...body, name: "Ships" })), { text: "group.alreadyCreated" });
  assert.equal(keysOf(requests.filter(({ method }) => method === "POST")).size, 1);
  respond = () => reply(201, { id: GROUP });
  await within(0, reloaded.createGroup(body));
  assert.equal(keysOf(requests.filter(({ method }) => method === "POST")).size, 2);
  assert.equal(reloaded.unconfirmedGroup(), undefined);
});

test("a rate limit leaves a creation in doubt only after an attempt without an outcome", async () => {
  const body = { name: "Boats", member_ids: ["2"] };
  const limited = () => problem(429, 4004);
  for (const [respond, expected] of [
    [limited, undefined],
    [refusal, body],
    [limited, body],
  ]) {
    serve(respond);
    await assert.rejects(within(60_000, app.createGroup(body)), app.Failure);
    assert.deepEqual(app.unconfirmedGroup(), expected);
  }
});

test("a rejected creation names the member who has caused it", async () => {
  const member_ids = ["2", "3"];
  serve(() => problem(403, 3007, [{ field: "member_ids[1]" }]));
  const failure = await within(0, app.createGroup({ name: "Boats", member_ids })).catch((failure) => failure);
  assert.equal(app.causeAmong(member_ids, failure), "3");
  assert.equal(app.causeAmong(member_ids, { field: "name" }), undefined);
});

test("a push message names the sender and the group", () => {
  const listeners = new Map();
  const titles = [];
  const self = {
    registration: { showNotification: (title) => titles.push(title) },
    addEventListener: (name, run) => listeners.set(name, run),
  };
  const source = readFileSync(new URL("../../../api/web/worker.js", import.meta.url), "utf8");
  runInNewContext(source, { self, URL, URLSearchParams, location: new URL("https://a/app/1/worker.js") });
  for (const group_name of ["Boats", undefined]) {
    const json = () => ({ kind: "message", actor_name: "Ann", group_name, text: "hi", url: "#/messages/1" });
    listeners.get("push")({ data: { json }, waitUntil() {} });
  }
  assert.deepEqual(titles, ["Ann · Boats", "Ann"]);
});

test("a conversation's push message closes after a removal or a clearing, but not while it is unread", async () => {
  const tray = new Set();
  const { WORKERS } = await load("lib/workers");
  const registration = { scope: WORKERS, getNotifications: async () => [...tray] };
  navigator.serviceWorker = { getRegistration: async () => registration, addEventListener() {}, startMessages() {} };
  Object.assign(globalThis, { PushManager: {}, Notification: {} });
  await load("lib/push");
  for (const [respond, remaining] of [
    [() => problem(404, 3001), 0],
    [() => reply(200, { items: [] }), 0],
    [() => reply(200, { items: [ANSWER], read_up_to: "1" }), 1],
    [refusal, 1],
  ]) {
    for (const change of [{ kind: "conversation_changed", group_id: GROUP }, { kind: "reset" }]) {
      const shown = { tag: `conversation-${GROUP}`, close: () => tray.delete(shown) };
      tray.clear();
      tray.add(shown);
      serve(respond);
      app.announce(change);
      await elapse(60_000);
      assert.equal(tray.size, remaining);
    }
  }
});
