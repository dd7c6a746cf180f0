// Tells the user that their account is suspended.
import { useEffect } from "preact/hooks";

import { me } from "../lib/me.js";
import { notices, refreshNotices } from "../lib/notices.js";
import { route } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { showDialog } from "../ui/later.js";

/** Reports that the account is suspended. Renders nothing if it is not. */
export function Suspension({ hasLink = true }) {
  const isSuspended = useStore(me)?.suspended;
  const until = useStore(notices).decisions.find(({ kind }) => kind === "suspend")?.expires_at;
  useEffect(() => {
    if (isSuspended) refreshNotices();
  }, [isSuspended]);
  return (
    isSuspended &&
    html`
    <div class="warning" role="status">
      <${Icon} name="warning" />
      <p>
        <b>${until ? t("suspendedUntil", { time: moment(until) }) : t("suspended")}</b>
        ${t("suspendedHint")}
        ${hasLink && html`<a href="#/settings/status">${t("seeWhy")}</a>`}
      </p>
    </div>
  `
  );
}

/** Tells the user about a suspension once, wherever they are in the app. */
let wasSuspended = false;
function tellOnce(loaded) {
  const isNews = loaded?.suspended && !wasSuspended;
  wasSuspended = Boolean(loaded?.suspended);
  if (!isNews || route.value[0] === "settings") return;
  showDialog("pages/standing#SuspensionDialog");
}
me.subscribe(tellOnce);
tellOnce(me.value);
