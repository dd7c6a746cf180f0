// Checks of the app's source files that TypeScript cannot make. tests/scripts/check-web.sh runs them.
import { strict as assert } from "node:assert";
import { readFile, readdir } from "node:fs/promises";

import { faultOf } from "./translations.mjs";
import { usable } from "../../api/web/lib/plurals.js";

const WEB = new URL("../../api/web/", import.meta.url);

/** boot.js must name all modules of the first screen. A missing one loads late, after the module that imports it. */
async function checkModules() {
  const boot = await readFile(new URL("boot.js", WEB), "utf8");
  const named = boot.match(/[\w/]+\.m?js\b/g).filter((name) => name.includes("/") || name === "main.js");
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

/** lib/code.js must recognize every relative import of the other modules, and cannot load a cycle. */
async function checkLaterModules() {
  const read = (name) => readFile(new URL(name, WEB), "utf8");
  const boot = await read("boot.js");
  const recognized = new RegExp((await read("lib/code.js")).match(/^const IMPORT = \/(.*)\/gm;$/m)[1], "gm");
  const checked = new Set(boot.match(/[\w/]+\.m?js\b/g));
  const visit = async (name, importers) => {
    assert.ok(!importers.includes(name), `a cycle of imports: ${[...importers, name].join(" → ")}`);
    if (checked.has(name)) return;
    const code = (await read(name)).replace(/^\s*(\/\/|\/?\*).*/gm, "");
    assert.doesNotMatch(code.replace(recognized, ""), /(from|import) ?"\.|\bimport\("\./, `${name}: use importModule`);
    for (const [, , path] of code.matchAll(recognized)) {
      await visit(new URL(path, new URL(name, WEB)).href.slice(WEB.href.length), [...importers, name]);
    }
    checked.add(name);
  };
  for (const name of await readdir(WEB, { recursive: true })) {
    if (name.endsWith(".js")) await visit(name, []);
  }
}

/** Each `t("name")` must exist in English. A translation needs the same placeholders, and its plural forms. */
async function checkTexts() {
  const read = (name) => readFile(new URL(name, WEB), "utf8");
  const english = JSON.parse(await read("locales/en.json"));
  for (const file of await readdir(new URL("locales", WEB))) {
    const [tag] = Intl.getCanonicalLocales(file.replace(/\.json$/, ""));
    assert.equal(file, `${tag}.json`, `rename locales/${file} to ${tag}.json`);
    const source = await read(`locales/${file}`);
    const texts = Object.entries(JSON.parse(source));
    // JSON.parse keeps only the last of two equal names. Translation tools choose their own indentation.
    const indent = source.match(/^[ \t]+(?=")/m)?.[0];
    const names = [...source.matchAll(new RegExp(`^${indent}"([^"]+)":`, "gm"))].map(([, name]) => name);
    assert.deepEqual(
      names.filter((name, at) => names.indexOf(name) < at),
      [],
      `${file}: these names occur twice`,
    );
    for (const [name, text] of texts) {
      assert.ok(name in english, `${file}: en.json has no text ${name}`);
      const fault = faultOf(text, english[name], tag);
      assert.ok(!fault, `${file}: ${name} ${fault}`);
    }
    console.log(`${file}: ${texts.filter(([, text]) => usable(text)).length} of ${Object.keys(english).length} texts`);
  }
  const files = (await readdir(WEB, { recursive: true })).filter(
    (name) => name.endsWith(".js") && name !== "worker.js",
  );
  const used = [...(await Promise.all(files.map(read))).join("").matchAll(/\bt\("([\w.]+)"/g)].map(([, name]) => name);
  assert.deepEqual(
    used.filter((name) => !(name in english)),
    [],
  );
}

/** Checks the names in strings: the pages of `Later`, and the writes that lists follow. Only staff code imports staff code. */
async function checkNames() {
  const read = (name) => readFile(new URL(name, WEB), "utf8");
  const { paths } = JSON.parse(await read("../../docs/reference/openapi.json"));
  const writes = Object.entries(paths).flatMap(([path, item]) =>
    Object.keys(item)
      .filter((it) => it !== "get")
      .map((it) => `${it.toUpperCase()} ${path.slice("/v1/".length)}`),
  );
  for (const file of (await readdir(WEB, { recursive: true })).filter((name) => name.endsWith(".js"))) {
    const code = (await read(file)).replace(/^\s*\/\/.*/gm, "");
    for (const [, module, name] of code.matchAll(/"(\w+\/\w+)#(\w+)"/g)) {
      assert.ok((await read(`${module}.js`)).includes(`export function ${name}(`), `${file}: ${module} lacks ${name}`);
    }
    for (const [, pattern] of code.matchAll(/"((?:\*|PUT|POST|PATCH|DELETE) [^"]+)"/g)) {
      const wanted = new RegExp(`^${pattern.replaceAll("*", "[^/]+")}$`);
      assert.ok(
        writes.some((write) => wanted.test(write)),
        `${file}: the API has no write ${pattern}`,
      );
    }
    const importsStaff = /"\.+\/(admin|moderation)\//.test(code);
    assert.ok(!importsStaff || /^(admin|moderation)\//.test(file), `${file}: load staff code with Later`);
  }
}

await checkModules();
await checkLaterModules();
await checkNames();
await checkTexts();
