// The recorder of the upload page: the camera, and then a review of the recording.
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

import { FileVideo, SaveLink, useFileUrl } from "./draft_file.js";
import { QuotaWarning } from "./quota.js";
import { Camera, DURATION_MIN_MS, canRecord } from "../lib/recording.js";
import { goBack } from "../lib/route.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { clock } from "../lib/times.js";
import { beginUpload, choose, discard, removeVideo, upload } from "../lib/uploads.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { Empty } from "../ui/lists.js";
import { confirmFirst } from "../ui/menu.js";

/** The choices for the countdown, in seconds. */
const COUNTDOWNS = [0, 3, 10];
/** The progress bar spans the first of these that the recording has not reached, and then the site's limit. */
const SPANS_MS = [15_000, 60_000, 180_000];

/** Over plain HTTP, pages get no camera. Phones then open their camera app. */
export function RecordButton() {
  const label = html`<${Icon} name="camera" />${t("record")}`;
  // A recording must end within the site's limits.
  if (!useStore(site)) return null;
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

export function Recorder() {
  const current = useStore(upload);
  const [attempt, setAttempt] = useState(0);
  // Only a retake starts the camera again. If the draft ends otherwise, also in another tab, the recorder closes.
  const isCameraWanted = useRef(true);
  if (current.file) isCameraWanted.current = false;
  const isOver = !current.file && !isCameraWanted.current;
  useLayoutEffect(() => {
    if (isOver) leave();
  }, [isOver]);
  const close = () =>
    confirmDiscard(() => {
      isCameraWanted.current = false;
      discard();
    });
  const retake = () =>
    confirmDiscard(() => {
      isCameraWanted.current = true;
      removeVideo();
    });
  if (isOver) return html`<div class="recorder"></div>`;
  if (current.file) return html`<${Review} ...${current} onRetake=${retake} onClose=${close} />`;
  if (!canRecord()) return html`<div class="page"><${Empty} icon="camera" title=${t("record.unsupported")} /></div>`;
  return html`<${Live} key=${attempt} isKept=${current.isKept} restart=${() => setAttempt(attempt + 1)} onClose=${close} />`;
}

function Live({ isKept, restart, onClose }) {
  const camera = useMemo(() => new Camera(), []);
  const { step, ms, pauses, countdown, ratio, problem, isLive, isSilent, isMirrored } = useStore(camera);
  const limit = useStore(site)?.max_duration_ms;
  const [delay, setDelay] = useState(0);
  const preview = useRef(null);
  useLayoutEffect(() => {
    camera.open(preview.current);
    // If the user opens another page, the recording waits for their return.
    return () => camera.finish();
  }, []);
  const close = () => {
    camera.pause();
    if (step === "ready") leave();
    else onClose();
  };
  const isRecording = step === "recording";
  const isIdle = isLive && !isRecording && countdown === 0;
  const status = [
    step === "paused" && t("record.paused"),
    isSilent && t("record.silent"),
    step !== "ready" && isKept === false && t("record.notKept"),
  ];
  return html`
    <${Frame} isRecording=${isRecording} onClose=${close} time=${clock(ms) + (limit ? ` / ${clock(limit)}` : "")}
      status=${status} tool=${isIdle && html`<${CountdownChoice} seconds=${delay} onChange=${setDelay} />`}>
      <div class="view">
        <div class="stage" style=${{ "--ratio": ratio }}>
          <video class=${isMirrored ? "is-mirrored" : ""} muted playsinline ref=${preview} hidden=${Boolean(problem)}></video>
          ${step !== "ready" && html`<${Takes} ms=${ms} pauses=${pauses} limit=${limit} />`}
          ${step === "ready" && !problem && html`<${QuotaWarning} />`}
        </div>
        <p class="countdown" aria-live="assertive">${countdown || null}</p>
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
      <${Controls} camera=${camera} delay=${delay} />
    <//>
  `;
}

function Controls({ camera, delay }) {
  const { step, ms, countdown, isLive, canSwitch } = useStore(camera);
  const isRunning = step === "recording" || countdown > 0;
  const action = { ready: "record.start", recording: "record.pause" }[step] ?? "record.resume";
  return html`
    <footer>
      ${
        canSwitch &&
        html`
        <button class="round" aria-label=${t("record.switch")} disabled=${!isLive} onClick=${() => camera.switch()}>
          <${Icon} name="flip" />
        </button>
      `
      }
      <button class="shutter ${countdown > 0 ? "is-counting" : ""}" aria-label=${t(countdown > 0 ? "cancel" : action)}
        disabled=${!isLive} onClick=${() => (isRunning ? camera.pause() : camera.recordAfter(delay))}></button>
      ${
        step !== "ready" &&
        html`
        <button class="round finish" aria-label=${t("record.finish")} disabled=${ms < DURATION_MIN_MS || step === "finished"}
          onClick=${() => camera.finish()}><${Icon} name="check" /></button>
      `
      }
    </footer>
  `;
}

function CountdownChoice({ seconds, onChange }) {
  const next = COUNTDOWNS[(COUNTDOWNS.indexOf(seconds) + 1) % COUNTDOWNS.length];
  const label = seconds > 0 ? t("record.countdown", { seconds }) : t("record.noCountdown");
  return html`
    <button class="round" aria-label=${label} title=${label} onClick=${() => onChange(next)}>
      <${Icon} name="clock" />${seconds > 0 && html`<b>${seconds}</b>`}
    </button>
  `;
}

/** The progress bar, with a mark at each pause. */
function Takes({ ms, pauses, limit = Infinity }) {
  const span = Math.min(limit, ...SPANS_MS.filter((it) => it > ms));
  return html`
    <div class="takes" aria-hidden="true">
      <progress value=${ms / span}></progress>
      ${pauses.map((at) => html`<i style=${{ left: `${(100 * at) / span}%` }}></i>`)}
    </div>
  `;
}

function Review({ file, source, isKept, onRetake, onClose }) {
  const { ratio, isAtLimit } = source.recording;
  const url = useFileUrl(file);
  const [measured, setMeasured] = useState(null);
  const use = () => {
    beginUpload();
    leave();
  };
  const status = [
    isAtLimit && t("record.limit"),
    !source.size && t("record.interrupted"),
    isKept === false && t("record.notKept"),
  ];
  return html`
    <${Frame} onClose=${onClose} time=${measured && clock(measured.durationMs)} status=${status}
      tool=${html`<${SaveLink} url=${url} name=${file.name} isRound />`}>
      <div class="view">
        <div class="stage" style=${{ "--ratio": ratio }}>
          <${FileVideo} key=${url} src=${url} controls controlslist="nodownload" onMeasured=${setMeasured} />
        </div>
      </div>
      <footer class="halves">
        <button class="button" onClick=${onRetake}>${t("record.retake")}</button>
        <button class="button main" onClick=${use}>${t("record.use")}</button>
      </footer>
    <//>
  `;
}

/** `status` is a list of texts, of which falsy ones are skipped. `tool` is a button for the upper right corner. */
function Frame({ isRecording, time, status, tool, onClose, children }) {
  return html`
    <div class="recorder ${isRecording ? "is-recording" : ""}">
      <h1 class="off-screen">${t("record")}</h1>
      <button class="leave round" aria-label=${t("close")} onClick=${onClose}><${Icon} name="close" /></button>
      <header><p role="timer">${time}</p><p role="status">${status.filter(Boolean).join(" · ") || null}</p></header>
      <div class="tool">${tool}</div>
      ${children}
    </div>
  `;
}

function confirmDiscard(run) {
  confirmFirst({ title: t("record.confirmDiscard"), text: t("cannotUndo"), action: t("record.discard"), run });
}

function leave() {
  goBack("/upload");
}
