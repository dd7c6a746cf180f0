// The question before unsaved work is lost. lib/route.js asks it for a page, and ui/dialog.js for a dialog.
import { Dialog } from "./dialog.js";
import { html } from "./html.js";
import { leaveRequest } from "../lib/route.js";
import { t } from "../lib/texts.js";

export function LeaveQuestion() {
  const stay = () => leaveRequest.value?.(false);
  return html`
    <${Dialog} title=${t("leave.title")} onClose=${stay}>
      <p class="hint">${t("leave.hint")}</p>
      <button class="button main" onClick=${() => leaveRequest.value?.(true)}>${t("record.discard")}</button>
      <button class="button cancel" autofocus onClick=${stay}>${t("leave.stay")}</button>
    <//>
  `;
}
