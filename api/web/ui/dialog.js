// A modal dialog. It opens over the page, so a video keeps playing.
import { useLayoutEffect, useRef } from "preact/hooks";

import { html } from "./html.js";
import { Icon } from "./icon.js";
import { closeModal } from "./modal.js";
import { hasUnsavedWork, leaveSafely } from "../lib/route.js";
import { t } from "../lib/texts.js";

/**
 * `isSticky`: a click outside does not close it, as after editing or typing a long text. `isSheet`: on a phone, it
 * rises from the bottom edge. `heading` is the markup of `title`, if it needs any. It asks before it closes with
 * unsaved work.
 */
export function Dialog({ title, heading, icon, onClose = closeModal, isSticky, isSheet, children }) {
  const dialog = useRef(null);
  const pressed = useRef(null);
  const hasText = useRef(false);
  useLayoutEffect(() => {
    const element = dialog.current;
    element.showModal();
    // Returns the focus.
    return () => element.close();
  }, []);
  const onInput = ({ target }) => {
    hasText.current ||= target.matches("textarea, .is-editor *");
  };
  const close = () => leaveSafely(dialog.current, onClose);
  // Escape, or Back on Android. A browser lets a page refuse that only once after each interaction.
  const onCancel = (event) => {
    // A file chooser's event bubbles.
    if (event.target !== dialog.current) return;
    if (!event.cancelable) return onClose();
    if (hasUnsavedWork(dialog.current)) event.preventDefault();
    close();
  };
  // Not when text is selected with the mouse and the button is released outside.
  const closeOutside = ({ target }) => {
    if (!isSticky && !hasText.current && target === dialog.current && target === pressed.current) close();
  };
  return html`
    <dialog class=${isSheet ? "is-sheet" : ""} aria-label=${title} ref=${dialog} onCancel=${onCancel} onInput=${onInput}
      onPointerDown=${(event) => {
        pressed.current = event.target;
      }} onClick=${closeOutside}>
      <div class="stack">
        <button class="plain close" aria-label=${t("close")} onClick=${close}><${Icon} name="close" /></button>
        ${icon && html`<span class="sign"><${Icon} name=${icon} /></span>`}
        <h1 dir="auto">${heading ?? title}</h1>
        ${children}
      </div>
    </dialog>
  `;
}
