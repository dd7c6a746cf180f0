// The dialog to log in or sign up.
import { useState } from "preact/hooks";

import { account, endedName, logIn, loginRequest, register } from "../lib/account.js";
import { t } from "../lib/texts.js";
import { Codes } from "../ui/codes.js";
import { Dialog } from "../ui/dialog.js";
import { Form, NameField, PasswordField } from "../ui/form.js";
import { html } from "../ui/html.js";
import { say } from "../ui/notice.js";

export function Login() {
  const [isNew, setNew] = useState(false);
  const [codes, setCodes] = useState(null);
  const [ended] = useState(endedName.value);
  const close = () => loginRequest.value?.();
  if (codes) {
    return html`
      <${Dialog} title=${t("saveCodes")} icon="key" onClose=${close} isSticky key="codes">
        <${Codes} name=${account.value?.name} codes=${codes} onDone=${close} />
      <//>
    `;
  }
  const submit = async ({ name, password }) => {
    if (!isNew) return logIn(name.trim(), password).then(close);
    const codes = await register(name.trim(), password);
    // The user may have closed the dialog while waiting.
    if (codes.length > 0 && loginRequest.value) return setCodes(codes);
    say(t("codesLater"));
    close();
  };
  return html`
    <${Dialog} title=${t(isNew ? "createAccount" : "welcomeBack")} icon="logo" onClose=${close}>
      <${Form} action=${t(isNew ? "register" : "logIn")} onSubmit=${submit}>
        ${ended && !isNew && html`<p class="hint">${t("sessionEnded")}</p>`}
        <${NameField} defaultValue=${ended} autofocus />
        <${PasswordField} isNew=${isNew} />
        ${!isNew && html`<a class="link forgot" href="#/reset-password" onClick=${close}>${t("forgotPassword")}</a>`}
      <//>
      <p class="other">${t(isNew ? "hasAccount" : "noAccount")}
        <button class="link" onClick=${() => setNew(!isNew)}>${t(isNew ? "logIn" : "register")}</button>
      </p>
    <//>
  `;
}
