// Loads code in advance, a little at a time, while the video can spare the link. A user who is logged in gets their
// pages, and a guest only the comments.
import { loadPage } from "./later.js";
import { account } from "../lib/account.js";
import { fetchModule, missingFor, sources } from "../lib/code.js";
import { conditions, shareLink, untilBuffered } from "../playback/scheduler.js";
import "../lib/nearest.js";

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
  if (conditions().quality === "saver") return;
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
    await untilBuffered();
    const loading = Promise.all(missing.slice(0, FILES_AT_ONCE).map((name) => fetchModule(name, true)));
    shareLink(loading);
    await loading;
  }
  for (const [, name] of [...sources.values()].join("").matchAll(PAGE)) pages.add(name);
}

/** After a failure, a page loads when it is opened. */
function prefetch() {
  running = running.then(loadAll).catch(console.warn);
}

account.subscribe(prefetch);
addEventListener("online", prefetch);
prefetch();
