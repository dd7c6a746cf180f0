// Pins one's own video to the profile, or unpins it.
import { profileVideos, readPins } from "../feed/videos.js";
import { asUser, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { List } from "../lib/list.js";
import { t } from "../lib/texts.js";
import { isOwn } from "../lib/video.js";
import { useList } from "../ui/lists.js";
import { showNotice } from "../ui/notice.js";

/** Returns the item for a video's menu, if it has one. Until the pins are read, those of the loaded profile count. */
export function usePinItem(video) {
  const author = video.author.id;
  const isOffered = isOwn(video);
  const fetchPage = async () => ({ items: await readPins(author) });
  const rules = { isLazy: !isOffered, staleAfter: ["* videos/*/pin"] };
  const pins = useList(() => new List(fetchPage, rules), [author, isOffered]);
  if (!isOffered) return null;
  const ids = pins.firstPage ? pins.items.map(({ id }) => id) : profileVideos(author).firstPage?.pinned;
  if (ids?.includes(video.id)) return { icon: "pin", text: t("unpinVideo"), run: () => setPinned(video, false) };
  return video.status !== "taken_down" && { icon: "pin", text: t("pinVideo"), run: () => setPinned(video, true) };
}

function setPinned(video, isOn) {
  return asUser(async () => {
    await call(isOn ? "PUT" : "DELETE", `videos/${video.id}/pin`, { key: newKey() });
    showNotice(t(isOn ? "videoPinned" : "videoUnpinned"));
  });
}
