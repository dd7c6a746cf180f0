// The site's name, texts, limits and features: the response of /v1/site.
import { request } from "./server.js";
import { Store, persistentStore } from "./store.js";

const RELOAD_MS = 10_000;

/** @type {Store<Schemas["Site"]>} `null` until it is loaded. */
export const site = new Store(null);
/** Kept, so that the menu has it before the site is loaded. */
export const siteName = persistentStore("siteName", "yin");

/** Reloads the site. After a failure, the previous response stays. */
export async function loadSite() {
  site.value = await request("GET", "v1/site").catch(() => site.value);
  if (site.value) siteName.value = site.value.name;
}

/** Retries until the site is loaded. */
async function load() {
  await loadSite();
  if (!site.value) setTimeout(load, RELOAD_MS);
}

load();
