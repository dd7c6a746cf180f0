// Loads code in advance, a little at a time, while the video can spare the link. A user who is logged in gets their
// pages, and a guest only the comments. The other files are then added to the copy of lib/copy.js.
import { loadPage } from "./later.js";
import "./taps.js";
import "../feed/congestion.js";
import { account } from "../lib/account.js";
import { fetchModule, missingFor, sources } from "../lib/code.js";
import { keepFile, keepFirstScreen, missingFromCopy } from "../lib/copy.js";
import { locale } from "../lib/texts.js";
import { conditions, shareLink, untilBuffered } from "../playback/scheduler.js";

/** The dialogs and pages that these name are loaded too, except for those of staff. */
const pages = new Set([
  "messages",
  "profile",
  "video_menu",
  "comment_menu",
  "share_video",
  "search",
  "suggestions",
  "login",
  "me",
  "upload",
  "settings",
]);
const FILES_AT_ONCE = 3;
const PAGE = /"pages\/(\w+)#/g;

let running = Promise.resolve();

async function loadAll() {
  // This costs little traffic, and must not delay the pages if the page's node is frozen.
  const keeping = keepFirstScreen().catch(console.warn);
  if (conditions().quality === "saver") return;
  await loadPages();
  await keeping;
  const missing = await missingFromCopy();
  while (missing.length > 0) await whenIdle(missing.splice(0, FILES_AT_ONCE), keepFile);
}

async function loadPages() {
  await untilBuffered();
  await loadPage("pages/comments");
  for (const name of pages) {
    if (!account.value) return;
    await fetchSlowly(`pages/${name}.js`);
    await loadPage(`pages/${name}`);
  }
}

/** Fetches a module and its imports, and notes the pages that the fetched code names. */
async function fetchSlowly(root) {
  for (let missing = missingFor(root); missing.length > 0; missing = missingFor(root)) {
    await whenIdle(missing.slice(0, FILES_AT_ONCE), (name) => fetchModule(name, true));
  }
  for (const [, name] of [...sources.values()].join("").matchAll(PAGE)) pages.add(name);
}

/** Calls `load(name)` for all `names` at once, as soon as the video can spare the link. */
async function whenIdle(names, load) {
  await untilBuffered();
  const loading = Promise.all(names.map(load));
  shareLink(loading);
  await loading;
}

/** After a failure, a page loads when it is opened. */
function prefetch() {
  running = running.then(loadAll).catch(console.warn);
}

account.subscribe(prefetch);
locale.subscribe(prefetch);
addEventListener("online", prefetch);
prefetch();
