// The warning that withdrawing one's videos also hides other people's remixes of them.
import { useEffect } from "preact/hooks";

import { useRecords } from "../lib/records.js";
import { t } from "../lib/texts.js";
import { reloadVideo } from "../lib/video.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";

/** @param {{ videos: Props["video"][], isDeletion?: boolean }} props */
export function HiddenRemixes({ videos, isDeletion }) {
  useRecords();
  // A single video may come from a feed that was loaded long ago.
  useEffect(() => {
    if (videos.length === 1) reloadVideo(videos[0]);
  }, []);
  const count = videos.reduce((sum, video) => sum + video.remix_count, 0);
  const text = t(isDeletion ? "remix.endedByDeletion" : "remix.hiddenByAudience", { count });
  return count > 0 && html`<div class="warning" role="status"><${Icon} name="warning" /><p>${text}</p></div>`;
}
