// The entrances to the moderation console and the admin area. Only staff load the code behind them.
import { useEffect } from "preact/hooks";

import { account } from "../lib/account.js";
import { useMe } from "../lib/me.js";
import { isCutOff } from "../lib/outage.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Invitation } from "../ui/invitation.js";
import { Later } from "../ui/later.js";
import { Empty, ListEnd } from "../ui/lists.js";

export function Moderation({ id = "reports", tab }) {
  if (!useStore(account)) return html`<${Invitation} icon="shield" text=${t("logInToModerate")} />`;
  return html`
    <${Restricted} page="moderation/console#Console" roles=${["moderator", "admin"]} refusal="moderatorsOnly"
      id=${id} tab=${tab} />
  `;
}

export function Admin({ id, tab }) {
  if (!useStore(account)) return html`<${Invitation} icon="shield" text=${t("logInToAdminister")} />`;
  return html`
    <${Restricted} page="admin/overview#Area" outage="admin/cluster#Outage" roles=${["admin"]} refusal="adminsOnly"
      id=${id} tab=${tab} />
  `;
}

/** `outage` is the page for a cluster without a quorum, in which the account cannot be loaded. */
function Restricted({ roles, refusal, outage, ...page }) {
  const { me, failure, reload } = useMe();
  const lacksQuorum = useStore(isCutOff);
  useEffect(() => {
    if (failure && !lacksQuorum) reload();
  }, [lacksQuorum]);
  if (!me && lacksQuorum && outage) return html`<${Later} page=${outage} />`;
  if (!me && lacksQuorum)
    return html`<div class="page"><${Empty} icon="warning" title=${t("cluster.unknown")} hint=${t("cluster.noQuorum")} /></div>`;
  if (!me) return html`<div class="page"><${ListEnd} failure=${failure} more=${reload} /></div>`;
  if (!roles.includes(me.role)) return html`<div class="page"><${Empty} icon="lock" title=${t(refusal)} /></div>`;
  return me.needs_second_factor ? html`<${SecondFactorNeeded} />` : html`<${Later} ...${page} me=${me} />`;
}

/** What staff see in place of their tools, if the site requires a second factor. */
function SecondFactorNeeded() {
  return html`
    <div class="page">
      <${Empty} icon="shield" title=${t("secondStep")} hint=${t("error2041")}>
        <a class="button main" href="#/settings/login">${t("step.factor")}</a>
      <//>
    </div>
  `;
}
