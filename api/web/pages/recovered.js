// What a password reset or "Secure account" has stopped, and what the owner can do next.
import { seenRecovery } from "./suspension.js";
import { goBack } from "../lib/route.js";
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
