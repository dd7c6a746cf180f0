// A field that searches while the user types.
import { useEffect, useRef, useState } from "preact/hooks";

import { Excess, excessOf } from "./excess.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { routeOfUrl } from "../lib/links.js";
import { t } from "../lib/texts.js";

const PAUSE_MS = 250;
/** While an input method composes a word. Android keyboards do that for Latin words too. */
const COMPOSING_PAUSE_MS = 1_200;
const CHARACTERS_MAX = 64;

/** Calls `onSearch` with the trimmed text after a pause in typing. `value` is the text that was searched for last. */
export function SearchField({ label, value, onSearch }) {
  const [text, setText] = useState(value);
  const field = useRef(null);
  const timer = useRef(null);
  const searched = useRef(value);
  const latest = useRef(null);
  latest.current = onSearch;
  useEffect(() => {
    // Not the echo of a search: the user may have typed more since.
    if (value !== searched.current) setText(value);
    searched.current = value;
  }, [value]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const search = (text, delay) => {
    setText(text);
    clearTimeout(timer.current);
    if (excessOf(wordsOf(text), CHARACTERS_MAX) > 0) return;
    timer.current = setTimeout(() => {
      searched.current = text.trim();
      latest.current(text.trim());
    }, delay);
  };
  const submit = (event) => {
    event.preventDefault();
    search(text, 0);
    // Closes a phone's keyboard.
    if (matchMedia("(pointer: coarse)").matches) field.current.blur();
  };
  const onInput = ({ target, isComposing }) => search(target.value, isComposing ? COMPOSING_PAUSE_MS : PAUSE_MS);
  const clear = () => {
    search("", 0);
    field.current.focus();
  };
  return html`
    <form class="field search-field" role="search" onSubmit=${submit}>
      <${Icon} name="search" />
      <input type="search" dir="auto" placeholder=${label} aria-label=${label} value=${text} ref=${field}
        autocapitalize="none" spellcheck=${false} onInput=${onInput} oncompositionend=${onInput} />
      ${
        text &&
        html`
        <button type="button" class="plain" aria-label=${t("clearSearch")} onClick=${clear}><${Icon} name="close" /></button>
      `
      }
    </form>
    <${Excess} text=${wordsOf(text)} max=${CHARACTERS_MAX} />
  `;
}

/** Returns the part of a text to which the limit applies. A link to this site is not searched for. */
function wordsOf(text) {
  return routeOfUrl(text.trim()) ? "" : text.trim();
}
