// The site's limits and features: the response of /v1/site.
import { request } from "./server.js";
import { Store, useStore } from "./store.js";

/** Every site has these features, except during a rolling upgrade. */
const FEATURES = ["accounts", "conversations", "replies", "video_editing"];
const RELOAD_MS = 10_000;

/** `null` until it is loaded. */
export const site = new Store(null);

/** Returns whether a feature is known to be unavailable until the upgrade ends. */
export function useIsMissing(feature) {
  const features = useStore(site)?.features;
  return Boolean(feature && features) && !features.includes(feature);
}

/** Repeats until all features are there. Meanwhile the server rejects whatever the app fails to disable. */
async function load() {
  site.value = await request("GET", "v1/site").catch(() => site.value);
  if (!FEATURES.every((feature) => site.value?.features.includes(feature))) setTimeout(load, RELOAD_MS);
}

load();
