// The bell on a profile, which turns the alerts for that user's new videos on and off.
import { useEffect, useRef, useState } from "preact/hooks";

import { canOfferPush } from "../lib/push.js";
import { setAlerts } from "../lib/reactions.js";
import { nameOf } from "../lib/records.js";
import { useFeature } from "../lib/site.js";
import { keep, readStored } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { showNotice } from "../ui/notice.js";
import { PushOffer } from "../ui/push_offer.js";

const OFFERED = "pushOfferedAtBell";

/** @param {Props} props */
export function Bell({ user }) {
  if (!useFeature("alerts") || !user.followed) return null;
  const isOn = Boolean(user.alerts);
  const toggle = async () => {
    await setAlerts(user, !isOn);
    if (user.alerts !== isOn) showNotice(t(user.alerts ? "alerts.on" : "alerts.off", { name: nameOf(user) }));
  };
  return html`
    <button class="round bell" aria-label=${t("alerts")} title=${t("alerts")} aria-pressed=${isOn} onClick=${toggle}>
      <${Icon} name="bell" />
    </button>
  `;
}

/**
 * Offers push the first time that a bell goes on: by a tap or, on a members-only site, with a follow.
 * @param {Props} props
 */
export function OfferAfterBell({ user }) {
  const [isShown, setShown] = useState(false);
  const before = useRef(user.alerts);
  useEffect(() => {
    const isFirst = before.current === false && user.alerts && !readStored(OFFERED) && canOfferPush();
    before.current = user.alerts;
    if (!isFirst) return;
    keep(OFFERED, true);
    setShown(true);
  }, [user.alerts]);
  const text = t("pushOffer.bell", { name: nameOf(user) });
  return isShown && user.alerts && html`<${PushOffer} text=${text} onDismiss=${() => setShown(false)} />`;
}
