// The settings that require the password: a new password, new recovery codes, and the email address.
import { useEffect, useRef, useState } from "preact/hooks";

import { unsentLosses } from "./log_out.js";
import { verifyEmail } from "./recovery.js";
import { SLOW, call } from "../lib/account.js";
import { changePassword, newRecoveryCodes, secureAccount, secureProviderAccount } from "../lib/credentials.js";
import { cacheMe, loadMe } from "../lib/me.js";
import { goBack } from "../lib/route.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { Codes, closeUnsaved, hasUnsavedCodes, postponedCodes } from "../ui/codes.js";
import { Dialog } from "../ui/dialog.js";
import { CodeField, Field, Form, OwnPassword, PasswordField, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { closeModal, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

/** @param {Props} props */
export function Password({ me }) {
  const save = async ({ old_password, new_password }) => {
    await changePassword(old_password, new_password);
    showNotice(t("passwordChanged"));
  };
  // The hidden name tells password managers which entry to update.
  return html`
    <${Form} action=${t("changePassword")} onSubmit=${save} onDone=${() => goBack("/settings")}>
      <p class="hint">${t("changePasswordHint")}</p>
      <a class="link" href="#/settings/secure">${t("secureInstead")}</a>
      <input hidden autocomplete="username" value=${me.name} />
      <${OwnPassword} label=${t("currentPassword")} name="old_password" />
      <${PasswordField} label=${t("newPassword")} name="new_password" isNew />
    <//>
  `;
}

/** @param {Props} props */
export function SecureAccount({ me }) {
  const [keepsEmail, setKeepsEmail] = useState(false);
  const usesProvider = useStore(site)?.provider_only && !me.has_password;
  const losses = unsentLosses().join(" ");
  // A dialog, because the new session replaces this page.
  const show = (codes) => {
    const done = () => {
      closeModal();
      goBack("/settings");
    };
    modal.value = html`<${Dialog} title=${t("secured")} icon="key" onClose=${closeUnsaved} isSticky><${Codes} name=${me.name} codes=${codes} onDone=${done} /><//>`;
  };
  const save = ({ old_password, new_password }) => {
    const keep_email = keepsEmail ? me.email : undefined;
    return usesProvider
      ? secureProviderAccount(keep_email, show)
      : secureAccount({ old_password, new_password, keep_email }, show);
  };
  return html`
    <${Form} action=${t("secureAccount")} onSubmit=${save}>
      <p class="hint">${t(usesProvider ? "providerSecureHint" : "secureHint")}</p>
      ${losses && html`<div class="warning"><${Icon} name="warning" /><p>${losses}</p></div>`}
      <input hidden autocomplete="username" value=${me.name} />
      <${OwnPassword} label=${t("currentPassword")} name="old_password" />
      ${!usesProvider && html`<${PasswordField} label=${t("newPassword")} name="new_password" isNew />`}
      ${
        me.email &&
        html`
        <div class="switches">
          <${Switch} label=${t("keepEmail", me)} hint=${t("keepEmailHint")} isOn=${keepsEmail} onChange=${setKeepsEmail} />
        </div>
      `
      }
    <//>
  `;
}

/** @param {Props} props */
export function RecoveryCodes({ me }) {
  const [codes, setCodes] = useState(postponedCodes);
  if (codes) {
    return html`
      <div class="stack"><${Codes} name=${me.name} codes=${codes} onDone=${() => goBack("/settings")} /></div>
    `;
  }
  const count = hasUnsavedCodes.value ? 0 : me.recovery_code_count;
  const create = async ({ password }) => setCodes(await newRecoveryCodes(password));
  return html`
    <${Form} action=${t("newCodes")} onSubmit=${create}>
      <p class="hint">${t("codesPurpose")}</p>
      <p class="note"><${Icon} name="key" />${count ? t("codesReplace", { count }) : t("noCodes")}</p>
      <${OwnPassword} />
    <//>
  `;
}

/** @param {Props} props */
export function Email({ me }) {
  const save = async ({ email, password }) => {
    cacheMe(await call("PUT", "me/email", { body: { email: email.trim(), password }, ...SLOW }));
    if (!email.trim()) showNotice(t("emailRemoved"));
  };
  const verify = async ({ code }) => {
    // A rejected code may have been used already: by the link in the email, or by an attempt without a response.
    await verifyEmail(me.name, code).finally(loadMe);
  };
  const hasAddress = Boolean(me.email ?? me.pending_email);
  const page = useRef(null);
  useEffect(() => {
    page.current.querySelector("[name=code]")?.focus();
  }, [me.pending_email]);
  return html`
    <div class="stack" ref=${page}>
      <p class="hint">${t("emailPurpose")}</p>
      ${me.email && html`<p class="note"><${Icon} name="check" />${t("emailIs", { email: me.email })}</p>`}
      ${
        me.pending_email &&
        html`
        <${Form} action=${t("confirm")} onSubmit=${verify}>
          <p class="note" role="status"><${Icon} name="mail" />${t("emailSent", { email: me.pending_email })}</p>
          <${CodeField} />
        <//>
        <hr />
      `
      }
      <${Form} action=${t("save")} onSubmit=${save} onDone=${(_, form) => form.reset()} isEditor isSecondary=${me.pending_email}>
        <${Field} label=${t(hasAddress ? "newEmail" : "emailAddress")} name="email" type="email" autocomplete="email"
          required=${!hasAddress} hint=${hasAddress ? t("removeEmailHint") : undefined} />
        <${OwnPassword} />
      <//>
    </div>
  `;
}
