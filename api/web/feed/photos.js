// The counter of a photo post, which tells that more photos follow.
import { useLayoutEffect, useState } from "preact/hooks";

import { t } from "../lib/texts.js";
import { PHOTO_MS, follow } from "../lib/video.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";

/** A position at the very beginning of a photo may still show the one before. */
const MARGIN_MS = 100;

/**
 * Leads to the next photo. Only the current slide has a `player`.
 * @param {{ total: number, player: Props["player"] | null }} props
 */
export function PhotoCounter({ total, player }) {
  const [number, setNumber] = useState(1);
  useLayoutEffect(() => {
    if (!player) return;
    const { element } = player;
    const show = () => setNumber(Math.min(total, Math.floor((1_000 * element.currentTime) / PHOTO_MS) + 1));
    return follow(element, ["timeupdate", "seeking"], show);
  }, [player, total]);
  const showNext = () => player.seek(((number % total) * PHOTO_MS + MARGIN_MS) / 1_000);
  return html`
    <button class="reason" title=${t("photos.next")} onClick=${showNext}>
      <${Icon} name="photo" /><span>${t("photos.one", { number, total })}</span><${Icon} name="forward" />
    </button>
  `;
}
