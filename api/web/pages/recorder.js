// The recorder of the upload page: the camera, and then a review of the recording.
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

import { FileVideo, SaveLink, useFileUrl } from "./draft_file.js";
import { MixPreview, SourceState } from "./mix.js";
import { QuotaWarning } from "./quota.js";
import { Accompaniment } from "../lib/accompaniment.js";
import { Camera, DURATION_MIN_MS, canRecord } from "../lib/recording.js";
import { useRemixSource } from "../lib/remix_source.js";
import { addedMsOf, nameOfRemix, recipeOf } from "../lib/remixes.js";
import { go, goBack } from "../lib/route.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { clock } from "../lib/times.js";
import { beginUpload, choose, discard, edit, removeVideo, upload } from "../lib/uploads.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { Empty } from "../ui/lists.js";
import { confirmFirst } from "../ui/menu.js";
import { closeModal, modal } from "../ui/modal.js";

/** The choices for the countdown, in seconds. */
const COUNTDOWNS = [0, 3, 10];
/** The progress bar spans the first of these that the recording has not reached, and then the site's limit. */
const SPANS_MS = [15_000, 60_000, 180_000];
/** The shape of a duet: two upright tiles. */
const DUET_RATIO = 9 / 8;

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
  const recipe = recipeOf(current);
  const original = useRemixSource(recipe?.remix_of);
  const [attempt, setAttempt] = useState(0);
  // Only a retake starts the camera again. If the draft ends otherwise, also in another tab, the recorder closes.
  const isCameraWanted = useRef(true);
  if (current.file) isCameraWanted.current = false;
  const isOver = !current.file && !isCameraWanted.current;
  useLayoutEffect(() => {
    if (isOver) leave();
  }, [isOver]);
  const drop = () => {
    isCameraWanted.current = false;
    discard();
  };
  const close = (canKeep) => {
    if (canKeep) modal.value = html`<${CloseQuestion} onKeep=${() => showForm(recipe)} onDiscard=${drop} />`;
    else confirmDiscard(drop);
  };
  const retake = () =>
    confirmDiscard(() => {
      isCameraWanted.current = true;
      removeVideo();
    });
  if (isOver) return html`<div class="recorder"></div>`;
  if (current.file)
    return html`<${Review} ...${current} recipe=${recipe} original=${original} onRetake=${retake} onClose=${() => close(true)} />`;
  if (!canRecord()) return html`<div class="page"><${Empty} icon="camera" title=${t("record.unsupported")} /></div>`;
  return html`
    <${Live} key=${attempt} isKept=${current.isKept} choice=${current.wantsSound} recipe=${recipe} original=${original}
      restart=${() => setAttempt(attempt + 1)} onClose=${close} />
  `;
}

/** `choice` is whether the user has switched the microphone on or off, or else `null`. */
function Live({ isKept, choice, recipe, original, restart, onClose }) {
  const kind = recipe?.remix_kind;
  const wantsSound = choice ?? (kind !== "sound" || original.isSilent);
  const options = { wantsSound, isUpright: kind === "duet", addedMs: addedMsOf(recipe) };
  const camera = useMemo(() => new Camera(options), []);
  const { step, ms, pauses, countdown, ratio, problem, isLive, isStarting, isMirrored } = useStore(camera);
  useStore(site);
  const [delay, setDelay] = useState(0);
  const preview = useRef(null);
  const source = useRef(null);
  // The source of a stitch comes before the recording.
  const isAccompanied = kind === "sound" || kind === "duet";
  const isRejected = ["gone", "closed"].includes(original?.problem);
  const lacksSource = (isAccompanied && !original.url) || (isRejected && step === "ready");
  const accompaniment = useRef(null);
  useLayoutEffect(() => {
    camera.open(preview.current);
    accompaniment.current = isAccompanied ? new Accompaniment(source.current, recipe.remix_start_ms) : null;
    if (isAccompanied) camera.accompany(accompaniment.current);
    // If the user opens another page, the recording waits for their return.
    return () => camera.finish();
  }, []);
  useLayoutEffect(() => {
    const video = original?.video;
    if (isAccompanied && video) camera.original = { id: video.id, durationMs: video.duration_ms };
  }, [original?.video]);
  useLayoutEffect(() => {
    if (original?.sound) accompaniment.current?.setSound(original.sound);
  }, [original?.sound]);
  const close = () => {
    camera.pause();
    if (step === "ready" || problem === "failed") leave();
    else onClose(camera.value.ms >= DURATION_MIN_MS);
  };
  const isRecording = step === "recording";
  const isIdle = isLive && !isRecording && !isStarting && countdown === 0;
  const limit = camera.limitMs;
  const status = [
    ...statusOf(camera.value, recipe, original),
    step !== "ready" && isKept === false && t("record.notKept"),
  ];
  const tools = html`
    <${CountdownChoice} seconds=${delay} onChange=${setDelay} />
    ${(isAccompanied || choice !== null) && step === "ready" && html`<${MicrophoneChoice} camera=${camera} />`}
  `;
  return html`
    <${Frame} variant=${isRecording ? "is-recording" : ""} onClose=${close} status=${status} tool=${isIdle && tools}
      time=${clock(ms) + (limit < Infinity ? ` / ${clock(limit)}` : "")}>
      <div class="view">
        <${Stage} ratio=${ratio} recipe=${recipe}>
          <video class=${isMirrored ? "is-mirrored" : ""} muted playsinline ref=${preview} hidden=${Boolean(problem)}></video>
          ${isAccompanied && html`<video class="source" src=${original?.url} preload="auto" playsinline ref=${source} hidden=${Boolean(problem)}></video>`}
          ${step !== "ready" && html`<${Takes} ms=${ms} pauses=${pauses} limit=${limit} />`}
          ${step === "ready" && !problem && html`<${QuotaWarning} />`}
        <//>
        <p class="countdown" aria-live="assertive">${countdown || null}</p>
        ${!isLive && !problem && html`<${Spinner} />`}
        ${lacksSource && !problem && html`<${SourceState} original=${original} />`}
        ${problem && html`<${Problem} name=${problem} onRetry=${() => (step === "finished" ? restart() : camera.connect())} />`}
      </div>
      <${Controls} camera=${camera} delay=${delay} canStart=${!lacksSource} />
    <//>
  `;
}

/** Returns the texts for the state of a `Camera`. */
function statusOf({ step, ms, isStarting, isSilent, wantsSound }, recipe, original) {
  if (isStarting) return [t("record.getReady")];
  const texts = [step === "paused" && t("record.paused"), isSilent && wantsSound && t("record.silent")];
  const microphoneOff = step === "ready" && !wantsSound && t("record.microphoneOff");
  if (!recipe) return [...texts, microphoneOff];
  const isAccompanied = recipe.remix_kind !== "stitch";
  const hasEnded = isAccompanied && recipe.remix_start_ms + ms >= original.video?.duration_ms;
  return [
    step === "ready" && nameOfRemix(recipe.remix_kind, original.video?.author),
    ...texts,
    step === "ready" && isAccompanied && isSilent === false && t("record.headphones"),
    microphoneOff,
    hasEnded && t("record.sourceEnded"),
  ];
}

function Problem({ name, onRetry }) {
  return html`
    <div class="empty" role="alert">
      <${Icon} name="camera" />
      <h2>${t(`record.${name}`)}</h2>
      <p>${t(`record.${name}Hint`)}</p>
      <button class="button" onClick=${onRetry}>${t("retry")}</button>
    </div>
  `;
}

function MicrophoneChoice({ camera }) {
  const { wantsSound } = camera.value;
  const label = t("record.microphone");
  const toggle = () => {
    edit({ wantsSound: !wantsSound });
    camera.setSound(!wantsSound);
  };
  return html`
    <button class="round" aria-label=${label} title=${label} aria-pressed=${wantsSound} onClick=${toggle}>
      <${Icon} name=${wantsSound ? "microphone" : "microphoneOff"} />
    </button>
  `;
}

function Controls({ camera, delay, canStart }) {
  const { step, ms, countdown, isStarting, isLive, canSwitch } = useStore(camera);
  const isCounting = countdown > 0 || isStarting;
  const isRunning = step === "recording" || isCounting;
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
      <button class="shutter ${isCounting ? "is-counting" : ""}" aria-label=${t(isCounting ? "cancel" : action)}
        disabled=${!isLive || !(canStart || isRunning)} onClick=${() => (isRunning ? camera.pause() : camera.recordAfter(delay))}></button>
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
function Takes({ ms, pauses, limit }) {
  const span = Math.min(limit, ...SPANS_MS.filter((it) => it > ms));
  return html`
    <div class="takes" aria-hidden="true">
      <progress value=${ms / span}></progress>
      ${pauses.map((at) => html`<i style=${{ left: `${(100 * at) / span}%` }}></i>`)}
    </div>
  `;
}

function Review({ file, source, trim, isKept, recipe, original, onRetake, onClose }) {
  const { ratio, isAtLimit } = source.recording;
  const url = useFileUrl(file);
  const [measured, setMeasured] = useState(null);
  const use = () => {
    beginUpload();
    showForm(recipe);
  };
  const status = [
    isAtLimit && t("record.limit"),
    original?.problem && t(`remix.${original.problem}`),
    !source.size && t("record.interrupted"),
    isKept === false && t("record.notKept"),
  ];
  return html`
    <${Frame} onClose=${onClose} time=${measured && clock(measured.durationMs + addedMsOf(recipe))} status=${status}
      tool=${html`<${SaveLink} url=${url} name=${file.name} isRound />`}>
      <div class="view">
        <${Stage} ratio=${ratio} recipe=${recipe}>
          ${
            recipe
              ? html`<${MixPreview} key=${url} url=${url} recipe=${recipe} trim=${trim} original=${original} autoplay onMeasured=${setMeasured} />`
              : html`<${FileVideo} key=${url} src=${url} controls controlslist="nodownload" onMeasured=${setMeasured} />`
          }
        <//>
      </div>
      <footer class="halves">
        <button class="button" onClick=${onRetake}>${t("record.retake")}</button>
        <button class="button main" onClick=${use}>${t("record.use")}</button>
      </footer>
    <//>
  `;
}

function Stage({ ratio, recipe, children }) {
  const isDuet = recipe?.remix_kind === "duet";
  return html`<div class="stage ${isDuet ? "is-duet" : ""}" style=${{ "--ratio": isDuet ? DUET_RATIO : ratio }}>${children}</div>`;
}

/** `status` is a list of texts, of which falsy ones are skipped. `tool` has the buttons for the upper right corner. */
export function Frame({ title = t("record"), variant = "", time, status, tool, onClose, children }) {
  return html`
    <div class="recorder ${variant}">
      <h1 class="off-screen">${title}</h1>
      <button class="leave round" aria-label=${t("close")} onClick=${onClose}><${Icon} name="close" /></button>
      <header>
        ${time && html`<p role="timer">${time}</p>`}
        <p role="status">${status.filter(Boolean).join("\n") || null}</p>
      </header>
      <div class="tool">${tool}</div>
      ${children}
    </div>
  `;
}

/** @param {{ onKeep: () => void, onDiscard: () => void }} props */
function CloseQuestion({ onKeep, onDiscard }) {
  const choose = (run) => () => {
    closeModal();
    run();
  };
  return html`
    <${Dialog} title=${t("record.confirmClose")}>
      <button class="button main" onClick=${choose(onKeep)}>${t("record.keep")}</button>
      <button class="button" onClick=${choose(onDiscard)}>${t("draft.discard")}</button>
      <button class="button cancel" autofocus onClick=${closeModal}>${t("cancel")}</button>
    <//>
  `;
}

/** The previous page of a remix may be its first step. */
function showForm(recipe) {
  if (recipe) go("/upload", { isReplacing: true });
  else leave();
}

function confirmDiscard(run) {
  confirmFirst({ title: t("record.confirmDiscard"), text: t("cannotUndo"), action: t("record.discard"), run });
}

function leave() {
  goBack("/upload");
}
