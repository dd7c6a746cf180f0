// The page of a sound: the video that it comes from, and the remixes of that video.
import { useEffect, useMemo, useState } from "preact/hooks";

import { Grid, Playlist } from "./grid.js";
import { videosAt } from "../feed/videos.js";
import { isLoggedIn } from "../lib/account.js";
import { cacheVideo, nameOf, useRecords } from "../lib/records.js";
import { canRemix, hasSound, soundOf } from "../lib/remixes.js";
import { go } from "../lib/route.js";
import { reachable } from "../lib/server.js";
import { useFeature } from "../lib/site.js";
import { short, t } from "../lib/texts.js";
import { clock } from "../lib/times.js";
import { isVeiled, isWithheld } from "../lib/video.js";
import { Cover } from "../ui/cover.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, useResource } from "../ui/lists.js";
import { showNotice } from "../ui/notice.js";
import { BackButton } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";

/** `id` is that of the sound's video, and `tab` the remix to play. */
export function Sound({ id = "0", tab: start }) {
  const remixes = { list: videosAt(`videos/${id}/remixes`), to: (video) => `/sound/${id}/${video}` };
  if (start) return html`<${Playlist} ...${remixes} start=${start} parent="/sound/${id}" />`;
  return html`
    <div class="page sound-page">
      <header class="bar"><${BackButton} parent="/video/${id}" /><h1>${t("sound.original")}</h1></header>
      <${Content} id=${id} remixes=${remixes} />
    </div>
  `;
}

/** Opens the first step of a remix of the video `id`, after a login if necessary. */
export async function startRemix(id, kind) {
  if (await isLoggedIn("logInTo.remix")) go(`/remix/${id}/${kind}`);
}

/** Plays the sound of one video at a time. Returns the video that is `playing`, and a function that toggles one. */
export function useListening() {
  const audio = useMemo(() => new Audio(), []);
  const [playing, setPlaying] = useState(null);
  useEffect(() => {
    audio.addEventListener("pause", () => audio.paused && setPlaying(null));
    return () => {
      audio.removeAttribute("src");
      audio.load();
    };
  }, []);
  const toggle = (video) => {
    if (video === playing) return audio.pause();
    // Every rendition has the same sound.
    audio.src = reachable(video.sources.findLast(({ kind }) => kind === "rendition")?.url ?? video.play_url);
    setPlaying(video);
    audio.play().catch((error) => {
      if (error.name === "AbortError") return;
      setPlaying(null);
      showNotice(t("sound.notPlayed"));
    });
  };
  return { playing, toggle };
}

/**
 * A video's cover, which plays its sound. `listening` is the result of `useListening`.
 * @param {Props} props
 */
export function ListenButton({ video, listening }) {
  const isPlaying = listening.playing === video;
  return html`
    <button class="listen ${isVeiled(video) ? "is-veiled" : ""}" aria-label=${t("sound.listen", { title: video.title })}
      aria-pressed=${isPlaying} disabled=${isWithheld(video) || !hasSound(video)} onClick=${() => listening.toggle(video)}>
      <${Cover} video=${video} loading="lazy" /><span><${Icon} name=${isPlaying ? "pause" : "play"} /></span>
    </button>
  `;
}

/** @param {{ id: string, remixes: object }} props */
function Content({ id, remixes }) {
  const loaded = useResource(`videos/${id}`, { keep: cacheVideo, staleAfter: ["viewer"] });
  const listening = useListening();
  const hasRemixes = useFeature("remixes");
  useRecords();
  const video = loaded.value;
  if (loaded.failure?.isNotFound)
    return html`<${Empty} icon="note" title=${t("sound.gone")} hint=${t("sound.goneHint")} />`;
  if (!video) return html`<${ListEnd} ...${loaded} />`;
  const { author, remix_count: count } = video;
  const soundId = soundOf(video);
  const isUsable = hasSound(video) && (soundId === id ? canRemix(video) : Boolean(soundId));
  return html`
    <div class="sound-head">
      <${ListenButton} video=${video} listening=${listening} />
      <div>
        <${UserLine} as="a" class="author" href="#/user/${author.id}" text=${nameOf(author)} />
        <a class="origin" href="#/video/${id}"><${UserLine} text=${video.title} /><${Icon} name="forward" /></a>
        <small>${[t("videoCount", { count, short: short(count) }), video.duration_ms && clock(video.duration_ms)].filter(Boolean).join(" · ")}</small>
      </div>
      ${
        hasRemixes &&
        (isUsable
          ? html`<button class="button main" onClick=${() => startRemix(soundId, "sound")}><${Icon} name="camera" />${t("sound.use")}</button>`
          : html`<p class="note"><${Icon} name="info" />${t(hasSound(video) ? "sound.closed" : "remix.silent")}</p>`)
      }
    </div>
    <${Grid} ...${remixes} hasTitles>
      <${Empty} icon="note" title=${t("sound.unused")} hint=${isUsable && t("sound.unusedHint")} />
    <//>
  `;
}
