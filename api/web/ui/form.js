// Forms and their fields.
import { useEffect, useId, useState } from "preact/hooks";

import { html } from "./html.js";
import { Icon } from "./icon.js";
import { me } from "../lib/me.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";

const NAME_MAX = 32;
const PASSWORD_MAX = 128;

/**
 * Calls `onSubmit(values, form)`, and shows the failure that it throws. Fields are named as in the API, so that a
 * rejected one gets the focus.
 */
export function Form({ action, onSubmit, isSecondary, children }) {
  const [isWaiting, setWaiting] = useState(false);
  const [failure, setFailure] = useState(null);
  // The login form turns into the sign-up form, and keeps what was typed.
  useEffect(() => setFailure(null), [action]);
  const submit = async (event) => {
    event.preventDefault();
    const form = event.currentTarget;
    setWaiting(true);
    setFailure(null);
    try {
      await onSubmit(Object.fromEntries(new FormData(form)), form);
    } catch (error) {
      setFailure(error);
      if (error.field) form.elements.namedItem(error.field)?.focus();
    }
    setWaiting(false);
  };
  return html`
    <form class="stack" onSubmit=${submit} aria-busy=${isWaiting}>
      ${children}
      ${failure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
      <button class="button ${isSecondary ? "" : "main"}" disabled=${isWaiting}>${action}</button>
    </form>
  `;
}

/** An input with a label. `rows` makes it a text area, and `as` a component. `children` are inside its right edge. */
export function Field({ label, hint, as, children, ...input }) {
  const id = useId();
  return html`
    <div class="input">
      <label for=${id}>${label}</label>
      <div>
        <${as ?? (input.rows ? "textarea" : "input")} dir="auto" id=${id} aria-describedby=${hint && `${id}-hint`} ...${input} />
        ${children}
      </div>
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
