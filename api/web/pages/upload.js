// The upload page: file selection, preview, title and progress.
import { useEffect, useMemo, useState } from "preact/hooks";

import { CoverChooser, Processing, useProcessing } from "./processing.js";
import { newest } from "../feed/videos.js";
import { account } from "../lib/account.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";
import { cancel, edit, publish, startAnew, upload } from "../lib/uploads.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";

export const TITLE_MAX = 100;

export function Upload() {
  const own = useStore(account);
  const current = useStore(upload);
  if (!own) return html`<${Invitation} icon="plus" text=${t("logInToUpload")} />`;
  return html`
    <div class="page upload">
      <h1>${t("upload")}</h1>
      ${current.step === "done"
        ? html`<${Done} video=${current.video} />`
        : html`
          <div class="sheet">
            ${current.file ? html`<${Preview} ...${current} />` : html`<${Chooser} />`}
            <${Form} ...${current} />
          </div>
        `}
    </div>
  `;
}

function Chooser() {
  const [isOver, setOver] = useState(false);
  const drag = (isOver) => (event) => {
    event.preventDefault();
    setOver(isOver);
  };
  const drop = (event) => {
    drag(false)(event);
    choose(event.dataTransfer.files);
  };
  return html`
    <label class="chooser ${isOver ? "is-over" : ""}"
      onDragOver=${drag(true)} onDragLeave=${drag(false)} onDrop=${drop}>
      <${FileInput} />
      <${Icon} name="film" />
      <b>${t("chooseVideo")}</b>
      <span class="for-mouse">${t("dropVideo")}</span>
      <small>${t("videoKinds")}</small>
    </label>
  `;
}

function FileInput() {
  return html`
    <input type="file" accept="video/*,.mkv" class="off-screen" onChange=${(event) => choose(event.target.files)} />
  `;
}

function choose([file]) {
  if (file) edit({ file });
}

function Preview({ file, step }) {
  const url = useMemo(() => URL.createObjectURL(file), [file]);
  const [isUnknown, setUnknown] = useState(false);
  useEffect(() => () => URL.revokeObjectURL(url), [url]);
  useEffect(() => setUnknown(false), [url]);
  return html`
    <div class="preview">
      ${isUnknown
        ? html`<p>${t("noPreview")}</p>`
        : html`<video src=${url} muted autoplay loop playsinline controls onError=${() => setUnknown(true)}></video>`}
      ${step === "editing" && html`
        <label class="button small"><${FileInput} />${t("otherVideo")}</label>
      `}
    </div>
  `;
}

function Form({ file, title, step, progress, failure }) {
  const isEditing = step === "editing";
  const limit = useStore(site)?.max_upload_bytes ?? Infinity;
  const isTooLarge = file?.size > limit;
  const submit = async (event) => {
    event.preventDefault();
    await publish();
    if (upload.value.step === "done") newest.refresh();
  };
  return html`
    <form onSubmit=${submit}>
      <label>${t("title")} <small>${Array.from(title).length} / ${TITLE_MAX}</small>
        <textarea rows="3" maxlength=${TITLE_MAX} required placeholder=${t("titleHint")}
          value=${title} readonly=${!isEditing}
          onInput=${(event) => edit({ title: event.target.value.replace(/\n/g, " ") })}></textarea>
      </label>
      ${file && html`<p class="file">${file.name} · ${sizeOf(file.size)}</p>`}
      ${isTooLarge && html`<p class="problem" role="alert">${t("videoTooLarge", { size: sizeOf(limit) })}</p>`}
      ${failure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
      ${isEditing
        ? html`<button class="button main" disabled=${!file || isTooLarge || !title.trim()}>${t("publish")}</button>`
        : html`<${Progress} step=${step} progress=${progress} />`}
    </form>
  `;
}

function Progress({ step, progress }) {
  const text = step === "checking" ? t("checking") : t("sending", { percent: Math.floor(progress * 100) });
  return html`
    <div class="progress">
      <p role="status">${text}</p>
      <progress value=${step === "checking" ? undefined : progress} aria-label=${text}></progress>
      <button type="button" class="button" onClick=${cancel}>${t("cancel")}</button>
    </div>
  `;
}

function Done({ video }) {
  useProcessing(video);
  const isReady = !["processing", "failed"].includes(video.status);
  return html`
    <div class="empty">
      <${Icon} name=${isReady ? "check" : "film"} />
      <h2 aria-live="polite">${t(isReady ? "published" : video.status === "failed" ? "notPublished" : "uploaded")}</h2>
      <${Processing} video=${video} />
      <div class="buttons">
        ${isReady && html`<a class="button main" href="#/video/${video.id}" onClick=${startAnew}>${t("watchIt")}</a>`}
        <button class="button" onClick=${startAnew}>${t("anotherUpload")}</button>
      </div>
      <${CoverChooser} video=${video} />
    </div>
  `;
}

function sizeOf(bytes) {
  const [size, unit] = bytes < 2 ** 20 ? [bytes / 2 ** 10, "kB"] : [bytes / 2 ** 20, "MB"];
  return `${size < 10 ? size.toFixed(1) : Math.round(size)} ${unit}`;
}
