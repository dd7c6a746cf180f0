// Draws a video's captions. The browser's own would lie under the title and the buttons.
import { useEffect, useState } from "preact/hooks";

import { isLoud } from "./players.js";
import { checked, withFailover } from "../lib/server.js";
import { persistentStore, useStore } from "../lib/store.js";
import { language } from "../lib/texts.js";
import { reloadVideo } from "../lib/video.js";
import { html } from "../ui/html.js";

const ENTITIES = { "&amp;": "&", "&lt;": "<", "&gt;": ">" };

/** `null` (while muted), "always" or "never". */
export const showCaptions = persistentStore("captions", null);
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

/**
 * The captions of the video that `player` plays.
 * @param {Props} props
 */
export function Captions({ video, player }) {
  const [mode, isOn, state] = [useStore(showCaptions), useStore(isLoud), useStore(player.state)];
  useStore(captionLanguage);
  const track = (mode ? mode === "always" : !isOn) ? trackOf(video) : undefined;
  const [loaded, setLoaded] = useState(null);
  // The first frame goes first. After a failure, the next change of the state tries again.
  const isDue = track && loaded?.url !== track.url && state === "playing";
  useEffect(() => {
    if (!isDue) return;
    let isOver = false;
    loadCues(track).then(
      (cues) => isOver || setLoaded({ url: track.url, cues }),
      // A signed URL may have expired.
      (failure) => failure.isNotFound && reloadVideo(video),
    );
    return () => {
      isOver = true;
    };
  }, [isDue, track?.url]);
  return (
    track &&
    loaded?.url === track.url &&
    html`<${Cues} cues=${loaded.cues} element=${player.element} lang=${track.language} />`
  );
}

/** Shows those `cues` that belong to the current time of a <video> `element`. */
export function Cues({ cues, element, lang }) {
  const [text, setText] = useState("");
  useEffect(() => {
    const time = () => element.currentTime;
    const show = () =>
      setText(
        cues
          .filter((it) => it.start <= time() && time() < it.end)
          .map((it) => it.text)
          .join("\n"),
      );
    show();
    element.addEventListener("timeupdate", show);
    return () => element.removeEventListener("timeupdate", show);
  }, [cues, element]);
  return text && html`<div class="cues" lang=${lang} dir="auto"><span>${text}</span></div>`;
}
