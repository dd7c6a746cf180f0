// The site's name, look, texts, limits and features: the response of /v1/site.
import { isMembersOnly } from "./access.js";
import { logicalTime } from "./changes.js";
import { request } from "./server.js";
import { Store, useStore } from "./store.js";

const RELOAD_MS = 10_000;
/** The relative luminances between which WCAG's contrast of 4.5 holds on the light and dark backgrounds. */
const DARK_ENOUGH = 0.15;
const LIGHT_ENOUGH = 0.3;

/** @type {Store<Schemas["Site"]>} `null` until it is loaded. */
export const site = new Store(null);
/** The page has these two and the colour, so that the menu has them before the site is loaded. */
export const siteName = new Store("");
export const siteIcon = new Store(null);
/** The logical time of the request for `site`. */
let knownAt = 0;

/** Returns whether the site is known to have this feature. */
export function hasFeature(name) {
  return Boolean(site.value?.features.includes(name));
}

/** Like `hasFeature`, but draws the component again when the site changes. */
export function useFeature(name) {
  useStore(site);
  return hasFeature(name);
}

/** Reloads the site. After a failure, the previous response stays. `isFresh`: it has every committed change. */
export async function loadSite({ isFresh = false } = {}) {
  const time = logicalTime();
  const loaded = await request("GET", "v1/site", { isFresh }).catch(() => null);
  if (!loaded || time < knownAt) return;
  knownAt = time;
  isMembersOnly.value = loaded.access === "members";
  site.value = loaded;
  present(loaded);
}

function present({ name, icon_url = null, color = null }) {
  siteName.value = name;
  // Relative, because the page's policy may not allow the site's public address.
  siteIcon.value = icon_url?.replace(/^.*(?=static\/)/, "");
  const { style } = document.documentElement;
  style.setProperty("--site-dark", color && blended(color, 0, (it) => it <= DARK_ENOUGH));
  style.setProperty("--site-light", color && blended(color, 255, (it) => it >= LIGHT_ENOUGH));
}

/** Blends `color` with the grey level `goal` until its luminance `isLegible`. */
function blended(color, goal, isLegible) {
  const linear = (value) => (value <= 10 ? value / 3295 : ((value / 255 + 0.055) / 1.055) ** 2.4);
  let rgb = color.match(/\w\w/g).map((digits) => parseInt(digits, 16));
  while (!isLegible(0.2126 * linear(rgb[0]) + 0.7152 * linear(rgb[1]) + 0.0722 * linear(rgb[2]))) {
    rgb = rgb.map((value) => value + (goal - value) * 0.03);
  }
  return `rgb(${rgb.map(Math.round)})`;
}

/** Retries until the site is loaded. */
async function load(tries = 100) {
  await loadSite();
  if (!site.value && tries > 1) setTimeout(load, RELOAD_MS, tries - 1);
}

present(JSON.parse(document.querySelector("meta[name=yin-site]").getAttribute("content")));
load();
addEventListener("online", () => site.value ?? loadSite());
