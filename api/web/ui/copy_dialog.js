// A dialog with a link or a code to copy.
import { useState } from "preact/hooks";

import { Dialog } from "./dialog.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { closeModal } from "./modal.js";
import { copy } from "./share.js";
import { t } from "../lib/texts.js";

/** A click outside does not close it, because some links cannot be shown again. */
export function CopyDialog({ title, icon, hint, text }) {
  const [copyText, setCopyText] = useState("copy");
  return html`
    <${Dialog} title=${title} icon=${icon} isSheet isSticky>
      <p class="hint">${hint}</p>
      <p class="codes"><code>${text}</code></p>
      <button class="button main" aria-live="polite" autofocus
        onClick=${async () => setCopyText((await copy(text)) ? "codesCopied" : "notCopied")}>
        <${Icon} name=${copyText === "codesCopied" ? "check" : "copy"} />${t(copyText)}
      </button>
      <button class="button cancel" onClick=${closeModal}>${t("done")}</button>
    <//>
  `;
}
