// The moderation console: three queues, and a tab with the site's counts and the other tools.
import { useEffect } from "preact/hooks";

import { Accounts } from "./accounts.js";
import { Invites } from "./invites.js";
import { Log } from "./log.js";
import { Queue } from "./queue.js";
import { FindUser, UserPage } from "./users.js";
import { explain, short, sizeOf, t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { useResource } from "../ui/lists.js";
import { LinkRow } from "../ui/menu.js";
import { BackButton, Subpage } from "../ui/subpage.js";

/** The field of the counts that has the length of each queue. */
const QUEUES = new Map([
  ["reports", "open_reports"],
  ["review", "held_videos"],
  ["appeals", "open_appeals"],
]);
/** The component, title and icon of each tool. */
const TOOLS = new Map([
  ["accounts", [Accounts, "newAccounts", "person"]],
  ["log", [Log, "auditLog", "list"]],
  ["people", [FindUser, "peopleAndRoles", "people"]],
  ["invites", [Invites, "invitations", "mail"]],
]);

/** @param {Props} props */
export function Console({ id: page, tab: user, me }) {
  if (page === "user" && user) {
    return html`
      <${Subpage} title=${t("target.user")} parent="/moderation" key=${user}><${UserPage} id=${user} me=${me} /><//>
    `;
  }
  if (!TOOLS.has(page)) return html`<${Tabs} page=${page} isAdmin=${me.role === "admin"} />`;
  const [Tool, title] = TOOLS.get(page);
  return html`<${Subpage} title=${t(title)} parent="/moderation/manage"><${Tool} /><//>`;
}

function Tabs({ page, isAdmin }) {
  const {
    value: counts,
    failure,
    refresh,
  } = useResource("moderation/stats", { staleAfter: ["POST moderation/*", "notification", "queues"] });
  // Deleted videos free their space a few seconds later.
  useEffect(() => {
    const timer = counts?.disk === "full" && setTimeout(refresh, 3_000);
    return () => clearTimeout(timer);
  }, [counts]);
  const tab = (name, sign) => html`
    <a href="#/moderation/${name}" aria-current=${name === page ? "page" : undefined}>${sign} ${t(`tab.${name}`)}</a>
  `;
  const length = (count) => html`<b class=${count ? "is-due" : ""}>${count === undefined ? "–" : short(count)}</b>`;
  return html`
    <div class="page console">
      <header class="bar">
        <${BackButton} parent="/messages" variant="plain on-phone" />
        <h1>${t("moderation")}</h1>
      </header>
      ${
        ["low", "full"].includes(counts?.disk) &&
        html`
        <p class="note" role="status"><${Icon} name="info" /><span><b>${t(`disk.${counts.disk}`)}</b> ${t("disk.hint")}</span></p>
      `
      }
      <div class="tabs">
        ${[...QUEUES].map(([name, field]) => tab(name, length(counts?.[field])))}
        ${tab("manage", html`<${Icon} name="settings" />`)}
      </div>
      ${
        QUEUES.has(page)
          ? html`<${Queue} queue=${page} />`
          : html`<${Overview} counts=${counts} failure=${failure} isAdmin=${isAdmin} />`
      }
    </div>
  `;
}

/** Notes follow the links, which must not move under a finger when the counts arrive. */
function Overview({ counts, failure, isAdmin }) {
  const tile = (name, format) => html`<li><b>${counts ? format(counts[name]) : "–"}</b>${t(`count.${name}`)}</li>`;
  return html`
    ${failure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
    <ul class="tiles">${tile("users", short)}${tile("videos", short)}${tile("stored_bytes", sizeOf)}</ul>
    <ul class="sheet menu">
      ${isAdmin && html`<${LinkRow} to="admin" icon="settings" text=${t("administration")} />`}
      ${[...TOOLS].map(
        ([name, [, title, icon]]) => html`
        <${LinkRow} to="moderation/${name}" icon=${icon} text=${t(title)} />
      `,
      )}
    </ul>
    ${
      counts?.has_backups === false &&
      html`
      <p class="note"><${Icon} name="info" /><span>${t("noBackups")} <code>yin config set backup.to LOCATION --data DIR</code></span></p>
    `
    }
    ${isAdmin && html`<p class="hint own-cases">${t("ownCasesHint")} <code>yin user cases NAME --data DIR</code></p>`}
  `;
}
