// Tells the user the limits, and that a quota is exhausted, before they record or choose a video.
import { useEffect } from "preact/hooks";

import { loadSite, site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { sizeOf, t } from "../lib/texts.js";
import { clock, moment } from "../lib/times.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { useResource } from "../ui/lists.js";

/** About a minute of a recording. Storage is almost never used to the last byte. */
const LOW_BYTES = 25_000_000;

export function QuotaWarning() {
  const usage = useResource("me/usage", { staleAfter: ["POST videos", "DELETE videos/*", "abandoned"] }).value;
  const quotas = useStore(site)?.quotas;
  useEffect(() => {
    loadSite();
  }, []);
  const text = usage && quotas && describe(usage, quotas);
  if (!text) return null;
  return html`
    <div class="warning" role="status"><${Icon} name="warning" /><p><b>${text}</b>${t("draft.postLater")}</p></div>
  `;
}

export function Limits() {
  const limits = useStore(site);
  if (!limits) return null;
  const size = sizeOf(limits.max_upload_bytes);
  const time = limits.max_duration_ms && clock(limits.max_duration_ms);
  return html`<small class="limits">${t(time ? "upload.limits" : "upload.sizeLimit", { size, time })}</small>`;
}

function describe(usage, quotas) {
  const untilTomorrow = (text) => t("tryAgainAt", { text, time: moment(new Date().setUTCHours(24, 0, 0, 0)) });
  const isExhausted = (name) => usage[name] >= quotas[name];
  if (isExhausted("stored_bytes")) return t("exceeded.storage");
  if (isExhausted("uploads_per_day")) return untilTomorrow(t("exceeded.uploads"));
  if (usage.new_account_until && isExhausted("new_account_actions_per_day")) return t("error3063");
  const left = quotas.stored_bytes - usage.stored_bytes;
  return left < LOW_BYTES && t("storageLeft", { size: sizeOf(left) });
}
