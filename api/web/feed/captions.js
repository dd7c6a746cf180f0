// Draws a video's captions. The browser's own would lie under the title and the buttons.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { isLoud } from "./players.js";
import { checked, withFailover } from "../lib/server.js";
import { persistentStore, useStore } from "../lib/store.js";
import { language, t } from "../lib/texts.js";
import { follow, reloadVideo } from "../lib/video.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";

const ENTITIES = { "&amp;": "&", "&lt;": "<", "&gt;": ">" };
/** While a video stalls just before a cue, its position is read at most this often. */
const WAIT_MIN_MS = 10;
/** After so many failures, a track loads only when its video is opened again. */
const FAILURES_MAX = 5;
const DISPLAY_EVENTS = [
  "fullscreenchange",
  "enterpictureinpicture",
  "leavepictureinpicture",
  "webkitpresentationmodechanged",
];
/** By element. A text track cannot be removed, so it is reused. */
const textTracks = new WeakMap();

/** "always", "muted" (while the sound is off) or "never". */
export const showCaptions = persistentStore("captions", "always");
/** The language that the viewer last chose, or `null`. */
export const captionLanguage = persistentStore("captionLanguage", null);

/** Returns the viewer's track of a video: in the chosen language, the viewer's own, the spoken one, or else the first. */
export function trackOf({ captions, language: spoken = "" }) {
  const match = (tag) =>
    captions.find((it) => it.language === tag) ??
    captions.find((it) => it.language.split("-")[0] === tag?.split("-")[0]);
  return [captionLanguage.value, language(), ...navigator.languages, spoken].map(match).find(Boolean) ?? captions[0];
}

/** Returns the cues of a track as `{ start, end, text }`, in seconds. It reads only WebVTT as the server writes it. */
export async function loadCues({ url }) {
  const file = await withFailover(async (node, signal) => {
    const response = await fetch(url.replace(/^.*?\/media\//, `${node}media/`), { signal, priority: "low" });
    return response.ok ? response.text() : checked(response.status, { code: response.status });
  });
  const seconds = (time) => time.split(":").reduce((sum, part) => sum * 60 + Number(part), 0);
  return file
    .trim()
    .split("\n\n")
    .slice(1)
    .map((block) => {
      const [times, ...lines] = block.split("\n");
      const [start, end] = times.split(" --> ").map(seconds);
      return { start, end, text: lines.join("\n").replace(/&\w+;/g, (entity) => ENTITIES[entity]) };
    });
}

/** `Captions`, if the viewer wants them. */
export function FeedCaptions(props) {
  return useWanted() && html`<${Captions} ...${props} />`;
}

export function CaptionsButton() {
  const isOn = useWanted();
  const toggle = () => {
    showCaptions.value = isOn ? "never" : "always";
  };
  return html`
    <button class="reason" aria-pressed=${isOn} onClick=${toggle}><${Icon} name="captions" /><span>${t("captions")}</span></button>
  `;
}

/** @returns {boolean} Whether the viewer wants captions now. */
function useWanted() {
  const mode = useStore(showCaptions);
  const isOn = useStore(isLoud);
  return mode === "always" || (mode !== "never" && !isOn);
}

/**
 * The captions of the video that `element` plays. Without one, they are only loaded, so that the first cue is on time.
 * @param {Props} props
 */
export function Captions({ video, element }) {
  useStore(captionLanguage);
  const track = trackOf(video);
  // `cues` is `null` after a failure.
  const [loaded, setLoaded] = useState(null);
  const failures = useRef(0);
  const isDue = track && loaded?.url !== track.url;
  useEffect(() => {
    if (!isDue || failures.current >= FAILURES_MAX) return;
    let isOver = false;
    loadCues(track)
      .catch((failure) => {
        failures.current += 1;
        // A signed URL may have expired.
        if (failure.isNotFound) reloadVideo(video);
        return null;
      })
      .then((cues) => isOver || setLoaded({ url: track.url, cues }));
    return () => {
      isOver = true;
    };
  }, [isDue, track?.url]);
  useEffect(() => {
    if (element) return follow(element, ["playing", "seeked"], () => setLoaded((it) => (it?.cues ? it : null)));
  }, [element]);
  const cues = element && track && !isDue && loaded.cues;
  return cues && html`<${Cues} cues=${cues} element=${element} lang=${track.language} />`;
}

/** Shows those `cues` that belong to the current time of a <video> `element`. */
export function Cues({ cues, element, lang }) {
  const [text, setText] = useState("");
  useLayoutEffect(() => followCues(cues, element, setText), [cues, element]);
  useLayoutEffect(() => showOutsidePage(cues, element), [cues, element]);
  return text && html`<div class="cues" lang=${lang} dir="auto"><span>${text}</span></div>`;
}

/** Calls `show` with the current text whenever it may have changed. Returns a function that cancels it. */
export function followCues(cues, element, show) {
  const boundaries = cues.flatMap(({ start, end }) => [start, end]).sort((one, other) => one - other);
  let timer;
  const update = () => {
    const { currentTime: time, playbackRate, paused } = element;
    show(
      cues
        .filter((it) => it.start <= time && time < it.end)
        .map((it) => it.text)
        .join("\n"),
    );
    // A cue can begin and end between two `timeupdate` events.
    const waitMs = (1_000 * (boundaries.find((it) => it > time) - time)) / playbackRate;
    clearTimeout(timer);
    if (!paused && Number.isFinite(waitMs)) timer = setTimeout(update, Math.max(waitMs, WAIT_MIN_MS));
  };
  const stop = follow(element, ["timeupdate", "play", "seeking", "ratechange"], update);
  return () => {
    stop();
    clearTimeout(timer);
  };
}

/** Lets the browser draw `cues` in full screen and picture-in-picture. Returns a function that cancels it. */
function showOutsidePage(cues, element) {
  const clear = () => {
    const track = textTracks.get(element);
    if (!track) return;
    // A disabled track does not list its cues.
    track.mode = "hidden";
    for (const cue of [...track.cues]) track.removeCue(cue);
  };
  const stop = follow(element, DISPLAY_EVENTS, () => {
    clear();
    const isOutside = [document.fullscreenElement, document.pictureInPictureElement].includes(element);
    if (!isOutside && !element.webkitDisplayingFullscreen) return;
    const track = textTracks.get(element) ?? element.addTextTrack("captions");
    textTracks.set(element, Object.assign(track, { mode: "showing" }));
    for (const { start, end, text } of cues.filter((it) => it.start < it.end))
      track.addCue(new VTTCue(start, end, text.replaceAll("&", "&amp;").replaceAll("<", "&lt;")));
  });
  return () => {
    stop();
    clear();
  };
}
