// What has become of the video that this tab has just posted.
import { useEffect } from "preact/hooks";

import { CoverChooser, Processing, useProcessing } from "./processing.js";
import { onChanges } from "../lib/changes.js";
import { t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { resetUpload, upload } from "../lib/uploads.js";
import { reloadVideo } from "../lib/video.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { share } from "../ui/share.js";

/** The icon, title and hint for an upload that is not published, by its status. */
const OUTCOMES = {
  processing: ["film", "uploaded"],
  failed: ["film", "notPublished"],
  needs_consent: ["eyeOff", "consent.waiting"],
  held: ["clock", "waitingForReview", "waitingForReviewHint"],
  taken_down: ["ban", "takenDown"],
  source_unavailable: ["eyeOff", "notPublished"],
};

/** @param {Props} props */
export function Posted({ video }) {
  useProcessing(video);
  const isReady = !["processing", "failed", "needs_consent", "source_unavailable"].includes(video.status);
  // Once the user has seen the outcome, the next visit begins with an empty form.
  useEffect(
    () => () => {
      if (upload.value.video === video && video.status !== "processing") resetUpload();
    },
    [video],
  );
  // It may have been deleted on another device.
  useEffect(() => {
    const check = async () => {
      if ((await reloadVideo(video)).isNotFound && upload.value.video === video) resetUpload();
    };
    check();
    return onChanges(["reset", `video_withdrawn ${video.id}`], check);
  }, [video]);
  const ready = video.publish_at
    ? ["clock", "schedule.done"]
    : ["check", "published", `audienceHint.${video.audience}`];
  const [icon, title, hint] = OUTCOMES[video.status] ?? ready;
  return html`
    <div class="empty">
      <${Icon} name=${icon} />
      <h2 aria-live="polite">${t(title)}</h2>
      ${hint && hint !== "audienceHint.public" && html`<p>${t(hint)}</p>`}
      ${video.publish_at && html`<p>${t("schedule.until", { time: moment(video.publish_at) })}</p>`}
      ${video.label_reason === "file_metadata" && html`<div class="note" role="status"><${Icon} name="sparkle" />${t("upload.aiDeclared")}</div>`}
      <${Processing} video=${video} onDeleted=${resetUpload} />
      <div class="buttons">
        ${isReady && html`<a class="button main" href="#/video/${video.id}" onClick=${resetUpload}>${t("watchIt")}</a>`}
        ${isReady && html`<a class="button" href="#/captions/${video.id}">${t("captions.edit")}</a>`}
        ${
          video.audience === "unlisted" &&
          video.status !== "needs_consent" &&
          html`
          <button class="button" onClick=${() => share(video.title, video.share_url)}>${t("shareLink")}</button>
        `
        }
        <button class="button" onClick=${resetUpload}>${t("anotherUpload")}</button>
      </div>
      <${CoverChooser} video=${video} />
    </div>
  `;
}
