// The cover image of a video.
import { html } from "./html.js";
import { reachable } from "../lib/server.js";
import { reloadVideo } from "../lib/video.js";

/** If the image fails to load, its URL may have expired. The parent must call `useRecords` to show the new one. */
export function Cover({ video, ...image }) {
  return html`<img src=${reachable(video.cover_url)} alt="" onError=${() => reloadVideo(video)} ...${image} />`;
}
