// Chooses, plays and saves the file of a draft, for the upload form and the recorder.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";

import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";

/** Later than the end of any video. */
const BEYOND_END_S = 1e6;

/** Returns a URL for `file`, if there is one. It is valid while the component has that file. */
export function useFileUrl(file) {
  const url = useMemo(() => file && URL.createObjectURL(file), [file]);
  useEffect(() => () => url && URL.revokeObjectURL(url), [url]);
  return url;
}

/**
 * Plays a local file in a loop. `onMeasured` gets the element as `preview`, its `durationMs`, and as `origin` its
 * `currentTime` at the file's beginning. With `isPaused`, it does not start by itself. Another `src` needs another `key`.
 */
export function FileVideo({ controls, isPaused, onMeasured, ...video }) {
  const origin = useRef(null);
  // Until then, the controls would show the target of the seek.
  const [isSettled, setSettled] = useState(false);
  const measure = ({ target }) => {
    // Chromium keeps the times of a file that does not begin at 0. Only a video that has not played shows that.
    if (origin.current === null) {
      origin.current = target.currentTime;
      if (!isPaused) target.play().catch(() => {});
    }
    // A browser's recording has no duration until its end has been read.
    if (target.duration === Infinity) {
      target.currentTime = BEYOND_END_S;
      return;
    }
    if (target.currentTime >= target.duration) target.currentTime = origin.current;
    setSettled(true);
    onMeasured({ preview: target, origin: origin.current, durationMs: (target.duration - origin.current) * 1_000 });
  };
  return html`<video loop playsinline controls=${controls && isSettled} onDurationChange=${measure} ...${video}></video>`;
}

/** A hidden input for a label. `onChosen` gets the file. */
export function VideoInput({ onChosen, disabled }) {
  const take = ({ target }) => {
    if (target.files[0]) onChosen(target.files[0]);
    // Otherwise, choosing the same file again would be no change.
    target.value = "";
  };
  return html`<input type="file" accept="video/*,.mkv,.mts,.m2ts,.gif" class="off-screen" disabled=${disabled} onChange=${take} />`;
}

/** With `isRound`, it shows only its icon. */
export function SaveLink({ url, name, isRound }) {
  const text = t("draft.save");
  return html`
    <a class=${isRound ? "round" : "button small"} href=${url} download=${name} aria-label=${text} title=${text}>
      <${Icon} name="download" />${!isRound && text}
    </a>
  `;
}
