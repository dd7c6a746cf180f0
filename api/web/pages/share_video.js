// Shares a video: in a message, or as a link.
import { useMemo, useState } from "preact/hooks";

import { Recipients } from "./recipients.js";
import { call, linkKeys } from "../lib/account.js";
import { idOf } from "../lib/inbox.js";
import { newKey } from "../lib/keys.js";
import { USER_NOT_FOUND, keepingUnread } from "../lib/outbox.js";
import { repost } from "../lib/reactions.js";
import { explain, t } from "../lib/texts.js";
import { isOwn, isPublic } from "../lib/video.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Options } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";
import { PeerAvatar, PeerName } from "../ui/peer.js";
import { hasShareSheet, share } from "../ui/share.js";

/** @param {Props} props */
export function ShareVideo({ video }) {
  const link = { icon: "link", text: t(hasShareSheet() ? "shareLink" : "copyLink") };
  return html`
    <${Dialog} title=${t("sendTo")} isSheet>
      ${!isPublic(video) && video.audience !== "unlisted" && html`<p class="hint">${t("sharedRestricted")}</p>`}
      <${Recipients} row=${(peer) => html`<${Recipient} ...${peer} video=${video} />`} />
      <${Options} items=${[repostItem(video), { ...link, run: () => share(video.title, video.share_url) }]} />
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
  const [{ step = "send", failure }, setState] = useState(/** @type {Props} */ ({}));
  const key = useMemo(newKey, []);
  const send = async () => {
    if (step !== "send") return;
    setState({ step: "sending" });
    const body = keepingUnread({ video_id: video.id, key: linkKeys.get(video.id) });
    const request = call("POST", `conversations/${idOf({ user, group })}/messages`, { body, key });
    setState(
      await request.then(
        () => ({ step: "sent" }),
        (failure) => ({ failure }),
      ),
    );
  };
  const reasonOf = (it) => (group && it.code === USER_NOT_FOUND ? t("outbox.notMember") : explain(it, "conversations"));
  const label = t(step === "sent" ? "sent" : "send");
  return html`
    <li>
      <${PeerAvatar} user=${user} group=${group} />
      <${PeerName} user=${user} group=${group}>${failure && html`<small role="alert">${reasonOf(failure)}</small>`}<//>
      <button class="button small ${step === "send" ? "main" : ""}" aria-label="${label} ${user ? `@${user.name}` : group.name}"
        aria-disabled=${step !== "send"} aria-live="polite" onClick=${send}>${label}</button>
    </li>
  `;
}
