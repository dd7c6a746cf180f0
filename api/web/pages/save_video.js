// Saves a video's file on the device.
import { read } from "../lib/account.js";
import { prepareDownload } from "../lib/download.js";
import { cacheVideo } from "../lib/records.js";
import { t } from "../lib/texts.js";
import { isOwn } from "../lib/video.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { attemptOnce } from "../ui/menu.js";
import { closeModal, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

/** Safari reads a blob only after the user has confirmed the download. */
const BLOB_LIFETIME_MS = 2 * 60_000;

/** Returns the item for a video's menu, if the viewer may save the video, or is told why their remix cannot be saved. */
export function saveItem(video) {
  const item = { icon: "download", text: t("saveVideo") };
  if (video.download_url) return { ...item, run: () => saveVideo(video) };
  const run = () => {
    modal.value = html`<${NotSavable} />`;
  };
  return isOwn(video) && video.remix && video.status === "ready" && { ...item, run };
}

/** Shows a failure as a notice. */
export function saveVideo(video) {
  const report = (failure) => showNotice(t(failure.isNotFound ? "cannotSaveVideo" : "videoNotSaved"));
  return attemptOnce(`save ${video.id}`, () => save(video).catch(report));
}

/** Reads the video again first, because its URL may have expired or its author may have turned saving off. */
async function save(video) {
  const { download_url } = cacheVideo(await read(`videos/${video.id}`));
  if (!download_url) return showNotice(t("cannotSaveVideo"));
  showNotice(t("savingVideo"));
  const { url, blob, needsTab } = await prepareDownload(download_url);
  if (needsTab) {
    modal.value = html`<${InNewTab} url=${url} />`;
    return;
  }
  const link = document.createElement("a");
  link.href = url ?? URL.createObjectURL(blob);
  link.download = `video-${video.id}.${new URL(download_url).pathname.split(".").at(-1)}`;
  link.click();
  if (blob) setTimeout(() => URL.revokeObjectURL(link.href), BLOB_LIFETIME_MS);
}

function NotSavable() {
  return html`
    <${Dialog} title=${t("remix.notSavable")} icon="download">
      <p class="hint">${t("remix.notSavableHint")}</p>
    <//>
  `;
}

/** Safari opens a tab only directly after a tap. */
function InNewTab({ url }) {
  return html`
    <${Dialog} title=${t("saveVideo")} icon="download">
      <p class="hint">${t("saveInTabHint")}</p>
      <a class="button main" href=${url} target="_blank" rel="noopener" autofocus onClick=${() => setTimeout(closeModal)}>
        ${t("download")}
      </a>
    <//>
  `;
}
