// The first step of a remix: the source, the part of it to use, and the choice between the camera, a file and photos.
import { useLayoutEffect, useState } from "preact/hooks";

import { FileVideo, VideoInput } from "./draft_file.js";
import { InheritedLabels, PlayButton, SourceState } from "./mix.js";
import { pickPhotos } from "./photos.js";
import { Frame } from "./recorder.js";
import { Trimmer } from "./trimmer.js";
import { ratioOf } from "../feed/slide.js";
import { account } from "../lib/account.js";
import { addPhotos } from "../lib/photos.js";
import { canRecord } from "../lib/recording.js";
import { useRemixSource } from "../lib/remix_source.js";
import { STITCH_MAX_MS, nameOfRemix } from "../lib/remixes.js";
import { go, goBack } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { beginRemix, choose, wouldLoseVideo, upload } from "../lib/uploads.js";
import { REMIX_ICONS, isVeiled } from "../lib/video.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { Empty } from "../ui/lists.js";

/** `id` is that of the source, and `tab` the kind of remix. */
export function Remix({ id, tab }) {
  const kind = Object.hasOwn(REMIX_ICONS, tab) ? tab : "sound";
  useStore(upload);
  if (!useStore(account)) return html`<${Invitation} icon="note" text=${t("logInTo.remix")} />`;
  if (!wouldLoseVideo()) return html`<${Preparation} id=${id ?? "0"} kind=${kind} key=${kind} />`;
  return html`
    <div class="page">
      <${Empty} icon="film" title=${t("remix.busy")} hint=${t("remix.busyHint")}>
        <a class="button main" href="#/upload">${t("upload")}</a>
      <//>
    </div>
  `;
}

function Preparation({ id, kind }) {
  const original = useRemixSource(id);
  const { video, url } = original;
  const problem = kind === "sound" && original.isSilent ? "silent" : original.problem;
  const [measured, setMeasured] = useState(null);
  const [chosen, setChosen] = useState(null);
  const [isPlaying, setPlaying] = useState(false);
  // The server compares the recipe with its own duration.
  const durationMs = Math.min(measured?.durationMs ?? Infinity, video?.duration_ms ?? Infinity);
  const isStitch = kind === "stitch";
  const trim = chosen ?? (isStitch && durationMs > STITCH_MAX_MS ? { trim_end_ms: STITCH_MAX_MS } : {});
  const { trim_start_ms: start = 0, trim_end_ms: end = durationMs } = trim;
  const remix_end_ms = Math.floor(Math.min(end, durationMs, start + STITCH_MAX_MS));
  const recipe = { remix_of: id, remix_kind: kind, remix_start_ms: start, ...(isStitch && { remix_end_ms }) };
  const isShown = url && video && !problem;
  // The trimmer would go on playing it.
  useLayoutEffect(() => () => measured?.preview.pause(), [measured, isShown]);
  const toggle = () => measured?.preview[isPlaying ? "pause" : "play"]()?.catch(console.warn);
  return html`
    <${Frame} title=${t(`remix.${kind}`)} variant="preparation" status=${[nameOfRemix(kind, video?.author)]}
      onClose=${() => goBack(`/video/${id}`)}>
      <div class="view">
        ${
          isShown
            ? html`
            <div class="stage ${isVeiled(video) ? "is-veiled" : ""}" style=${{ "--ratio": ratioOf(video) }}>
              <${FileVideo} src=${url} onMeasured=${setMeasured} onPlay=${() => setPlaying(true)} onPause=${() => setPlaying(false)} />
              <${PlayButton} isPlaying=${isPlaying} onClick=${toggle} />
            </div>
          `
            : html`<${SourceState} original=${{ ...original, problem }} />`
        }
      </div>
      <footer hidden=${Boolean(problem) && problem !== "failed"}>
        ${
          isShown &&
          measured &&
          kind !== "duet" &&
          html`
          <${Trimmer} ...${measured} trim=${trim} onChange=${setChosen} hasEnd=${isStitch} partMaxMs=${isStitch ? STITCH_MAX_MS : Infinity} />
        `
        }
        <p class="hint">${t(`remix.hint.${kind}`)}</p>
        ${video && html`<${InheritedLabels} video=${video} />`}
        <${Inputs} recipe=${recipe} disabled=${!video || (isStitch && !measured)} />
      </footer>
    <//>
  `;
}

/** The buttons that begin the draft. */
function Inputs({ recipe, disabled }) {
  const record = () => {
    beginRemix(recipe);
    go("/upload/record");
  };
  const continueWith = (add) => (files) => {
    beginRemix(recipe);
    add(files);
    go("/upload", { isReplacing: true });
  };
  return html`
    <div class="inputs">
      ${canRecord() && html`<button class="button main" disabled=${disabled} onClick=${record}><${Icon} name="camera" />${t("remix.record")}</button>`}
      <label class="button">
        <${VideoInput} disabled=${disabled} onChosen=${continueWith(choose)} /><${Icon} name="film" />${t("remix.file")}
      </label>
      ${
        recipe.remix_kind === "sound" &&
        html`
        <button class="button" disabled=${disabled} onClick=${() => pickPhotos(continueWith(addPhotos))}>
          <${Icon} name="photo" />${t("photos")}
        </button>
      `
      }
    </div>
  `;
}
