// The dialog that changes the title or the cover of one's own video, and shows its processing.
import { CoverChooser, Processing, useProcessing } from "./processing.js";
import { TITLE_MAX } from "./upload.js";
import { asUser, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { change } from "../lib/records.js";
import { closePanel } from "../lib/route.js";
import { t } from "../lib/texts.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";

export function EditTitle({ video }) {
  useProcessing(video);
  const save = async ({ title }) => {
    const body = { title: title.replace(/\n/g, " ").trim() };
    const saved = await asUser(() => call("PATCH", `videos/${video.id}`, { body, key: newKey() }));
    if (!saved) return;
    change(video, { title: saved.title });
    closePanel();
  };
  return html`
    <${Dialog} title=${t("editTitle")} onClose=${closePanel}>
      <${Form} action=${t("save")} feature="video_editing" onSubmit=${save}>
        <${Field} label=${t("title")} name="title" rows="3" maxlength=${TITLE_MAX} required autofocus
          defaultValue=${video.title} />
      <//>
      <div class="stack processing"><${Processing} video=${video} /><${CoverChooser} video=${video} /></div>
    <//>
  `;
}
