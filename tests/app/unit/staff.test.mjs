// What moderators, admins and authors are told, and how a queue follows its changes.
import { strict as assert } from "node:assert";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { load } from "./browser.mjs";

const app = await load("admin/values", "lib/texts", "lib/rows", "pages/outcomes");
await app.textsLoaded;

const { schemas } = JSON.parse(
  readFileSync(new URL("../../../docs/reference/openapi.json", import.meta.url)),
).components;
const known = ({ description }) =>
  [
    ...description
      .split("Known values:")[1]
      .replace(/\(.*?\)/g, "")
      .matchAll(/`(\w+)`/g),
  ].map(([, name]) => name);
const VIDEO = { kind: "video" };

test("every kind of decision and restriction has a text", () => {
  const silent = ["legal_hold", "release_hold", "lift_bar", "change_setting", "retry_jobs"];
  for (const kind of known(schemas.Action.properties.kind)) {
    const action = { kind, target: VIDEO, role: "admin" };
    assert.notEqual(app.outcomeOf(action), kind);
    if (!silent.includes(kind)) assert.notEqual(app.toldOf(action), kind);
  }
  for (const restriction of known(schemas.Action.properties.restriction)) {
    assert.notEqual(app.restrictionOf({ restriction }), restriction);
  }
});

test("a reversal claims a return only if nothing prevents it", () => {
  const told = (action) => [app.toldOf, app.outcomeOf].map((of) => of({ target: VIDEO, action_id: "1", ...action }));
  assert.deepEqual(told({ kind: "restore" }), ["Your video was restored", "Restored"]);
  assert.deepEqual(told({ kind: "unsuspend" }), ["Your suspension ended", "Suspension ended"]);
  for (const action of [
    { kind: "overturn" },
    { kind: "label" },
    { kind: "restore", target: { kind: "comment" } },
    { kind: "restore", restriction: "taken_down" },
    { kind: "approve", restriction: "private" },
    { kind: "unsuspend", restriction: "suspended" },
  ]) {
    assert.deepEqual(told(action), ["Your appeal was accepted", "Appeal accepted"]);
  }
});

test("no card of a queue moves when others change it", () => {
  const listed = (text) =>
    text.split(" ").map((it) => ({ id: it.replace("!", ""), urgent: it.includes("!"), version: text }));
  const drawn = (rows) => rows.map((it) => `${it.item.id}${it.isClosed ? " closed" : it.isLate ? " late" : ""}`);
  const rows = app.arrange([], listed("8 9 10"), true);
  const changed = app.arrange(rows, listed("12! 8 10 11"), true);
  assert.deepEqual(drawn(changed), ["8", "9 closed", "10", "12 late", "11"]);
  assert.equal(changed[0].version, "8 9 10");
  assert.deepEqual(drawn(app.arrange(rows, listed("12! 9"), false)), ["8 closed", "9", "12 late"]);
  assert.deepEqual(drawn(app.arrange(rows, listed("12!"), true)), ["8 closed", "9 closed", "10 closed", "12 late"]);
  assert.deepEqual(app.arrange(rows, [], true), []);
});

test("a change opens the site if it lifts a limit or a requirement", () => {
  for (const [name, kind, value, to, expected] of [
    ["registration", "choice", "invite", "open", true],
    ["registration", "choice", "closed", "invite", true],
    ["registration", "choice", "open", "invite", false],
    ["site.access", "choice", "members", "public", true],
    ["site.access", "choice", "public", "members", false],
    ["review", "choice", "all", "off", true],
    ["quota.stored_bytes", "number", "9", "0", true],
    ["quota.stored_bytes", "number", "9", "10", true],
    ["quota.stored_bytes", "number", "0", "10", false],
    ["federation.blocked_domains", "list", "example.org", "", true],
    ["site.name", "text", "Harbour", "yin", false],
  ]) {
    assert.equal(app.opens({ name, kind, value }, to), expected, `${name}: ${value} to ${to}`);
  }
});

test("a setting is checked in the unit of its field, and emptying it restores nothing", () => {
  const size = { kind: "number", unit: "bytes", min: 1_000, max: 2_000_000_000, default: "5" };
  assert.equal(app.parseEntry(size, "1.5"), "1500000");
  assert.throws(() => app.parseEntry(size, "2001"), /0\.001.* to .*2,000.* MB/);
  assert.equal(app.parseEntry({ ...size, min: 0 }, "0.0000001"), "1");
  assert.throws(() => app.parseEntry(size, ""), /can’t be empty/);
  assert.throws(() => app.parseEntry({ kind: "list", default: "admin" }, " \n"), /can’t be empty/);
  assert.equal(app.parseEntry({ kind: "list", default: "" }, ""), "");
});
