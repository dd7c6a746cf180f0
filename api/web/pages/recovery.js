// The pages that take a one-time code and need no login. Links in emails fill in their fields.
import { useRef, useState } from "preact/hooks";

import { SecondFactor } from "./login.js";
import { SLOW, account } from "../lib/account.js";
import { SECOND_FACTOR_REQUIRED, begin, createSession, resetPassword } from "../lib/credentials.js";
import { go, query } from "../lib/route.js";
import { request } from "../lib/server.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { CodeField, Form, NameField, PasswordField } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { markPlace } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { Subpage } from "../ui/subpage.js";

const ADDRESS = /^[^@\s]+@[^@\s]+\.[^@\s]+$/;

export function ResetPassword() {
  const link = linkParameters();
  const { features, provider_only } = useStore(site) ?? {};
  const hasEmail = features?.includes("email") && !provider_only;
  const [wantsMail, setWantsMail] = useState(false);
  const [mailedName, setMailedName] = useState(null);
  const doubted = useRef(null);
  const mail = async ({ name }) => {
    // A user name can look like an address too, so the same text is accepted the second time.
    if (ADDRESS.test(name.trim()) && doubted.current !== name) {
      doubted.current = name;
      throw Object.assign(new Error("not a user name"), { text: "nameNotAddress", field: "name" });
    }
    await request("POST", "v1/password-reset-requests", { body: { name: name.trim() }, ...SLOW });
    setMailedName(name.trim());
    setWantsMail(false);
  };
  const [login, setLogin] = useState(null);
  const leave = () => go("/me", { isReplacing: true });
  const reset = async ({ name, code, new_password }) => {
    const isHere = markPlace();
    const finish = () => isHere() && leave();
    await resetPassword(name.trim(), code.trim(), new_password).then(finish, (failure) => {
      if (failure.code !== SECOND_FACTOR_REQUIRED) throw failure;
      setLogin({ logIn: (code) => createSession(name.trim(), new_password, code) });
    });
    showNotice(t("passwordChanged"));
  };
  if (login) {
    return html`
      <${Subpage} title=${t("logIn")} parent="/">
        <div class="stack"><${SecondFactor} ...${login} onSession=${(session) => {
          begin(session);
          leave();
        }} /></div>
      <//>
    `;
  }
  const byMail = html`
    <${Form} action=${t("sendCode")} onSubmit=${mail} key="mail">
      <p class="hint">${t("mailCodeHint")}</p>
      <${NameField} defaultValue=${link.name} />
    <//>
  `;
  const byCode = html`
    <${Form} action=${t("resetPassword")} onSubmit=${reset} key="code">
      ${
        mailedName
          ? html`<p class="note" role="status"><${Icon} name="mail" />${t("codeMailed")}</p>`
          : html`<p class="hint">${t(link.code ? "resetLinkHint" : provider_only ? "operatorCodeHint" : "resetHint")}</p>`
      }
      ${!mailedName && html`<p class="note"><${Icon} name="info" />${t("staffCodeRemoves")}</p>`}
      <${NameField} defaultValue=${mailedName ?? link.name} />
      <${CodeField} label=${t("resetCode")} defaultValue=${link.code} />
      <${PasswordField} label=${t("newPassword")} name="new_password" isNew />
    <//>
  `;
  return html`
    <${Subpage} title=${t("resetPassword")} parent="/">
      <div class="stack">
        ${wantsMail ? byMail : byCode}
        ${
          hasEmail &&
          html`
          <button class="link" onClick=${() => setWantsMail(!wantsMail)}>
            ${t(wantsMail ? "haveCode" : "mailCode")}
          </button>
        `
        }
        <small class="other">${t("noCodeHint")}</small>
      </div>
    <//>
  `;
}

/** It takes a click, so that a mail scanner that opens the link confirms nothing. */
export function VerifyEmail() {
  const link = linkParameters();
  const verify = ({ name, code }) => verifyEmail(name.trim(), code);
  const leave = () => go(account.value ? "/settings/security" : "/", { isReplacing: true });
  return html`
    <${Subpage} title=${t("verifyEmail")} parent="/">
      <${Form} action=${t("confirm")} onSubmit=${verify} onDone=${leave}>
        <p class="hint">${t("verifyHint")}</p>
        <${NameField} defaultValue=${link.name} />
        <${CodeField} defaultValue=${link.code} />
      <//>
    <//>
  `;
}

export async function verifyEmail(name, code) {
  await request("POST", "v1/email-verifications", { body: { name, code: code.trim() }, ...SLOW });
  showNotice(t("emailVerified"));
}

function linkParameters() {
  return Object.fromEntries(new URLSearchParams(query.value));
}
