// The page on which authors upload, write and correct captions. Unsaved changes stay in this browser.
import { useEffect, useState } from "preact/hooks";

import { languageOptions, nameOfLanguage, nameOfTrack } from "./details.js";
import { Cues, loadCues } from "../feed/captions.js";
import { showMetadata } from "../feed/session.js";
import { account, asUser, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { cacheVideo, useRecords } from "../lib/records.js";
import { reachable } from "../lib/server.js";
import { keep, readStored, useStore } from "../lib/store.js";
import { explain, language as appLanguage, t } from "../lib/texts.js";
import { isOwn, reloadVideo } from "../lib/video.js";
import { Form, Select } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { Empty, ListEnd, useResource } from "../ui/lists.js";
import { confirmFirst } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";
import { Subpage } from "../ui/subpage.js";

const CAPTIONS_INVALID = 3015;
const CUE_MAX = 500;
const NEW_CUE_S = 2;

export function EditCaptions({ id }) {
  const loaded = useResource(`videos/${id}`);
  const [video, setVideo] = useState(null);
  useEffect(() => {
    if (loaded.value) setVideo(cacheVideo(loaded.value));
  }, [loaded.value]);
  useStore(account);
  const isGone = loaded.failure?.isNotFound || (video && !isOwn(video));
  return html`
    <${Subpage} title=${t("captions")} parent="/video/${id}">
      ${isGone ? html`<${Empty} title=${t("videoGone")} />` : video ? html`<${Tracks} video=${video} />` : html`<${ListEnd} ...${loaded} />`}
    <//>
  `;
}

/** @param {Props} props */
function Tracks({ video }) {
  useRecords();
  const [language, setLanguage] = useState(
    video.captions[0]?.language ?? (video.language || appLanguage().split("-")[0]),
  );
  const track = video.captions.find((it) => it.language === language);
  const existing = video.captions.map((it) => [it.language, `${nameOfTrack(it)} ✓`]);
  const others = languageOptions(language).filter(([tag]) => !existing.some((it) => it[0] === tag));
  return html`
    <div class="stack">
      <${Select} label=${t("language")} options=${[...existing, ...others]} value=${language} onChange=${setLanguage}
        hint=${track?.automatic && t("captions.automaticHint")} />
      <${Editor} video=${video} language=${language} track=${track} key="${language} ${track?.url.split("?")[0]}" />
    </div>
  `;
}

/** @param {Props} props */
function Editor({ video, language, track }) {
  const [draft, path] = [`draft.captions.${video.id}.${language}`, `videos/${video.id}/captions/${language}`];
  const [cues, setCues] = useState(readStored(draft) ?? (track ? null : []));
  const [failure, setFailure] = useState(null);
  const [element, setElement] = useState(null);
  useEffect(() => (element ? showMetadata(video, element) : undefined), [video, element]);
  useEffect(() => {
    if (!cues) loadCues(track).then(setCues, setFailure);
  }, []);
  const edit = (cues) => {
    keep(draft, cues);
    setCues(cues);
  };
  const send = async (method, body) => {
    if (!(await asUser(() => call(method, path, { body, key: newKey() })))) return;
    keep(draft, null);
    await reloadVideo(video);
    showNotice(t("saved"));
  };
  const upload = async ({ target }) => {
    const [file] = target.files;
    target.value = "";
    setFailure(null);
    if (file) await send("PUT", file).catch(setFailure);
  };
  const add = () => {
    const start =
      Math.round(Math.max(element.currentTime, element.currentTime ? 0 : (cues.at(-1)?.end ?? 0)) * 10) / 10;
    edit([...cues, { start, end: start + NEW_CUE_S, text: "" }].sort((one, other) => one.start - other.start));
  };
  const remove = () =>
    confirmFirst({
      title: t("captions.confirmRemove", { name: nameOfLanguage(language) }),
      text: "",
      action: t("remove"),
      run: () => send("DELETE"),
    });
  const save = () => (cues.length > 0 ? send("PUT", new Blob([vttOf(cues)])) : remove());
  return html`
    <div class="cue-preview">
      <video src=${reachable(video.play_url)} poster=${reachable(video.cover_url)} aria-label=${video.title} ref=${setElement}
        controls playsinline preload="metadata"></video>
      ${element && cues && html`<${Cues} cues=${cues} element=${element} lang=${language} />`}
    </div>
    <div class="buttons">
      <label class="button small">
        <input type="file" class="off-screen" onChange=${upload} /><${Icon} name="plus" />${t("captions.upload")}
      </label>
      ${
        track &&
        html`
        <a class="button small" href=${reachable(track.url)} download="${video.id}.${language}.vtt" target="_blank" rel="noopener">
          ${t("download")}
        </a>
        <button class="button small" onClick=${remove}>${t("remove")}</button>
      `
      }
    </div>
    ${failure && html`<p class="problem" role="alert">${explainFile(failure)}</p>`}
    ${
      !cues
        ? !failure && html`<${Spinner} />`
        : html`
      ${cues.length === 0 && html`<p class="hint">${t("captions.none")}</p>`}
      <${Form} action=${t("save")} onSubmit=${() => (cues.length > 0 || track) && save()}>
        ${cues.map(
          (cue, at) => html`
          <${CueFields} cue=${cue} number=${at + 1} language=${language} onFocus=${() => {
            element.currentTime = cue.start + 0.01;
          }}
            onChange=${(...changed) => edit(cues.toSpliced(at, 1, ...changed))} />
        `,
        )}
        <button type="button" class="button" onClick=${add}><${Icon} name="plus" />${t("captions.addLine")}</button>
      <//>
    `
    }
  `;
}

/** `onChange` gets the changed cue, or nothing if it is removed. */
function CueFields({ cue, number, language, onFocus, onChange }) {
  const time = (name, min) => html`
    <input type="number" inputmode="decimal" step="any" min=${min} required value=${Number(cue[name].toFixed(3))}
      aria-label=${t(`captions.${name}`, { number })} onChange=${({ target }) => onChange({ ...cue, [name]: Number(target.value) })} />
  `;
  return html`
    <div class="cue input">
      ${time("start", 0)}<span aria-hidden="true">–</span>${time("end", cue.start)}<small>${t("captions.seconds")}</small>
      <button type="button" class="plain" aria-label=${t("captions.removeLine", { number })} onClick=${() => onChange()}>
        <${Icon} name="trash" />
      </button>
      <textarea rows="2" required maxlength=${CUE_MAX} lang=${language} dir="auto" value=${cue.text} onFocus=${onFocus}
        aria-label=${t("captions.text", { number })} onInput=${({ target }) => onChange({ ...cue, text: target.value })}></textarea>
    </div>
  `;
}

function explainFile(failure) {
  return failure.code === CAPTIONS_INVALID ? t("captions.badFile", { reason: failure.message }) : explain(failure);
}

function vttOf(cues) {
  const time = (seconds) => new Date(Math.round(seconds * 1_000)).toISOString().slice(11, 23);
  // An empty line would end the cue.
  const escaped = (text) =>
    text
      .trim()
      .replace(/\n+/g, "\n")
      .replace(/[&<>]/g, (it) => `&#${it.charCodeAt(0)};`);
  return `WEBVTT\n\n${cues.map((it) => `${time(it.start)} --> ${time(it.end)}\n${escaped(it.text)}\n`).join("\n")}`;
}
