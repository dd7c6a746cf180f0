// New recovery codes, which the server shows only once, and the reminder to save those of a new account.
import { useEffect, useState } from "preact/hooks";

import { html } from "./html.js";
import { Icon } from "./icon.js";
import { showNotice } from "./notice.js";
import { copy } from "./share.js";
import { accountStore, onChanges } from "../lib/changes.js";
import { home } from "../lib/server.js";
import { persistentStore, useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";

/** After this time, whoever has the device needs the password to get codes. */
const POSTPONED_MS = 600_000;

/** Whether the account was created in this browser, and has saved no codes here since. */
export const hasUnsavedCodes = persistentStore("unsavedCodes", null);
/** The codes of the sign-up, or `null`. They suffice to take over the account, so they are kept only in memory. */
const postponed = accountStore(null);

/** Lets a new member continue, and save `codes` later. */
export function postponeCodes(codes) {
  hasUnsavedCodes.value = true;
  postponed.value = codes.length > 0 ? { codes, until: Date.now() + POSTPONED_MS } : null;
  showNotice(t("codesLater"));
}

/** Returns the codes of the sign-up while they may be shown, and otherwise `null`. */
export function postponedCodes() {
  return hasUnsavedCodes.value && Date.now() < postponed.value?.until ? postponed.value.codes : null;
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
  // Newer codes replace those of the sign-up.
  useEffect(() => {
    if (codes !== postponed.value?.codes) postponed.value = null;
  }, [codes]);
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

onChanges(["left"], () => {
  hasUnsavedCodes.value = null;
});
