// The site's icon. The server crops an image to a square, so any other shape is shown first.
import { useEffect, useMemo, useState } from "preact/hooks";

import { SLOW, call } from "../lib/account.js";
import { loadSite, siteIcon } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { Dialog } from "../ui/dialog.js";
import { Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { attempt, confirmFirst } from "../ui/menu.js";
import { closeModal, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

export function IconEditor() {
  const [isWaiting, setWaiting] = useState(false);
  const send = async (method, body) => {
    setWaiting(true);
    await call(method, "admin/icon", { body, ...SLOW }).finally(() => setWaiting(false));
    await loadSite({ isFresh: true });
    showNotice(t("saved"));
  };
  const choose = async ({ target }) => {
    const [file] = target.files;
    // The same file can then be chosen again.
    target.value = "";
    if (!file) return;
    const save = () => send("PUT", file);
    if (await isCropped(file)) modal.value = html`<${Preview} file=${file} onSave=${save} />`;
    else await attempt(save);
  };
  const remove = () =>
    confirmFirst({ title: t("removeIcon"), text: "", action: t("remove"), run: () => send("DELETE") });
  return html`
    <li class="icon-editor" aria-busy=${isWaiting}>
      <span><b>${t("setting.site.icon")}</b><small>${t("iconHint")}</small></span>
      <i class="sign"><${Icon} name="logo" /></i>
      <label class="button small">
        <input type="file" accept="image/png,image/jpeg,image/webp,image/gif" class="off-screen" disabled=${isWaiting}
          onChange=${choose} />${t(isWaiting ? "loading" : "chooseIcon")}
      </label>
      ${useStore(siteIcon) && html`<button class="plain" aria-label=${t("removeIcon")} onClick=${remove}><${Icon} name="trash" /></button>`}
    </li>
  `;
}

/**
 * The server explains what is wrong with a file that the browser cannot read.
 * @param {File} file
 */
async function isCropped(file) {
  const image = await createImageBitmap(file).catch(() => null);
  const isSquare = image?.width === image?.height;
  image?.close();
  return !isSquare;
}

/** @param {{ file: File, onSave: () => Promise<void> }} props */
function Preview({ file, onSave }) {
  const url = useMemo(() => URL.createObjectURL(file), [file]);
  useEffect(() => () => URL.revokeObjectURL(url), [url]);
  return html`
    <${Dialog} title=${t("setting.site.icon")}>
      <${Form} action=${t("save")} onSubmit=${onSave} onDone=${closeModal}>
        <img class="icon-preview" src=${url} width="128" height="128" alt=${t("iconPreview")} />
        <p class="hint">${t("iconCropped")}</p>
      <//>
      <button class="button cancel" onClick=${closeModal}>${t("cancel")}</button>
    <//>
  `;
}
