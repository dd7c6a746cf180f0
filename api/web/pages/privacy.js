// The privacy settings, and the lists of follow requests, blocked accounts and muted accounts.
import { useState } from "preact/hooks";

import { AudienceSelect } from "./access.js";
import { block, mute } from "./relations.js";
import { restartFeeds } from "../feed/videos.js";
import { call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { cacheMe, loadMe, me as latest } from "../lib/me.js";
import { notices, refreshNotices } from "../lib/notices.js";
import { change, cacheUser, useRecords } from "../lib/records.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Empty, ListEnd, usePages } from "../ui/lists.js";
import { LinkRow, confirmFirst, attempt } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";
import { PersonRow } from "../ui/person.js";

const SENDERS = ["everyone", "following", "nobody"];

/** The last change while it is being sent. The next one waits for it, so that they arrive in order. */
let saving = Promise.resolve();

/** @param {Props} props */
export function Privacy({ me }) {
  // Changes are shown at once, and reverted if the cluster rejects them.
  const [unsaved, setUnsaved] = useState(/** @type {Props} */ ({}));
  const { requests } = useStore(notices);
  const privacy = { ...me.privacy, ...unsaved };
  const save = (body) => {
    setUnsaved((unsaved) => ({ ...unsaved, ...body }));
    const request = saving.then(() => attempt(async () => {
      const saved = await call("PATCH", "me/privacy", { body, key: newKey() });
      cacheMe({ ...me, ...latest.value, private: saved.private, privacy: saved });
      restartFeeds();
    }));
    saving = request;
    return request.then(() => saving === request && setUnsaved({}));
  };
  const setPrivate = (isOn) => {
    if (isOn) return save({ private: true });
    // Puts the switch back until the user confirms.
    setUnsaved({ ...unsaved });
    const run = () => save({ private: false });
    confirmFirst({ title: t("confirmPublic"), text: t("confirmPublicHint"), action: t("makePublic"), run });
  };
  const limitReach = (isOn) => {
    setUnsaved((unsaved) => ({ ...unsaved, reach: isOn }));
    const request = saving.then(() => attempt(() => call(isOn ? "PUT" : "DELETE", "me/reach-limit", { key: newKey() }).then(loadMe)));
    saving = request;
    request.then(() => saving === request && setUnsaved({}));
  };
  const toggle = (name, onChange = (isOn) => save({ [name]: isOn })) => html`
    <${Switch} label=${t(`privacy.${name}`)} hint=${t(`privacyHint.${name}`)} isOn=${privacy[name]}
      onChange=${onChange} />
  `;
  return html`
    <div class="sheet">${toggle("private", setPrivate)}${toggle("hide_likes")}
      <${Switch} label=${t("limitReach")} hint=${t("limitReachHint")} isOn=${unsaved.reach ?? me.reach_limited} onChange=${limitReach} />
    </div>
    <div class="sheet stack">
      <${AudienceSelect} label=${t("defaultAudience")} value=${privacy.default_audience}
        onChange=${(default_audience) => save({ default_audience })} />
      <${Select} label=${t("messagesFrom")} value=${privacy.messages_from}
        options=${SENDERS.map((value) => [value, t(`senders.${value}`)])}
        onChange=${(messages_from) => save({ messages_from })} />
    </div>
    <div class="sheet">${toggle("hide_sensitive")}${toggle("hide_ai_generated")}</div>
    <ul class="sheet menu">
      <${LinkRow} to="settings/follow-requests" icon="people" text=${t("followRequests")} count=${requests} />
      <${LinkRow} to="settings/blocked" icon="ban" text=${t("blockedAccounts")} />
      <${LinkRow} to="settings/muted" icon="soundOff" text=${t("mutedAccounts")} />
    </ul>
  `;
}

export function FollowRequests() {
  const people = usePages("me/follow-requests", cacheUser);
  const response = (user, isAccepted) => attempt(async () => {
    try {
      await call(isAccepted ? "PUT" : "DELETE", `me/follow-requests/${user.id}`, { key: newKey() });
      change(user, { follows_you: isAccepted });
      showNotice(t(isAccepted ? "requestAccepted" : "requestDeclined", user));
    } catch (failure) {
      if (!failure.isNotFound) throw failure;
      showNotice(t("requestWithdrawn"));
    }
    people.remove(user);
    refreshNotices();
  });
  const buttons = (user) => html`
    <button class="button main small" aria-label="${t("accept")} @${user.name}" onClick=${() => response(user, true)}>
      ${t("accept")}
    </button>
    <button class="button small" aria-label="${t("decline")} @${user.name}" onClick=${() => response(user, false)}>
      ${t("decline")}
    </button>
  `;
  return html`
    <${Accounts} people=${people} icon="people" empty=${t("noRequests")} hint=${t("requestsHint")} buttons=${buttons} />
  `;
}

export function Blocked() {
  const people = usePages("me/blocks", cacheUser);
  const buttons = (user) => undoButton("unblock", user, () => block(user, false).then(() => people.remove(user)));
  return html`
    <${Accounts} people=${people} icon="ban" empty=${t("noBlocks")} hint=${t("blocksHint")} buttons=${buttons} />
  `;
}

export function Muted() {
  const people = usePages("me/mutes", cacheUser);
  const buttons = (user) => undoButton("unmute", user, () => mute(user, false).then(() => people.remove(user)));
  return html`
    <${Accounts} people=${people} icon="soundOff" empty=${t("noMutes")} hint=${t("mutesHint")} buttons=${buttons} />
  `;
}

function undoButton(text, user, run) {
  return html`
    <button class="button small" aria-label="${t(text)} @${user.name}" onClick=${() => attempt(run)}>${t(text)}</button>
  `;
}

function Accounts({ people, icon, empty, hint, buttons }) {
  useRecords();
  if (people.isEmpty) return html`<${Empty} icon=${icon} title=${empty} hint=${hint} />`;
  return html`
    <p class="hint">${hint}</p>
    <ul class="rows flush">
      ${people.items.map((user) => html`<${PersonRow} key=${user.id} user=${user}>${buttons(user)}<//>`)}
    </ul>
    <${ListEnd} ...${people} />
  `;
}
