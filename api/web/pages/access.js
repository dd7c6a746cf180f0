// The fields for a video's audience, comments and labels, at upload and later.
import { me } from "../lib/me.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { AUDIENCES } from "../lib/video.js";
import { Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";

/** Returns a video's settings with the field names of the requests that set them. */
export function accessOf({ audience, comments_enabled = true, labels = [] }) {
  const [sensitive, ai_generated] = [labels.includes("sensitive"), labels.includes("ai_generated")];
  return { audience, comments_enabled, sensitive, ai_generated };
}

/**
 * `onChange` gets an object with the changed field. `savedLabels` are locked, because only a moderator can remove a
 * label. Renders nothing until all nodes support these fields.
 */
export function AccessFields({ access, savedLabels = [], onChange, disabled }) {
  const toggle = (name) => html`
    <${Switch} label=${t(`access.${name}`)} isOn=${access[name]} disabled=${disabled || savedLabels.includes(name)}
      onChange=${(isOn) => onChange({ [name]: isOn })} />
  `;
  return html`
    <${AudienceSelect} label=${t("whoCanWatch")} value=${access.audience} disabled=${disabled}
      onChange=${(audience) => onChange({ audience })} />
    <div class="switches">
      ${["comments_enabled", "sensitive", "ai_generated"].map(toggle)}
      ${(access.sensitive || access.ai_generated) && html`<small>${t("labelsStay")}</small>`}
    </div>
  `;
}

export function AudienceSelect(select) {
  const isLimited = useStore(me)?.privacy?.private && select.value === "public";
  const options = Object.keys(AUDIENCES).map((audience) => [audience, t(`audience.${audience}`)]);
  const hint = t(isLimited ? "publicButPrivate" : `audienceHint.${select.value}`);
  return html`<${Select} options=${options} hint=${hint} ...${select} />`;
}
