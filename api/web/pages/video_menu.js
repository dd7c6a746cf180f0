// The menu of a video: remixing, playback and saving; pinning, editing and deletion for its author; reporting and blocking for others.
import { confirmDelete } from "./delete_video.js";
import { ownPartItem } from "./own_part.js";
import { usePinItem } from "./pin_video.js";
import { embedItem } from "./reach.js";
import { recommendationItems } from "./recommendations.js";
import { blockItem, muteItem } from "./relations.js";
import { showReport } from "./report.js";
import { saveItem } from "./save_video.js";
import { startRemix } from "./sound.js";
import { canFillScreen, isFullscreen, toggleFullscreen } from "../feed/fullscreen.js";
import { SPEEDS, speed } from "../feed/speed.js";
import { canRemix } from "../lib/remixes.js";
import { go } from "../lib/route.js";
import { t } from "../lib/texts.js";
import { REMIX_ICONS, isOwn, isVeiled, isWithheld } from "../lib/video.js";
import { Choice } from "../ui/form.js";
import { html } from "../ui/html.js";
import { showDialog } from "../ui/later.js";
import { Menu } from "../ui/menu.js";
import { isModerator } from "../ui/navigation.js";

/**
 * `reason` reports why the video is recommended, if it is.
 * @param {Props} props
 */
export function VideoMenu({ video, reason }) {
  const pinItem = usePinItem(video);
  const choose = () => showDialog("pages/details#CaptionChoice", { video });
  const items = [
    ...remixItems(video),
    video.captions.length > 0 && { icon: "captions", text: t("captions"), run: choose },
    canFillScreen(video) &&
      !isFullscreen.value && { icon: "expand", text: t("fullscreen"), run: () => toggleFullscreen(video) },
    matchMedia("(any-hover: hover)").matches && {
      icon: "keyboard",
      text: t("shortcuts"),
      run: () => showDialog("pages/shortcuts#Shortcuts"),
    },
    saveItem(video),
    pinItem,
    ...(isOwn(video) ? ownItems(video) : otherItems(video, reason)),
  ];
  return html`
    <${Menu} title=${video.title} items=${items}>
      <div class="speeds">
        <${Choice} title=${t("speed")} store=${speed} options=${SPEEDS} nameOf=${(it) => `${it}×`} />
        <small>${t("speed.hint")}</small>
      </div>
    <//>
  `;
}

function remixItems(video) {
  if (!canRemix(video) || isVeiled(video)) return [];
  const item = (kind) => ({ icon: REMIX_ICONS[kind], text: t(`remix.${kind}`), run: () => startRemix(video.id, kind) });
  return ["duet", "stitch"].map(item);
}

function ownItems(video) {
  const edit = () => showDialog("pages/edit_video#EditVideo", { video });
  return [
    video.status === "taken_down" && { icon: "info", text: t("seeWhy"), run: () => go("/settings/status") },
    { icon: "pencil", text: t("editVideoAndPrivacy"), run: edit },
    { icon: "chart", text: t("statistics"), run: () => go(`/statistics/${video.id}`) },
    embedItem(video),
    !isWithheld(video) && {
      icon: "list",
      text: t("captions.edit"),
      run: () => go(`/captions/${video.id}`),
    },
    ownPartItem(video),
    { icon: "trash", text: t("deleteVideo"), run: () => confirmDelete(video), isGrave: true },
  ];
}

function otherItems(video, reason) {
  const { author } = video;
  const target = { video_id: video.id };
  const moderate = () => showDialog("moderation/decision#Decision", { target, video, user: author });
  return [
    ...(reason ? recommendationItems(video, reason) : []),
    embedItem(video),
    muteItem(author),
    blockItem(author),
    { icon: "flag", text: t("report.video"), run: () => showReport("video", target), isGrave: true },
    isModerator.value && { icon: "shield", text: t("moderate"), run: moderate },
  ];
}
