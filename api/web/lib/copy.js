// Keeps a copy of this release in the browser's Cache Storage, for reload_worker.js and lib/code.js.
//
// A copy is one cache, named after the URL of its release's folder. It has files of that folder and `RELEASE`, which
// contains the page. `RELEASE` is stored after the files of the first screen, so a copy that has it can start.
import { account } from "./account.js";
import { FOLDER, fetchFileAt } from "./code.js";
import { home, withFailover } from "./server.js";
import { language } from "./texts.js";
import { register } from "./workers.js";

const RELEASE = `${home}app/release.json`;
const TIMEOUT_MS = 20_000;
const FIRST_FILES = [...(globalThis.firstModules ?? []), "style/base.css", "style/feed.css", "icons/icon.svg"];
/** The page names it. It is the only file that is no text. */
const TOUCH_ICON = "icons/icon-180.png";
const NOT_FOR_GUESTS = /^(admin|moderation|import|vendor)\//;
/** Of the others, only files with these extensions are kept. */
const TYPES = {
  js: "text/javascript",
  mjs: "text/javascript",
  css: "text/css",
  json: "application/json",
  svg: "image/svg+xml",
};

/** @type {Cache | undefined} After a newer release has deleted it, writes have no effect. */
let copy;

/**
 * Keeps the page and the first screen, whose files the HTTP cache has, and deletes the copies of other releases.
 * Does nothing without service workers, or if the page's node runs another release. Throws if that node or the
 * storage fails.
 */
export async function keepFirstScreen() {
  if (!navigator.serviceWorker || !(await register("reload_worker.js", home))) return;
  const response = await fetch(RELEASE, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (!response.ok) throw new Error(`${RELEASE}: status ${response.status}`);
  const release = await response.json();
  if (FOLDER !== `${home}app/${release.version}/`) return;
  for (const name of await caches.keys()) {
    if (name.startsWith(`${home}app/`) && name !== FOLDER) await caches.delete(name);
  }
  copy = await caches.open(FOLDER);
  for (const name of await lacking([...FIRST_FILES, `locales/${language()}.json`])) {
    await put(name, await fetchFileAt(home, name, { signal: AbortSignal.timeout(TIMEOUT_MS) }));
  }
  for (const name of await lacking([TOUCH_ICON])) {
    await copy.add(new Request(FOLDER + name, { signal: AbortSignal.timeout(TIMEOUT_MS) }));
  }
  await copy.put(RELEASE, new Response(JSON.stringify(release)));
}

/** Returns the names of the files that the copy still needs. There are none without a copy. */
export async function missingFromCopy() {
  const release = await globalThis.caches?.match(RELEASE, { cacheName: FOLDER });
  if (!release) return [];
  copy = await caches.open(FOLDER);
  const { files } = await release.json();
  return lacking(files.sort().filter((name) => typeOf(name) && (account.value || !NOT_FOR_GUESTS.test(name))));
}

/** Adds a file to the copy, with a low priority. Throws if no node of this release responds. */
export async function keepFile(name) {
  const fetchAt = (node, signal) => fetchFileAt(node, name, { signal, priority: "low" });
  await put(name, await withFailover(fetchAt, { isSlow: true }));
}

async function lacking(names) {
  const kept = new Set((await copy.keys()).map(({ url }) => url));
  return names.filter((name) => !kept.has(FOLDER + name));
}

function put(name, text) {
  return copy.put(FOLDER + name, new Response(text, { headers: { "Content-Type": typeOf(name) } }));
}

function typeOf(name) {
  return TYPES[name.split(".").at(-1)];
}
