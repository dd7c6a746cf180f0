// A text area that offers people after `@`, and hashtags after `#`.
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";

import { Avatar } from "./avatar.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { UserLine } from "./text.js";
import { completed, suggestionsFor, wordAt } from "../lib/completion.js";
import { nameOf } from "../lib/records.js";
import { short, t } from "../lib/texts.js";

const PAUSE_MS = 200;

/** Returns whether an input method uses this key, such as Enter to choose a Chinese word. Safari marks that with 229. */
export function isComposing(event) {
  return event.isComposing || event.keyCode === 229;
}

/**
 * Takes the properties of a `<textarea>`. The focus stays in it: the arrow keys select a suggestion, Enter or Tab
 * inserts it, and Escape closes the list.
 * @param {Props} props
 */
export function CompletingArea({ ref, onInput, onKeyDown, ...attributes }) {
  const id = useId();
  const own = useRef(null);
  const field = ref ?? own;
  const [word, setWord] = useState(null);
  const items = useSuggestions(attributes.readonly ? null : word);
  const [selected, select] = useState(null);
  const active = Math.max(
    0,
    items.findIndex((item) => item.name === selected),
  );
  const isOpen = items.length > 0;

  const close = () => setWord(null);
  const choose = (item) => {
    replace(field.current, completed(field.current.value, word, item.name));
    close();
  };
  const handleInput = (event) => {
    onInput?.(event);
    setWord(wordAt(event.target.value, event.target.selectionEnd));
    select(null);
  };
  const keys = {
    ArrowDown: () => select(items[(active + 1) % items.length].name),
    ArrowUp: () => select(items.at(active - 1).name),
    Enter: () => choose(items[active]),
    Tab: () => choose(items[active]),
    Escape: close,
  };
  const handleKey = (event) => {
    if (isComposing(event)) return;
    if (isOpen && keys[event.key] && !event.shiftKey) {
      // Escape must not also close the dialog or the comments.
      event.preventDefault();
      event.stopPropagation();
      return keys[event.key]();
    }
    if (/^(Arrow|Page|Home|End|Enter)/.test(event.key)) close();
    onKeyDown?.(event);
  };
  return html`
    <textarea dir="auto" ...${attributes} ref=${field} aria-autocomplete="list" aria-haspopup="listbox"
      aria-controls=${isOpen ? id : undefined} aria-activedescendant=${isOpen ? `${id}-${active}` : undefined}
      onInput=${handleInput} onKeyDown=${handleKey} onClick=${close} onBlur=${close}></textarea>
    ${isOpen && html`<${Suggestions} id=${id} items=${items} active=${active} onChoose=${choose} />`}
    <span class="off-screen" aria-live="polite">${isOpen && t("completionCount", { count: items.length })}</span>
  `;
}

/** Until the response for `word` arrives, returns those of the previous suggestions that still match. */
function useSuggestions(word) {
  const [found, setFound] = useState(null);
  useEffect(() => {
    if (!word) return setFound(null);
    let isCurrent = true;
    // Without suggestions, the name can still be typed.
    const load = () => suggestionsFor(word).then((items) => isCurrent && setFound({ ...word, items }), console.warn);
    const timer = setTimeout(load, PAUSE_MS);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [word?.sign, word?.query]);
  if (!word || found?.sign !== word.sign) return [];
  if (found.query === word.query) return found.items;
  return found.items.filter(({ name }) => name.toLowerCase().startsWith(word.query.toLowerCase()));
}

function replace(field, { text, caret }) {
  // Ends a composition. Android keyboards compose Latin words too, and would insert the word again.
  field.blur();
  field.value = text;
  field.setSelectionRange(caret, caret);
  field.focus();
  field.dispatchEvent(new Event("input", { bubbles: true }));
}

function Suggestions({ id, items, active, onChoose }) {
  const list = useRef(null);
  useLayoutEffect(() => {
    list.current.children[active].scrollIntoView({ block: "nearest" });
  }, [active]);
  return html`
    <ul class="completions rows" id=${id} role="listbox" aria-label=${t("completions")} ref=${list}
      onMouseDown=${(event) => event.preventDefault()}>
      ${items.map(
        (item, at) => html`
        <li key=${item.name} id="${id}-${at}" role="option" aria-selected=${at === active} onClick=${() => onChoose(item)}>
          ${item.id ? html`<${Person} user=${item} />` : html`<${Hashtag} ...${item} />`}
        </li>
      `,
      )}
    </ul>
  `;
}

/** @param {Props} props */
function Person({ user }) {
  return html`
    <${Avatar} user=${user} />
    <span><${UserLine} as="b" text=${nameOf(user)} /><${UserLine} as="small" text="@${user.name}" /></span>
  `;
}

function Hashtag({ name, video_count: count }) {
  return html`
    <i class="avatar symbol"><${Icon} name="hash" /></i>
    <span><${UserLine} as="b" text=${name} /><small>${t("videoCount", { count, short: short(count) })}</small></span>
  `;
}
