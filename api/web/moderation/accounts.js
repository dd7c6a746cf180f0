// The newest accounts, and the removal of many of them as spam.
import { useState } from "preact/hooks";

import { suggestReason } from "./decision.js";
import { call } from "../lib/account.js";
import { announce } from "../lib/changes.js";
import { newKey } from "../lib/keys.js";
import { cacheUser, hostOf } from "../lib/records.js";
import { useFeature } from "../lib/site.js";
import { explain, short, t } from "../lib/texts.js";
import { ago } from "../lib/times.js";
import { useKeptState } from "../lib/visits.js";
import { TEXT_MAX } from "../pages/report.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form, Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, joined, usePages } from "../ui/lists.js";
import { closeModal, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { PersonRow } from "../ui/person.js";
import { SearchField } from "../ui/search_field.js";

/** The API's limit for one bulk action. */
const SELECTED_MAX = 500;

const nameOfInvite = ({ id, note }) => note || `${t("invitation")} ${id.slice(-4)}`;
const isAt = (user, domain) => user.remote_url && `.${hostOf(user).split(":")[0]}`.endsWith(`.${domain.split(":")[0]}`);

export function Accounts() {
  const [invites, setInvites] = useState([]);
  const [invite, setInvite] = useKeptState("invite", "");
  const [domain, setDomain] = useKeptState("domain", "");
  const federates = useFeature("federation");
  const keep = (item) => {
    if (item.invite) setInvites((known) => joined(known, [item.invite]));
    return { ...item, user: cacheUser(item.user) };
  };
  return html`
    <div class="stack">
      ${
        invites.length > 0 &&
        !domain &&
        html`
        <${Select} label=${t("invitation")} value=${invite} onChange=${setInvite}
          options=${[["", t("allAccounts")], ...invites.map((it) => [it.id, nameOfInvite(it)])]} />
      `
      }
      ${federates && !invite && html`<${SearchField} label=${t("fediverse.domain")} value=${domain} onSearch=${setDomain} />`}
      <${List} key="${invite} ${domain}" invite=${invite} domain=${domain.toLowerCase()} keep=${keep} />
    </div>
  `;
}

function List({ invite, domain, keep }) {
  const query = { limit: 100, ...(invite && { invite_id: invite }), ...(domain && { q: domain }) };
  // The search also finds similar domains, and members whose names contain this one.
  const isRemovable = ({ role, user }) => role === "user" && !user.suspended && (!domain || isAt(user, domain));
  const accounts = usePages("moderation/users", { keep, staleAfter: ["users_suspended *"] }, query);
  const [selected, setSelected] = useState([]);
  const select = (items) =>
    setSelected(
      items
        .filter(isRemovable)
        .slice(0, SELECTED_MAX)
        .map(({ id }) => id),
    );
  const toggle = (id) =>
    setSelected(selected.includes(id) ? selected.filter((other) => other !== id) : [...selected, id]);
  const selectAll = async () => {
    do await accounts.more();
    while (!accounts.isComplete && !accounts.failure && accounts.items.filter(isRemovable).length < SELECTED_MAX);
    if (accounts.failure) throw accounts.failure;
    select(accounts.items);
  };
  const preview = async () => {
    const body = { user_ids: selected, reason: suggestReason("suspend", "spam") };
    const counts = await call("POST", "moderation/bulk-actions", { body: { ...body, dry_run: true } });
    return { body, counts };
  };
  const confirm = ({ body, counts }) => {
    modal.value = html`<${Removal} body=${body} counts=${counts} invite=${invite} onDone=${() => setSelected([])} />`;
  };
  // Without an invitation, a wave is a run of neighbouring accounts.
  const places = selected.map((id) => accounts.items.findIndex((item) => item.id === id));
  const range = accounts.items.slice(Math.min(...places), Math.max(...places) + 1);
  return html`
    ${accounts.isEmpty && html`<${Empty} icon="people" title=${t("noUsersFound")} />`}
    ${(invite || domain) && !accounts.isEmpty && html`<${Form} action=${t("selectAll")} onSubmit=${selectAll} isSecondary />`}
    <ul class="rows flush selectable">
      ${accounts.items.map(
        (item) => html`
        <${PersonRow} key=${item.id} user=${item.user} to="moderation/user/${item.id}"
          detail=${[ago(item.created_at), item.invite && nameOfInvite(item.invite)].filter(Boolean).join(" · ")}>
          ${
            item.user.suspended
              ? html`<span class="status is-upheld">${t("suspendedTag")}</span>`
              : item.open_cases > 0 &&
                html`<span class="status is-open">${t("caseCount", { count: item.open_cases })}</span>`
          }
          ${
            item.role === "user" &&
            html`
            <input type="checkbox" aria-label=${item.user.name} checked=${selected.includes(item.id)}
              onChange=${() => toggle(item.id)} />
          `
          }
        <//>
      `,
      )}
    </ul>
    <${ListEnd} ...${accounts} />
    ${
      selected.length > 0 &&
      html`
      <div class="selection">
        <${Form} action=${t("reviewSelected", { count: selected.length })} onSubmit=${preview} onDone=${confirm}>
          ${
            selected.length === 2 &&
            range.length > 2 &&
            html`
            <button type="button" class="button" onClick=${() => select(range)}>${t("selectBetween")}</button>
          `
          }
        <//>
      </div>
    `
    }
  `;
}

function Removal({ body, counts, invite, onDone }) {
  const [revokes, setRevokes] = useState(Boolean(invite));
  const remove = async ({ reason }) => {
    // First, so that no new account can join with it after the removal.
    if (revokes)
      await call("DELETE", `invites/${invite}`).catch((failure) => failure.isNotFound || Promise.reject(failure));
    await call("POST", "moderation/bulk-actions", { body: { ...body, reason }, key: newKey() }).catch((failure) => {
      if (revokes) failure.explanation = t("onlyRevoked", { reason: explain(failure) });
      throw failure;
    });
    announce({ kind: `users_suspended ${body.user_ids}`, isOwn: true });
    showNotice(t("spamRemoved", { count: counts.users }));
    onDone();
  };
  const tile = (name) => html`<li><b>${short(counts[name])}</b>${t(`count.${name}`)}</li>`;
  return html`
    <${Dialog} title=${t("removeSpam")} isSheet isSticky>
      <${Form} action=${t("suspendAndRemove")} onSubmit=${remove} onDone=${closeModal}>
        <ul class="tiles">${["users", "videos", "comments", "likes", "follows", "open_cases"].map(tile)}</ul>
        <${Field} label=${t("reasonShown")} name="reason" maxlength=${TEXT_MAX} required defaultValue=${body.reason} />
        ${
          invite &&
          html`
          <div class="switches"><${Switch} label=${t("revokeToo")} isOn=${revokes} onChange=${setRevokes} /></div>
        `
        }
        <div class="warning"><${Icon} name="warning" /><p>${t("removeSpamHint")}</p></div>
      <//>
    <//>
  `;
}
