// Limits on the length of a text. Fields have no `maxlength` attribute, because browsers enforce it by discarding the
// end of a pasted text, and count an emoji twice.
import { useLayoutEffect, useRef } from "preact/hooks";

import { html } from "./html.js";
import { t } from "../lib/texts.js";

/** Returns the number of characters above `max`, or 0. Like the server, it counts Unicode code points. */
export function excessOf(text, max) {
  return Math.max(0, [...text].length - max);
}

/** Returns a ref for the field that holds `text`. Its form cannot be submitted while that is too long. */
export function useLimit(text, max) {
  const field = useRef(null);
  const count = excessOf(text, max);
  useLayoutEffect(() => field.current.setCustomValidity(count > 0 ? t("excess", { count, max }) : ""), [count]);
  return field;
}

/** Shows how many characters must be removed from `text`. Renders nothing within the limit. */
export function Excess({ text, max }) {
  const count = excessOf(text, max);
  return count > 0 && html`<small class="excess" role="alert">${t("excess", { count, max })}</small>`;
}
