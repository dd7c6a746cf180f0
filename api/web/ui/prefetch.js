// Loads code in advance, a little at a time, while the video can spare the link. Scripts come only from the page's own
// node, so a user who is logged in there gets their pages before it can fail. A guest gets only the comments.
import { loadPage } from "./later.js";
import { account } from "../lib/account.js";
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
  "login",
  "me",
  "upload",
  "settings",
]);
const FILES_AT_ONCE = 3;
const IMPORT = /^(?:import|\}) [^"\n]*"(\.[^"]+)";$/gm;
const PAGE = /"pages\/(\w+)#/g;

const cached = new Set(performance.getEntriesByType("resource").map(({ name }) => name));
let running = Promise.resolve();

async function loadAll() {
  if (conditions().quality === "saver") return;
  await untilBuffered();
  await loadPage("pages/comments");
  for (const name of pages) {
    if (!account.value) return;
    await fillCache(new URL(`../pages/${name}.js`, import.meta.url).href);
    await loadPage(`pages/${name}`);
  }
}

/** Fetches a module and its imports. Unlike `import`, that can be paced, and repeated after a failure. */
async function fillCache(root) {
  const [found, waiting] = [new Set([root]), [root]];
  const visit = async (url) => {
    const response = await fetch(url, { priority: "low" });
    if (!response.ok) throw new Error(`${url}: status ${response.status}`);
    const code = await response.text();
    for (const [, name] of code.matchAll(PAGE)) pages.add(name);
    for (const [, path] of code.matchAll(IMPORT)) {
      const { href } = new URL(path, url);
      if (!cached.has(href) && !found.has(href)) waiting.push(href);
      found.add(href);
    }
  };
  while (waiting.length > 0) {
    await untilBuffered();
    const loading = Promise.all(waiting.splice(0, FILES_AT_ONCE).map(visit));
    shareLink(loading);
    await loading;
  }
  for (const url of found) cached.add(url);
}

/** After a failure, a page loads when it is opened. */
function prefetch() {
  running = running.then(loadAll).catch(console.warn);
}

account.subscribe(prefetch);
addEventListener("online", prefetch);
prefetch();
