// The site's name, texts, limits and features: the response of /v1/site.
import { request } from "./server.js";
import { Store, keptStore, useStore } from "./store.js";

/** Every site has these features, except during a rolling upgrade. */
const FEATURES = [
  "accounts", "conversations", "deletion", "discovery", "moderation", "notifications", "privacy", "replies", "search",
  "video_editing",
];
const RELOAD_MS = 10_000;

/** `null` until it is loaded. */
export const site = new Store(null);
/** Kept, so that the menu has it before the site is loaded. */
export const siteName = keptStore("siteName", "yin");

/** Returns whether a feature is known to be unavailable until the upgrade ends. */
export function useIsMissing(feature) {
  const features = useStore(site)?.features;
  return Boolean(feature && features) && !features.includes(feature);
}

/** Returns whether a feature is known to be available. */
export function has(feature) {
  return Boolean(site.value?.features.includes(feature));
}

/** Reloads the site. After a failure, the previous response stays. */
export async function loadSite() {
  site.value = await request("GET", "v1/site").catch(() => site.value);
  if (site.value) siteName.value = site.value.name;
}

/** Repeats until all features are there. Meanwhile the server rejects whatever the app fails to disable. */
async function load() {
  await loadSite();
  if (!FEATURES.every(has)) setTimeout(load, RELOAD_MS);
}

load();
