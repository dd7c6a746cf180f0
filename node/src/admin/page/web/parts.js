// Shared components and number formatting.
import htm from "./htm.mjs";
import { h } from "./preact.mjs";

export const html = htm.bind(h);

const NUMBER = new Intl.NumberFormat("en");
/** From the largest to the smallest, in seconds. */
const UNITS = { day: 86_400, hour: 3_600, minute: 60, second: 1 };
const SHOWN_MS = 1_500;

/** How far the node's clock is ahead of the browser's. */
let aheadMs = 0;

/** Sets it from a response's `Date` header, which has a resolution of one second. */
export function setClock(date) {
  const ahead = Date.parse(date) - Date.now();
  if (Number.isFinite(ahead) && Math.abs(ahead - aheadMs) > 2_000) aheadMs = ahead;
}

/** The time at the node, in ms since 1970. */
export const now = () => Date.now() + aheadMs;

export const count = (number) => NUMBER.format(number);

/** "1 node", "3 nodes". */
export const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

export function size(bytes) {
  if (bytes < 2 ** 20) return `${Math.floor(bytes / 2 ** 10)} KiB`;
  if (bytes < 2 ** 30) return `${Math.floor(bytes / 2 ** 20)} MiB`;
  return `${(bytes / 2 ** 30).toFixed(bytes < 2 ** 33 ? 1 : 0)} GiB`;
}

export const ms = (micros) => (micros < 99_950 ? (micros / 1_000).toFixed(1) : count(Math.round(micros / 1_000)));

/** How long ago the browser's clock showed this time. */
export const ago = (time) => span(Date.now() - time);

/** How long ago the node's clock showed this time. */
export const agoAtNode = (time) => span(now() - time);

function span(ms) {
  const seconds = Math.max(ms / 1_000, 0);
  for (const [unit, length] of Object.entries(UNITS)) {
    if (seconds >= length) return `${counted(Math.floor(seconds / length), unit)} ago`;
  }
  return "now";
}

/** A section with its title, and the command that shows more. */
export function Section({ id, title, command, children }) {
  return html`
    <section id=${id} aria-labelledby="${id}-title">
      <h2 id="${id}-title">${title}</h2>
      ${children}
      ${command && html`<p class="more">More: <${Command} text=${command} /></p>`}
    </section>
  `;
}

/** A command. One tap copies it. */
export function Command({ text }) {
  return html`<button class="command" title="Copy" onClick=${copy}><code>${text}</code></button>`;
}

/** A text with commands between backquotes. */
export function withCommands(text) {
  return text.split("`").map((part, index) => (index % 2 ? html`<${Command} text=${part} />` : part));
}

/** Copies by selecting: on plain HTTP, browsers have no other clipboard. */
function copy({ currentTarget: button }) {
  getSelection().selectAllChildren(button.firstChild);
  if (!document.execCommand("copy")) return;
  button.dataset.copied = "";
  setTimeout(() => delete button.dataset.copied, SHOWN_MS);
}

/** A chart with a bar for each `{ name, value }`, oldest first. Some bars are labelled. */
export function Bars({ label, bars, unit, isNamed, kind }) {
  const most = Math.max(...bars.map((bar) => bar.value), 1);
  return html`
    <ol class="bars ${kind}" aria-label=${label}>
      ${bars.map(({ name, value }, index) => html`
        <li key=${name} title="${name}: ${counted(value, unit)}">
          <span class="bar" style=${{ height: `${(100 * value) / most}%` }}></span>
          <span class="off-screen">${name}: ${counted(value, unit)}</span>
          ${isNamed(index) && html`<small aria-hidden="true">${name}</small>`}
        </li>
      `)}
    </ol>
  `;
}
