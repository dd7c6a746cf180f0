// Federation in the admin area: its settings, and the state of deliveries.
import { SiteSettings } from "./settings.js";
import { isMembersOnly } from "../lib/access.js";
import { useFeature } from "../lib/site.js";
import { short, t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, useResource } from "../ui/lists.js";

export function Federation() {
  const status = useResource("admin/federation", { staleAfter: ["PUT admin/settings/*"] });
  const { value, refresh } = status;
  if (isMembersOnly.value) return html`<${Empty} icon="lock" title=${t("fediverse.closedSite")} />`;
  return html`
    <div class="admin">
      <${SiteSettings} group="federation" />
      ${!value && html`<${ListEnd} ...${status} />`}
      ${value && (value.origin || value.mode !== "off") && html`<${Deliveries} status=${value} onRefresh=${refresh} />`}
    </div>
  `;
}

/** @param {{status: Schemas["FederationStatus"], onRefresh: () => void}} props */
function Deliveries({ status, onRefresh }) {
  const { mode, origin, delayed_hosts, delayed_host_count: count } = status;
  const hasReach = useFeature("reach");
  const problem = mode === "off" ? "off" : !origin ? "starting" : !hasReach && "noReach";
  const tile = (name) => html`<li><b>${short(status[`${name}_count`])}</b>${t(`deliveries.${name}`)}</li>`;
  const card = ({ host, error, waiting_since = null }) => html`
    <li class="card" key=${host}>
      <p class="quoted"><b>${host}</b><small>${waiting_since && t("deliveries.since", { time: moment(waiting_since) })}</small></p>
      ${error && html`<blockquote lang="en">${error}</blockquote>`}
    </li>
  `;
  return html`
    <section class="stack deliveries">
      <header><h2>${t("deliveries")}</h2><button class="button small" onClick=${() => onRefresh()}>${t("deliveries.refresh")}</button></header>
      <ul class="tiles">${["member", "host", "pending_deletion"].map(tile)}</ul>
      ${problem && html`<p class="note"><${Icon} name="info" />${t(`deliveries.${problem}`)}</p>`}
      ${!problem && count === 0 && html`<p class="healthy"><${Icon} name="check" />${t("deliveries.current")}</p>`}
      ${!problem && count > 0 && html`<div class="warning"><${Icon} name="clock" /><p>${t("deliveries.delayed", { count })}</p></div>`}
      ${count > 0 && html`<ul class="cards">${delayed_hosts.map(card)}</ul>`}
      ${origin && html`<p class="quoted"><small>${t("deliveries.origin")}</small>${origin}</p>`}
    </section>
  `;
}
