// The input for a comment or a message. The text survives navigation, reloads and node failures until the cluster
// has acknowledged it. All attempts to send one text have the same idempotency key.
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import { isComposing } from "./completion.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { account } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { Store, keep, readStored } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";

export const CHARACTERS_MAX = 500;

/** The key of the text that was sent last. */
const sentKey = new Store(null);

/**
 * `send(text, key)` returns whether the text was sent. `name` identifies the draft, and `quota` is passed to
 * `explain`. `as` replaces the text area, and `children` precede it.
 */
export function Composer({ name, label, send, quota, isFocused, as = "textarea", children }) {
  const draft = useRef(null);
  draft.current ??= keptDraft(name) ?? { text: "" };
  const [text, setText] = useState(draft.current.text);
  const [isSending, setSending] = useState(false);
  const [failure, setFailure] = useState(null);
  const field = useRef(null);

  const change = (text, key) => {
    draft.current = { text, key, writer: account.value?.id };
    keep(`draft.${name}`, text ? draft.current : null);
    setText(text);
  };
  // This field may be a new one: its page was left and opened again while the text was being sent.
  useLayoutEffect(
    () =>
      sentKey.subscribe((key) => {
        if (draft.current.key === key) change("");
      }),
    [],
  );
  useLayoutEffect(() => {
    if (isFocused) field.current.focus();
  }, [isFocused]);
  const submit = async (event) => {
    event.preventDefault();
    if (!text.trim() || isSending) return;
    const key = draft.current.key ?? newKey();
    change(text, key);
    setSending(true);
    setFailure(null);
    try {
      if (await send(text.trim(), key)) {
        if (readStored(`draft.${name}`)?.key === key) keep(`draft.${name}`, null);
        sentKey.value = key;
      }
    } catch (error) {
      setFailure(explain(error, quota));
    }
    setSending(false);
    field.current?.focus();
  };
  const onKeyDown = (event) => {
    if (event.key === "Enter" && !event.shiftKey && !isComposing(event)) submit(event);
  };
  return html`
    <form class="composer" onSubmit=${submit} aria-busy=${isSending}>
      ${failure && html`<p class="problem" role="alert">${failure}</p>`}
      ${children}
      <div class="field">
        <${as} dir="auto" rows="1" maxlength=${CHARACTERS_MAX} enterkeyhint="send" placeholder=${label} aria-label=${label}
          value=${text} readonly=${isSending} ref=${field}
          onInput=${(event) => change(event.target.value)} onKeyDown=${onKeyDown} />
        <button class="send" aria-label=${t("send")} disabled=${!text.trim() || isSending}>
          <${Icon} name="send" />
        </button>
      </div>
    </form>
  `;
}

/** Returns what was written before, but not to another person at this browser. */
function keptDraft(name) {
  const draft = readStored(`draft.${name}`);
  return draft?.writer && draft.writer !== account.value?.id ? null : draft;
}
