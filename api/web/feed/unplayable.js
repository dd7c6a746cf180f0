// What a slide shows in place of a video that has no file to play. Only its author and moderators get such a video.
import { useEffect } from "preact/hooks";

import { t, translateReason } from "../lib/texts.js";
import { isOwn, isUnplayable, whyUnavailable } from "../lib/video.js";
import { html } from "../ui/html.js";
import { showDialog } from "../ui/later.js";

/**
 * Says why, and starts the player when that ends.
 * @param {Props} props
 */
export function Unplayable({ video, player }) {
  useEffect(
    () => () => {
      if (!isUnplayable(video) && player.video === video) player.retry();
    },
    [video, player],
  );
  const opening = (text, dialog) =>
    html`<button class="button" onClick=${() => showDialog(dialog, { video })}>${t(text)}</button>`;
  const ownPart = video.remix && isOwn(video) && opening("remix.keepOwnPart", "pages/own_part#OwnPartDialog");
  const [text, action] = {
    taken_down: [t("told.take_down"), html`<a class="button" href="#/settings/status">${t("seeWhy")}</a>`],
    needs_consent: [t("consent.waiting"), opening("consent.decide", "pages/consent#ConsentDialog")],
    source_unavailable: [t(whyUnavailable(video)), ownPart],
    failed: [html`${t("processingFailed")}<br />${translateReason(video.failure_reason)}`, ownPart],
    processing: [t("processing")],
  }[video.status];
  return html`<div class="failure"><p>${text}</p>${action}</div>`;
}
