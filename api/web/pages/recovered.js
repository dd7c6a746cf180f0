// What a password reset or "Secure account" has stopped, and what the owner can do next.
import { seenRecovery } from "./suspension.js";
import { goBack } from "../lib/route.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { LinkRow } from "../ui/menu.js";

/** @param {Props} props */
export function Recovered({ me }) {
  const { recovery } = me;
  if (!recovery) return html`<p class="hint">${t("recovered.none")}</p>`;
  const stopped = [
    { icon: "film", text: "recovered.videos", count: recovery.video_count },
    { icon: "pencil", text: "recovered.covers", count: recovery.cover_count },
    { icon: "up", text: "recovered.uploads", count: recovery.upload_count },
    { icon: "people", text: "recovered.requests", count: recovery.follow_request_count },
  ].filter(({ count }) => count > 0);
  const done = () => {
    seenRecovery.value = recovery.recovered_at;
    goBack("/settings");
  };
  return html`
    <div class="stack">
      ${recovery.by_staff && html`<${Removed} me=${me} />`}
      <p class="hint">${t(stopped.length > 0 ? "recovered.hint" : "recovered.nothing", { time: moment(recovery.recovered_at) })}</p>
      ${
        stopped.length > 0 &&
        html`
        <ul class="consequences">
          ${stopped.map(({ icon, text, count }) => html`<li><${Icon} name=${icon} />${t(text, { count })}</li>`)}
        </ul>
      `
      }
      <p class="hint">${t("recovered.links")}</p>
      ${!recovery.secured && html`<p class="note"><${Icon} name="info" />${t("recovered.notSecured")}</p>`}
      <ul class="sheet menu">
        ${!recovery.secured && html`<${LinkRow} to="settings/secure" icon="shield" text=${t("secureAccount")} />`}
        ${recovery.video_count > 0 && html`<${LinkRow} to="videos/stopped" icon="film" text=${t("recovered.reviewVideos")} />`}
        ${me.can_restore_name && html`<${LinkRow} to="settings/profile" icon="at" text=${t("rename.restore")} />`}
        <${LinkRow} to="settings/privacy" icon="eye" text=${t("recovered.reviewPrivacy")} />
      </ul>
      <button class="button main" onClick=${done}>${t("done")}</button>
    </div>
  `;
}

/**
 * What a code from staff has removed, and is not set up again.
 * @param {Props} props
 */
function Removed({ me }) {
  const sendsMail = useStore(site)?.features?.includes("email");
  const missing = [
    me.recovery_code_count === 0 && ["settings/recovery-codes", "key", "recoveryCodes"],
    sendsMail && !me.email && ["settings/email", "mail", "recovered.addEmail"],
    !me.has_totp && me.passkey_count === 0 && ["settings/login", "shield", "step.factor"],
  ].filter(Boolean);
  return html`
    <p class="note"><${Icon} name="info" />${t("recovered.removed")}</p>
    ${
      missing.length > 0 &&
      html`
      <ul class="sheet menu">${missing.map(([to, icon, text]) => html`<${LinkRow} key=${to} to=${to} icon=${icon} text=${t(text)} />`)}</ul>
    `
    }
  `;
}
