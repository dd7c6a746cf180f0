// Draws the nodes by zone, and follows their failures.
import { useEffect, useState } from "preact/hooks";

import { adviceFor, stateOf } from "./advice.js";
import { isCutOff } from "../lib/outage.js";
import { loadSite } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { short, t, term } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { ListEnd, useResource } from "../ui/lists.js";
import { Subpage } from "../ui/subpage.js";

/** A failure is not in the log, so there is no event for it. */
const POLL_MS = 2_000;
/** After this time without a response, the last one is no longer shown. An election is shorter. */
const OUTDATED_MS = 6_000;

/** Returns the nodes as a resource, which is reloaded while the page is visible, and whether it `isOutdated`. */
export function useNodes() {
  const nodes = useResource("admin/nodes");
  const [isLate, setLate] = useState(false);
  useEffect(() => {
    let deadline = null;
    const poll = async () => {
      if (document.hidden || deadline) return;
      deadline = setTimeout(() => setLate(true), OUTDATED_MS - POLL_MS);
      await nodes.refresh();
      clearTimeout(deadline);
      deadline = null;
      setLate(false);
    };
    const timer = setInterval(poll, POLL_MS);
    return () => clearInterval(timer);
  }, [nodes.refresh]);
  const isOutdated = isLate || Boolean(nodes.failure);
  // After a long time without a quorum, only a guest's request finds a running node, whose response shows that it is cut off.
  useEffect(() => {
    if (isOutdated) loadSite();
  }, [isOutdated]);
  return { ...nodes, isOutdated };
}

export function Cluster({ nodes }) {
  const lacksQuorum = useStore(isCutOff);
  if (!nodes.value && !lacksQuorum) return html`<${ListEnd} ...${nodes} />`;
  const items = nodes.value?.items ?? [];
  const isKnown = items.length > 0 && !nodes.isOutdated;
  const zones = [...new Set(items.map((it) => it.zone))].sort();
  const hasQuorum = !lacksQuorum && adviceFor(items).text !== "cluster.noQuorum";
  const drawNode = (it) =>
    html`<${Server} key=${it.id} node=${it} state=${isKnown ? stateOf(it, hasQuorum) : "unknown"} />`;
  const drawZone = (zone) => html`
    <div class="zone" key=${zone}>
      ${zones.some(Boolean) && html`<h3><${Icon} name="globe" />${zone || t("cluster.noZone")}</h3>`}
      <ul>
        ${items.filter((it) => it.zone === zone).map(drawNode)}
      </ul>
    </div>
  `;
  const summary = isKnown
    ? summaryOf(items, lacksQuorum)
    : { title: t("cluster.unknown"), hint: t(lacksQuorum ? "cluster.noQuorum" : "cluster.noResponse"), isWell: false };
  return html`
    <div class="cluster">
      <div class=${summary.isWell ? "healthy" : "warning"} role="status">
        <${Icon} name=${summary.isWell ? "check" : "warning"} /><p><b>${summary.title}</b> ${summary.hint}</p>
      </div>
      <div class="zones">${zones.map(drawZone)}</div>
      ${items.length > 1 && html`<small>${t("cluster.roles")}</small>`}
    </div>
  `;
}

/** The picture alone, for an admin whose account cannot be loaded, because there is no quorum. */
export function Outage() {
  const nodes = useNodes();
  return html`
    <${Subpage} title=${t("administration")} parent="/moderation/manage">
      <div class="admin"><h2>${t("cluster")}</h2><${Cluster} nodes=${nodes} /></div>
    <//>
  `;
}

function summaryOf(nodes, lacksQuorum) {
  const down = nodes.filter((it) => !it.is_alive).length;
  const { text, count } = adviceFor(nodes);
  const total = nodes.length;
  // A node may not have noticed yet which of the others are down.
  if (lacksQuorum && !down) return { title: t("cluster.unknown"), hint: t("cluster.noQuorum"), isWell: false };
  const title = down ? t("cluster.down", { count: down, total }) : t("cluster.working", { count: total });
  return { title, hint: t(text, { count }), isWell: down === 0 };
}

/** In the `state` "unknown", the node's data is old, and only its name is shown. */
function Server({ node, state }) {
  const isKnown = state !== "unknown";
  return html`
    <li class="server is-${state}">
      <${Icon} name=${state === "down" ? "warning" : "server"} />
      <p>
        <span>
          <b>${t("cluster.node", { id: node.id })}</b>${" "}
          ${isKnown && html`<span class="tag is-${node.role}">${term("nodeRole", node.role)}</span>`}
        </span>
        <small>${t(`nodeState.${state}`, { lag: short(node.lag ?? 0) })}</small>
        ${isKnown && node.is_current && html`<small class="serving">${t("cluster.serving")}</small>`}
      </p>
    </li>
  `;
}
