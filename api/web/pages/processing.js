// What happens to one's own video after its upload: the progress of transcoding, and the choice of its cover.
import { useEffect, useRef, useState } from "preact/hooks";

import { Consent } from "./consent.js";
import { OwnPartButton } from "./own_part.js";
import { asUser, call } from "../lib/account.js";
import { announce } from "../lib/changes.js";
import { newKey } from "../lib/keys.js";
import { useRecords } from "../lib/records.js";
import { useSchedules } from "../lib/schedules.js";
import { reachable } from "../lib/server.js";
import { useFeature } from "../lib/site.js";
import { t, translateReason } from "../lib/texts.js";
import { seconds } from "../lib/times.js";
import { reloadVideo, whyUnavailable } from "../lib/video.js";
import { Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { showNotice } from "../ui/notice.js";

const RELOAD_MS = 1_500;
/** After so many failed reloads in a row, only an event brings the outcome. */
const FAILURES_MAX = 40;

/** Reloads a video while its progress or its schedule is on the screen. The event stream reports only the outcome. */
export function useProcessing(video) {
  useRecords();
  useSchedules([video]);
  useEffect(() => {
    if (video.status !== "processing") return;
    let failures = 0;
    const reload = async () => {
      const result = await reloadVideo(video);
      failures = result === video ? 0 : failures + 1;
      if (result.isNotFound || failures >= FAILURES_MAX) clearInterval(timer);
      // On another device.
      if (result.isNotFound) announce({ kind: `DELETE videos/${video.id}` });
    };
    const timer = setInterval(() => document.hidden || reload(), RELOAD_MS);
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
      <p class="problem" role="alert">${t("processingFailed")}<br />${translateReason(video.failure_reason)}</p>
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
 * Lets the author choose a frame as the cover, and save it. Within a form that saves the cover itself, pass
 * `onChange`, which gets the frame's time in milliseconds.
 * @param {Props} props
 */
export function CoverChooser({ video, onChange }) {
  const [isOpen, setOpen] = useState(false);
  const preview = useRef(null);
  if (!useFeature("transcoding") || video.status !== "ready" || !video.duration_ms) return null;
  if (!isOpen)
    return html`<button type="button" class="button" onClick=${() => setOpen(true)}>${t("chooseCover")}</button>`;
  const onInput = ({ target }) => {
    preview.current.currentTime = target.value / 1000;
    target.setAttribute("aria-valuetext", seconds(target.value));
    onChange?.(Number(target.value));
  };
  const slider = html`
    <div class="preview"><video ref=${preview} src=${reachable(video.play_url)} muted playsinline></video></div>
    <input type="range" name="time_ms" max=${video.duration_ms} step="50" defaultValue="0"
      aria-label=${t("coverFrame")} aria-valuetext=${seconds(0)} onInput=${onInput} />
  `;
  if (onChange) return slider;
  const save = async ({ time_ms }) => {
    if (!(await saveCover(video, Number(time_ms)))) return;
    showNotice(t("coverChosen"));
    setOpen(false);
  };
  return html`<${Form} action=${t("useAsCover")} onSubmit=${save} isSecondary isEditor>${slider}<//>`;
}

/**
 * Returns `undefined` if the user declines to log in again.
 * @param {Props["video"]} video
 * @param {number} time_ms
 */
export function saveCover(video, time_ms) {
  return asUser(() => call("PUT", `videos/${video.id}/cover`, { body: { time_ms }, key: newKey() }));
}
