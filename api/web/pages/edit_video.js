// The dialog that changes the texts, audience, labels or cover of one's own video, and shows its processing.
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import { AccessFields, accessOf } from "./access.js";
import { DescriptionField, LanguageFields, TITLE_MAX } from "./details.js";
import { HiddenRemixes } from "./hidden_remixes.js";
import { CoverChooser, Processing, saveCover, useProcessing } from "./processing.js";
import { asUser, call, read } from "../lib/account.js";
import { announce } from "../lib/changes.js";
import { checkUnchanged, withVideoChange, withoutSchedule } from "../lib/edits.js";
import { newKey } from "../lib/keys.js";
import { cacheVideo, change } from "../lib/records.js";
import { useFeature } from "../lib/site.js";
import { t } from "../lib/texts.js";
import { CompletingArea } from "../ui/completion.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { closeModal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

const EDITED = ["title", "description", "audience", "comments_enabled", "remixes_enabled", "labels", "share_url"];

/** @param {Props} props */
export function EditVideo({ video }) {
  const [changes, setChanges] = useState(/** @type {Props} */ ({}));
  const [coverMs, setCoverMs] = useState(null);
  const seen = useRef(/** @type {Props} */ ({}));
  // During an upgrade, the cover has a form of its own.
  const savesCover = useFeature("combined_edits");
  useProcessing(video);
  const values = { ...valuesOf(video), ...changes };
  // An audience that was chosen for a later time must not apply at once.
  const [wasPrivate, setWasPrivate] = useState(video.audience === "private");
  const isPublished = wasPrivate && video.audience !== "private";
  useLayoutEffect(() => {
    if (!isPublished) return;
    setChanges(withoutSchedule);
    delete seen.current.audience;
  }, [isPublished]);
  const edit = (field) => {
    const next = withVideoChange(video, changes, field);
    for (const name in next) if (!(name in seen.current)) seen.current[name] = valuesOf(video)[name];
    setChanges(next);
  };
  const save = async () => {
    if (Object.keys(changes).length === 0 && coverMs === null) return;
    if (!(await asUser(() => saveChanges(video, changes, coverMs, seen.current)))) return;
    setWasPrivate(video.audience === "private");
    showNotice(t(coverMs === null ? "saved" : "coverChosen"));
  };
  const isWithdrawn = video.audience === "public" && values.audience !== "public";
  return html`
    <${Dialog} title=${t("editVideo")} isSheet>
      <${Form} action=${t("save")} onSubmit=${save} onDone=${closeModal} isEditor>
        <${Field} label=${t("title")} name="title" as=${CompletingArea} rows="2" maxlength=${TITLE_MAX} required
          value=${values.title} onInput=${({ target }) => edit({ title: target.value })} />
        <${DescriptionField} value=${values.description} onChange=${edit} />
        ${savesCover && html`<${CoverChooser} video=${video} onChange=${setCoverMs} />`}
        <${LanguageFields} values=${values} onChange=${edit} />
        <${AccessFields} access=${values} savedLabels=${video.labels} canSchedule=${video.audience === "private"}
          onChange=${edit} />
        ${isPublished && html`<p class="note" role="status">${t("publishedMeanwhile")}</p>`}
        ${isWithdrawn && html`<${HiddenRemixes} videos=${[video]} />`}
      <//>
      <div class="stack processing">
        ${!savesCover && html`<${CoverChooser} video=${video} />`}
        <${Processing} video=${video} />
      </div>
    <//>
  `;
}

/** Returns what the form can change, with the field names of the request. */
function valuesOf(video) {
  const { title, description, language, automatic_captions = true } = video;
  return { ...accessOf(video), title, description, language, automatic_captions };
}

/** Saves all in one request, unless that would replace what another device has saved. Resolves to a true value. */
async function saveChanges(video, changes, coverMs, seen) {
  if (Object.keys(changes).length === 0) return saveCover(video, coverMs);
  const body = { ...changes, ...("title" in changes && { title: changes.title.replace(/\n/g, " ").trim() }) };
  const stored = valuesOf(cacheVideo(await read(`videos/${video.id}`)));
  checkUnchanged(body, seen, stored);
  // Without the time, a new audience would apply at once.
  if (body.audience && !("publish_at" in body)) body.publish_at = stored.publish_at ?? undefined;
  if (coverMs !== null) body.cover_time_ms = coverMs;
  const saved = await call("PATCH", `videos/${video.id}`, { body, key: newKey() });
  const edited = EDITED.filter((name) => name in saved);
  change(cacheVideo(saved), Object.fromEntries(edited.map((name) => [name, saved[name]])));
  for (const name in seen) seen[name] = valuesOf(video)[name];
  if (video.audience !== "public") announce({ kind: `video_withdrawn ${video.id}`, isOwn: true });
  return saved;
}
