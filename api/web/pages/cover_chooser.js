// The choice of a frame as the cover of one's own video.
import { useRef, useState } from "preact/hooks";

import { asUser, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { reachable } from "../lib/server.js";
import { useFeature } from "../lib/site.js";
import { t } from "../lib/texts.js";
import { seconds } from "../lib/times.js";
import { Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { showNotice } from "../ui/notice.js";

/**
 * Makes the frame at `timeMs` the cover. Returns false if the user has declined to log in.
 * @param {{ id: string }} video
 * @param {number} timeMs
 */
export async function saveCover(video, timeMs) {
  const body = { time_ms: timeMs };
  if (!(await asUser(() => call("PUT", `videos/${video.id}/cover`, { body, key: newKey() })))) return false;
  showNotice(t("coverChosen"));
  return true;
}

/**
 * A field for a form, which must call `saveCover`. `timeMs` is `null` while the cover is to stay as it is.
 * @param {Props} props
 */
export function CoverField({ video, timeMs, onChange }) {
  const preview = useRef(null);
  const isPossible = useFeature("transcoding");
  if (!isPossible || video.status !== "ready" || !video.duration_ms) return null;
  if (timeMs === null) {
    return html`<button type="button" class="button" onClick=${() => onChange(0)}>${t("chooseCover")}</button>`;
  }
  const move = ({ target }) => {
    preview.current.currentTime = target.valueAsNumber / 1_000;
    onChange(target.valueAsNumber);
  };
  return html`
    <div class="stack cover-field">
      <div class="preview"><video ref=${preview} src=${reachable(video.play_url)} muted playsinline></video></div>
      <input type="range" max=${video.duration_ms} step="50" value=${timeMs} aria-label=${t("coverFrame")}
        aria-valuetext=${seconds(timeMs)} onInput=${move} />
      <button type="button" class="link" onClick=${() => onChange(null)}>${t("keepCover")}</button>
    </div>
  `;
}

/**
 * A `CoverField` with a form of its own.
 * @param {Props} props
 */
export function CoverChooser({ video }) {
  const [timeMs, setTimeMs] = useState(null);
  const field = html`<${CoverField} video=${video} timeMs=${timeMs} onChange=${setTimeMs} />`;
  if (timeMs === null) return field;
  return html`
    <${Form} action=${t("useAsCover")} onSubmit=${() => saveCover(video, timeMs)} isSecondary
      onDone=${(isSaved) => isSaved && setTimeMs(null)}>${field}<//>
  `;
}
