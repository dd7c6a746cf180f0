// The setting that says who can watch. Its editor, "Undo" and "Use the default" all ask the same questions.
import { call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { ACCESS, isUndecided } from "../lib/new_site.js";
import { loadSite, site } from "../lib/site.js";
import { language, t } from "../lib/texts.js";
import { AccessChoice } from "../ui/access_choice.js";
import { Dialog } from "../ui/dialog.js";
import { Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { confirmFirst } from "../ui/menu.js";
import { closeModal, markPlace } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

const SETTING_CHANGED = 3051;

/** @param {{ setting: Schemas["Setting"], onChange: () => void }} props */
export function AccessEditor({ setting, onChange }) {
  return html`
    <${Dialog} title=${t("askAccess")} isSheet>
      <${Form} action=${t("save")} onSubmit=${({ access }) => changeAccess(setting, access, onChange)}>
        <${AccessChoice} value=${isUndecided(setting) ? undefined : setting.value} />
      <//>
    <//>
  `;
}

/**
 * Stores `value`, unless the setting has changed since it was shown. Asks first if that opens the site, or closes one
 * that has videos.
 * @param {import("./values.js").Setting} setting
 * @param {string} value
 * @param {() => void} onChange
 */
export async function changeAccess({ value: old, revision }, value, onChange) {
  const isHere = markPlace();
  const isOpening = old === "members" && value !== old;
  const run = () => store({ value, revision, confirm: isOpening || undefined }).finally(onChange);
  const count = value === old ? 0 : (await call("GET", "moderation/stats", { isFresh: true })).videos;
  const mayAnybodyJoin = value === "members" && value !== old && site.value?.registration === "open";
  if (isOpening || mayAnybodyJoin || count > 0) {
    const name = isOpening ? "openSite" : "closeSite";
    const sentences = [
      count > 0 && t(`${name}.videos`, { count, number: count.toLocaleString(language()) }),
      count === 0 && isOpening && t("openSite.empty"),
      mayAnybodyJoin && t("closeSite.openRegistration"),
    ];
    const text = sentences.filter(Boolean).join(" ");
    if (isHere()) confirmFirst({ title: t(`${name}.title`), text, action: t(name), run });
    return;
  }
  // Confirming the default is a decision too.
  if (value !== old || revision === 0) await run();
  if (isHere()) closeModal();
}

/** @param {{ value: string, revision: number, confirm?: boolean }} body */
async function store(body) {
  try {
    await call("PUT", `admin/settings/${ACCESS}`, { body, key: newKey() });
  } catch (failure) {
    if (failure.code === SETTING_CHANGED) failure.text = "accessChanged";
    throw failure;
  } finally {
    await loadSite({ isFresh: true });
  }
  showNotice(t("saved"));
}
