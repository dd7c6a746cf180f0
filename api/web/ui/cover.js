// The cover image of a video.
import { useEffect, useState } from "preact/hooks";

import { html } from "./html.js";
import { reachable } from "../lib/server.js";
import { isWithheld, reloadVideo } from "../lib/video.js";

/**
 * If the image fails to load, its URL may have expired, so the video is reloaded. A placeholder is shown until the
 * network returns or the URL changes; the parent must call `useRecords` to notice the latter.
 * @param {Props} props
 */
export function Cover({ video, alt = "", isLarge = false, ...image }) {
  const [failed, setFailed] = useState(null);
  useEffect(() => {
    if (!failed) return;
    const retry = () => setFailed(null);
    addEventListener("online", retry);
    return () => removeEventListener("online", retry);
  }, [failed]);
  // A video that is processing may get its cover at the same URL.
  useEffect(() => () => setFailed(null), [video.status]);
  const src = reachable((!isLarge && video.thumbnail_url) || video.cover_url);
  if (src === failed || isWithheld(video)) {
    return html`<div class="no-cover"><small class="off-screen">${alt}</small></div>`;
  }
  const onError = () => {
    setFailed(src);
    reloadVideo(video);
  };
  return html`<img src=${src} alt=${alt} onError=${onError} ...${image} />`;
}
