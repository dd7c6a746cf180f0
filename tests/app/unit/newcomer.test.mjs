// What a new account has: an initial for an avatar, and recovery codes to save.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { load } from "./browser.mjs";

const app = await load("ui/avatar", "ui/codes", "lib/changes");

test("an initial is one visible character in any script", () => {
  for (const [display_name, initial] of [
    ["", "A"],
    ["...", "A"],
    ["\u3164\u200f", "A"],
    ["e\u0301mile", "E\u0301"],
    ["【𠮷田】", "𠮷"],
    ["юля", "Ю"],
    ["مريم", "م"],
    ["किरण", "कि"],
    ["ნინო", "ნ"],
    ["ßen", "ß"],
    ["👩🏽‍🚀 Mae", "👩🏽‍🚀"],
    ["🇧🇷🇵🇹", "🇧🇷"],
  ]) {
    assert.equal(app.initialOf({ name: "_ada", display_name }), initial);
  }
  assert.equal(app.initialOf({ name: "", display_name: "" }), "");
});

test("the codes of a sign-up are never stored, expire, and leave with the account", (t) => {
  const stored = t.mock.method(localStorage, "setItem");
  app.postponeCodes(["secret"]);
  assert.deepEqual(app.postponedCodes(), ["secret"]);
  assert.deepEqual(
    stored.mock.calls.map((it) => it.arguments),
    [["yin.unsavedCodes", "true"]],
  );
  const later = Date.now() + 600_000;
  t.mock.method(Date, "now", () => later);
  assert.deepEqual([app.postponedCodes(), app.hasUnsavedCodes.value], [null, true]);
  app.postponeCodes(["secret"]);
  app.announce({ kind: "left" });
  assert.deepEqual([app.postponedCodes(), app.hasUnsavedCodes.value], [null, null]);
});
