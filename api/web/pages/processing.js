// What happens to one's own video after its upload: the progress of transcoding, and the choice of its cover.
import { useEffect, useRef, useState } from "preact/hooks";

import { Consent } from "./consent.js";
import { OwnPartButton } from "./own_part.js";
import { asUser, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { useRecords } from "../lib/records.js";
import { reachable } from "../lib/server.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { seconds } from "../lib/times.js";
import { reloadVideo, whyUnavailable } from "../lib/video.js";
import { Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { showNotice } from "../ui/notice.js";

const RELOAD_MS = 1_500;

/** Reloads a video while its progress is on the screen. The event stream reports only the outcome. */
export function useProcessing(video) {
  useRecords();
  useEffect(() => {
    if (video.status !== "processing") return;
    // After a failed request, the next one follows anyway.
    const timer = setInterval(() => document.hidden || reloadVideo(video), RELOAD_MS);
    return () => clearInterval(timer);
  }, [video, video.status]);
}

/**
 * Shows the progress of a video that is processing, why it has failed or is unavailable, or what its author must decide.
 * @param {Props} props
 */
export function Processing({ video, onDeleted }) {
  if (video.status === "needs_consent") return html`<${Consent} video=${video} onDeleted=${onDeleted} />`;
  if (video.status === "failed") {
    return html`
      <p class="problem" role="alert">${t("processingFailed")}<br />${video.failure_reason}</p>
      <${OwnPartButton} video=${video} />
    `;
  }
  if (video.status === "source_unavailable") {
    return html`<p class="problem" role="alert">${t(whyUnavailable(video))}</p><${OwnPartButton} video=${video} />`;
  }
  if (video.status !== "processing") return null;
  const percent = video.progress_percent || undefined;
  const text = percent ? t("processingAt", { percent }) : t("processing");
  return html`
    <div class="progress">
      <p role="status">${text}</p>
      <progress max="100" value=${percent} aria-label=${text}></progress>
      <small>${t("processingHint")}</small>
    </div>
  `;
}

/**
 * Lets the author choose a frame as the cover.
 * @param {Props} props
 */
export function CoverChooser({ video }) {
  const [isOpen, setOpen] = useState(false);
  const preview = useRef(null);
  const isPossible = useStore(site)?.features.includes("transcoding");
  if (!isPossible || video.status !== "ready" || !video.duration_ms) return null;
  if (!isOpen) return html`<button class="button" onClick=${() => setOpen(true)}>${t("chooseCover")}</button>`;
  const save = async ({ time_ms }) => {
    const body = { time_ms: Number(time_ms) };
    if (!(await asUser(() => call("PUT", `videos/${video.id}/cover`, { body, key: newKey() })))) return;
    showNotice(t("coverChosen"));
    setOpen(false);
  };
  return html`
    <${Form} action=${t("useAsCover")} onSubmit=${save} isSecondary>
      <div class="preview"><video ref=${preview} src=${reachable(video.play_url)} muted playsinline></video></div>
      <input type="range" name="time_ms" max=${video.duration_ms} step="50" defaultValue="0"
        aria-label=${t("coverFrame")} aria-valuetext=${seconds(0)} onInput=${(event) => {
          preview.current.currentTime = event.target.value / 1000;
          event.target.setAttribute("aria-valuetext", seconds(event.target.value));
        }} />
    <//>
  `;
}
