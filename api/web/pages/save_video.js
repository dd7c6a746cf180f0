// Saves a video's file on the device.
import { read } from "../lib/account.js";
import { cacheVideo } from "../lib/records.js";
import { reachable } from "../lib/server.js";
import { t } from "../lib/texts.js";
import { showNotice } from "../ui/notice.js";

/** Returns the item for a video's menu, if the viewer may save the video. */
export function saveItem(video) {
  return video.download_url && { icon: "download", text: t("saveVideo"), run: () => save(video) };
}

/**
 * Reads the video again first, because its URL may have expired or its author may have turned saving off. With another
 * node's URL, the browser would leave the app to show that error.
 */
async function save(video) {
  const { download_url } = cacheVideo(await read(`videos/${video.id}`));
  if (!download_url) return showNotice(t("cannotSaveVideo"));
  const link = document.createElement("a");
  link.href = reachable(download_url);
  link.download = "";
  link.click();
  showNotice(t("savingVideo"));
}
