// Warnings, nodes, request counts and traffic.
import { Bars, Command, Section, count, counted, html, now, size, withCommands } from "./parts.js";

const MINUTE_MS = 60_000;
const MINUTES = 60;
/** A node that lacks fewer entries than this is only a moment behind. */
const BEHIND = 10_000;
/** Helps with a warning that names no command, such as one about the bucket's settings. */
const LOGS = "`yin logs --level warn`";

export function Warnings({ of: { warnings, failures_left, silent } }) {
  const isWell = warnings.length === 0;
  const survives = failures_left > 0
    ? `Writes continue if ${counted(failures_left, "more voter")} ${failures_left === 1 ? "fails" : "fail"}.`
    : "If one more voter fails, all writes stop.";
  return html`
    <section id="attention" class=${isWell ? "is-well" : "is-ill"} aria-labelledby="attention-title">
      <h2 id="attention-title" aria-live="polite">
        <span class="sign" aria-hidden="true">${isWell ? "✓" : "!"}</span>
        ${isWell ? "Healthy" : `${counted(warnings.length, "problem")} ${warnings.length === 1 ? "needs" : "need"} attention`}
      </h2>
      ${isWell && html`<p>${survives}</p>`}
      ${!isWell && html`
        <ul>
          ${warnings.map(({ text, nodes }) => html`
            <li key=${text}>
              ${nodes.length > 0 && html`<b>On node ${nodes.join(", ")}: </b>`}
              ${withCommands(text.includes("`") ? text : `${text}. See ${LOGS}`)}
            </li>
          `)}
        </ul>
      `}
      ${silent.length > 0 && html`
        <p>Node ${silent.join(", ")} did not report its requests and problems. It is unreachable, or runs an older build.</p>
      `}
    </section>
  `;
}

export function Nodes({ of: { nodes } }) {
  const zones = Map.groupBy(nodes, (node) => node.zone);
  const names = [...zones.keys()].sort();
  return html`
    <${Section} id="nodes" title="Nodes by zone" command="yin members">
      <table>
        <thead>
          <tr>
            <th scope="col">Node</th>
            <th scope="col">Role</th>
            <th scope="col" class="number">Lag</th>
            <th scope="col" class="number">Load</th>
            <th scope="col" class="number">Free disk</th>
            <th scope="col" class="number on-wide">Requests</th>
            <th scope="col" class="number on-wide">Errors</th>
            <th scope="col" class="on-wide">Media cache</th>
            <th scope="col" class="on-wide">Reason for role</th>
          </tr>
        </thead>
        ${names.map((zone) => html`
          <tbody key=${zone}>
            <tr><th scope="rowgroup" colspan="9">${zone || "No zone"}</th></tr>
            ${zones.get(zone).map((node) => html`<${Node} key=${node.node} node=${node} />`)}
          </tbody>
        `)}
      </table>
      <p class="note">
        Lag: log entries that a node still has to apply. Load: requests in
        progress.<span class="on-wide"> Requests and errors: in the last hour. Media cache: since the node started.</span>
      </p>
    <//>
  `;
}

function Node({ node }) {
  const { is_alive, role, lag, requests, failed } = node;
  const figure = (number) => (is_alive && number !== null ? count(number) : "–");
  return html`
    <tr class=${is_alive ? "" : "is-dead"}>
      <th scope="row">${node.node}</th>
      <td><span class="role ${is_alive ? role : "dead"}">${is_alive ? role : "dead"}</span></td>
      <td class="number ${lag > BEHIND ? "is-bad" : ""}">${figure(lag)}</td>
      <td class="number">${figure(node.load)}</td>
      <td class="number">${is_alive ? size(node.disk_free_bytes) : "–"}</td>
      <td class="number on-wide">${figure(requests)}</td>
      <td class="number on-wide ${failed > 0 ? "is-bad" : ""}">${figure(failed)}</td>
      <td class="on-wide">${describeCache(node.media_cache)}</td>
      <td class="on-wide">${node.reason}</td>
    </tr>
  `;
}

function describeCache(cache) {
  if (!cache) return "–";
  const sent = cache.hit_bytes + cache.miss_bytes;
  const effect = sent ? `, ${Math.floor((100 * cache.hit_bytes) / sent)} % hits, ${size(cache.hit_bytes)} saved` : "";
  return size(cache.bytes) + effect;
}

export function Requests({ of: { minutes } }) {
  const last = Math.floor(now() / MINUTE_MS);
  const known = new Map(minutes.map((minute) => [minute.minute, minute]));
  const hour = Array.from({ length: MINUTES }, (_, index) => {
    const minute = last - MINUTES + 1 + index;
    return { name: clock(minute * MINUTE_MS), requests: 0, failed: 0, ...known.get(minute) };
  });
  const sum = (what) => hour.reduce((sum, minute) => sum + minute[what], 0);
  const requests = sum("requests");
  const failed = sum("failed");
  const most = Math.max(...hour.map((minute) => minute.requests));
  const part = failed > 0 ? ` (${((100 * failed) / requests).toFixed(2)} %)` : "";
  const bars = (what) => hour.map((minute) => ({ name: minute.name, value: minute[what] }));
  const isNamed = (index) => index % 15 === 0;
  return html`
    <${Section} id="requests" title="Requests and errors" command=${failed > 0 && "yin logs --summary"}>
      <p class="figure">
        <b>${count(requests)}</b> requests in the last hour${requests > 0 && `, peak ${count(most)} per minute`}
      </p>
      ${requests > 0 && html`
        <${Bars} label="Requests by minute" bars=${bars("requests")} unit="request" isNamed=${isNamed} kind="small" />
      `}
      <p class="figure"><b class=${failed > 0 ? "is-bad" : ""}>${count(failed)}</b> errors${part}</p>
      ${failed > 0 && html`
        <${Bars} label="Errors by minute" bars=${bars("failed")} unit="error" isNamed=${isNamed} kind="small errors" />
      `}
      <p class="note">Client errors are not counted.</p>
    <//>
  `;
}

/** The time in the browser's time zone. */
function clock(time) {
  return new Date(time).toLocaleTimeString("en-GB", { hour: "2-digit", minute: "2-digit" });
}

export function Traffic({ of: traffic }) {
  if (!traffic) return html`<${Section} id="traffic" title="Feeds"><p>The node cannot read the traffic data at the moment.</p><//>`;
  // `15:00` in `2026-12-22T15:00+08:00`
  const bars = traffic.hours.map((hour) => ({ name: hour.start.slice(11, 16), value: hour.feeds }));
  const isWithoutCities = traffic.total > 0 && traffic.unknown === traffic.total;
  return html`
    <${Section} id="traffic" title="Feeds by hour and city" command="yin traffic --days 30">
      <p class="figure"><b>${count(traffic.total)}</b> feeds in the last 24 hours</p>
      ${traffic.total > 0 && html`
        <${Bars} label="Feeds by hour" bars=${bars} unit="feed" isNamed=${(index) => index % 6 === 0} kind="" />
        <p class="note">Hours in ${traffic.time_zone}</p>
      `}
      ${traffic.cities.length > 0 && html`<${Cities} of=${traffic} />`}
      ${isWithoutCities && html`
        <p>No locations are known. Install a GeoIP database on each node: <${Command} text="sudo deploy/city-data.sh /var/lib/GeoIP" /></p>
      `}
    <//>
  `;
}

const CITIES_SHOWN = 8;

function Cities({ of: { cities, total } }) {
  return html`
    <table>
      <thead><tr><th scope="col">City</th><th scope="col" class="number">Feeds</th><th scope="col" class="number">Share</th></tr></thead>
      <tbody>
        ${cities.slice(0, CITIES_SHOWN).map((place) => {
          const name = [place.city, place.region, place.country].filter(Boolean).join(", ");
          return html`
            <tr key=${name}>
              <th scope="row">${name}</th>
              <td class="number">${count(place.feeds)}</td>
              <td class="number">${Math.round((100 * place.feeds) / total)} %</td>
            </tr>
          `;
        })}
      </tbody>
    </table>
  `;
}
