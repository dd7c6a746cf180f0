// The page on which authors upload, write and correct captions. Unsaved changes stay in this browser.
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

import { languageOptions, nameOfLanguage, nameOfTrack } from "./details.js";
import { Cues } from "../feed/captions.js";
import { showMetadata } from "../feed/session.js";
import { account, asUser } from "../lib/account.js";
import { CaptionDraft, faultOf, inOrder, newCue, unsavedLanguages } from "../lib/captions.js";
import { cacheVideo, useRecords } from "../lib/records.js";
import { reachable } from "../lib/server.js";
import { useStore } from "../lib/store.js";
import { explain, language as appLanguage, t } from "../lib/texts.js";
import { seconds } from "../lib/times.js";
import { isOwn } from "../lib/video.js";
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
/** The times of a file have no days. */
const TIME_MAX_S = 86_399;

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
  const unsaved = unsavedLanguages(video);
  const [language, setLanguage] = useState(
    unsaved[0] ?? video.captions[0]?.language ?? (video.language || appLanguage().split("-")[0]),
  );
  const draft = useMemo(() => new CaptionDraft(video, language), [video, language]);
  useStore(draft);
  const track = video.captions.find((it) => it.language === language);
  const existing = video.captions.map((it) => [it.language, `${nameOfTrack(it)} ✓`]);
  const others = languageOptions(language, ...unsaved).filter(([tag]) => !existing.some((it) => it[0] === tag));
  const marked = ([tag, name]) => [tag, unsaved.includes(tag) ? `${name} · ${t("captions.unsaved")}` : name];
  const choose = (tag) => {
    draft.moveTo(tag);
    setLanguage(tag);
  };
  return html`
    <div class="stack">
      <${Select} label=${t("language")} options=${[...existing, ...others].map(marked)} value=${language} onChange=${choose}
        hint=${track?.automatic && t("captions.automaticHint")} />
      <${Editor} video=${video} language=${language} track=${track} draft=${draft} key=${language} />
    </div>
  `;
}

/** @param {Props} props */
function Editor({ video, language, track, draft }) {
  const [failure, setFailure] = useState(null);
  const { cues, isUnsaved } = useStore(draft);
  const [element, setElement] = useState(null);
  const durationS = video.duration_ms ? video.duration_ms / 1_000 : undefined;
  const load = () => {
    setFailure(null);
    draft.load().catch(setFailure);
  };
  useEffect(load, [track?.url.split("?")[0]]);
  useEffect(() => (element ? showMetadata(video, element) : undefined), [video, element]);
  const send = async (file) => {
    setFailure(null);
    if (await asUser(() => draft.save(file).then(() => true))) showNotice(t("saved"));
    if (!draft.value.cues) load();
  };
  const upload = ({ target }) => {
    const [file] = target.files;
    target.value = "";
    if (!file) return;
    if (!isUnsaved) return send(file).catch(setFailure);
    const run = () => void send(file).catch(setFailure);
    confirmFirst({ title: t("captions.confirmReplace"), text: t("cannotUndo"), action: t("captions.replace"), run });
  };
  const add = () => draft.edit(inOrder([...cues, newCue(cues, element.currentTime, durationS)]));
  const remove = () =>
    confirmFirst({
      title: t("captions.confirmRemove", { name: nameOfLanguage(language) }),
      text: "",
      action: t("remove"),
      run: () => send(null),
    });
  const save = () => (cues.length > 0 ? send() : remove());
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
        ? failure
          ? html`<button class="button" onClick=${load}>${t("retry")}</button>`
          : html`<${Spinner} />`
        : html`
      ${cues.length === 0 && html`<p class="hint">${t("captions.none")}</p>`}
      <${Form} action=${t("save")} onSubmit=${() => (cues.length > 0 || track) && save()} asksToLeave=${false}>
        ${cues.map(
          (cue, at) => html`
          <${CueFields} cue=${cue} number=${at + 1} language=${language} durationS=${durationS} onFocus=${() => {
            element.currentTime = cue.start + 0.01;
          }}
            onChange=${(...changed) => draft.edit(cues.toSpliced(at, 1, ...changed))} />
        `,
        )}
        <button type="button" class="button" onClick=${add}><${Icon} name="plus" />${t("captions.addLine")}</button>
        ${isUnsaved && html`<${Unsaved} draft=${draft} />`}
      <//>
    `
    }
  `;
}

/** @param {{ draft: CaptionDraft }} props */
function Unsaved({ draft }) {
  const discard = () =>
    confirmFirst({
      title: t("captions.confirmDiscard"),
      text: t("cannotUndo"),
      action: t("record.discard"),
      run: () => draft.discard(),
    });
  return html`
    <div class="warning unsaved-captions">
      <p role="status"><b>${t("captions.unsaved")}</b>${t(draft.value.isMerged ? "captions.merged" : "captions.unsavedHint")}</p>
      <button type="button" class="button small" onClick=${discard}>${t("captions.discard")}</button>
    </div>
  `;
}

/** `onChange` gets the changed cue, or nothing if it is removed. */
function CueFields({ cue, number, language, durationS, onFocus, onChange }) {
  const field = useLimit(cue.text, CUE_MAX);
  const fault = faultOf(cue, durationS);
  const problem = fault ? t(fault, { time: seconds(durationS * 1_000) }) : "";
  const time = (name) => html`
    <${Seconds} label=${t(`captions.${name}`, { number })} value=${cue[name]} problem=${name === "start" ? problem : ""}
      onChange=${(value) => onChange({ ...cue, [name]: value })} />
  `;
  const remove = ({ currentTarget }) => {
    // The next line takes over this button. After the last one, "Add a line" gets the focus.
    const next = currentTarget.closest(".cue").nextElementSibling;
    if (next.matches("button")) next.focus();
    onChange();
  };
  return html`
    <div class="cue input">
      ${time("start")}<span aria-hidden="true">–</span>${time("end")}<small>${t("captions.seconds")}</small>
      <button type="button" class="plain" data-removes aria-label=${t("captions.removeLine", { number })}
        onClick=${remove}>
        <${Icon} name="trash" />
      </button>
      <textarea rows="2" required ref=${field} lang=${language} dir="auto" value=${cue.text} onFocus=${onFocus}
        aria-label=${t("captions.text", { number })} onInput=${({ target }) => onChange({ ...cue, text: target.value })}></textarea>
      <${Excess} text=${cue.text} max=${CUE_MAX} />
      ${problem && html`<small class="excess" role="alert">${problem}</small>`}
    </div>
  `;
}

/** The field is written only if it has another number, so that drawing it cannot replace an incomplete one, such as "1.0". */
function Seconds({ label, value, problem, onChange }) {
  const field = useRef(null);
  useLayoutEffect(() => field.current.setCustomValidity(problem), [problem]);
  useLayoutEffect(() => {
    if (field.current.valueAsNumber !== value) field.current.value = Number(value.toFixed(3));
  }, [value]);
  return html`
    <input type="number" inputmode="decimal" step="any" min="0" max=${TIME_MAX_S} required aria-label=${label} ref=${field}
      onInput=${({ target }) => target.value && target.valueAsNumber >= 0 && onChange(Math.min(target.valueAsNumber, TIME_MAX_S))} />
  `;
}

function explainFile(failure) {
  return failure.code === CAPTIONS_INVALID ? t("captions.badFile", { reason: failure.message }) : explain(failure);
}
