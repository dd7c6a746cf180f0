// The fields for a video's description and language, and the viewer's choice of captions.
import { useState } from "preact/hooks";

import { captionLanguage, loadCues, showCaptions, trackOf } from "../feed/captions.js";
import { useFeature } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { explain, language, t } from "../lib/texts.js";
import { CompletingArea } from "../ui/completion.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { UserText } from "../ui/text.js";

export const TITLE_MAX = 100;
const DESCRIPTION_MAX = 2_200;
/** The languages that the app offers. The API accepts any. */
const TAGS =
  `ar bg bn ca cs cy da de el en eo es et eu fa fi fil fr gl gu he hi hr hu hy id is it ja ka kk km kn ko lt lv
  ml mr ms my nb ne nl pa pl pt ro ru sk sl sr sv sw ta te th tr uk ur uz vi yue zh zh-Hant`.split(/\s+/);

/** Returns the name of a language in the app's language. */
export function nameOfLanguage(tag) {
  return tag === "und"
    ? t("captions.unknownLanguage")
    : new Intl.DisplayNames(language(), { type: "language" }).of(tag);
}

export function nameOfTrack(track) {
  const name = nameOfLanguage(track.language);
  return track.automatic ? t("captions.automatic", { name }) : name;
}

/** Returns options for a `Select`, by name. They include the tags in `extra`. */
export function languageOptions(...extra) {
  const options = [...new Set([...TAGS, ...extra.filter(Boolean)])].map((tag) => [tag, nameOfLanguage(tag)]);
  return options.sort((one, other) => one[1].localeCompare(other[1], language()));
}

export function DescriptionField({ value = "", onChange, disabled }) {
  return html`
    <${Field} label=${t("description")} name="description" as=${CompletingArea} rows="3" maxlength=${DESCRIPTION_MAX} value=${value}
      placeholder=${t("descriptionHint")} readonly=${disabled} onInput=${({ target }) => onChange({ description: target.value })} />
  `;
}

/** `values` are named as in the API. `onChange` gets an object with the changed field. */
export function LanguageFields({ values: { language = "", automatic_captions = true }, onChange, disabled }) {
  return html`
    <${Select} label=${t("spokenLanguage")} value=${language} disabled=${disabled}
      options=${[["", t("languageUnset")], ...languageOptions(language)]} onChange=${(language) => onChange({ language })} />
    ${
      useFeature("automatic_captions") &&
      html`
      <div class="switches">
        <${Switch} label=${t("captions.allowAutomatic")} hint=${t("captions.allowAutomaticHint")} isOn=${automatic_captions}
          disabled=${disabled} onChange=${(automatic_captions) => onChange({ automatic_captions })} />
      </div>
    `
    }
  `;
}

/** @param {Props} props */
export function CaptionChoice({ video }) {
  const modes = ["always", "muted", "never"].map((mode) => [mode, t(`captions.show.${mode}`)]);
  useStore(captionLanguage);
  return html`
    <${Dialog} title=${t("captions")} isSheet>
      <${Select} label=${t("captions.show")} options=${modes} value=${useStore(showCaptions)}
        onChange=${(mode) => {
          showCaptions.value = mode;
        }} />
      <${Select} label=${t("language")} options=${video.captions.map((it) => [it.language, nameOfTrack(it)])}
        value=${trackOf(video)?.language} onChange=${(tag) => {
          captionLanguage.value = tag;
        }} />
    <//>
  `;
}

/** The whole text of a track, for moderators. It loads when it is opened. */
export function Transcript({ track }) {
  const [text, setText] = useState(null);
  const load = () =>
    loadCues(track)
      .then((cues) => cues.map((it) => it.text).join(" "), explain)
      .then(setText);
  return html`
    <details onToggle=${load}>
      <summary>${t("captions")}: ${nameOfTrack(track)}</summary>
      <${UserText} as="blockquote" class="evidence" text=${text ?? t("loading")} />
    </details>
  `;
}
