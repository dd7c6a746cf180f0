// Finds out whether an admin must say who can watch. The cluster knows whether anybody has, so the question survives a
// lost response, a reload and a change of the device.
import { isAccessUndecided, isMembersOnly } from "./access.js";
import { account, call, inOrder, read } from "./account.js";
import { newKey } from "./keys.js";
import { loadMe, me } from "./me.js";
import { hasFeature, loadSite, site } from "./site.js";
import { keep, readStored } from "./store.js";

export const ACCESS = "site.access";
/** The stored value is "new" after a sign-up with the first admin's link, and "settled" once there is nothing to ask. */
const STATE = "accessQuestion";

/** Returns the setting that says who can watch, unless the node's release lacks it. */
export async function readAccess() {
  const { items } = await call("GET", "admin/settings", { isFresh: true });
  return items.find(({ name }) => name === ACCESS);
}

/**
 * Returns whether the site is public only because nobody has decided.
 * @param {Schemas["Setting"] | undefined} setting
 */
export function isUndecided(setting) {
  return setting?.revision === 0 && setting.value === "public";
}

/** Sets `isAccessUndecided`. Never fails: the next load of the profile or the site tries again. */
export function checkAccess() {
  return inOrder(ACCESS, async () => {
    const { role, suspended, needs_second_factor } = me.value ?? {};
    const canDecide = role === "admin" && !suspended && !needs_second_factor && hasFeature("members_only");
    if (!canDecide || isMembersOnly.value || readStored(STATE) === "settled") isAccessUndecided.value = false;
    else if (isUndecided(await readAccess()) && (await isNewSite())) isAccessUndecided.value = true;
    else settle();
  }).catch(console.warn);
}

/** Like `checkAccess`, after a sign-up with the link that `yin up` prints. */
export async function welcomeAdmin() {
  if (account.value) keep(STATE, "new");
  await Promise.all([site.value ?? loadSite(), loadMe().catch(console.warn)]);
  await checkAccess();
}

/**
 * Stores the answer. "public" does not replace what somebody else has decided meanwhile.
 * @param {string} value
 */
export function decideAccess(value) {
  return inOrder(ACCESS, async () => {
    try {
      const revision = value === "public" ? 0 : undefined;
      await call("PUT", `admin/settings/${ACCESS}`, { body: { value, revision }, key: newKey() });
    } finally {
      await loadSite({ isFresh: true });
    }
    settle();
  });
}

async function isNewSite() {
  if (readStored(STATE) === "new") return true;
  const { users, videos } = await read("moderation/stats");
  return users === 1 && videos === 0;
}

function settle() {
  keep(STATE, "settled");
  isAccessUndecided.value = false;
}
