// The moderation console: three queues, and a tab with the site's counts and the other tools.
import { useEffect } from "preact/hooks";

import { Accounts } from "./accounts.js";
import { Invites } from "./invites.js";
import { Log } from "./log.js";
import { Queue } from "./queue.js";
import { FindUser, UserPage } from "./users.js";
import { account, call } from "../lib/account.js";
import { useMe } from "../lib/me.js";
import { Store, useStore } from "../lib/store.js";
import { explain, short, sizeOf, t } from "../lib/texts.js";
import { SecondFactorNeeded } from "../pages/login_methods.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { Empty, ListEnd } from "../ui/lists.js";
import { LinkRow } from "../ui/menu.js";
import { isModerator } from "../ui/navigation.js";
import { Subpage } from "../ui/subpage.js";

/** The field of the counts that has the length of each queue. */
const QUEUES = new Map([["reports", "open_reports"], ["review", "held_videos"], ["appeals", "open_appeals"]]);
/** The component, title and icon of each tool. */
const TOOLS = new Map([
  ["accounts", [Accounts, "newAccounts", "person"]],
  ["log", [Log, "auditLog", "list"]],
  ["people", [FindUser, "peopleAndRoles", "people"]],
  ["invites", [Invites, "invitations", "mail"]],
]);

/** The response of /v1/moderation/stats as `counts`, or the `failure`. It outlives a change of the tab. */
const stats = new Store({});

function loadStats() {
  call("GET", "moderation/stats").then((counts) => ({ counts }), (failure) => ({ failure })).then((loaded) => {
    stats.value = loaded;
  });
}

export function Moderation({ id = "reports", tab }) {
  const own = useStore(account);
  if (!own) return html`<${Invitation} icon="shield" text=${t("logInToModerate")} />`;
  return html`<${Console} page=${id} user=${tab} key=${own.token} />`;
}

/** @param {Props} props */
function Console({ page, user }) {
  const { me, failure, reload } = useMe();
  const isAllowed = useStore(isModerator);
  if (!me) return html`<div class="page"><${ListEnd} failure=${failure} more=${reload} /></div>`;
  if (!isAllowed) return html`<div class="page"><${Empty} icon="lock" title=${t("moderatorsOnly")} /></div>`;
  if (me.needs_second_factor) return html`<${SecondFactorNeeded} />`;
  if (page === "user" && user) {
    return html`
      <${Subpage} title=${t("target.user")} parent="/moderation"><${UserPage} id=${user} me=${me} key=${user} /><//>
    `;
  }
  if (!TOOLS.has(page)) return html`<${Tabs} page=${page} isAdmin=${me.role === "admin"} />`;
  const [Tool, title] = TOOLS.get(page);
  return html`<${Subpage} title=${t(title)} parent="/moderation/manage"><${Tool} /><//>`;
}

function Tabs({ page, isAdmin }) {
  const { counts, failure } = useStore(stats);
  useEffect(loadStats, []);
  // Deleted videos free their space a few seconds later.
  useEffect(() => {
    const timer = counts?.disk === "full" && setTimeout(loadStats, 3_000);
    return () => clearTimeout(timer);
  }, [counts]);
  const tab = (name, sign) => html`
    <a href="#/moderation/${name}" aria-current=${name === page ? "page" : undefined}>${sign} ${t(`tab.${name}`)}</a>
  `;
  const length = (count) => html`<b class=${count ? "is-due" : ""}>${count === undefined ? "–" : short(count)}</b>`;
  return html`
    <div class="page console">
      <h1>${t("moderation")}</h1>
      ${["low", "full"].includes(counts?.disk) && html`
        <p class="note" role="status"><${Icon} name="info" /><span><b>${t(`disk.${counts.disk}`)}</b> ${t("disk.hint")}</span></p>
      `}
      <div class="tabs">
        ${[...QUEUES].map(([name, field]) => tab(name, length(counts?.[field])))}
        ${tab("manage", html`<${Icon} name="settings" />`)}
      </div>
      ${QUEUES.has(page)
        ? html`<${Queue} queue=${page} onChange=${loadStats} />`
        : html`<${Overview} counts=${counts} failure=${failure} isAdmin=${isAdmin} />`}
    </div>
  `;
}

function Overview({ counts, failure, isAdmin }) {
  const tile = (name, format) => html`<li><b>${counts ? format(counts[name]) : "–"}</b>${t(`count.${name}`)}</li>`;
  return html`
    ${failure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
    ${counts?.has_backups === false && html`
      <p class="note"><${Icon} name="info" /><span>${t("noBackups")} <code>yin config set backup.to LOCATION --data DIR</code></span></p>
    `}
    <ul class="tiles">${tile("users", short)}${tile("videos", short)}${tile("stored_bytes", sizeOf)}</ul>
    <ul class="sheet menu">
      ${isAdmin && html`<${LinkRow} to="admin" icon="settings" text=${t("administration")} />`}
      ${[...TOOLS].map(([name, [, title, icon]]) => html`
        <${LinkRow} to="moderation/${name}" icon=${icon} text=${t(title)} />
      `)}
    </ul>
  `;
}
