// Polls the state of the cluster every 5 s while the page is visible, and renders it.
import { render } from "./preact.mjs";

import { Backups, Problems, Settings, Traces } from "./details.js";
import { Nodes, Requests, Traffic, Warnings } from "./nodes.js";
import { ago, html, setClock } from "./parts.js";

const EVERY_MS = 5_000;
/** While a peer is down, the node may take several seconds to respond. */
const TIMEOUT_MS = 15_000;

/** The latest response, its ETag, and when it arrived. */
let overview = null;
let tag = null;
let receivedAt = 0;
/** Why there is no newer one. */
let problem = null;

async function poll() {
  // Not `fetch("overview")`: that fails if the address of the page has a password in it.
  const url = `${location.origin}${location.pathname}overview`;
  const headers = tag ? { "If-None-Match": tag } : {};
  const response = await fetch(url, { headers, cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS) });
  setClock(response.headers.get("Date"));
  if (response.status === 304) return;
  const body = await response.json();
  if (!response.ok) throw new Error(body.error);
  // The node was upgraded, and has another page.
  if (overview && overview.files !== body.files) location.reload();
  overview = body;
  tag = response.headers.get("ETag");
}

async function update() {
  try {
    await poll();
    receivedAt = Date.now();
    problem = null;
  } catch (error) {
    // Show the node's own error messages, but not the browser's network errors.
    const isOfNode = error.constructor === Error;
    problem = isOfNode ? error.message : "this node is not responding. The other nodes serve the same page.";
  }
  document.title = title();
  render(html`<${Page} />`, document.getElementById("app"));
}

/** Summarises the state, for a tab in the background. */
function title() {
  if (problem) return "(!) yin: no response";
  const warnings = overview.warnings.length;
  return warnings > 0 ? `(${warnings}) yin: needs attention` : "yin: cluster overview";
}

function Page() {
  const notice = problem && html`
    <p class="notice" role="alert">
      ${overview && html`<b>Last updated ${ago(receivedAt)}: </b>`}${problem}
    </p>
  `;
  if (!overview) return html`<main class="empty"><h1>yin</h1>${notice}</main>`;
  return html`
    <header>
      <h1>yin</h1>
      <p>as node ${overview.node} sees it, ${problem ? ago(receivedAt) : "now"}</p>
    </header>
    <main>
      ${notice}
      ${!(problem && overview.warnings.length === 0) && html`<${Warnings} of=${overview} />`}
      <${Nodes} of=${overview} />
      <div class="column">
        <${Requests} of=${overview} />
        <${Traffic} of=${overview.details.traffic} />
        <${Backups} of=${overview.backups} />
      </div>
      <div class="column">
        <${Traces} of=${overview.details.traces} />
        <${Problems} of=${overview.problems} />
        <${Settings} settings=${overview.details.settings} history=${overview.details.history} />
      </div>
    </main>
    <footer>
      <p>
        Run the commands on any node's machine, as the node's user. On node ${overview.node},
        first run <code>export YIN_DATA=${overview.data}</code>
      </p>
      <p>Cluster ${overview.cluster_id}</p>
    </footer>
  `;
}

/** Waits until the next poll is due. A hidden page does not poll. */
function pause() {
  return new Promise((resolve) => {
    const timer = setTimeout(() => { if (!document.hidden) done(); }, EVERY_MS);
    const done = () => {
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", look);
      resolve();
    };
    const look = () => { if (!document.hidden) done(); };
    document.addEventListener("visibilitychange", look);
  });
}

while (true) {
  await update();
  await pause();
}
