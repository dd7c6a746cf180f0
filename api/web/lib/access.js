// Who can watch. On a members-only site, guests and suspended accounts get a page of their own instead of the app.
import { accountStore } from "./changes.js";
import { Store } from "./store.js";

/** @type {Store<boolean>} The page says it, so that no request has to fail first. lib/site.js keeps it current. */
export const isMembersOnly = new Store(
  document.querySelector("meta[name=yin-access]")?.getAttribute("content") === "members",
);
/** @type {Store<boolean>} Whether the account is known to be suspended. */
export const isSuspended = accountStore(false);
/** @type {Store<"guest" | "suspended" | null>} Why this browser may see no content. lib/account.js sets it. */
export const exclusion = new Store(null);
/** @type {Store<boolean>} Whether this admin of a new site must say who can watch: see lib/new_site.js. */
export const isAccessUndecided = accountStore(false);
