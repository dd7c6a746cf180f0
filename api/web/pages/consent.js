// The author's decision about a file with hidden parts that the site cannot remove.
import { useState } from "preact/hooks";

import { confirmDelete } from "./delete_video.js";
import { asUser, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { cacheVideo } from "../lib/records.js";
import { t, translateReason } from "../lib/texts.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { attempt } from "../ui/menu.js";
import { closeModal } from "../ui/modal.js";

/**
 * Explains the risk, and lets the author publish or delete the video.
 * @param {Props} props
 */
export function Consent({ video, onAgreed, onDeleted }) {
  const [isWaiting, setWaiting] = useState(false);
  const agree = async () => {
    setWaiting(true);
    await attempt(async () => {
      const saved = await asUser(() => call("PUT", `videos/${video.id}/consent`, { key: newKey() }));
      if (!saved) return;
      cacheVideo(saved);
      onAgreed?.();
    });
    setWaiting(false);
  };
  return html`
    <div class="stack consent">
      ${video.failure_reason && html`<p class="problem">${t("processingFailed")}<br />${translateReason(video.failure_reason)}</p>`}
      <div class="warning" role="alert"><${Icon} name="warning" /><p>${t("consent.risk")}</p></div>
      <p class="hint">${t("consent.advice")}</p>
      <button class="button main" disabled=${isWaiting} onClick=${() => confirmDelete(video, onDeleted)}>${t("deleteVideo")}</button>
      <button class="button" disabled=${isWaiting} onClick=${agree}>${t("consent.publish")}</button>
    </div>
  `;
}

/** @param {Props} props */
export function ConsentDialog({ video }) {
  return html`
    <${Dialog} title=${t("consent.question")} isSheet><${Consent} video=${video} onAgreed=${closeModal} /><//>
  `;
}
