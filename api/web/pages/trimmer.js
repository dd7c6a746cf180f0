// Two handles on a strip of frames, which choose the part of an upload to publish. The server does the cutting.
import { useEffect, useRef } from "preact/hooks";

import { t } from "../lib/texts.js";
import { seconds } from "../lib/times.js";
import { html } from "../ui/html.js";

const STEP_MS = 10;
const PART_MIN_MS = 200;
const FRAMES = 8;
const FRAME_PX = 96;

/**
 * `preview` is the <video> element with the file, and `origin` its `currentTime` at the file's beginning. `trim` has the
 * API's fields, each only if it cuts something. A handle pulls the other along to keep the part within `partMaxMs`.
 * Without `hasEnd`, there is only the first handle.
 */
export function Trimmer({
  preview,
  origin,
  durationMs,
  trim,
  onChange,
  disabled,
  partMaxMs = Infinity,
  hasEnd = true,
}) {
  const max = Math.ceil(durationMs / STEP_MS) * STEP_MS;
  const { trim_start_ms: start = 0, trim_end_ms: end = max } = trim;
  const strip = useRef(null);
  useEffect(() => drawFrames(strip.current, preview.src, origin, durationMs), [preview.src]);
  useEffect(() => {
    const keepWithin = () => {
      const ms = (preview.currentTime - origin) * 1_000;
      if (!preview.paused && (ms < start - STEP_MS || ms >= end)) preview.currentTime = origin + start / 1_000;
    };
    // `timeupdate` would come up to 250 ms after the end.
    const timer = setInterval(keepWithin, 30);
    return () => clearInterval(timer);
  }, [start, end]);
  const move =
    (isStart) =>
    ({ target }) => {
      const ms = isStart ? Math.min(target.value, end - PART_MIN_MS) : Math.max(target.value, start + PART_MIN_MS);
      const from = isStart ? ms : Math.max(start, ms - partMaxMs);
      const to = isStart ? Math.min(end, ms + partMaxMs) : ms;
      target.value = ms;
      preview.pause();
      preview.currentTime = origin + (isStart ? ms : ms - 1) / 1_000;
      onChange({ ...(from > 0 && { trim_start_ms: from }), ...(to < max && { trim_end_ms: to }) });
    };
  const handle = (isStart, value) => html`
    <input type="range" min="0" max=${max} step=${STEP_MS} value=${value} disabled=${disabled}
      aria-label=${t(isStart ? "trim.start" : "trim.end")} aria-valuetext=${seconds(value)}
      onInput=${move(isStart)} onPointerUp=${() => preview.play().catch(() => {})} />
  `;
  return html`
    <div class="trimmer" role="group" aria-label=${t("trim")}>
      <div class="strip ${hasEnd ? "" : "has-no-end"}" style=${{ "--start": start / max, "--end": end / max }}>
        <canvas ref=${strip} width=${FRAMES * FRAME_PX} height=${FRAME_PX}></canvas>
        ${handle(true, start)}${hasEnd && handle(false, end)}
      </div>
      <small>${seconds(start)}</small>
      <small>${end - start < max ? t("trim.kept", { time: seconds(end - start) }) : t(hasEnd ? "trim.hint" : "trim.startHint")}</small>
      <small>${seconds(end)}</small>
    </div>
  `;
}

/** Draws evenly spaced frames side by side. Returns a function that cancels it. */
function drawFrames(canvas, src, origin, durationMs) {
  const video = Object.assign(document.createElement("video"), { muted: true, playsInline: true, src });
  let drawn = 0;
  const stop = () => {
    video.removeAttribute("src");
    video.load();
  };
  const seek = () => {
    video.currentTime = origin + ((drawn + 0.5) * durationMs) / FRAMES / 1_000;
  };
  video.addEventListener("loadedmetadata", seek);
  video.addEventListener("seeked", () => {
    const side = Math.min(video.videoWidth, video.videoHeight);
    const [left, top] = [(video.videoWidth - side) / 2, (video.videoHeight - side) / 2];
    canvas.getContext("2d").drawImage(video, left, top, side, side, drawn * FRAME_PX, 0, FRAME_PX, FRAME_PX);
    if (++drawn < FRAMES) seek();
    else stop();
  });
  return stop;
}
