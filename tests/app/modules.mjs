// Checks of the app's source files, which no compiler checks.
import { strict as assert } from "node:assert";
import { readFile, readdir } from "node:fs/promises";

const WEB = new URL("../../api/web/", import.meta.url);

/** boot.js must name all modules of the first screen. A missing one loads late, after the module that imports it. */
export async function checkModules() {
  const boot = await readFile(new URL("boot.js", WEB), "utf8");
  const named = boot.match(/[\w/]+\.m?js/g).filter((name) => name.includes("/") || name === "main.js");
  const page = await readFile(new URL("index.html", WEB), "utf8");
  const { imports } = JSON.parse(page.match(/\{ "imports".*?\} \}/s)[0]);
  const found = new Set();
  const visit = async (url) => {
    if (found.has(url.href)) return;
    found.add(url.href);
    const code = await readFile(url, "utf8");
    for (const [, name] of code.matchAll(/^(?:import|export)\b(?:[^;"]*from)?\s*"([^"]+)"/gm)) {
      const path = imports[name]?.replace("./app/{version}/", "");
      await visit(path ? new URL(path, WEB) : new URL(name, url));
    }
  };
  await visit(new URL("main.js", WEB));
  const needed = [...found].map((url) => url.slice(WEB.href.length));
  assert.deepEqual([...new Set(named)].sort(), needed.sort());
}

/** Each text must be defined once, with the same placeholders in both languages, and each `t("name")` must exist. */
export async function checkTexts() {
  const files = (await readdir(WEB, { recursive: true })).filter((name) => name.endsWith(".js"));
  const sources = await Promise.all(files.map((name) => readFile(new URL(name, WEB), "utf8")));
  const tables = sources.filter((_, at) => /^(texts\/|lib\/texts)/.test(files[at])).join("");
  const placeholders = (text) => new Set(text.match(/\{\w+\}/g));
  const defined = new Set();
  for (const [, name, english, chinese] of tables.matchAll(/^ {2}"?([\w.]+)"?: \[\s*"(.*?)",\s*"(.*?)",?\s*\]/gm)) {
    assert.ok(!defined.has(name), `the text ${name} is defined twice`);
    assert.deepEqual(placeholders(chinese), placeholders(english), `the placeholders of ${name} differ`);
    defined.add(name);
  }
  const used = [...sources.join("").matchAll(/\bt\("([\w.]+)"/g)].map(([, name]) => name);
  assert.deepEqual(used.filter((name) => !defined.has(name)), []);
}
