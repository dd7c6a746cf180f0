// A user's text with so many lines that it would push everything else off the screen.
import { useState } from "preact/hooks";

import { html } from "./html.js";
import { UserText } from "./text.js";
import { t } from "../lib/texts.js";

const LINES_MAX = 12;
const FOLDED_LINES = 8;

/**
 * Like `UserText`, but shows only the first lines until the reader asks for all.
 * @param {Props} props
 */
export function FoldedText({ text, ...attributes }) {
  const [isOpen, setOpen] = useState(false);
  const lines = text.split("\n");
  if (lines.length <= LINES_MAX) return html`<${UserText} text=${text} ...${attributes} />`;
  const beginning = `${lines.slice(0, FOLDED_LINES).join("\n").trimEnd()} …`;
  return html`
    <${UserText} text=${isOpen ? text : beginning} ...${attributes} />
    <button class="fold" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>${t(isOpen ? "less" : "more")}</button>
  `;
}
