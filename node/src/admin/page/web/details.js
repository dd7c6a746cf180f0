// Slow requests, problems in the logs, settings and backups.
import { Command, Section, agoAtNode, count, counted, html, ms } from "./parts.js";

export function Traces({ of: { failed, slowest } }) {
  const isEmpty = failed.length + slowest.length === 0;
  return html`
    <${Section} id="traces" title="Slowest requests" command="yin trace">
      ${isEmpty && html`<p>No requests in the last ten minutes.</p>`}
      ${failed.length > 0 && html`<h3>Failed</h3><${TraceList} traces=${failed} />`}
      ${slowest.length > 0 && html`
        ${failed.length > 0 && html`<h3>Slowest</h3>`}
        <${TraceList} traces=${slowest} />
      `}
    <//>
  `;
}

function TraceList({ traces }) {
  return html`<ul class="traces">${traces.map((trace) => html`<${Trace} key=${trace.trace_id} trace=${trace} />`)}</ul>`;
}

function Trace({ trace }) {
  const { root, code, status, waited_us } = trace;
  return html`
    <li>
      <details>
        <summary>
          <b>${ms(root.took_us - waited_us)} ms</b> ${root.name}
          <small>node ${root.node}, ${agoAtNode(trace.began_us / 1_000)}${root.is_failed && `, HTTP ${status}, code ${code}`}</small>
        </summary>
        <ol class="spans">${parts(root.children, 0).map((span) => html`<${Span} ...${span} total=${root.took_us} />`)}</ol>
        <p class="note">Request ${trace.request_id}</p>
      </details>
    </li>
  `;
}

/** The spans of a request in the order of `yin trace`, with their depths. */
function parts(spans, depth) {
  return spans.flatMap((span) => [{ span, depth }, ...parts(span.children, depth + 1)]);
}

function Span({ span, depth, total }) {
  const percent = (micros) => `${Math.min(Math.max((100 * micros) / Math.max(total, 1), 0), 100)}%`;
  return html`
    <li>
      <span style=${{ paddingInlineStart: `${depth * 0.75}rem` }}>${span.name}${span.is_failed && html` <b class="is-bad">failed</b>`}</span>
      <small>node ${span.node}, ${ms(span.took_us)} ms</small>
      <span class="time"><span style=${{ marginInlineStart: percent(span.after_us), width: percent(span.took_us) }}></span></span>
    </li>
  `;
}

export function Problems({ of: problems }) {
  return html`
    <${Section} id="problems" title="Problems in the logs" command="yin logs --level warn --since 1d">
      ${problems.length === 0 && html`<p>No errors, warnings or failed requests in the last day.</p>`}
      ${problems.length > 0 && html`
        <table>
          <thead>
            <tr>
              <th scope="col">Problem</th>
              <th scope="col" class="number">Count</th>
              <th scope="col" class="number">Latest</th>
            </tr>
          </thead>
          <tbody>
            ${problems.map(({ level, kind, times, nodes, hour }) => html`
              <tr key=${level + kind}>
                <th scope="row"><span class="level ${level}">${level.toLowerCase()}</span> ${kind} <small>node ${nodes.join(", ")}</small></th>
                <td class="number">${count(times)}</td>
                <td class="number">${lastHour(hour)}</td>
              </tr>
            `)}
          </tbody>
        </table>
      `}
    <//>
  `;
}

/** `2026-12-22T07:00Z` as an hour in the browser's time zone. */
function lastHour(hour) {
  return new Date(hour).toLocaleTimeString("en-GB", { hour: "2-digit", minute: "2-digit" });
}

export function Settings({ settings, history }) {
  if (!settings || !history) return html`<${Section} id="settings" title="Settings"><p>The node cannot read the settings at the moment.</p><//>`;
  const changed = settings.settings.filter((it) => it.cluster_value !== null || Object.keys(it.canaries).length > 0);
  return html`
    <${Section} id="settings" title="Cluster settings" command="yin config list">
      ${changed.length === 0
        ? html`<p>All settings have their default values.</p>`
        : html`<${SettingTable} settings=${changed} />`}
      <details>
        <summary>All ${count(settings.settings.length)} settings</summary>
        <${SettingTable} settings=${settings.settings} />
      </details>
      ${history.length > 0 && html`
        <h3>Latest changes</h3>
        <ul class="history">${history.map((change) => html`<${Change} key=${change.revision} change=${change} />`)}</ul>
        <p>Undo the latest change: <${Command} text="yin config rollback" /></p>
      `}
    <//>
  `;
}

function SettingTable({ settings }) {
  return html`
    <table>
      <thead><tr><th scope="col">Setting</th><th scope="col">Value</th></tr></thead>
      <tbody>
        ${settings.map((setting) => html`
          <tr key=${setting.name}>
            <th scope="row">${setting.name}<small>${setting.purpose}</small></th>
            <td>
              ${setting.value || "–"} ${setting.value && setting.unit}
              ${Object.entries(setting.canaries).map(([node, value]) => html`<small>on node ${node}: ${value}</small>`)}
              ${setting.problem && html`<small class="is-bad">not in use: ${setting.problem}</small>`}
            </td>
          </tr>
        `)}
      </tbody>
    </table>
  `;
}

function Change({ change }) {
  const value = (value) => value ?? "default";
  return html`
    <li>
      <b>${change.name}</b>: ${value(change.old)} → ${value(change.new)}
      <small>${agoAtNode(change.changed_ms)}, by ${change.author}${change.reason && `: ${change.reason}`}</small>
    </li>
  `;
}

export function Backups({ of: { place, every_h, keep, latest, restorable, progress } }) {
  const percent = progress.all_bytes > 0 ? Math.floor((100 * progress.done_bytes) / progress.all_bytes) : 0;
  return html`
    <${Section} id="backups" title="Backups" command="yin backup list">
      <dl>
        <dt>Restorable up to</dt>
        <dd>${restorable ? html`${agoAtNode(restorable.written_ms)} (log entry ${restorable.index})` : "no log is archived"}</dd>
        <dt>Latest</dt>
        <dd>${latest ? html`${agoAtNode(latest.made_ms)}, in ${latest.place}` : "none"}</dd>
        <dt>Schedule</dt>
        <dd>
          ${place
            ? `every ${counted(every_h, "hour")} to ${place}; ${keep} are kept`
            : html`none. To enable daily backups: <${Command} text="yin config set backup.to s3://BUCKET/FOLDER" />`}
        </dd>
        <dt>Last test restore</dt>
        <dd>${latest?.drilled_ms ? agoAtNode(latest.drilled_ms) : "none"}</dd>
        ${progress.is_running && html`<dt>In progress</dt><dd>a backup on this node, ${percent} % copied</dd>`}
      </dl>
      <p>Create a backup now: <${Command} text="yin backup" /></p>
    <//>
  `;
}
