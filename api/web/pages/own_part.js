// Removes the source from one's own remix.
import { asUser, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { t } from "../lib/texts.js";
import { isOwn, reloadVideo } from "../lib/video.js";
import { html } from "../ui/html.js";
import { Confirmation } from "../ui/menu.js";
import { replaceModal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

/** In these states, the source of a remix can be removed. */
const STATUSES = ["ready", "failed", "source_unavailable"];

/** Returns the item for a video's menu, if it is one's own remix. */
export function ownPartItem(video) {
  const run = () => {
    replaceModal(html`<${OwnPartDialog} video=${video} />`);
  };
  const isPossible = video.remix && isOwn(video) && STATUSES.includes(video.status);
  return isPossible && { icon: "stitch", text: t("remix.keepOwnPart"), run };
}

/** @param {Props} props */
export function OwnPartButton({ video }) {
  const item = ownPartItem(video);
  return item && html`<button class="button" onClick=${item.run}>${item.text}</button>`;
}

/** @param {Props} props */
export function OwnPartDialog({ video }) {
  const run = async () => {
    if (!(await asUser(() => call("DELETE", `videos/${video.id}/remix`, { key: newKey() })))) return;
    await reloadVideo(video);
    showNotice(t("remix.ownPartKept"));
  };
  return html`
    <${Confirmation} title=${t("remix.confirmOwnPart")} text=${t("remix.ownPartHint")} action=${t("remix.keepOwnPart")} run=${run} />
  `;
}
