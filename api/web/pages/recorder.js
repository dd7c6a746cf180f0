// The recorder of the upload page: the camera, and then a review of the recording.
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

import { Camera, DURATION_MIN_MS, canRecord, take } from "../lib/recording.js";
import { goBack, route } from "../lib/route.js";
import { site, useFeature } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { clock } from "../lib/times.js";
import { choose } from "../lib/uploads.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { Empty } from "../ui/lists.js";
import { confirmFirst } from "../ui/menu.js";

/** Over plain HTTP, pages get no camera. Phones then open their camera app. */
export function RecordButton() {
  const label = html`<${Icon} name="camera" />${t(useStore(take) ? "record.review" : "record")}`;
  if (!useFeature("everyday")) return null;
  if (canRecord()) return html`<a class="button" href="#/upload/record">${label}</a>`;
  const onChange = ({
    target: {
      files: [file],
    },
  }) => file && choose(file);
  return (
    matchMedia("(pointer: coarse)").matches &&
    html`
    <label class="button"><input type="file" accept="video/*" capture="user" class="off-screen" onChange=${onChange} />${label}</label>
  `
  );
}

export function confirmDiscard(run) {
  confirmFirst({ title: t("record.confirmDiscard"), text: t("cannotUndo"), action: t("record.discard"), run });
}

export function Recorder() {
  const recorded = useStore(take);
  const [attempt, setAttempt] = useState(0);
  if (!canRecord()) return html`<div class="page"><${Empty} icon="camera" title=${t("record.unsupported")} /></div>`;
  return recorded
    ? html`<${Review} ...${recorded} />`
    : html`<${Live} key=${attempt} restart=${() => setAttempt(attempt + 1)} />`;
}

function Live({ restart }) {
  const camera = useMemo(() => new Camera(), []);
  const { step, ms, ratio, problem, isLive, isSilent, isMirrored, canSwitch } = useStore(camera);
  const limit = useStore(site)?.max_duration_ms;
  const preview = useRef(null);
  useLayoutEffect(() => {
    camera.open(preview.current);
    // If the user opens another page, the recording waits for their return.
    return () => camera.finish();
  }, []);
  const discard = () => {
    camera.discard();
    leave();
  };
  const close = () => {
    camera.pause();
    if (step === "ready") discard();
    else confirmDiscard(discard);
  };
  const isRecording = step === "recording";
  return html`
    <${Frame} isRecording=${isRecording} onClose=${close} time=${clock(ms) + (limit ? ` / ${clock(limit)}` : "")}
      status=${[step === "paused" && t("record.paused"), isSilent && t("record.silent")].filter(Boolean).join(" · ")}>
      <div class="view">
        <div class="stage" style=${{ "--ratio": ratio }}>
          <video class=${isMirrored ? "is-mirrored" : ""} muted playsinline ref=${preview} hidden=${Boolean(problem)}></video>
          ${limit && step !== "ready" && html`<progress value=${ms} max=${limit} aria-hidden="true"></progress>`}
        </div>
        ${!isLive && !problem && html`<${Spinner} />`}
        ${
          problem &&
          html`
          <div class="empty" role="alert">
            <${Icon} name="camera" />
            <h2>${t(`record.${problem}`)}</h2>
            <p>${t(`record.${problem}Hint`)}</p>
            <button class="button" onClick=${() => (step === "finished" ? restart() : camera.connect())}>${t("retry")}</button>
          </div>
        `
        }
      </div>
      <footer>
        ${
          canSwitch &&
          html`
          <button class="round" aria-label=${t("record.switch")} disabled=${!isLive} onClick=${() => camera.switch()}>
            <${Icon} name="flip" />
          </button>
        `
        }
        <button class="shutter" aria-label=${t(isRecording ? "record.pause" : step === "ready" ? "record.start" : "record.resume")}
          disabled=${!isLive} onClick=${() => (isRecording ? camera.pause() : camera.record())}></button>
        ${
          step !== "ready" &&
          html`
          <button class="round finish" aria-label=${t("record.finish")} disabled=${ms < DURATION_MIN_MS || step === "finished"}
            onClick=${() => camera.finish()}><${Icon} name="check" /></button>
        `
        }
      </footer>
    <//>
  `;
}

function Review({ file, ms, ratio, isAtLimit }) {
  const url = useMemo(() => URL.createObjectURL(file), [file]);
  useEffect(() => () => URL.revokeObjectURL(url), [url]);
  // A browser's recording has no duration until its end has been read.
  const measure = ({ target }) => {
    target.currentTime = target.duration === Infinity ? 1e6 : 0;
  };
  const forget = () => {
    take.value = null;
  };
  // Otherwise the camera would start again until the page is left.
  const leaveAndForget = () => {
    const stop = route.subscribe(() => {
      stop();
      forget();
    });
    leave();
  };
  const use = () => {
    choose(file);
    forget();
    leave();
  };
  return html`
    <${Frame} onClose=${() => confirmDiscard(leaveAndForget)} time=${clock(ms)} status=${isAtLimit && t("record.limit")}>
      <div class="view">
        <div class="stage" style=${{ "--ratio": ratio }}>
          <video src=${url} controls controlslist="nodownload" autoplay loop playsinline onDurationChange=${measure}></video>
        </div>
      </div>
      <footer class="halves">
        <button class="button" onClick=${() => confirmDiscard(forget)}>${t("record.retake")}</button>
        <button class="button main" onClick=${use}>${t("record.use")}</button>
      </footer>
    <//>
  `;
}

function Frame({ isRecording, time, status, onClose, children }) {
  return html`
    <div class="recorder ${isRecording ? "is-recording" : ""}">
      <h1 class="off-screen">${t("record")}</h1>
      <button class="leave round" aria-label=${t("close")} onClick=${onClose}><${Icon} name="close" /></button>
      <header><p role="timer">${time}</p><p role="status">${status || null}</p></header>
      ${children}
    </div>
  `;
}

function leave() {
  goBack("/upload");
}
