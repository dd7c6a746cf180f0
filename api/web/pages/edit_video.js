// The dialog that changes the texts, audience, labels or cover of one's own video, and shows its processing.
import { useState } from "preact/hooks";

import { AccessFields, accessOf } from "./access.js";
import { DescriptionField, LanguageFields, TITLE_MAX } from "./details.js";
import { CoverChooser, Processing, useProcessing } from "./processing.js";
import { asUser, call } from "../lib/account.js";
import { announce } from "../lib/changes.js";
import { newKey } from "../lib/keys.js";
import { cacheVideo, change } from "../lib/records.js";
import { t } from "../lib/texts.js";
import { CompletingArea } from "../ui/completion.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { closeModal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

/** @param {Props} props */
export function EditVideo({ video }) {
  const [changes, setChanges] = useState(/** @type {Props} */ ({}));
  useProcessing(video);
  const access = { ...accessOf(video), ...changes };
  // Ending a schedule must not publish the video by accident.
  const changeAccess = (field) => {
    const isEnded = video.publish_at && "publish_at" in field && !field.publish_at;
    setChanges({ ...changes, ...field, ...(isEnded && { audience: "private" }) });
  };
  const save = async (fields) => {
    const title = fields.title.replace(/\n/g, " ").trim();
    // Without the time, a new audience would apply at once.
    const schedule = changes.audience && access.publish_at && { publish_at: access.publish_at };
    const body = { ...(title !== video.title && { title }), ...changes, ...schedule };
    if (Object.keys(body).length === 0) return;
    const saved = await asUser(() => call("PATCH", `videos/${video.id}`, { body, key: newKey() }));
    if (!saved) return;
    const edited = [
      "title",
      "description",
      "audience",
      "comments_enabled",
      "remixes_enabled",
      "labels",
      "share_url",
    ].filter((name) => name in saved);
    change(cacheVideo(saved), Object.fromEntries(edited.map((name) => [name, saved[name]])));
    if (video.audience !== "public") announce({ kind: `video_withdrawn ${video.id}`, isOwn: true });
    showNotice(t("saved"));
  };
  return html`
    <${Dialog} title=${t("editVideo")} isSheet>
      <${Form} action=${t("save")} onSubmit=${save} onDone=${closeModal} isEditor>
        <${Field} label=${t("title")} name="title" as=${CompletingArea} rows="2" maxlength=${TITLE_MAX} required
          defaultValue=${video.title} />
        <${DescriptionField} value=${changes.description ?? video.description} onChange=${(field) => setChanges({ ...changes, ...field })} />
        <${LanguageFields} values=${{ ...video, ...changes }} onChange=${(field) => setChanges({ ...changes, ...field })} />
        <${AccessFields} access=${access} savedLabels=${video.labels} canSchedule=${video.audience === "private"}
          onChange=${changeAccess} />
      <//>
      <div class="stack processing"><${Processing} video=${video} /><${CoverChooser} video=${video} /></div>
    <//>
  `;
}
