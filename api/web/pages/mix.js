// The preview of a remix or a photo post, and the part of the upload form for its source and its volumes.
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";

import { FileVideo } from "./draft_file.js";
import { Slideshow } from "./photos.js";
import { MixPlayer } from "../lib/mix.js";
import { FULL_VOLUME, SOURCE_MIN_MS, hasOwnSound, isOwnSoundLowered, nameOfRemix, recipeOf } from "../lib/remixes.js";
import { useFeature } from "../lib/site.js";
import { Store, useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { clock, seconds } from "../lib/times.js";
import { mayBePosted, isSourceRejected, setRecipe, upload } from "../lib/uploads.js";
import { REMIX_ICONS, isOwn } from "../lib/video.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { showDialog } from "../ui/later.js";
import { confirmFirst } from "../ui/menu.js";
import { modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { UserLine } from "../ui/text.js";

const STOPPED = new Store({ isPlaying: false, showsSource: false });
const INHERITED_LABELS = ["sensitive", "ai_generated"];
/** Fine enough to correct the delay of wireless headphones. */
const START_STEP_MS = 10;
/** A shorter silence after the end of a sound gets no warning. */
const SILENCE_MIN_MS = 1_000;

/**
 * Plays the file at `url`, or else the `photos` of this `ratio`, with the source `original`. The other properties go to `FileVideo`.
 * @param {Props} props
 */
export function MixPreview({ url, photos, ratio, recipe, trim, original, autoplay, onMeasured, ...video }) {
  const [measured, setMeasured] = useState(null);
  const [player, setPlayer] = useState(null);
  const source = useRef(null);
  const sourceUrl = original?.problem ? null : original?.url;
  const kind = recipe?.remix_kind ?? "sound";
  if (player) player.settings = { recipe, trim };
  useLayoutEffect(() => {
    if (!measured) return;
    const created = new MixPlayer(measured, source.current, sourceUrl ? original.sound : null);
    created.settings = { recipe, trim };
    created.open();
    if (autoplay) created.play();
    setPlayer(created);
    // A dialog may play another sound.
    const unsubscribe = modal.subscribe(() => created.pause());
    return () => {
      unsubscribe();
      created.close();
    };
  }, [measured, sourceUrl, kind]);
  const { isPlaying, showsSource, hasOneSound } = useStore(player ?? STOPPED);
  useEffect(() => {
    if (hasOneSound) showNotice(t("remix.oneSound"));
  }, [hasOneSound]);
  const measure = (found) => {
    setMeasured(found);
    onMeasured?.(found);
  };
  return html`
    <div class="mix is-${kind} ${showsSource ? "shows-source" : ""}" style=${{ "--ratio": ratio }}>
      ${
        photos
          ? html`<${Slideshow} photos=${photos} onMeasured=${measure} />`
          : html`<${FileVideo} src=${url} isPaused onMeasured=${measure} ...${video} />`
      }
      ${sourceUrl && html`<video class="source" key=${sourceUrl} ref=${source} src=${sourceUrl} preload="auto" playsinline></video>`}
      <${PlayButton} isPlaying=${isPlaying} onClick=${() => (isPlaying ? player.pause() : player?.play())} />
    </div>
  `;
}

/** Covers its parent, and shows an icon while that is paused. */
export function PlayButton({ isPlaying, onClick }) {
  return html`
    <button type="button" class="play-area" aria-label=${t(isPlaying ? "pause" : "play")} onClick=${onClick}>
      ${!isPlaying && html`<span><${Icon} name="play" /></span>`}
    </button>
  `;
}

/**
 * Names the draft's source `original`, and sets its start and both volumes. Without one, it offers a sound.
 * `lengthMs` is that of the own part, or 0 if it is unknown.
 * @param {{ draft: Upload, original: import("../lib/remix_source.js").Original | null, lengthMs?: number }} props
 */
export function MixFields({ draft, original, lengthMs = 0 }) {
  const recipe = recipeOf(draft);
  const disabled = draft.step !== "editing" || mayBePosted();
  const canAdd = useFeature("remixes");
  // The server may know of a withdrawal that the app has not seen.
  useEffect(() => {
    if (draft.failure) original?.load();
  }, [draft.failure]);
  if (!recipe) {
    return (
      canAdd &&
      html`<button class="button add-sound" disabled=${disabled} onClick=${chooseSound}><${Icon} name="note" />${t("sound.add")}</button>`
    );
  }
  const { video, problem } = original;
  const kind = recipe.remix_kind;
  const isUnusable = problem === "gone" || problem === "closed" || isSourceRejected();
  const slider = (name, label, limits) => html`
    <${Slider} label=${t(label)} value=${recipe[name]} disabled=${disabled} max=${FULL_VOLUME} step="5" format=${percent}
      ...${limits} onChange=${(value) => setRecipe({ ...recipe, [name]: value })} />
  `;
  const hasStart = kind !== "stitch" && video?.duration_ms > SOURCE_MIN_MS;
  const soundMs = video?.duration_ms - recipe.remix_start_ms;
  const endsEarly = kind === "sound" && !isUnusable && soundMs + SILENCE_MIN_MS < lengthMs;
  const startLimits = { max: video?.duration_ms - SOURCE_MIN_MS, step: START_STEP_MS, format: seconds };
  return html`
    <div class="mix-fields" role="group" aria-label=${t(`remix.${kind}`)}>
      <header>
        <${Icon} name=${REMIX_ICONS[kind]} />
        <span><b>${nameOfRemix(kind, video?.author)}</b>${video && html`<${UserLine} as="small" text=${video.title} />`}</span>
        ${kind === "sound" && canAdd && html`<button class="link" disabled=${disabled} onClick=${chooseSound}>${t("sound.change")}</button>`}
        <button class="plain" aria-label=${t(`remix.remove.${kind}`)} title=${t(`remix.remove.${kind}`)} disabled=${disabled}
          onClick=${removeSource}><${Icon} name="close" /></button>
      </header>
      <${SourceState} original=${original} isDraft />
      ${
        isUnusable &&
        html`
        <div class="buttons">
          ${canAdd && html`<button class="button small" disabled=${disabled} onClick=${chooseSound}>${t("sound.other")}</button>`}
          <button class="button small" disabled=${disabled} onClick=${removeSource}>${t("remix.ownPartOnly")}</button>
        </div>
      `
      }
      ${!isUnusable && hasStart && slider("remix_start_ms", "sound.start", startLimits)}
      ${hasOwnSound(draft) && slider("own_volume", "remix.ownVolume")}
      ${!isUnusable && slider("source_volume", kind === "sound" ? "remix.soundVolume" : "remix.sourceVolume")}
      ${kind === "sound" && original.isSilent && html`<small role="status">${t("remix.originalSilent")}</small>`}
      ${endsEarly && html`<small role="status">${t("sound.endsEarly", { time: clock(soundMs) })}</small>`}
      ${!isUnusable && video && html`<${InheritedLabels} video=${video} />`}
      ${!isUnusable && video && !isOwn(video) && html`<small>${t("remix.depends")}</small>`}
    </div>
  `;
}

/**
 * Says which labels a remix gets from its source `video`.
 * @param {Props} props
 */
export function InheritedLabels({ video }) {
  const texts = INHERITED_LABELS.filter((it) => video.labels.includes(it)).map((it) => t(`remix.inherits.${it}`));
  return (
    texts.length > 0 &&
    html`<div class="warning" role="status"><${Icon} name="warning" /><p>${texts.join(" ")}</p></div>`
  );
}

/**
 * Shows the download of a source, or why it cannot be used. With `isDraft`, it also says that the draft is kept.
 * @param {{ original: LoadedSource, isDraft?: boolean }} props
 */
export function SourceState({ original: { url, percent, problem, load }, isDraft }) {
  if (problem) {
    return html`
      <div class="source-state" role="alert">
        <p>${t(`remix.${problem}`)} ${isDraft && problem !== "failed" && t("remix.draftStays")}</p>
        ${problem === "failed" && html`<button class="button small" onClick=${load}>${t("retry")}</button>`}
      </div>
    `;
  }
  if (url) return null;
  return html`
    <div class="source-state is-loading">
      <p role="status">${t("remix.loading")}</p>
      <progress max="100" value=${percent} aria-label=${t("remix.loading")}></progress>
    </div>
  `;
}

function Slider({ label, value, format, onChange, ...input }) {
  const id = useId();
  return html`
    <div class="slider">
      <label for=${id}>${label}</label>
      <input type="range" id=${id} ...${input} value=${value} aria-valuetext=${format(value)}
        onInput=${({ target }) => onChange(Number(target.value))} />
      <small aria-hidden="true">${format(value)}</small>
    </div>
  `;
}

function percent(value) {
  return `${value}%`;
}

/** The own volume stays, so that another sound does not turn a muted microphone on. */
function chooseSound() {
  const onChoose = (id) => {
    const recipe = recipeOf(upload.value);
    if (recipe?.remix_of === id && recipe.remix_kind === "sound") return;
    const own_volume = recipe?.own_volume ?? FULL_VOLUME;
    setRecipe({ remix_of: id, remix_kind: "sound", own_volume });
  };
  showDialog("pages/sound_picker#SoundPicker", { onChoose });
}

/** Without a source, the file is published as it is. That needs a decision if its volume was lowered. */
function removeSource() {
  const run = () => setRecipe(null);
  if (isOwnSoundLowered(upload.value)) {
    return confirmFirst({
      title: t("remix.confirmUnmute"),
      text: t("remix.unmuteHint"),
      action: t("remix.unmute"),
      run,
    });
  }
  if (recipeOf(upload.value).remix_kind === "sound" && !upload.value.source?.recording) return run();
  confirmFirst({
    title: t("remix.confirmOwnPart"),
    text: t("remix.draftOwnPartHint"),
    action: t("remix.ownPartOnly"),
    run,
  });
}
