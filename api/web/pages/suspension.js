// Tells the user that their account is suspended, that it was recovered, or that a moderator has reset its name.
import { useEffect } from "preact/hooks";

import { exclusion } from "../lib/access.js";
import { me } from "../lib/me.js";
import { notices, refreshNotices } from "../lib/notices.js";
import { route } from "../lib/route.js";
import { persistentStore, useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { showDialog } from "../ui/later.js";

/** The time of the latest recovery whose summary the user has closed. */
export const seenRecovery = persistentStore("seenRecovery", null);

/** Reports that the account is suspended or its name was reset, and that it was recovered. Renders nothing otherwise. */
export function Suspension({ hasLink = true }) {
  const own = useStore(me);
  const seen = useStore(seenRecovery);
  const isRecovered = own?.recovery && own.recovery.recovered_at !== seen;
  return html`
    ${own?.suspended && html`<${Suspended} hasLink=${hasLink} />`}
    ${isRecovered && html`<${Recovery} isByStaff=${own.recovery.by_staff} />`}
    ${own?.name_reset && !own.suspended && !isRecovered && html`<${NameReset} name=${own.name} />`}
  `;
}

function Suspended({ hasLink }) {
  const until = useStore(notices).decisions.find(({ kind, in_force }) => kind === "suspend" && in_force)?.expires_at;
  useEffect(() => {
    refreshNotices();
  }, []);
  return html`
    <div class="warning" role="status">
      <${Icon} name="warning" />
      <p>
        <b>${until ? t("suspendedUntil", { time: moment(until) }) : t("suspended")}</b>
        ${t("suspendedHint")}
        ${hasLink && html`<a href="#/settings/status">${t("seeWhy")}</a>`}
      </p>
    </div>
  `;
}

function Recovery({ isByStaff }) {
  return html`
    <div class="warning" role="status">
      <${Icon} name="shield" />
      <p>
        ${t(isByStaff ? "recovered.staffBanner" : "recovered.banner")}
        <a href="#/settings/recovered">${t(isByStaff ? "recovered.setUp" : "recovered.open")}</a>
      </p>
    </div>
  `;
}

function NameReset({ name }) {
  return html`
    <div class="warning" role="status">
      <${Icon} name="warning" />
      <p>${t("rename.wasReset", { name })}<a href="#/settings/profile">${t("rename.choose")}</a></p>
    </div>
  `;
}

/** Tells the user about a suspension once, wherever they are in the app. */
let wasSuspended = false;
function tellOnce(loaded) {
  const isNews = loaded?.suspended && !wasSuspended;
  wasSuspended = Boolean(loaded?.suspended);
  if (!isNews || exclusion.value || route.value[0] === "settings") return;
  showDialog("pages/standing#SuspensionDialog");
}
me.subscribe(tellOnce);
tellOnce(me.value);
