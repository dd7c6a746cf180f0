// Shares a video: in a message, or as a link.
import { useLayoutEffect, useState } from "preact/hooks";

import { Recipients } from "./recipients.js";
import { isMembersOnly } from "../lib/access.js";
import { linkKeys } from "../lib/account.js";
import { onChanges } from "../lib/changes.js";
import { idOf, inbox } from "../lib/inbox.js";
import { enqueue, explainRejection, outbox, retry } from "../lib/outbox.js";
import { repost } from "../lib/reactions.js";
import { nameOf } from "../lib/records.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { isOwn, isPublic } from "../lib/video.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Options, attempt } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";
import { PeerAvatar, PeerName } from "../ui/peer.js";
import { Restriction } from "../ui/restriction.js";
import { hasShareSheet, share } from "../ui/share.js";
import { delayOf } from "../ui/unsent.js";

/** @param {Props} props */
export function ShareVideo({ video }) {
  const link = { icon: "link", text: t(hasShareSheet() ? "shareLink" : "copyLink") };
  return html`
    <${Dialog} title=${t("sendTo")} isSheet>
      <${Restriction} video=${video} />
      <${Recipients} row=${(peer) => html`<${Recipient} ...${peer} video=${video} />`} />
      <${Options} items=${[repostItem(video), { ...link, run: () => share(video.title, video.share_url) }]} />
      ${isMembersOnly.value && html`<small class="other">${t("linkForMembers")}</small>`}
    <//>
  `;
}

function repostItem(video) {
  const isOn = !video.reposted;
  const run = async () => {
    await repost(video, isOn);
    if (video.reposted === isOn) showNotice(t(isOn ? "reposted" : "repostRemoved"));
  };
  const isOffered = video.reposted || (isPublic(video) && !isOwn(video));
  return isOffered && { icon: "repost", text: t(isOn ? "repost" : "removeRepost"), run };
}

/** @param {Props} props */
function Recipient({ user, group, video }) {
  const [key, setKey] = useState(null);
  const entry = useStore(outbox).find((it) => it.key === key);
  const isPending = entry?.state === "pending";
  const peer = idOf({ user, group });
  const path = `conversations/${peer}/messages`;
  // An entry also leaves the outbox if it is deleted in another tab.
  const [wasPosted, setPosted] = useState(false);
  useLayoutEffect(() => {
    if (key) return onChanges([`POST ${path}`], ({ isUncertain }) => isUncertain || setPosted(true));
  }, [key]);
  const isSent = wasPosted && !entry;
  const canSend = !isSent && !isPending;
  const send = () => {
    if (!canSend) return;
    if (entry) return retry(entry);
    const after = Number(inbox.items.find((row) => idOf(row) === peer)?.last_message?.id ?? 0);
    const text = `${t("sharedVideo")}: ${video.title}`;
    const body = { video_id: video.id, key: linkKeys.get(video.id) };
    attempt(() => setKey(enqueue({ path, title: user ? nameOf(user) : group.name, text, body, after })));
  };
  const status = entry && statusOf(entry);
  const label = t(isSent ? "sent" : isPending ? "outbox.sending" : "send");
  return html`
    <li>
      <${PeerAvatar} user=${user} group=${group} />
      <${PeerName} user=${user} group=${group}>${status && html`<small role="alert">${status}</small>`}<//>
      <button class="button small ${canSend ? "main" : ""}" aria-label="${label} ${user ? `@${user.name}` : group.name}"
        aria-disabled=${!canSend} aria-live="polite" onClick=${send}>${label}</button>
    </li>
  `;
}

/**
 * Returns why an entry has not been sent, unless it is on its way.
 * @param {OutboxEntry} entry
 */
function statusOf(entry) {
  if (entry.state === "rejected") return explainRejection(entry);
  const reason = entry.state === "unconfirmed" ? "unconfirmed" : delayOf(entry);
  return reason && t(`outbox.${reason}`);
}
