// The account's data: its storage and quotas, the export, and the deletion of the account.
import { useEffect, useState } from "preact/hooks";

import { SLOW, call } from "../lib/account.js";
import { deleteAccount } from "../lib/credentials.js";
import { go } from "../lib/route.js";
import { reachable } from "../lib/server.js";
import { loadSite, site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { short, sizeOf, t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { Form, OwnPassword } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { ListEnd, useResource } from "../ui/lists.js";
import { confirmFirst } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";

const QUOTAS = ["stored_bytes", "uploads_per_day", "imports_per_day", "comments_per_day", "conversations_per_day"];

export function Usage() {
  const usage = useResource("me/usage");
  const quotas = useStore(site)?.quotas ?? {};
  useEffect(() => {
    loadSite();
  }, []);
  if (!usage.value) return html`<${ListEnd} ...${usage} />`;
  const newUntil = usage.value.new_account_until;
  const names = newUntil ? [...QUOTAS, "new_account_actions_per_day"] : QUOTAS;
  // The server counts daily actions only if it limits them.
  const row = (name) => {
    const used = usage.value[name];
    const limit = quotas[name];
    const format = name === "stored_bytes" ? sizeOf : short;
    const label = t(`quota.${name}`);
    return html`
      <div class="setting">
        <b>${label}</b>
        <span class="hint">${limit ? t("usedOf", { used: format(used), limit: format(limit) }) : format(used)}</span>
        ${limit && html`<progress max=${limit} value=${used} aria-label=${label}></progress>`}
      </div>
    `;
  };
  return html`
    <div class="stack">
      <div class="sheet usage">${names.filter((name) => name === "stored_bytes" || quotas[name]).map(row)}</div>
      ${newUntil && html`<p class="hint">${t("newAccountHint", { time: moment(newUntil) })}</p>`}
      <p class="hint">${t(names.some((name) => quotas[name]) ? "quotaHint" : "noQuotas")}</p>
    </div>
  `;
}

export function Export() {
  const [ready, setReady] = useState(null);
  const create = async ({ password }) => setReady(await call("POST", "me/exports", { body: { password }, ...SLOW }));
  // An expired link would lead to an error page, so the form returns instead.
  useEffect(() => {
    if (!ready) return;
    const left = Date.parse(ready.expires_at) - Date.now();
    const timer = left > 0 ? setTimeout(() => setReady(null), left) : undefined;
    return () => clearTimeout(timer);
  }, [ready]);
  if (ready) {
    return html`
      <div class="stack">
        <p class="note" role="status"><${Icon} name="check" />${t("exportReady", { time: moment(ready.expires_at) })}</p>
        <a class="button main" href=${reachable(ready.url)} download="" target="_blank" rel="noopener">
          <${Icon} name="download" />${t("downloadZip")}
        </a>
      </div>
    `;
  }
  return html`
    <${Form} action=${t("createExport")} onSubmit=${create}>
      <p class="hint">${t("exportHint")}</p>
      <${OwnPassword} />
    <//>
  `;
}

/** @param {Props} props */
export function DeleteAccount({ me }) {
  const points = ["hidden", "removed", "remixes", ...(me.federation_handle ? ["fediverse"] : []), "name"];
  const confirm = ({ password }) =>
    confirmFirst({
      title: t("confirmDeleteAccount", me),
      text: t("cannotUndo"),
      action: t("deleteForever"),
      run: async () => {
        await deleteAccount(password);
        go("/", { isReplacing: true });
        showNotice(t("accountDeleted"));
      },
    });
  return html`
    <${Form} action=${t("deleteAccount")} onSubmit=${confirm}>
      <div class="warning"><${Icon} name="warning" /><p><b>${t("cannotUndo")}</b></p></div>
      <ul class="points">${points.map((name) => html`<li>${t(`deletion.${name}`, me)}</li>`)}</ul>
      <p><a class="link" href="#/settings/export">${t("exportFirst")}</a></p>
      <${OwnPassword} />
    <//>
  `;
}
