// The page on which authors upload, write and correct captions. Unsaved changes stay in this browser.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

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
import { Excess, useLimit } from "../ui/excess.js";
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
      <${Editor} video=${video} language=${language} track=${track} key=${language} />
    </div>
  `;
}

/**
 * Returns the `cues` of the draft, or else those of the track; `null` until they are loaded. `edit(cues)` changes the
 * draft. `send(method, body)` changes the track, and discards the draft unless it was edited meanwhile.
 */
function useCues(video, language, track, onFailure) {
  const name = `draft.captions.${video.id}.${language}`;
  const [cues, setCues] = useState(() => readStored(name));
  const draft = useRef(cues);
  const [saves, setSaves] = useState(0);
  useEffect(() => {
    if (draft.current) return;
    let isCurrent = true;
    const show = (loaded) => isCurrent && !draft.current && setCues(loaded);
    if (track) loadCues(track).then(show, onFailure);
    else show([]);
    return () => {
      isCurrent = false;
    };
  }, [track?.url.split("?")[0], saves]);
  const edit = (cues) => {
    draft.current = cues;
    keep(name, cues);
    setCues(cues);
  };
  const send = async (method, body) => {
    const sent = draft.current;
    if (!(await asUser(() => call(method, `videos/${video.id}/captions/${language}`, { body, key: newKey() })))) return;
    const reloaded = await reloadVideo(video);
    // The stored draft can also be that of a later visit, or of another tab.
    if (JSON.stringify(readStored(name)) === JSON.stringify(sent)) keep(name, null);
    if (draft.current === sent) draft.current = null;
    if (reloaded === video) setSaves((count) => count + 1);
    showNotice(t("saved"));
  };
  return { cues, edit, send };
}

/** @param {Props} props */
function Editor({ video, language, track }) {
  const [failure, setFailure] = useState(null);
  const { cues, edit, send } = useCues(video, language, track, setFailure);
  const [element, setElement] = useState(null);
  useEffect(() => (element ? showMetadata(video, element) : undefined), [video, element]);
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
      <${Form} action=${t("save")} onSubmit=${() => (cues.length > 0 || track) && save()} isEditor>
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
  const field = useLimit(cue.text, CUE_MAX);
  const time = (name, min) => html`
    <${Seconds} label=${t(`captions.${name}`, { number })} min=${min} value=${cue[name]}
      onChange=${(seconds) => onChange({ ...cue, [name]: seconds })} />
  `;
  return html`
    <div class="cue input">
      ${time("start", 0)}<span aria-hidden="true">–</span>${time("end", cue.start)}<small>${t("captions.seconds")}</small>
      <button type="button" class="plain" aria-label=${t("captions.removeLine", { number })} onClick=${() => onChange()}>
        <${Icon} name="trash" />
      </button>
      <textarea rows="2" required ref=${field} lang=${language} dir="auto" value=${cue.text} onFocus=${onFocus}
        aria-label=${t("captions.text", { number })} onInput=${({ target }) => onChange({ ...cue, text: target.value })}></textarea>
      <${Excess} text=${cue.text} max=${CUE_MAX} />
    </div>
  `;
}

/** The field is written only if it has another number, so that drawing it cannot replace an incomplete one, such as "1.0". */
function Seconds({ label, min, value, onChange }) {
  const field = useRef(null);
  useLayoutEffect(() => {
    if (field.current.valueAsNumber !== value) field.current.value = Number(value.toFixed(3));
  }, [value]);
  return html`
    <input type="number" inputmode="decimal" step="any" min=${min} required aria-label=${label} ref=${field}
      onInput=${({ target }) => target.value && onChange(target.valueAsNumber)} />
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
