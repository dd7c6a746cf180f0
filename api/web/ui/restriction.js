// Tells the sender of a video that its recipients may be unable to watch it.
import { html } from "./html.js";
import { t } from "../lib/texts.js";
import { STATUSES, isPublic } from "../lib/video.js";

/** @param {Props} props */
export function Restriction({ video }) {
  if (isPublic(video) || (video.audience === "unlisted" && !STATUSES[video.status])) return null;
  return html`<p class="hint restriction">${t(video.audience === "private" ? "sharedPrivate" : "sharedRestricted")}</p>`;
}
