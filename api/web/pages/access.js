// The fields for a video's audience, schedule, comments, saving, remixes and labels, at upload and later.
import { useEffect } from "preact/hooks";

import { isMembersOnly } from "../lib/access.js";
import { me } from "../lib/me.js";
import { loadSite, useFeature } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { AUDIENCES } from "../lib/video.js";
import { Field, Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";

const DAY_MS = 86_400_000;

/** Returns a video's settings with the field names of the requests that set them. */
export function accessOf({
  audience,
  publish_at = undefined,
  publish_audience = undefined,
  comments_enabled = true,
  downloads_enabled = false,
  remixes_enabled = false,
  labels = [],
}) {
  const sensitive = labels.includes("sensitive");
  const ai_generated = labels.includes("ai_generated");
  return {
    audience: publish_audience ?? audience,
    publish_at,
    comments_enabled,
    downloads_enabled,
    remixes_enabled,
    sensitive,
    ai_generated,
  };
}

/**
 * `onChange` gets an object with the changed field. `savedLabels` are locked, because only a moderator can remove a
 * label. With `canSchedule`, `publish_at` becomes a time or `undefined`. `wrap` gets the rare fields.
 */
export function AccessFields({ access, savedLabels = [], canSchedule, onChange, disabled, wrap = (it) => it }) {
  const hasSchedule = canSchedule && (access.audience !== "private" || access.publish_at);
  const hasRemixes = useFeature("remixes");
  const toggle = (name, hint) => html`
    <${Switch} label=${t(`access.${name}`)} hint=${hint} isOn=${access[name]} disabled=${disabled || savedLabels.includes(name)}
      onChange=${(isOn) => onChange({ [name]: isOn })} />
  `;
  const audience = html`
    <${AudienceSelect} label=${t("whoCanWatch")} value=${access.audience} disabled=${disabled}
      onChange=${(audience) => onChange({ audience, ...(audience === "private" && { publish_at: undefined }) })} />
  `;
  const others = html`
    ${hasSchedule && html`<${Schedule} time=${access.publish_at} disabled=${disabled} onChange=${(publish_at) => onChange({ publish_at })} />`}
    <div class="switches">
      ${toggle("comments_enabled")}
      ${toggle("downloads_enabled", t("downloadsHint"))}
      ${toggle("sensitive")}
      ${toggle("ai_generated")}
      ${(access.sensitive || access.ai_generated) && html`<small>${t("labelsStay")}</small>`}
    </div>
  `;
  const remixes = hasRemixes && html`<div class="switches">${toggle("remixes_enabled", t("remix.allowHint"))}</div>`;
  return html`${audience}${remixes}${wrap(others)}`;
}

export function AudienceSelect(select) {
  // An admin may have opened the site since this page was loaded, and "All members" would then mean everybody.
  useEffect(() => {
    if (isMembersOnly.value) loadSite();
  }, []);
  const isLimited = useStore(me)?.privacy?.private && select.value === "public";
  const options = Object.keys(AUDIENCES).map((audience) => [audience, t(`audience.${audience}`)]);
  const hint = t(isLimited ? "publicButPrivate" : `audienceHint.${select.value}`);
  return html`<${Select} options=${options} hint=${hint} ...${select} />`;
}

function Schedule({ time, onChange, disabled }) {
  const tomorrow = new Date(new Date().setMinutes(0, 0, 0) + DAY_MS).toISOString();
  // An incomplete value keeps the form from being submitted.
  const onInput = ({ target }) => Date.parse(target.value) && onChange(new Date(target.value).toISOString());
  return html`
    <div class="switches">
      <${Switch} label=${t("schedule.later")} isOn=${Boolean(time)} disabled=${disabled}
        onChange=${(isOn) => onChange(isOn ? tomorrow : undefined)} />
    </div>
    ${
      time &&
      html`
      <${Field} label=${t("schedule.time")} hint=${t("schedule.hint")} name="publish_at" type="datetime-local" required
        min=${localTime(Date.now())} max="9999-01-01T00:00" defaultValue=${localTime(time)} disabled=${disabled} onInput=${onInput} />
    `
    }
  `;
}

/** Returns the value of a `datetime-local` input. */
function localTime(time) {
  const date = new Date(time);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
}
