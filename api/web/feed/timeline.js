// The seek bar of a video.
import { useLayoutEffect, useRef } from "preact/hooks";

import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";

export function Timeline({ player }) {
  const media = player.element;
  const line = useRef(null);
  const slider = useRef(null);
  useLayoutEffect(() => {
    // The browser says this four times a second. In between, the style sheet moves the line.
    const show = () => {
      const part = media.duration ? media.currentTime / media.duration : 0;
      slider.current.value = part;
      line.current.style.setProperty("--part", part);
    };
    show();
    media.addEventListener("timeupdate", show);
    return () => media.removeEventListener("timeupdate", show);
  }, [media]);
  const seek = (event) => player.seek(event.target.value);
  return html`
    <div class="timeline" ref=${line}>
      <input type="range" min="0" max="1" step="0.01" aria-label=${t("position")} ref=${slider} onInput=${seek} />
    </div>
  `;
}
