// Creating and revoking invitations. The server shows the link of an invitation only once.
import { useState } from "preact/hooks";

import { DAY_MS } from "./decision.js";
import { isMembersOnly } from "../lib/access.js";
import { call } from "../lib/account.js";
import { atNode } from "../lib/server.js";
import { site, useFeature } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { day } from "../lib/times.js";
import { CopyDialog } from "../ui/copy_dialog.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form, Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, usePages } from "../ui/lists.js";
import { confirmFirst } from "../ui/menu.js";
import { modal } from "../ui/modal.js";
import { UserLine } from "../ui/text.js";

const NOTE_MAX = 100;
const USES = [1, 5, 25, 100];
const DAYS = [1, 7, 30];

export function Invites() {
  const invites = usePages("invites");
  const registration = useStore(site)?.registration;
  const create = () => {
    modal.value = html`<${NewInvite} />`;
  };
  const revoke = (invite) =>
    confirmFirst({
      title: t("confirmRevoke"),
      text: t("revokeHint"),
      action: t("revoke"),
      run: async () => {
        await call("DELETE", `invites/${invite.id}`).catch((failure) => failure.isNotFound || Promise.reject(failure));
      },
    });
  return html`
    <div class="stack">
      ${
        ["open", "provider", "closed"].includes(registration) &&
        html`
        <p class="note"><${Icon} name="info" />${t(`invitesWhile.${registration}`)}</p>
      `
      }
      <button class="button main" onClick=${create}><${Icon} name="plus" />${t("newInvite")}</button>
      ${invites.isEmpty && html`<${Empty} icon="mail" title=${t("noInvites")} />`}
      <ul class="sessions">
        ${invites.items.map(
          (invite) => html`
          <li key=${invite.id}>
            <${Icon} name="mail" />
            <span>
              <${UserLine} as="b" text=${invite.note || t("invitation")} />
              <small>${t("usesLeft", { count: invite.uses_left })}</small>
              <small>${t("expiresAt", { time: day(invite.expires_at) })}</small>
              ${invite.follow && html`<small>${t("inviteFollows")}</small>`}
            </span>
            <button class="button" onClick=${() => revoke(invite)}>${t("revoke")}</button>
          </li>
        `,
        )}
      </ul>
      <${ListEnd} ...${invites} />
    </div>
  `;
}

function NewInvite() {
  const [uses, setUses] = useState("1");
  const [days, setDays] = useState("7");
  const hasFollows = useFeature("invite_follows");
  const [follows, setFollows] = useState(isMembersOnly.value);
  const [url, setUrl] = useState(null);
  // No idempotency key: each attempt generates another code. The code of a lost response is known to nobody.
  const create = async ({ note }) => {
    const body = { uses: Number(uses), expires_in_ms: Number(days) * DAY_MS, note: note.trim() || undefined };
    const invite = await call("POST", "invites", { body: { ...body, follow: (hasFollows && follows) || undefined } });
    setUrl(atNode(invite.url));
  };
  if (url) return html`<${CopyDialog} title=${t("inviteReady")} icon="mail" hint=${t("inviteOnce")} text=${url} />`;
  const options = (counts, text) => counts.map((count) => [`${count}`, t(text, { count })]);
  return html`
    <${Dialog} title=${t("newInvite")} isSheet>
      <${Form} action=${t("createInvite")} onSubmit=${create}>
        <${Field} label=${t("inviteNote")} name="note" maxlength=${NOTE_MAX} hint=${t("inviteNoteHint")} />
        <${Select} label=${t("inviteUses")} value=${uses} options=${options(USES, "peopleCount")} onChange=${setUses} />
        <${Select} label=${t("validFor")} value=${days} options=${options(DAYS, "days")} onChange=${setDays} />
        ${
          hasFollows &&
          html`
          <div class="switches">
            <${Switch} label=${t("inviteFollow")} hint=${t("inviteFollowHint")} isOn=${follows} onChange=${setFollows} />
          </div>
        `
        }
      <//>
    <//>
  `;
}
