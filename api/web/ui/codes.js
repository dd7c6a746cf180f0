// New recovery codes, which the server shows only once, and the reminder to save them.
import { useLayoutEffect, useState } from "preact/hooks";

import { html } from "./html.js";
import { Icon } from "./icon.js";
import { closeModal } from "./modal.js";
import { showNotice } from "./notice.js";
import { copy } from "./share.js";
import { account } from "../lib/account.js";
import { accountStore, onChanges } from "../lib/changes.js";
import { holdReload } from "../lib/holds.js";
import { home } from "../lib/server.js";
import { persistentStore, useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";

/** After this time, whoever has the device needs the password to get codes. */
const POSTPONED_MS = 600_000;

/** Whether the account has got codes in this browser, and has not saved them. */
export const hasUnsavedCodes = persistentStore("unsavedCodes", null);
/** The codes that are not saved yet, or `null`. They suffice to take over the account, so they are kept only in memory. */
const postponed = accountStore(null);

/** Lets a new member continue, and save `codes` later. */
export function postponeCodes(codes) {
  remember(account.value?.name, codes);
  showNotice(t("codesLater"));
}

/** Closes a dialog with `Codes` that the user has not saved, and says where they are. */
export function closeUnsaved() {
  closeModal();
  showNotice(t("codesKept"));
}

/**
 * @param {string} name
 * @param {string[]} codes
 */
function remember(name, codes) {
  hasUnsavedCodes.value = true;
  postponed.value = codes.length > 0 ? { name, codes, until: Date.now() + POSTPONED_MS } : null;
}

/** Returns the unsaved codes while they may be shown, and otherwise `null`. */
export function postponedCodes() {
  const { name, codes, until } = postponed.value ?? {};
  // Securing an account logs it out, so another one may have logged in since.
  return hasUnsavedCodes.value && name === account.value?.name && Date.now() < until ? codes : null;
}

export function CodesReminder() {
  if (!useStore(hasUnsavedCodes)) return null;
  return html`
    <a class="note reminder" href="#/settings/recovery-codes">
      <${Icon} name="key" /><span><b>${t("saveCodes")}</b> ${t("codesReminder")}</span><${Icon} name="forward" />
    </a>
  `;
}

/** `name` is the account's. */
export function Codes({ name, codes, onDone }) {
  const [copyText, setCopyText] = useState("copy");
  // The earlier codes have ended, so these must outlast the dialog or the page.
  useLayoutEffect(() => {
    if (codes !== postponed.value?.codes) remember(name, codes);
  }, [codes]);
  useLayoutEffect(() => {
    const ignoreEscape = (event) => event.key === "Escape" && event.preventDefault();
    addEventListener("keydown", ignoreEscape);
    return () => removeEventListener("keydown", ignoreEscape);
  }, []);
  const done = () => {
    hasUnsavedCodes.value = null;
    postponed.value = null;
    onDone();
  };
  const text = `${t("codesFile", { name, url: `${home}#/reset-password` })}\n\n${codes.join("\n")}\n`;
  return html`
    <p class="hint">${t("codesHint")}</p>
    <ul class="codes">${codes.map((code) => html`<li><code>${code}</code></li>`)}</ul>
    <div class="buttons halves">
      <button class="button" aria-live="polite" autofocus
        onClick=${async () => setCopyText((await copy(text)) ? "codesCopied" : "notCopied")}>
        <${Icon} name=${copyText === "codesCopied" ? "check" : "copy"} />${t(copyText)}
      </button>
      <a class="button" download="yin-recovery-codes.txt"
        href="data:text/plain;charset=utf-8,${encodeURIComponent(text)}"><${Icon} name="download" />${t("saveFile")}</a>
    </div>
    <button class="button main" onClick=${done}>${t("codesSaved")}</button>
  `;
}

holdReload(() => postponedCodes() !== null);
onChanges(["left"], () => {
  hasUnsavedCodes.value = null;
});
