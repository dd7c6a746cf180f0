// Shows the entries of the outbox: their state, and what the user can do about a failure.
import { useLayoutEffect } from "preact/hooks";

import { html } from "./html.js";
import { Icon } from "./icon.js";
import { showNotice } from "./notice.js";
import { copy } from "./share.js";
import { discard, explainRejection, lastFailed, outbox, retry } from "../lib/outbox.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";

/** The paths whose entries are on the screen. */
const shown = new Set();

/** Returns the entries for `path`, which the component must show. Without a path, returns all. */
export function useOutbox(path) {
  useLayoutEffect(() => {
    shown.add(path);
    return () => shown.delete(path);
  }, [path]);
  return useStore(outbox).filter((entry) => !path || entry.path === path);
}

/**
 * The text below an entry. One that is pending has no buttons, unless it is delayed and `canCancel` is set.
 * @param {{ entry: OutboxEntry, canCancel?: boolean }} props
 */
export function SendStatus({ entry, canCancel }) {
  const remove = html`<button onClick=${() => deleteUnsent(entry)}>${t("delete")}</button>`;
  if (entry.state === "pending") {
    const delay = delayOf(entry);
    return html`<small class="send-status"><${Icon} name="clock" />${t(`outbox.${delay ?? "sending"}`)}${delay && canCancel && remove}</small>`;
  }
  const isRejected = entry.state === "rejected";
  return html`
    <small class="send-status is-failed">
      <span role="alert">${isRejected ? t("outbox.rejected", { reason: explainRejection(entry) }) : t("outbox.unconfirmed")}</span>
      <button onClick=${() => retry(entry)}>${t(isRejected ? "outbox.retry" : "outbox.resend")}</button>
      <button onClick=${() => copyText(entry.text)}>${t("copy")}</button>
      ${remove}
    </small>
  `;
}

export function deleteUnsent(entry) {
  discard(entry);
  if (entry.state === "pending" && entry.attemptedAt) showNotice(t("outbox.mayArrive"));
}

export async function copyText(text) {
  showNotice(t((await copy(text)) ? "codesCopied" : "notCopied"));
}

/** An entry waits for whatever the first one of its path waits for. */
export function delayOf({ path }) {
  const first = outbox.value.find((entry) => entry.path === path && entry.state !== "rejected");
  return first?.state === "unconfirmed" ? "held" : first?.waitsFor;
}

function report(entry) {
  if (entry && !shown.has(entry.path) && !shown.has(undefined)) showNotice(t("outbox.failed"));
}

lastFailed.subscribe(report);
// An attempt of an earlier visit may have expired before this module was loaded.
report(lastFailed.value);
