// Asks the node for the state of the cluster every 5 s while the page is on the screen, and shows it.
import { render } from "./preact.mjs";

import { Backups, Problems, Settings, Traces } from "./details.js";
import { Nodes, Requests, Traffic, Warnings } from "./nodes.js";
import { ago, html, setClock } from "./parts.js";

const EVERY_MS = 5_000;
/** A node with a dead neighbour may take some seconds to answer. */
const PATIENCE_MS = 15_000;

/** The latest answer of the node, its tag, and when it came. */
let overview = null;
let tag = null;
let answered = 0;
/** Why there is no newer one. */
let problem = null;

async function ask() {
  // Not `fetch("overview")`: that fails if the address of the page has a password in it.
  const url = `${location.origin}${location.pathname}overview`;
  const headers = tag ? { "If-None-Match": tag } : {};
  const response = await fetch(url, { headers, cache: "no-store", signal: AbortSignal.timeout(PATIENCE_MS) });
  setClock(response.headers.get("Date"));
  if (response.status === 304) return;
  const answer = await response.json();
  if (!response.ok) throw new Error(answer.error);
  // The node was upgraded, and has another page.
  if (overview && overview.files !== answer.files) location.reload();
  overview = answer;
  tag = response.headers.get("ETag");
}

async function update() {
  try {
    await ask();
    answered = Date.now();
    problem = null;
  } catch (error) {
    // Only the node's own words are for people, not those of a lost connection.
    const isOfNode = error.constructor === Error;
    problem = isOfNode ? error.message : "this node does not answer. Other nodes have this page, too.";
  }
  document.title = title();
  render(html`<${Page} />`, document.getElementById("app"));
}

/** Tells what matters while the page is in the background. */
function title() {
  if (problem) return "(!) yin: no answer";
  const warnings = overview.warnings.length;
  return warnings > 0 ? `(${warnings}) yin: needs attention` : "yin: the cluster";
}

function Page() {
  const notice = problem && html`
    <p class="notice" role="alert">
      ${overview && html`<b>This is from ${ago(answered)}: </b>`}${problem}
    </p>
  `;
  if (!overview) return html`<main class="empty"><h1>yin</h1>${notice}</main>`;
  return html`
    <header>
      <h1>yin</h1>
      <p>as node ${overview.node} sees it, ${problem ? ago(answered) : "now"}</p>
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
        Run the commands on the machine of any node, as its user. On that of node ${overview.node},
        first run <code>export YIN_DATA=${overview.data}</code>
      </p>
      <p>Cluster ${overview.cluster_id}</p>
    </footer>
  `;
}

/** Waits until the next question is due. A hidden page asks nothing. */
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
