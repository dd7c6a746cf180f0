// The service worker that opens the app while the page's node fails, from the copy that lib/copy.js keeps.
//
// The node is always asked first, so the state of the copy does not matter while the node works. This worker stores
// nothing, and serves the pages of earlier and later releases too.
const worker = /** @type {ServiceWorkerGlobalScope} */ (/** @type {unknown} */ (self));
const HOME = worker.registration.scope;
const FILES = `${HOME}app/`;
/** The paths below `HOME` that serve the app, in the syntax of `URLPattern`. */
const PAGES = ["", "about", "terms", "privacy", "v/:id", "@:name"];
const PAGE = new RegExp(`^(${PAGES.join("|").replace(/:\w+/g, "[^/]+")})$`);
/** A node that takes longer to send the page counts as frozen. */
const PAGE_TIMEOUT_MS = 3_000;
/** A file's copy equals the original, so this only has to allow for the HTTP cache. */
const FILE_TIMEOUT_MS = 500;

/** Lets all other requests bypass this worker, and pages load while it starts, if the browser can do so. */
async function addRoutes(event) {
  if (!event.addRoutes) return;
  const urlPattern = (pathname) => ({ baseURL: HOME, pathname });
  const pages = PAGES.map((path) => ({ urlPattern: urlPattern(path), requestMode: "navigate" }));
  await event.addRoutes([
    { condition: { or: pages }, source: "fetch-event" },
    { condition: { requestMode: "navigate" }, source: "network" },
    { condition: { urlPattern: urlPattern("app/*/*") }, source: "fetch-event" },
    { condition: { urlPattern: "*://*:*/*" }, source: "network" },
  ]);
}

/** @param {FetchEvent} event */
function respond(event) {
  const { method, mode, url } = event.request;
  if (method !== "GET" || !url.startsWith(HOME)) return;
  const [path] = url.slice(HOME.length).split(/[?#]/);
  if (mode === "navigate") {
    if (PAGE.test(path)) event.respondWith(page(event));
  } else if (/^app\/.+\//.test(path)) {
    event.respondWith(file(event.request));
  }
}

async function page(event) {
  const loading = Promise.resolve(event.preloadResponse).then((early) => early ?? fetch(event.request));
  // Also after the timeout: on a slow link, the next load then waits for the new release.
  event.waitUntil(loading.then(discardIfOutdated).catch(console.warn));
  const response = await within(PAGE_TIMEOUT_MS, loading.then(whenComplete));
  if (response && response.status < 500) return response;
  return (await keptPage().catch(console.warn)) ?? loading;
}

async function file(request) {
  const loading = fetch(request);
  const response = await within(FILE_TIMEOUT_MS, loading.then(whenComplete));
  // A node of another release sends its own version of the file, which must be revalidated.
  if (response?.ok && response.headers.get("Cache-Control") !== "no-cache") return response;
  return (await caches.match(request.url).catch(console.warn)) ?? loading;
}

/** Returns the page of the copy, if there is one. Throws if it is unreadable. */
async function keptPage() {
  const release = await caches.match(`${FILES}release.json`);
  if (!release) return undefined;
  const { html, policy } = await release.json();
  const headers = {
    "Content-Type": "text/html; charset=utf-8",
    "Content-Security-Policy": policy,
    "Referrer-Policy": "no-referrer",
  };
  return new Response(html.replace('<base href="./">', `<base href="${HOME}">`), { headers });
}

/** Deletes the copy if the node's page has another script. The script contains the version. */
async function discardIfOutdated(response) {
  if (!response.ok) return;
  const scriptOf = async (page) => (await page.text()).match(/<script>(.*?)<\/script>/s)?.[1];
  const current = await scriptOf(response.clone());
  const kept = await keptPage();
  if (!current || !kept || current === (await scriptOf(kept))) return;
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
worker.addEventListener("activate", (event) => {
  // Without routes, a navigation that this worker ignores would be sent twice, such as the return from a login.
  if (globalThis.InstallEvent?.prototype.addRoutes) event.waitUntil(worker.registration.navigationPreload.enable());
});
worker.addEventListener("fetch", respond);
