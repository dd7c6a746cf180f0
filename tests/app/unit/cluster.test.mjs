// The admin area's advice about the number of nodes, and its summaries of warnings.
import { strict as assert } from "node:assert";
import { readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";

import { adviceFor, stateOf } from "../../../api/web/admin/advice.js";
import { PHRASES, summaryOf } from "../../../api/web/admin/warnings.js";

const ROOT = new URL("../../../", import.meta.url);
const read = (path) => readFileSync(new URL(path, ROOT), "utf8");

test("the advice counts working voters, not nodes", () => {
  const up = (role) => ({ role, is_alive: true });
  const down = (role) => ({ role, is_alive: false });
  const cases = [
    [[], "single", 0],
    [[up("learner")], "pair", 0],
    [[up("voter")], "pair", 0],
    [[up("learner"), up("learner")], "fewVoters", 0],
    [[up("voter"), up("voter"), down("learner")], "tolerant", 1],
    [[up("voter"), down("voter"), up("learner")], "atRisk", 0],
    [[down("voter"), down("voter")], "noQuorum", -1],
    [[up("voter"), up("draining")], "draining", 0],
    [Array(4).fill(up("voter")), "tolerant", 2],
  ];
  for (const [others, name, count] of cases)
    assert.deepEqual(adviceFor([up("leader"), ...others]), { text: `cluster.${name}`, count });
});

test("a warning is summarized by its subject, not by an error that it quotes", () => {
  const cases = [
    ["node 12 is down: restart it", "down", { id: "12" }],
    ["the link between node 1 and node 2 is broken, so node 5 relays", "link", { id: "1", other: "2" }],
    ["background job erase-files has failed 3 times in a row: there is no quorum", "job", {}],
    ["files of videos or images are missing or corrupt (2), and were not restored from a backup", "files", {}],
    ["backup.keep on node 2: the value is not in use", "setting", { name: "backup.keep" }],
    ["a warning of a later release", "other", {}],
  ];
  for (const [warning, name, values] of cases)
    assert.deepEqual(summaryOf(warning), { text: `warning.${name}`, values });
});

test("the server still uses the phrases by which the app recognizes its texts", () => {
  const filesIn = (folder) => readdirSync(new URL(folder, ROOT), { recursive: true }).map((name) => folder + name);
  const files = ["node/", "api/src/", "storage/model/src/"].flatMap(filesIn).filter((name) => name.endsWith(".rs"));
  const normalized = (text) => text.replace(/\\\n\s*/g, "").replace(/\{\w*\}/g, "{}");
  const source = normalized(
    files
      .map(read)
      .join("")
      .replace(/^\s*\/\/.*/gm, ""),
  );
  const texts = JSON.parse(read("api/web/locales/en.json"));
  for (const [phrase, name] of PHRASES) {
    assert.ok(source.includes(normalized(phrase)), `no warning contains "${phrase}": update admin/warnings.js`);
    assert.ok(`warning.${name}` in texts, name);
  }
  for (const name of ["expiry", "roleChange", "firstAccount", "serviceToken", "spamRemoval"])
    assert.ok(source.includes(`"${texts[`reasonFor.${name}`]}"`), `reasonFor.${name} must have the server's wording`);
});

test("no node is up to date without a quorum", () => {
  const leader = { is_alive: true, lag: 0 };
  assert.equal(stateOf(leader, true), "current");
  assert.equal(stateOf(leader, false), "waiting");
  assert.equal(stateOf({ is_alive: false, lag: 0 }, false), "down");
});
