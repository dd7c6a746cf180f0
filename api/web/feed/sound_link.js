// The line of a slide that names the video's sound or source, and leads to its page.
import { useFeature } from "../lib/site.js";
import { t } from "../lib/texts.js";
import { REMIX_ICONS } from "../lib/video.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";

/** @param {Props} props */
export function SoundLink({ video }) {
  const own = { kind: "sound", source_id: video.id, source_author: video.author };
  const { kind, source_id, source_author } = video.remix ?? own;
  if (!useFeature("remixes") || !source_author || !REMIX_ICONS[kind]) return null;
  return html`
    <a class="sound-link" href="#/sound/${source_id}">
      <${Icon} name=${REMIX_ICONS[kind]} /><span>${t(`remix.with.${kind}`, { name: `@${source_author.name}` })}</span>
    </a>
  `;
}
