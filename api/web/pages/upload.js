// The upload page: file selection, preview, title, audience and progress.
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import { AccessFields, accessOf } from "./access.js";
import { DescriptionField, LanguageFields, TITLE_MAX } from "./details.js";
import { FileVideo, SaveLink, VideoInput, useFileUrl } from "./draft_file.js";
import { MixFields, MixPreview } from "./mix.js";
import { PhotoList, PhotoProblems, pickPhotos, usePhotos } from "./photos.js";
import { Posted } from "./posted.js";
import { Limits, QuotaWarning } from "./quota.js";
import { RecordButton, Recorder } from "./recorder.js";
import { Suspension } from "./suspension.js";
import { Trimmer } from "./trimmer.js";
import { account } from "../lib/account.js";
import { onChanges } from "../lib/changes.js";
import { importModule } from "../lib/code.js";
import { useMe } from "../lib/me.js";
import { addPhotos, adding, frameOf, hasChosenPhotos, photosMax, stopAdding } from "../lib/photos.js";
import { useRemixSource } from "../lib/remix_source.js";
import { recipeOf } from "../lib/remixes.js";
import { go } from "../lib/route.js";
import { site } from "../lib/site.js";
import { persistentStore, useStore } from "../lib/store.js";
import { explain, sizeOf, t } from "../lib/texts.js";
import { clock } from "../lib/times.js";
import { isTooLarge, isTooLong } from "../lib/upload_limits.js";
import {
  FILE_MISSING,
  MAYBE_POSTED,
  NOT_A_VIDEO,
  SOURCE_GONE,
  TOO_LONG,
  cancel,
  choose,
  discard,
  edit,
  forgetPreparation,
  mayBePosted,
  publish,
  restore,
  upload,
  withdraw,
} from "../lib/uploads.js";
import { PHOTO_MS } from "../lib/video.js";
import { CompletingArea } from "../ui/completion.js";
import { Excess, useLimit } from "../ui/excess.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { attempt, confirmFirst } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";

/** The language and the choice of automatic captions at the last upload. */
const habits = persistentStore("draft.habits", null);
onChanges(["left"], () => {
  habits.value = null;
});
/** Whether this page has been open since the app was loaded. */
let wasOpen = false;

export function Upload({ id }) {
  if (!useStore(account)) return html`<${Invitation} icon="plus" text=${t("logInToUpload")} />`;
  return html`<${Editor} wantsCamera=${id === "record"} />`;
}

function Editor({ wantsCamera }) {
  const current = useStore(upload);
  const { source, file, step } = current;
  const isRestored = useRestored(current, wantsCamera);
  // The problems with photos are forgotten only after this page has shown them.
  useLayoutEffect(() => () => adding.value.left === 0 && stopAdding(), []);
  const canReview = step === "editing" && file && source.recording;
  if (isRestored && wantsCamera && (!source || step === "recording" || canReview)) return html`<${Recorder} />`;
  if (!isRestored || step === "recording") return html`<div class="later"><${Spinner} /></div>`;
  return html`
    <div class="page upload">
      <header>
        <h1>${t("upload")}</h1>
        ${!source && html`<a class="button small" href="#/import"><${Icon} name="archive" />${t("import")}</a>`}
      </header>
      <${Suspension} />
      ${
        step === "done"
          ? html`<${Posted} video=${current.video} />`
          : html`
          ${!source && html`<${QuotaWarning} />`}
          <div class="sheet">
            ${source ? html`<${Preview} key=${source.hasPhotos ? "photos" : current.id} ...${current} />` : html`<${Chooser} draft=${current} />`}
            <${Form} ...${current} />
          </div>
        `
      }
    </div>
  `;
}

/** Opens a stored draft, and returns whether that is done. A reload returns to the draft `id`, if there are several. */
function useRestored({ id, source, step }, wantsCamera) {
  // A user who has just asked for the camera does not get the draft of another tab.
  const [isRestored, setRestored] = useState(Boolean(id) || (wantsCamera && wasOpen));
  useLayoutEffect(() => {
    wasOpen = true;
    if (!isRestored) restore(history.state?.draft).finally(() => setRestored(true));
    // A user who has left the recorder without a take expects the previous draft, and no remix.
    else if (!wantsCamera && !hasChosenPhotos() && forgetPreparation()) setRestored(false);
  }, [isRestored]);
  useLayoutEffect(() => {
    if (id) history.replaceState({ ...history.state, draft: id }, "");
  }, [id]);
  // When a video is posted or discarded, the draft that was set aside for it follows.
  const hadVideo = useRef(false);
  const hasVideo = Boolean(source) || step === "done";
  useLayoutEffect(() => {
    if (hasVideo) hadVideo.current = true;
    if (hasVideo || id || wantsCamera || !hadVideo.current) return;
    hadVideo.current = false;
    setRestored(false);
  }, [hasVideo, id, wantsCamera]);
  return isRestored;
}

function useConversion() {
  return useStore(site)?.features.includes("conversion");
}

function Chooser({ draft }) {
  const canConvert = useConversion();
  const recipe = recipeOf(draft);
  const original = useRemixSource(recipe?.remix_of);
  const isAdding = useStore(adding).left > 0;
  const allowsPhotos = canConvert && photosMax() > 0 && (recipe?.remix_kind ?? "sound") === "sound";
  const [isOver, setOver] = useState(false);
  const drag = (isOver) => (event) => {
    event.preventDefault();
    setOver(isOver);
  };
  const drop = (event) => {
    drag(false)(event);
    const files = [...event.dataTransfer.files];
    if (allowsPhotos && files.length > 0 && files.every(isPhoto)) addPhotos(files);
    else if (files.length === 1) choose(files[0]);
    else if (files.length > 1 && recipe) showNotice(t("remix.oneFile"));
    else if (files.length > 1) attempt(() => importFiles(files));
  };
  if (isAdding) return html`<div class="picker empty"><${Spinner} /><${PhotoProblems} /></div>`;
  return html`
    <div class="picker">
      <${PhotoProblems} />
      ${recipe && html`<${MixFields} draft=${draft} original=${original} />`}
      <label class="chooser ${isOver ? "is-over" : ""}"
        onDragOver=${drag(true)} onDragLeave=${drag(false)} onDrop=${drop}>
        <${VideoInput} onChosen=${choose} />
        <${Icon} name="film" />
        <b>${t("chooseVideo")}</b>
        <span class="for-mouse">${t("dropVideo")}</span>
        <small>${t(canConvert ? "videoKindsConverted" : "videoKinds")}</small>
      </label>
      <${RecordButton} />
      ${allowsPhotos && html`<button class="button for-photos" onClick=${() => pickPhotos(addPhotos)}><${Icon} name="photo" />${t("photos.post")}</button>`}
      <${Limits} />
    </div>
  `;
}

/** The import page posts several videos at once. */
async function importFiles(files) {
  const { job, choose: review } = await importModule("import/job.js");
  if (job.value.step === "sending") return showNotice(t("import.busy"));
  review(files);
  go("/import");
}

/** A GIF is posted as a video. */
function isPhoto({ type }) {
  return type.startsWith("image/") && type !== "image/gif";
}

function Preview(current) {
  const { file, source, step, trim } = current;
  const url = useFileUrl(source.hasPhotos ? null : file);
  const photos = usePhotos(current);
  const frame = frameOf(file);
  const isAdding = useStore(adding).left > 0;
  const recipe = recipeOf(current);
  const original = useRemixSource(recipe?.remix_of);
  const [measured, setMeasured] = useState(null);
  const [isUnknown, setUnknown] = useState(false);
  useLayoutEffect(() => setUnknown(false), [url]);
  const isMeasured = url && measured?.preview.src === url;
  // A draft may have been trimmed while the site could still convert videos.
  const hasTrim = Object.keys(trim).length > 0;
  const canTrim = (useConversion() || hasTrim) && !isUnknown && isMeasured && measured.durationMs >= 500;
  const disabled = step !== "editing";
  const fileMs = isMeasured ? (trim.trim_end_ms ?? measured.durationMs) - (trim.trim_start_ms ?? 0) : 0;
  const lengthMs = photos ? photos.length * PHOTO_MS : fileMs;
  const events = {
    onMeasured: setMeasured,
    onError: () => setUnknown(true),
    onLoadedData: ({ target }) => setUnknown(target.videoWidth === 0),
  };
  const showPhoto = (index) => {
    if (measured) measured.preview.currentTime = (index * PHOTO_MS) / 1_000;
  };
  let picture = html`<${PreviewVideo} key=${url} src=${url} ...${events} />`;
  if (isUnknown || !(url || photos)) {
    picture = html`<div class="no-picture" role="img" aria-label=${t("noPreview")}><${Icon} name=${source.hasPhotos ? "photo" : "film"} /></div>`;
  } else if (recipe || photos) {
    picture = html`<${MixPreview} key=${url} url=${url} photos=${photos} ratio=${frame && frame.width / frame.height} recipe=${recipe} trim=${trim} original=${original} ...${events} />`;
  }
  return html`
    <div class="preview picked">
      ${picture}
      <div class="details">
        <${FileName} ...${current} photos=${photos} />
        <${Progress} ...${current} />
        ${!disabled && html`<${DraftButtons} source=${source} url=${url} />`}
      </div>
      ${canTrim && html`<${Trimmer} ...${measured} trim=${trim} disabled=${disabled || mayBePosted()} onChange=${(trim) => edit({ trim })} />`}
      ${photos && html`<${PhotoList} photos=${photos} disabled=${disabled || isAdding || mayBePosted()} onSelect=${showPhoto} />`}
      ${source.hasPhotos && html`<${PhotoProblems} />`}
      ${!disabled && mayBePosted() && html`<${Locked} canUnlock=${Boolean(file)} />`}
      <${MixFields} draft=${current} original=${original} lengthMs=${lengthMs} />
      <${DraftState} ...${current} />
    </div>
  `;
}

/** @param {{ canUnlock: boolean }} props */
function Locked({ canUnlock }) {
  return html`
    <div class="note locked" role="status">
      <${Icon} name="info" /><p>${t(canUnlock ? "draft.inDoubt" : "draft.locked")}</p>
      ${canUnlock && html`<button class="button small" onClick=${withdraw}>${t("draft.unlock")}</button>`}
    </div>
  `;
}

function FileName({ file, source, step, photos }) {
  if (file && source.recording && step === "editing") {
    return html`<a class="file" href="#/upload/record"><b>${t("record.review")}</b><${Icon} name="forward" /></a>`;
  }
  if (!source.hasPhotos) return html`<b class="file">${source.name}</b>`;
  const count = photos?.length;
  return html`<b class="file">${photos ? `${t("photos.count", { count })} · ${clock(count * PHOTO_MS)}` : t("photos")}</b>`;
}

function DraftButtons({ source: { name, recording, hasPhotos }, url }) {
  const confirm = () =>
    confirmFirst({
      title: t("draft.confirmDiscard"),
      text: t("cannotUndo"),
      action: t("record.discard"),
      run: discard,
    });
  return html`
    <div class="buttons">
      ${!recording && !hasPhotos && html`<label class="button small"><${VideoInput} onChosen=${choose} />${t("otherVideo")}</label>`}
      ${url && html`<${SaveLink} url=${url} name=${name} isRound=${!recording} />`}
      <button class="round" aria-label=${t("draft.discard")} title=${t("draft.discard")} onClick=${confirm}>
        <${Icon} name="trash" />
      </button>
    </div>
  `;
}

/** Says whether the file would survive the closing of the app. */
function DraftState(draft) {
  const { file, source, sent, isKept } = draft;
  useStore(site);
  if (isTooLarge(draft) || (!file && sent === 0)) return null;
  if (isKept === false) {
    const text = t(file ? "draft.notKept" : "draft.onlyUploaded");
    return html`<div class="warning" role="status"><${Icon} name="warning" />${text}</div>`;
  }
  if (source.recording && !source.size)
    return html`<div class="note"><${Icon} name="info" />${t("record.interrupted")}</div>`;
  return html`<small>${t(isKept ? "draft.kept" : "draft.keeping")}</small>`;
}

function Progress({ file, source, step, sent, isMoving, isWaiting, waitsFor, failure }) {
  const bytes = file?.size ?? source.size ?? sent;
  const percent = Math.floor((100 * sent) / bytes) || 0;
  const size = sizeOf(bytes);
  const part = t("upload.part", { sent: sizeOf(Math.max(sent, 1)), size });
  let state = [t("upload.paused", { percent }), part, "is-waiting"];
  if (isWaiting) state = [t(`outbox.${waitsFor}`), t("upload.waitingHint"), "is-waiting"];
  else if (step === "checking") state = [t("checking"), size];
  else if (isMoving || step === "sending") state = [t("sending", { percent }), part];
  else if (failure || sent === 0) return html`<small>${size}</small>`;
  else if (sent === bytes) state = [t("upload.ready"), size, "is-ready"];
  const [text, detail, look = ""] = state;
  // Screen readers announce the state, but not each percent.
  const spoken = text.replace(/\s*\d+%/, "");
  return html`
    <div class="progress ${look}">
      <p class="off-screen" role="status">${spoken}</p>
      <p>${look === "is-ready" && html`<${Icon} name="check" />`}${text}</p>
      <progress value=${percent} max="100" aria-label=${spoken}></progress>
      <small>${detail}</small>
    </div>
  `;
}

function Form(draft) {
  const { source, title, access, step } = draft;
  // A trim can end that failure.
  const failure = draft.failure?.text === TOO_LONG ? null : draft.failure;
  const isEditing = step === "editing";
  // Posting again would return the earlier video, and ignore a new audience.
  const isLocked = !isEditing || mayBePosted();
  const excess = describeExcess(draft, useStore(site));
  const isRejected = Boolean(excess) || failure?.code === NOT_A_VIDEO || failure?.text === FILE_MISSING;
  const isAdding = useStore(adding).left > 0;
  const isInDoubt = failure?.text === MAYBE_POSTED;
  const action = access.publish_at ? "schedule" : "publish";
  // Without this field, the server applies the account's default.
  const audience = useMe().me?.privacy?.default_audience;
  const titleField = useLimit(title.trim(), TITLE_MAX);
  const submit = async (event) => {
    event.preventDefault();
    await publish({ ...habits.value, ...(audience && { audience }) });
    if (upload.value.step !== "done") return;
    const { language, automatic_captions } = { ...habits.value, ...access };
    habits.value = { language, automatic_captions };
  };
  const problem = excess || (failure && describe(failure, source));
  const stop = () => {
    cancel();
    withdraw();
  };
  const change = (field) => edit({ access: { ...access, ...field } });
  const fold = (fields) => html`
    <${MoreOptions} access=${access}>
      ${fields}
      <${LanguageFields} values=${{ ...habits.value, ...access }} disabled=${isLocked} onChange=${change} />
    <//>
  `;
  return html`
    <form onSubmit=${submit}>
      <label>${t("title")} <small>${Array.from(title).length} / ${TITLE_MAX}</small>
        <${CompletingArea} aria-label=${t("title")} rows="2" ref=${titleField} required placeholder=${t("titleHint")}
          value=${title} readonly=${isLocked}
          onInput=${(event) => edit({ title: event.target.value.replace(/\n/g, " ") })} />
      </label>
      <${Excess} text=${title.trim()} max=${TITLE_MAX} />
      <${DescriptionField} value=${access.description} disabled=${isLocked} onChange=${change} />
      <${AccessFields} access=${{ ...accessOf({ audience: audience ?? "public" }), ...access }} disabled=${isLocked}
        canSchedule onChange=${change} wrap=${fold} />
      <div class="dock">
        ${problem && html`<p class="problem" role="alert">${problem}</p>`}
        ${isInDoubt && html`<a class="button" href="#/videos">${t("own")}</a>`}
        ${
          // It lies above the button, and moves nothing, so that a second tap on Post cannot cancel.
          !isEditing &&
          html`
          <div class="posting">
            <p role="status">${t(step === "checking" ? "checking" : "upload.willPost")}</p>
            <button type="button" class="button small" onClick=${stop}>${t("cancel")}</button>
          </div>
        `
        }
        <button class="button main" disabled=${!isEditing || !source || isRejected || isAdding}>
          ${t(isEditing ? (isInDoubt ? "draft.postAgain" : action) : "upload.posting")}
        </button>
      </div>
    </form>
  `;
}

function describeExcess(draft, limits) {
  if (isTooLarge(draft)) return t("videoTooLarge", { size: sizeOf(limits.max_upload_bytes) });
  if (!isTooLong(draft) || mayBePosted()) return null;
  const text = limits.features.includes("conversion") ? "videoTooLongTrim" : "videoTooLong";
  return t(text, { time: clock(limits.max_duration_ms) });
}

function describe(failure, source) {
  if (failure.code === SOURCE_GONE) return t("remix.notPosted");
  if (failure.text === FILE_MISSING && source.hasPhotos) return t("draft.missingPhotos");
  if (failure.text === FILE_MISSING) return t(source.recording ? "draft.missingRecording" : FILE_MISSING, source);
  return failure.isUnreadable ? t("upload.unreadable") : explain(failure, "uploads");
}

/** The rare fields. They unfold if a draft has set one, and for an invalid one, which could not get the focus otherwise. */
function MoreOptions({ access, children }) {
  const [isSet] = useState(
    access.publish_at ||
      access.sensitive ||
      access.ai_generated ||
      access.downloads_enabled ||
      access.comments_enabled === false,
  );
  const unfold = ({ currentTarget }) => {
    currentTarget.open = true;
  };
  return html`
    <details class="more-options" open=${Boolean(isSet)} onInvalidCapture=${unfold}>
      <summary><span><b>${t("upload.more")}</b><small>${t("upload.moreHint")}</small></span><${Icon} name="down" /></summary>
      <div class="stack">${children}</div>
    </details>
  `;
}

/** On a phone, the preview is too small for controls, so it is a button. */
function PreviewVideo(props) {
  // A change would replace the element, which the trimmer uses.
  const [isWide] = useState(matchMedia("(min-width: 48rem)").matches);
  const [action, setAction] = useState("play");
  const video = html`<${FileVideo} muted controls=${isWide} ...${props}
    onPlay=${() => setAction("pause")} onPause=${() => setAction("play")} />`;
  const toggle = ({ currentTarget }) => currentTarget.firstChild[action]();
  return isWide ? video : html`<button type="button" aria-label=${t(action)} onClick=${toggle}>${video}</button>`;
}
