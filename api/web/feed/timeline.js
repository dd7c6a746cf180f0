// The seek bar of a video.
import { useLayoutEffect, useRef } from "preact/hooks";

import { t } from "../lib/texts.js";
import { clock } from "../lib/times.js";
import { follow } from "../lib/video.js";
import { html } from "../ui/html.js";

/** The browser's own step is 1%, which playback overtakes. */
const STEPS = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1, PageDown: -2, PageUp: 2 };

export function Timeline({ player }) {
  const line = useRef(null);
  const slider = useRef(null);
  useLayoutEffect(() => {
    // The browser says this four times a second. In between, the style sheet moves the line.
    const show = () => {
      const { duration } = player;
      const { currentTime } = player.element;
      const text = t("positionValue", { time: clock(1_000 * currentTime), duration: clock(1_000 * duration) });
      Object.assign(slider.current, { max: duration, value: currentTime }).setAttribute("aria-valuetext", text);
      line.current.style.setProperty("--part", duration ? currentTime / duration : 0);
    };
    return follow(player.element, ["timeupdate", "seeking", "durationchange"], show);
  }, [player, player.video]);
  const onKeyDown = (event) => {
    if (!STEPS[event.key] || event.ctrlKey || event.altKey || event.metaKey) return;
    event.preventDefault();
    player.skip(STEPS[event.key]);
  };
  return html`
    <div class="timeline" ref=${line}>
      <input type="range" step="any" aria-label=${t("position")} ref=${slider} onKeyDown=${onKeyDown}
        onInput=${({ target }) => player.seek(target.valueAsNumber)} />
    </div>
  `;
}
