// The upload page: file selection, preview, title, audience and progress.
import { useEffect, useMemo, useState } from "preact/hooks";

import { AccessFields, accessOf } from "./access.js";
import { CoverChooser, Processing, useProcessing } from "./processing.js";
import { Suspension } from "./standing.js";
import { newest } from "../feed/videos.js";
import { account } from "../lib/account.js";
import { useMe } from "../lib/me.js";
import { has, site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { explain, sizeOf, t } from "../lib/texts.js";
import { cancel, edit, publish, startAnew, upload } from "../lib/uploads.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { share } from "../ui/share.js";

export const TITLE_MAX = 100;
/** The icon, title and hint for an upload that is not published, by its status. */
const OUTCOMES = {
  processing: ["film", "uploaded"],
  failed: ["film", "notPublished"],
  held: ["clock", "waitingForReview", "waitingForReviewHint"],
  taken_down: ["ban", "takenDown"],
};

export function Upload() {
  const own = useStore(account);
  const current = useStore(upload);
  if (!own) return html`<${Invitation} icon="plus" text=${t("logInToUpload")} />`;
  return html`
    <div class="page upload">
      <h1>${t("upload")}</h1>
      <${Suspension} />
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

function Form({ file, title, access, step, progress, failure }) {
  const isEditing = step === "editing";
  const limit = useStore(site)?.max_upload_bytes ?? Infinity;
  const isTooLarge = file?.size > limit;
  // Without this field, the server applies the account's default.
  const audience = useMe().me?.privacy?.default_audience;
  const submit = async (event) => {
    event.preventDefault();
    await publish(audience && has("privacy") ? { audience } : {});
    if (upload.value.step === "done") newest.refresh();
  };
  return html`
    <form onSubmit=${submit}>
      <label>${t("title")} <small>${Array.from(title).length} / ${TITLE_MAX}</small>
        <textarea rows="2" maxlength=${TITLE_MAX} required placeholder=${t("titleHint")}
          value=${title} readonly=${!isEditing}
          onInput=${(event) => edit({ title: event.target.value.replace(/\n/g, " ") })}></textarea>
      </label>
      ${file && html`<p class="file">${file.name} · ${sizeOf(file.size)}</p>`}
      <${AccessFields} access=${{ ...accessOf({ audience: audience ?? "public" }), ...access }} disabled=${!isEditing}
        onChange=${(field) => edit({ access: { ...access, ...field } })} />
      ${isTooLarge && html`<p class="problem" role="alert">${t("videoTooLarge", { size: sizeOf(limit) })}</p>`}
      ${failure && html`<p class="problem" role="alert">${explain(failure, "uploads")}</p>`}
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
  const [icon, title, hint] = OUTCOMES[video.status] ?? ["check", "published", `audienceHint.${video.audience}`];
  return html`
    <div class="empty">
      <${Icon} name=${icon} />
      <h2 aria-live="polite">${t(title)}</h2>
      ${hint && hint !== "audienceHint.public" && html`<p>${t(hint)}</p>`}
      <${Processing} video=${video} />
      <div class="buttons">
        ${isReady && html`<a class="button main" href="#/video/${video.id}" onClick=${startAnew}>${t("watchIt")}</a>`}
        ${video.audience === "unlisted" && html`
          <button class="button" onClick=${() => share(video.title, video.share_url)}>${t("shareLink")}</button>
        `}
        <button class="button" onClick=${startAnew}>${t("anotherUpload")}</button>
      </div>
      <${CoverChooser} video=${video} />
    </div>
  `;
}
