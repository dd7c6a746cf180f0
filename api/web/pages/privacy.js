// The privacy settings, and the lists of follow requests, blocked accounts and muted accounts.
import { useRef, useState } from "preact/hooks";

import { AudienceSelect } from "./access.js";
import { block, mute } from "./relations.js";
import { isMembersOnly } from "../lib/access.js";
import { call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { cacheMe, loadMe, me as latest } from "../lib/me.js";
import { notices } from "../lib/notices.js";
import { cacheUser, change, useRecords } from "../lib/records.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { arrange } from "../lib/rows.js";
import { FollowButton } from "../ui/follow_button.js";
import { Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Empty, ListEnd, usePages } from "../ui/lists.js";
import { LinkRow, attempt, confirmFirst } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";
import { PersonRow } from "../ui/person.js";
import { useUnsaved } from "../ui/unsaved.js";

const SENDERS = ["everyone", "following", "nobody"];
const isSame = (user, id) => user.id === id;

/** @param {Props} props */
export function Privacy({ me }) {
  const { unsaved, save: saveWith } = useUnsaved("me/privacy");
  const [, draw] = useState({});
  const { requests } = useStore(notices);
  const privacy = { ...me.privacy, ...unsaved };
  const save = (body) =>
    saveWith(body, async () => {
      const saved = await call("PATCH", "me/privacy", { body, key: newKey() });
      cacheMe({ ...me, ...latest.value, private: saved.private, privacy: saved });
    });
  const setPrivate = (isOn) => {
    if (isOn) return save({ private: true });
    // Puts the switch back until the user confirms.
    draw({});
    const run = () => save({ private: false });
    confirmFirst({ title: t("confirmPublic"), text: t("confirmPublicHint"), action: t("makePublic"), run });
  };
  const limitReach = (isOn) =>
    saveWith({ reach: isOn }, () => call(isOn ? "PUT" : "DELETE", "me/reach-limit", { key: newKey() }).then(loadMe));
  const toggle = (name, onChange = (isOn) => save({ [name]: isOn })) => html`
    <${Switch} label=${t(`privacy.${name}`)} hint=${t(`privacyHint.${name}`)} isOn=${privacy[name]}
      onChange=${onChange} />
  `;
  return html`
    <div class="sheet">${toggle("private", setPrivate)}${toggle("hide_likes")}
      ${
        !isMembersOnly.value &&
        html`<${Switch} label=${t("limitReach")} hint=${t("limitReachHint")} isOn=${unsaved.reach ?? me.reach_limited} onChange=${limitReach} />`
      }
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
  const people = usePages("me/follow-requests", {
    keep: cacheUser,
    removes: { "* me/follow-requests/*": isSame, "PUT users/*/block": isSame },
    staleAfter: ["notification", "follow_requests"],
  });
  const response = (user, isAccepted) =>
    attempt(async () => {
      try {
        await call(isAccepted ? "PUT" : "DELETE", `me/follow-requests/${user.id}`, { key: newKey() });
        change(user, { follows_you: isAccepted });
        showNotice(t(isAccepted ? "requestAccepted" : "requestDeclined", user));
      } catch (failure) {
        if (!failure.isNotFound) throw failure;
        showNotice(t("requestWithdrawn"));
      }
    });
  const buttons = (user) => html`
    <button class="button main small" aria-label="${t("accept")} @${user.name}" onClick=${() => response(user, true)}>
      ${t("accept")}
    </button>
    <button class="button small" aria-label="${t("decline")} @${user.name}" onClick=${() => response(user, false)}>
      ${t("decline")}
    </button>
  `;
  const closed = (user) =>
    user.follows_you ? html`<${FollowButton} user=${user} />` : html`<small>${t("requestClosed")}</small>`;
  return html`
    <${Accounts} people=${people} icon="people" empty=${t("noRequests")} hint=${t("requestsHint")} buttons=${buttons}
      closed=${closed} />
  `;
}

export function Blocked() {
  const people = usePages("me/blocks", {
    keep: cacheUser,
    removes: { "DELETE users/*/block": isSame },
    staleAfter: ["PUT users/*/block"],
  });
  const buttons = (user) => undoButton("unblock", user, () => block(user, false));
  return html`
    <${Accounts} people=${people} icon="ban" empty=${t("noBlocks")} hint=${t("blocksHint")} buttons=${buttons} />
  `;
}

export function Muted() {
  const people = usePages("me/mutes", {
    keep: cacheUser,
    removes: { "DELETE users/*/mute": isSame },
    staleAfter: ["PUT users/*/mute"],
  });
  const buttons = (user) => undoButton("unmute", user, () => mute(user, false));
  return html`
    <${Accounts} people=${people} icon="soundOff" empty=${t("noMutes")} hint=${t("mutesHint")} buttons=${buttons} />
  `;
}

function undoButton(text, user, run) {
  return html`
    <button class="button small" aria-label="${t(text)} @${user.name}" onClick=${() => attempt(run)}>${t(text)}</button>
  `;
}

/** No row moves under the user's finger: new ones come last, and one that has left the list gets `closed` in place of `buttons`. */
function Accounts({ people, icon, empty, hint, buttons, closed = (_) => null }) {
  useRecords();
  const rows = useRef([]);
  rows.current = arrange(rows.current, people.items, people.isComplete);
  if (people.isEmpty) return html`<${Empty} icon=${icon} title=${empty} hint=${hint} />`;
  return html`
    <p class="hint">${hint}</p>
    <ul class="rows flush">
      ${rows.current.map(
        ({ item: user, isClosed }) =>
          html`<${PersonRow} key=${user.id} user=${user}>${(isClosed ? closed : buttons)(user)}<//>`,
      )}
    </ul>
    <${ListEnd} ...${people} />
  `;
}
