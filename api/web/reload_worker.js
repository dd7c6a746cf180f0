// The service worker that opens the app while the page's node fails, from the copy that lib/copy.js keeps.
//
// The node is always asked first, so the state of the copy does not matter while the node works. This worker stores
// nothing, and serves the pages of earlier and later releases too.
const worker = /** @type {ServiceWorkerGlobalScope} */ (/** @type {unknown} */ (self));
const HOME = worker.registration.scope;
const FILES = `${HOME}app/`;
/** The page of the copy has its files here, so that those of other pages need not pass this worker. */
const KEPT_FILES = `${FILES}copy/`;
/** The paths below `HOME` that serve the app, in the syntax of `URLPattern`. */
const PAGES = ["", "about", "terms", "privacy", "v/:id", "@:name"];
const PAGE = new RegExp(`^(${PAGES.join("|").replace(/:\w+/g, "[^/]+")})$`);
/** A node that takes longer to send the page counts as frozen. */
const PAGE_TIMEOUT_MS = 3_000;

/** Lets all other requests bypass this worker, and pages load while it starts, if the browser can do so. */
async function addRoutes(event) {
  if (!event.addRoutes) return;
  const urlPattern = (pathname) => ({ baseURL: HOME, pathname });
  const pages = PAGES.map((path) => ({ urlPattern: urlPattern(path), requestMode: "navigate" }));
  await event.addRoutes([
    { condition: { or: pages }, source: "race-network-and-fetch-handler" },
    { condition: { urlPattern: urlPattern("app/copy/*") }, source: "fetch-event" },
    { condition: { urlPattern: "*://*:*/*" }, source: "network" },
  ]);
}

/** @param {FetchEvent} event */
function respond(event) {
  const { method, mode, url } = event.request;
  if (method !== "GET" || !url.startsWith(HOME)) return;
  const [path] = url.slice(HOME.length).split(/[?#]/);
  if (mode === "navigate" && PAGE.test(path)) event.respondWith(page(event));
  else if (url.startsWith(KEPT_FILES)) event.respondWith(keptFile(url));
}

async function page(event) {
  const loading = fetch(event.request);
  // Also after the timeout: on a slow link, the next load then waits for the new release.
  event.waitUntil(loading.then(discardIfOutdated).catch(console.warn));
  const response = await within(PAGE_TIMEOUT_MS, loading.then(whenComplete));
  if (response && response.status < 500) return response;
  return (await keptPage().catch(console.warn)) ?? loading;
}

async function keptFile(url) {
  return (await caches.match(url.replace(KEPT_FILES, FILES))) ?? Response.error();
}

/** Returns the page of the copy, if there is one. Throws if it is unreadable. */
async function keptPage() {
  const release = await keptRelease();
  if (!release) return undefined;
  const { html, policy, version } = release;
  // With the other folder, the inline scripts no longer have the hashes in the policy.
  const nonce = crypto.randomUUID();
  const body = html
    .replace('<base href="./">', `<base href="${HOME}">`)
    .replaceAll(`app/${version}/`, `app/copy/${version}/`)
    .replaceAll("<script", `<script nonce="${nonce}"`);
  const headers = {
    "Content-Type": "text/html; charset=utf-8",
    "Content-Security-Policy": policy.replace("script-src", `script-src 'nonce-${nonce}'`),
    "Referrer-Policy": "no-referrer",
  };
  return new Response(body, { headers });
}

async function keptRelease() {
  return (await caches.match(`${FILES}release.json`))?.json();
}

/** Deletes the copy if the node's page has another script. The script contains the version. */
async function discardIfOutdated(response) {
  if (!response.ok) return;
  const scriptOf = (html) => html.match(/<script>(.*?)<\/script>/s)?.[1];
  const current = scriptOf(await response.clone().text());
  const kept = await keptRelease();
  if (!current || !kept || current === scriptOf(kept.html)) return;
  for (const name of await caches.keys()) {
    if (name.startsWith(FILES)) await caches.delete(name);
  }
}

/** Returns `response` once its body has arrived. A node can fail after the headers. */
async function whenComplete(response) {
  await response.clone().arrayBuffer();
  return response;
}

/** Returns the result of `loading`, or `undefined` if it fails or takes more than `ms`. */
function within(ms, loading) {
  return Promise.race([loading.catch(() => undefined), new Promise((resolve) => setTimeout(resolve, ms))]);
}

worker.addEventListener("install", (event) => {
  worker.skipWaiting();
  event.waitUntil(addRoutes(event));
});
worker.addEventListener("fetch", respond);
