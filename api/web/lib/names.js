// User names that others can mention, and the display name of a new account.
import { call } from "./account.js";
import { newKey } from "./keys.js";
import { tokensOf } from "./links.js";
import { cacheMe } from "./me.js";
import { explain, t } from "./texts.js";
import { showNotice } from "../ui/notice.js";

/**
 * Returns whether `word` is one whole mention or hashtag. "@Ben Carter" would mention someone else.
 * @param {string} word
 * @returns {boolean}
 */
export function isOneWord(word) {
  return tokensOf(word)[0]?.text === word && !/[.-]$/.test(word);
}

/**
 * Returns `typed` if it can be mentioned, or else a similar name that can. That is empty if nothing of it is usable.
 * @param {string} typed
 * @returns {string}
 */
export function mentionableName(typed) {
  if (isOneWord(`@${typed}`)) return typed;
  const words = typed.replace(/['’]|\ufe0f/g, "").match(/[\p{L}\p{N}_][\p{L}\p{N}\p{M}_.-]*/gu) ?? [];
  return words.map((word) => word.replace(/[.-]+$/, "")).join("_");
}

/**
 * Sets the display name of the account that was just created, if there is one. A failure becomes a notice.
 * @param {string | undefined} display_name
 */
export async function keepDisplayName(display_name) {
  if (!display_name) return;
  try {
    cacheMe(await call("PATCH", "me", { body: { display_name }, key: newKey() }));
  } catch (failure) {
    showNotice(t("displayNameNotSaved", { reason: explain(failure) }));
  }
}
