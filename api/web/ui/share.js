// Shares links and copies text.
import { showNotice } from "./notice.js";
import { atNode } from "../lib/server.js";
import { t } from "../lib/texts.js";

export function hasShareSheet() {
  return Boolean(navigator.share) && matchMedia("(pointer: coarse)").matches;
}

/** Opens the share sheet on phones. Elsewhere, or if that fails, copies the link. */
export async function share(title, link) {
  const url = atNode(link);
  if (hasShareSheet()) {
    const isHandled = await navigator.share({ title, url }).then(
      () => true,
      (error) => error.name === "AbortError",
    );
    if (isHandled) return;
  }
  showNotice((await copy(url)) ? t("copied") : url);
}

/** Returns whether the text was copied. Over plain HTTP, browsers have no `navigator.clipboard`. */
export async function copy(text) {
  if (!navigator.clipboard) return copyBySelection(text);
  return navigator.clipboard.writeText(text).then(
    () => true,
    () => copyBySelection(text),
  );
}

function copyBySelection(text) {
  const focused = /** @type {HTMLElement} */ (document.activeElement);
  const field = Object.assign(document.createElement("textarea"), { value: text, className: "off-screen" });
  // Nothing outside of a modal dialog can be selected.
  (document.querySelector("dialog[open]") ?? document.body).append(field);
  field.select();
  const isCopied = document.execCommand("copy");
  field.remove();
  focused?.focus({ preventScroll: true });
  return isCopied;
}
