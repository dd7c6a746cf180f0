// Offers push notifications where the user would miss them. The browser is asked only after a tap.
import { useState } from "preact/hooks";

import { html } from "./html.js";
import { Icon } from "./icon.js";
import { showNotice } from "./notice.js";
import { canOfferPush, pushEndpoint, setPush } from "../lib/push.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";

/**
 * Shows nothing if push is impossible, denied or on.
 * @param {{ text: string, onDismiss: () => void }} props
 */
export function PushOffer({ text, onDismiss }) {
  const [isWaiting, setWaiting] = useState(false);
  useStore(site);
  useStore(pushEndpoint);
  if (!canOfferPush()) return null;
  const turnOn = async () => {
    setWaiting(true);
    await changePush(true);
    setWaiting(false);
    if (!pushEndpoint.value) return;
    showNotice(t("pushOn"));
    // Whoever turns it off later is not asked again.
    onDismiss();
  };
  return html`
    <section class="note push-offer" aria-label=${t("push")}>
      <${Icon} name="bell" />
      <p>${text}</p>
      <div class="buttons">
        <button class="button small" onClick=${onDismiss}>${t("notNow")}</button>
        <button class="button small main" disabled=${isWaiting} onClick=${turnOn}>${t("turnOn")}</button>
      </div>
    </section>
  `;
}

/**
 * Like `setPush`, but shows a failure as a notice.
 * @param {boolean} isOn
 */
export async function changePush(isOn) {
  // The browser's own errors have no status.
  await setPush(isOn).catch((failure) => showNotice(failure.status === undefined ? t("pushFailed") : explain(failure)));
}
