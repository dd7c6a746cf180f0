// Forms and their fields.
import { useEffect, useId, useRef, useState } from "preact/hooks";

import { Excess, useLimit } from "./excess.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { markPlace } from "./modal.js";
import { showNotice } from "./notice.js";
import "./keyboard.js";
// It must be there when the network is not.
import "./leaving.js";
import { me } from "../lib/me.js";
import { hasUnsavedWork } from "../lib/route.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";

const NAME_MAX = 32;
const PASSWORD_MAX = 128;

/**
 * Calls `onSubmit(values, form)`, and shows the failure that it throws. Fields are named as in the API, so that a
 * rejected one gets the focus. They stay editable meanwhile.
 *
 * `onDone(result, form)` closes or leaves the form after a success, unless the user has gone elsewhere. `isEditor`: the
 * form can be saved repeatedly, so it marks unsaved changes, and stays if it was edited during the request.
 *
 * The app asks before it leaves an edited editor, or a text area with unsent text. `asksToLeave` replaces that rule.
 */
export function Form({ action, onSubmit, onDone, isEditor, isSecondary, asksToLeave, children }) {
  const [isWaiting, setWaiting] = useState(false);
  const [failure, setFailure] = useState(null);
  const [isUnsaved, setUnsaved] = useState(false);
  const isEdited = useRef(false);
  // The login form turns into the sign-up form, and keeps what was typed.
  useEffect(() => setFailure(null), [action]);
  // The failure may have pushed the button out of view.
  const button = useRef(null);
  useEffect(() => {
    if (failure && !failure.field && !isEdited.current) button.current.scrollIntoView({ block: "nearest" });
  }, [failure]);
  const onInput = ({ target, currentTarget: form }) => {
    isEdited.current = true;
    setUnsaved(true);
    // Browsers fill in passwords by themselves.
    if (target.type === "password") return;
    if (asksToLeave ?? isEditor) form.toggleAttribute("data-unsaved", true);
    else if (asksToLeave !== false && target.matches("textarea"))
      form.toggleAttribute("data-unsaved", target.value !== "");
  };
  const submit = async (event) => {
    event.preventDefault();
    const form = event.currentTarget;
    const isHere = markPlace();
    const hadWork = form.hasAttribute("data-unsaved");
    // The user need not wait for the response.
    form.removeAttribute("data-unsaved");
    isEdited.current = false;
    setWaiting(true);
    setFailure(null);
    try {
      const result = await onSubmit(Object.fromEntries(new FormData(form)), form);
      setUnsaved(isEdited.current);
      if (isEditor && isEdited.current) setFailure({ text: "editedWhileSaving" });
      else if (isHere()) {
        form.removeAttribute("data-unsaved");
        onDone?.(result, form);
      }
    } catch (error) {
      setFailure(error);
      if (hadWork) form.toggleAttribute("data-unsaved", true);
      // The end of a session has a notice of its own.
      if (!isHere() && error.status !== 401) showNotice(explain(error));
      if (error.field && !isEdited.current) form.elements.namedItem(error.field)?.focus();
    }
    setWaiting(false);
  };
  return html`
    <form class="stack ${isEditor ? "is-editor" : ""}" onSubmit=${submit} onInput=${onInput} aria-busy=${isWaiting}>
      ${children}
      ${failure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
      <button class="button ${isSecondary ? "" : "main"}" disabled=${isWaiting} ref=${button}>${action}</button>
      ${isEditor && html`<small class="unsaved-mark" role="status">${isUnsaved && t("notSavedYet")}</small>`}
    </form>
  `;
}

/**
 * An input with a label. `rows` makes it a text area, and `as` a component. `children` are inside its right edge.
 * A text above `maxlength` stays whole, and keeps the form from being submitted.
 * @param {Props} props
 */
export function Field({ label, hint, as, maxlength = Infinity, onInput, children, ...input }) {
  const id = useId();
  const [typed, setTyped] = useState(null);
  const text = String(input.value ?? typed ?? input.defaultValue ?? "");
  const field = useLimit(text, maxlength);
  const handleInput = (event) => {
    setTyped(event.target.value);
    onInput?.(event);
  };
  return html`
    <div class="input">
      <label for=${id}>${label}</label>
      <div>
        <${as ?? (input.rows ? "textarea" : "input")} dir="auto" id=${id} aria-describedby=${hint && `${id}-hint`} ...${input}
          ref=${field} onInput=${handleInput} />
        ${children}
      </div>
      <${Excess} text=${text} max=${maxlength} />
      ${hint && html`<small id="${id}-hint">${hint}</small>`}
    </div>
  `;
}

/** A list to choose from, with a label. `options` are pairs of a value and its text. */
export function Select({ label, hint, options, value, onChange, ...select }) {
  const id = useId();
  return html`
    <div class="input">
      <label for=${id}>${label}</label>
      <div>
        <select id=${id} aria-describedby=${hint && `${id}-hint`} value=${value}
          onChange=${(event) => onChange(event.target.value)} ...${select}>
          ${options.map(([value, text]) => html`<option value=${value}>${text}</option>`)}
        </select>
        <${Icon} name="down" />
      </div>
      ${hint && html`<small id="${id}-hint">${hint}</small>`}
    </div>
  `;
}

/** Radio buttons in a row, which set `store` to one of `options`. The option `null` has the text `automatic`. */
export function Choice({ title, store, options, nameOf, automatic = "system" }) {
  const chosen = useStore(store);
  return html`
    <fieldset class="setting">
      <legend>${title}</legend>
      <div class="choice">
        ${options.map(
          (value) => html`
          <label>
            <input type="radio" name=${title} checked=${value === chosen} onChange=${() => {
              store.value = value;
            }} />
            <span>${value ? nameOf(value) : t(automatic)}</span>
          </label>
        `,
        )}
      </div>
    </fieldset>
  `;
}

export function Switch({ label, hint, isOn, onChange, disabled }) {
  const id = useId();
  return html`
    <div class="setting switch">
      <span><label for=${id}>${label}</label>${hint && html`<small id="${id}-hint">${hint}</small>`}</span>
      <input type="checkbox" role="switch" id=${id} aria-describedby=${hint && `${id}-hint`} checked=${isOn}
        disabled=${disabled} onChange=${(event) => onChange(event.target.checked)} />
    </div>
  `;
}

export function NameField(input) {
  return html`
    <${Field} label=${t("name")} name="name" maxlength=${NAME_MAX} required
      autocomplete="username" autocapitalize="none" spellcheck=${false} ...${input} />
  `;
}

export function CodeField(input) {
  return html`
    <${Field} label=${t("code")} name="code" required
      autocomplete="one-time-code" autocapitalize="none" spellcheck=${false} ...${input} />
  `;
}

/** A password that can be revealed. `isNew`: it must have the site's minimum length. */
export function PasswordField({ label = t("password"), name = "password", isNew }) {
  const [isRevealed, setRevealed] = useState(false);
  const minimum = useStore(site)?.min_password_length;
  const count = isNew ? minimum : undefined;
  return html`
    <${Field} label=${label} name=${name} type=${isRevealed ? "text" : "password"} required
      minlength=${count} maxlength=${PASSWORD_MAX} hint=${count && t("passwordHint", { count })}
      autocomplete=${isNew ? "new-password" : "current-password"} autocapitalize="none" spellcheck=${false}>
      <button type="button" class="plain" aria-label=${t(isRevealed ? "hidePassword" : "showPassword")}
        onMouseDown=${(event) => event.preventDefault()} onClick=${() => setRevealed(!isRevealed)}>
        <${Icon} name=${isRevealed ? "eyeOff" : "eye"} />
      </button>
    <//>
  `;
}

/** The password that authorises a change. An account without one needs a recent login instead. */
export function OwnPassword({ label = t("password"), name = "password" }) {
  if (useStore(me)?.has_password === false) return html`<input type="hidden" name=${name} value="" />`;
  return html`<${PasswordField} label=${label} name=${name} />`;
}

addEventListener("beforeunload", (event) => hasUnsavedWork(document) && event.preventDefault());
