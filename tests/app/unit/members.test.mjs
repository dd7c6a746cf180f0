// A members-only site: who is kept out, what is then not requested, and the first admin's question.
import { strict as assert } from "node:assert";
import { beforeEach, test } from "node:test";

import { delay, elapse, load, refusal, reply, serve, silence, within } from "./browser.mjs";

globalThis.BroadcastChannel = class extends EventTarget {
  postMessage() {}
};
const app = await load(
  "admin/warnings",
  "lib/access",
  "lib/account",
  "lib/comments",
  "lib/credentials",
  "lib/live",
  "lib/me",
  "lib/new_site",
  "lib/outage",
  "lib/reactions",
  "lib/records",
  "lib/site",
  "lib/texts",
  "ui/notice",
);
await app.textsLoaded;

const EXCLUDED = () => reply(403, { code: 2021, name: "members_only" });
const GUEST = () => reply(401, { code: 2001 });
let logins = 0;

/** Serves a site with this `access`. Returns a function that lists the requests, except for the site and the events. */
function serveSite(access, handle) {
  const site = () => reply(200, { name: "yin", access, features: ["members_only"] });
  const requests = serve((request) => ({ site, events: silence })[request.path]?.() ?? handle(request));
  return () => requests.filter(({ path }) => !["site", "events"].includes(path)).map((it) => `${it.method} ${it.path}`);
}

async function visit(access, handle, user = null) {
  const sent = serveSite(access, handle);
  await within(0, app.loadSite());
  if (user) app.begin({ user: { id: "1", name: "ann", ...user }, token: `token ${++logins}` });
  return sent;
}

const failureOf = (promise) =>
  within(
    10_000,
    promise.then(assert.fail, (failure) => failure),
  );

beforeEach(async () => {
  app.account.value = null;
  app.isCutOff.value = false;
  await visit("public", refusal);
});

test("a guest's open tab loses its content at the first refusal, and asks for no more", async () => {
  app.cacheUser({ id: "2", name: "bert" });
  const sent = serveSite("members", GUEST);
  await failureOf(app.read("feeds/latest"));
  assert.deepEqual([app.exclusion.value, app.knownUser("2")], ["guest", undefined]);
  await failureOf(app.read("feeds/latest"));
  await failureOf(app.call("POST", "views", { body: { views: [] } }));
  assert.deepEqual(sent(), ["GET feeds/latest"]);
});

test("a guest's tab notices that the site was opened when it is shown again", async () => {
  await visit("members", GUEST);
  serveSite("public", refusal);
  document.dispatchEvent(new Event("visibilitychange"));
  await elapse(0);
  assert.equal(app.exclusion.value, null);
});

test("the end of a session leads to the entrance", async () => {
  await visit("members", GUEST, {});
  assert.equal(app.exclusion.value, null);
  await failureOf(app.read("feeds/latest"));
  assert.equal(app.exclusion.value, "guest");
});

test("a node that is cut off is not asked as a guest", async () => {
  const sent = await visit("members", GUEST, {});
  app.isCutOff.value = true;
  assert.equal((await failureOf(app.read("feeds/latest"))).status, 503);
  assert.deepEqual(sent(), []);
});

test("a suspended account opens no stream and reads no content, until its profile says that it is back", async () => {
  let suspended = true;
  // This tab has not heard that the site was closed.
  await visit("public", ({ path }) => (path === "me" ? reply(200, { id: "1", suspended }) : EXCLUDED()), {});
  await failureOf(app.read("feeds/latest"));
  assert.equal(app.exclusion.value, "suspended");
  const requests = serve(({ path }) => (path === "me" ? reply(200, { id: "1", suspended }) : silence()));
  assert.equal(app.explain(await failureOf(app.read("notifications"))), "Your account is suspended");
  await elapse(60_000);
  assert.deepEqual(requests, []);
  suspended = false;
  await within(0, app.loadMe());
  assert.equal(app.exclusion.value, null);
  assert.ok(requests.some(({ path }) => path === "events"));
});

test("a suspension keeps nobody out of a public site", async () => {
  await visit("public", refusal, { suspended: true });
  assert.equal(app.exclusion.value, null);
});

test("a deletion whose response was lost is not checked as a guest", async () => {
  const responses = [refusal, GUEST];
  const sent = await visit("members", () => responses.shift()(), {});
  const deletion = app.deleteAccount("password").catch(() => app.textsLoaded);
  await within(1_000, deletion);
  assert.deepEqual(sent(), ["POST me/deletion", "POST me/deletion"]);
  assert.match(app.notice.value.text, /your account was deleted/);
});

test("texts name the real audience", async () => {
  assert.equal(app.t("audience.public"), "Everyone");
  assert.match(app.t("audienceHint.public"), /Anybody on the internet.*without an account/);
  await visit("members", GUEST);
  assert.equal(app.t("audience.public"), "All members");
  for (const name of Object.keys(app.locale.value.texts).filter((it) => it.startsWith("membersOnly.")))
    assert.ok(name.replace("membersOnly.", "") in app.locale.value.texts, `${name} replaces nothing`);
  const { text } = app.summaryOf("the site is for members only, but registration is open: anybody can join");
  assert.match(app.t(text), /anybody can sign up/);
});

test("only the admin of a new, undecided site is asked who can watch", async () => {
  for (const [expected, { role = "admin", value = "public", revision = 0, users = 1, videos = 0, byLink }] of [
    [true, {}],
    [true, { users: 5, byLink: true }],
    [false, { role: "moderator" }],
    [false, { revision: 7, byLink: true }],
    [false, { value: "members", byLink: true }],
    [false, { videos: 1 }],
    [false, { users: 2 }],
  ]) {
    const bodies = {
      me: { id: "1", role },
      "admin/settings": { items: [{ name: "site.access", value, revision }] },
      "moderation/stats": { users, videos },
    };
    app.account.value = null;
    await visit(value, ({ path }) => reply(200, bodies[path]), {});
    await within(0, byLink ? app.welcomeAdmin() : app.loadMe().then(app.checkAccess));
    assert.equal(app.isAccessUndecided.value, expected, JSON.stringify({ bodies, byLink }));
  }
});

test("the question stays until an answer is stored", async () => {
  const undecided = { items: [{ name: "site.access", value: "public", revision: 0 }] };
  let store = refusal;
  const read = (path) => reply(200, path === "me" ? { id: "1", role: "admin" } : undecided);
  await visit("public", ({ method, path }) => (method === "PUT" ? store() : read(path)), {});
  await within(0, app.welcomeAdmin());
  await failureOf(app.decideAccess("public"));
  assert.ok(app.isAccessUndecided.value);
  store = () => reply(200, {});
  await within(0, app.decideAccess("public"));
  assert.ok(!app.isAccessUndecided.value);
});

test("a stored account with a wrong id becomes that of its token", async () => {
  await visit("public", () => reply(200, { id: "9", name: "ida" }), {});
  const { token } = app.account.value;
  await within(0, app.loadMe());
  assert.deepEqual([app.account.value, app.me.value.id], [{ id: "9", name: "ida", token }, "9"]);
});

test("the bell waits for its follow", async () => {
  const sent = await visit("public", ({ method }) => (method === "PUT" ? delay(500, reply(204)) : silence()), {});
  const user = app.cacheUser({ id: "2", follower_count: 0, alerts: false });
  const writes = () => sent().filter((it) => it.startsWith("PUT"));
  app.follow(user, true);
  app.setAlerts(user, true);
  await elapse(100);
  assert.deepEqual([user.alerts, writes()], [true, ["PUT users/2/follow"]]);
  await elapse(1_000);
  assert.deepEqual([user.alerts, writes()], [true, ["PUT users/2/follow", "PUT users/2/alerts"]]);
});

test("top comments keep their places through a reload, and one's own stays in view", async () => {
  const places = new Map();
  const shown = (...ids) =>
    app
      .inFirstOrder(
        ids.map((id) => ({ id })),
        places,
      )
      .map(({ id }) => id);
  assert.deepEqual(shown("3", "1", "2"), ["3", "1", "2"]);
  assert.deepEqual(shown("2", "4", "3"), ["3", "2", "4"]);

  const requests = serve(() => reply(200, { items: [] }));
  await within(0, app.commentsOf("1", "top").more());
  assert.equal(requests[0].query.get("sort"), "top");
  const written = app.ownCommentsOn("1");
  for (const result of [{ id: "5" }, { id: "6", reply_to: "5" }, { id: "7" }])
    written.apply({ kind: "POST videos/1/comments", result });
  written.apply({ kind: "DELETE videos/1/comments/7" });
  assert.deepEqual(
    written.items.map(({ id }) => id),
    ["5"],
  );
});
