// The field for a comment or a message. Its text survives navigation and reloads, until Enter moves it to the outbox.
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

import { isComposing } from "./completion.js";
import { Excess, excessOf } from "./excess.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { copyText } from "./unsent.js";
import "./keyboard.js";
import { account, isLoggedIn } from "../lib/account.js";
import { keep, onStorage, readStored } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";

export const CHARACTERS_MAX = 500;

/**
 * `send(text)` takes the text at once; if it throws, the text stays. `name` identifies the draft.
 * `as` replaces the text area, and `children` precede it. Each new truthy value of `isFocused` focuses the field.
 * The text begins with `prefix` from when that changes, unless the user deletes it.
 * If it `isClosed`, nothing can be sent, and it appears only while it has a text, which the user can copy.
 */
export function Composer({ name, label, send, isFocused, isClosed, onEscape, prefix = "", as = "textarea", children }) {
  const [text, setText] = useDraft(`draft.${name}`);
  const [failure, setFailure] = useState(null);
  const field = useRef(null);
  useLayoutEffect(() => {
    if (isFocused) field.current?.focus();
  }, [isFocused]);
  const lastPrefix = useRef(prefix);
  useLayoutEffect(() => {
    const old = lastPrefix.current;
    lastPrefix.current = prefix;
    if (old !== prefix) setText(prefix + (text.startsWith(old) ? text.slice(old.length) : text));
  }, [prefix]);
  useLayoutEffect(() => fitHeight(field.current), [text]);
  if (isClosed && !text) return null;

  const submit = async (event) => {
    event.preventDefault();
    const element = field.current;
    const typed = element.value;
    if (isClosed || !canSend(typed)) return;
    // Only comments offer this field to a guest.
    if (!account.value && !(await isLoggedIn("logInTo.comment"))) return;
    try {
      send(normalized(typed));
    } catch (failure) {
      return setFailure(failure);
    }
    setFailure(null);
    setText("");
    // The next key can arrive before the next render.
    element.value = "";
    element.focus();
  };
  const onKeyDown = (event) => {
    if (event.key === "Enter" && !event.shiftKey && !isComposing(event)) submit(event);
    if (event.key === "Escape" && !isComposing(event)) onEscape?.();
  };
  // If the button took the focus, a phone would close its keyboard.
  const keepFocus = (event) => event.preventDefault();
  const sendButton = html`
    <button class="send" aria-label=${t("send")} disabled=${!canSend(text)} onMouseDown=${keepFocus}>
      <${Icon} name="send" />
    </button>
  `;
  const copyButton = html`
    <button type="button" class="send" aria-label=${t("copy")} onClick=${() => copyText(text)}><${Icon} name="copy" /></button>
  `;
  return html`
    <form class="composer" onSubmit=${submit}>
      ${failure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
      ${children}
      <${Excess} text=${normalized(text)} max=${CHARACTERS_MAX} />
      <div class="field" key="field">
        <${as} dir="auto" rows="1" enterkeyhint="send" placeholder=${label} aria-label=${label} value=${text} ref=${field}
          onInput=${(event) => setText(event.target.value)} onKeyDown=${onKeyDown} />
        ${isClosed ? copyButton : sendButton}
      </div>
    </form>
  `;
}

/** Lets the field grow with its text in browsers that lack `field-sizing`. */
function fitHeight(field) {
  if (!field || CSS.supports("field-sizing", "content")) return;
  // The form keeps its height meanwhile, or the list above it would lose its position.
  field.parentElement.style.minHeight = `${field.offsetHeight}px`;
  field.style.height = "";
  if (field.value) field.style.height = `${field.scrollHeight}px`;
  field.parentElement.style.minHeight = "";
}

/** The server rejects tabs, which a pasted text can contain. */
function normalized(text) {
  return text.trim().replaceAll("\t", " ");
}

function canSend(text) {
  return normalized(text) !== "" && excessOf(normalized(text), CHARACTERS_MAX) === 0;
}

/** Like `useState`, for the text stored under `name`. A text that came from another tab follows that tab. */
export function useDraft(name) {
  const draft = useMemo(() => ({ text: storedText(name), isEdited: false }), [name]);
  const [, draw] = useState({});
  useLayoutEffect(() => {
    const follow = () => {
      if (!draft.text || draft.isEdited) return;
      draft.text = storedText(name);
      draw({});
    };
    return onStorage((changed) => changed === name, follow);
  }, [name]);
  const change = (text) => {
    keep(name, text ? { text, writer: account.value?.id } : null);
    draft.isEdited = true;
    draft.text = text;
    draw({});
  };
  return [draft.text, change];
}

/** Returns what was written before, but not to another person at this browser. */
function storedText(name) {
  const { text = "", writer } = readStored(name) ?? {};
  return writer && writer !== account.value?.id ? "" : text;
}
