// The admin area: the site's nodes and health, a checklist for a new site, and links to the other tools.
import { useEffect, useRef } from "preact/hooks";

import { Cluster, useNodes } from "./cluster.js";
import { Federation } from "./federation.js";
import { SettingHistory, SiteSettings } from "./settings.js";
import { summaryOf } from "./warnings.js";
import { isMembersOnly } from "../lib/access.js";
import { call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { ACCESS, isUndecided } from "../lib/new_site.js";
import { loadSite, site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { language, short, sizeOf, t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { VideoLink } from "../pages/action.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { ListEnd, useResource } from "../ui/lists.js";
import { LinkRow, attempt } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";
import { Subpage } from "../ui/subpage.js";

/** The route, icon and title of each tool. */
const TOOLS = [
  ["admin/settings", "settings", "siteSettings"],
  ["moderation/people", "people", "peopleAndRoles"],
  ["moderation/invites", "mail", "invitations"],
  ["admin/federation", "globe", "fediverse"],
  ["admin/history", "clock", "settingHistory"],
  ["moderation/log", "list", "auditLog"],
];

/** @param {Props} props */
export function Area({ id: page, tab: setting, me }) {
  if (page === "settings")
    return html`<${Subpage} title=${t("siteSettings")} parent="/admin"><${SiteSettings} opened=${setting} /><//>`;
  if (page === "federation") return html`<${Subpage} title=${t("fediverse")} parent="/admin"><${Federation} /><//>`;
  if (page === "history")
    return html`<${Subpage} title=${t("settingHistory")} parent="/admin"><${SettingHistory} /><//>`;
  return html`<${Subpage} title=${t("administration")} parent="/moderation/manage"><${Overview} me=${me} /><//>`;
}

/** @param {Props} props */
function Overview({ me }) {
  const health = useResource("admin/health", { staleAfter: ["notification", "POST admin/videos/*/retry"] });
  const stats = useResource("moderation/stats");
  const settings = useResource("admin/settings");
  const nodes = useNodes();
  // The warnings name the nodes that are down, but are too expensive to poll.
  const states = nodes.value?.items.map((it) => [it.id, it.role, it.is_alive]).join();
  const previous = useRef(states);
  useEffect(() => {
    if (previous.current) health.refresh();
    previous.current = states;
  }, [states]);
  useEffect(() => {
    loadSite();
  }, []);
  const { value } = health;
  const { value: counts } = stats;
  const tile = (text, name) => html`<li><b>${text}</b>${t(`count.${name}`)}</li>`;
  const tools = TOOLS.filter(([to]) => to !== "admin/federation" || !isMembersOnly.value);
  const access = settings.value?.items.find(({ name }) => name === ACCESS);
  const failed = [health, stats].find((it) => it.failure);
  const warnings =
    // Without a quorum, there are warnings but no counts.
    value && (counts || stats.failure)
      ? html`<${Health} health=${value} counts=${counts} hasCopies=${nodes.value?.items.length > 1} />`
      : html`<${ListEnd} ...${failed ?? health} />`;
  // Without waiting for all nodes, so that the tools stay reachable while one is down.
  return html`
    <div class="admin">
      ${counts && (settings.value || settings.failure) && html`<${Checklist} me=${me} counts=${counts} access=${access} />`}
      <h2>${t("cluster")}</h2>
      <${Cluster} nodes=${nodes} />
      ${!(nodes.value && nodes.isOutdated) && html`<h2>${t("health")}</h2>${warnings}`}
      ${value?.failed_jobs.length > 0 && html`<${FailedJobs} jobs=${value.failed_jobs} />`}
      <h2>${t("tab.manage")}</h2>
      <ul class="sheet menu">${tools.map(([to, icon, text]) => html`<${LinkRow} to=${to} icon=${icon} text=${t(text)} />`)}</ul>
      ${
        value &&
        counts &&
        html`
        <ul class="tiles">
          ${tile(short(counts.users), "users")}${tile(sizeOf(counts.stored_bytes), "stored_bytes")}
          ${tile(sizeOf(value.disk_free_bytes), "disk_free_bytes")}
        </ul>
      `
      }
      ${value && counts?.releasable_bytes > 0 && html`<${Originals} counts=${counts} />`}
    </div>
  `;
}

/** Only the operator can release the originals, because that cannot be undone. */
function Originals({ counts: { releasable_bytes, releases_originals } }) {
  const size = sizeOf(releasable_bytes);
  if (releases_originals) return note(t("originalsPending", { size }));
  const command = "yin config set media.release_originals_after 7d --data DIR";
  return note(html`${t("originalsKept", { size })}<br /><code>${command}</code>`);
}

function note(content) {
  return html`<div class="note"><${Icon} name="info" /><div>${content}</div></div>`;
}

function Health({ health: { warnings, transcoding_problem, last_backup_at }, counts, hasCopies }) {
  const titleOf = ({ text, node_ids }) =>
    [
      node_ids.length > 0 && t("onNodes", { ids: node_ids.join(", ") }),
      text.includes("low on disk space") && t(counts?.disk === "full" ? "disk.full" : "disk.low"),
    ]
      .filter(Boolean)
      .join(" ");
  return html`
    ${warnings.length === 0 && html`<p class="healthy"><${Icon} name="check" />${t("noWarnings")}</p>`}
    ${warnings.map((it) => html`<${Warning} key=${it.text} title=${titleOf(it)} warning=${it.text} />`)}
    ${transcoding_problem && note(html`${t("noTranscoding")} <${ServerText} text=${transcoding_problem} />`)}
    ${
      counts?.has_backups || last_backup_at
        ? note(last_backup_at ? t("lastBackup", { time: moment(last_backup_at) }) : t("noBackupYet"))
        : counts &&
          note(
            html`${t(hasCopies ? "noBackupsOfCluster" : "noBackups")} <code>yin config set backup.to LOCATION --data DIR</code>`,
          )
    }
  `;
}

function Warning({ title, warning }) {
  const { text, values } = summaryOf(warning);
  return html`
    <div class="warning">
      <${Icon} name="warning" />
      <div><b>${title}</b>${language() !== "en" && withCommands(t(text, values))}<${ServerText} text=${warning} /></div>
    </div>
  `;
}

/** The server's texts are in English. In other languages, they are collapsed below a translated summary. */
function ServerText({ text }) {
  const sentence = text.replace(/^\w(?=[a-z]* )/, (it) => it.toUpperCase());
  const content = html`<span lang="en">${withCommands(sentence)}</span>`;
  return language() === "en" ? content : html`<details><summary>${t("englishDetails")}</summary>${content}</details>`;
}

/** Shows the parts of `text` in backquotes as code. */
function withCommands(text) {
  return text.split("`").map((part, at) => (at % 2 ? html`<code>${part}</code>` : part));
}

function FailedJobs({ jobs }) {
  const retry = (id) =>
    attempt(async () => {
      await call("POST", `admin/videos/${id}/retry`, { key: newKey() });
      showNotice(t("done.retry_jobs"));
    });
  return html`
    <h2>${t("failedJobs")}</h2>
    <ul class="cards">
      ${jobs.map(
        ({ video_id, task, reason }) => html`
        <li class="card" key="${video_id} ${task}">
          <${VideoLink} id=${video_id} />
          <p class="quoted" lang="en"><small>${task.replaceAll("_", " ")}</small>${reason}</p>
          <div class="buttons"><button class="button small" onClick=${() => retry(video_id)}>${t("retry")}</button></div>
        </li>
      `,
      )}
    </ul>
  `;
}

/**
 * It disappears when all is done. `access` is the setting that says who can watch, if it is known.
 * @param {Props} props
 */
function Checklist({ counts, me, access }) {
  const loaded = useStore(site);
  const steps = loaded && [
    ...(access && loaded.features.includes("members_only")
      ? [["access", !isUndecided(access), `admin/settings/${ACCESS}`]]
      : []),
    ["factor", me.has_totp || me.passkey_count > 0, "settings/login"],
    ["name", loaded.name !== "yin", "admin/settings/site.name"],
    ["rules", loaded.rules, "admin/settings/site.rules"],
    ["privacy", loaded.privacy, "admin/settings/site.privacy"],
    ["contact", loaded.contact, "admin/settings/site.contact"],
    ["video", counts.videos > 0, "upload"],
    ["people", counts.users > 1, "moderation/invites"],
  ];
  return (
    steps?.some(([, isDone]) => !isDone) &&
    html`
    <h2>${t("checklist")}</h2>
    <ul class="sheet menu checklist">
      ${steps.map(
        ([name, isDone, to]) => html`
        <li class=${isDone ? "is-done" : ""}>
          <a href="#/${to}">
            <${Icon} name=${isDone ? "check" : "plus"} /><b>${t(`step.${name}`)}</b><small>${isDone ? t("done") : ""}</small>
            <${Icon} name="forward" />
          </a>
        </li>
      `,
      )}
    </ul>
  `
  );
}
