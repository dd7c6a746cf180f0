// The settings for passkeys, the authenticator app and the OpenID identity.
import { useState } from "preact/hooks";

import { deviceOf } from "./sessions.js";
import { SLOW, call } from "../lib/account.js";
import { addPasskey, beginPasskey, canUsePasskeys, visitProvider } from "../lib/logins.js";
import { loadMe } from "../lib/me.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { day, moment } from "../lib/times.js";
import { Codes, closeUnsaved } from "../ui/codes.js";
import { Dialog } from "../ui/dialog.js";
import { CodeField, Field, Form, OwnPassword } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { ListEnd, useResource } from "../ui/lists.js";
import { attempt, confirmFirst } from "../ui/menu.js";
import { closeModal, markPlace, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

/** The light border of a QR code, in modules. */
const MARGIN = 4;

/** @param {Props} props */
export function LoginMethods({ me }) {
  const passkeys = useResource("me/passkeys");
  const { oidc_provider: provider, provider_only } = useStore(site) ?? {};
  const reload = () => Promise.all([passkeys.refresh(), loadMe()]);
  const add = (Steps, title) => () => {
    const done = async (notice, { recovery_codes: codes = [] }) => {
      const close = () => {
        closeModal();
        showNotice(t(notice));
      };
      if (codes.length === 0) return reload().then(() => isHere() && close());
      // The codes are shown only once, so they must not depend on a further request.
      modal.value = html`
        <${Dialog} title=${t("saveCodes")} icon="key" onClose=${closeUnsaved} isSticky key="codes">
          <p class="note"><${Icon} name="shield" />${t("codesRenewed")}</p>
          <${Codes} name=${me.name} codes=${codes} onDone=${close} />
        <//>
      `;
      await attempt(reload);
    };
    modal.value = html`<${Dialog} title=${t(title)} isSticky><${Steps} onDone=${done} /><//>`;
    const isHere = markPlace();
  };
  const remove = (path, name) => () =>
    confirmFirst({
      title: t("confirmRemoveMethod", { name }),
      text: t("removeMethodHint"),
      action: t("remove"),
      run: () => call("DELETE", path).then(reload),
    });
  const app = t("authenticatorApp");
  const identity = provider ?? me.identity_issuer;
  return html`
    <div class="stack">
      <p class="hint">${t(provider_only ? "providerMethodsHint" : "methodsHint", { provider })}</p>
      ${me.needs_second_factor && html`<p class="note"><${Icon} name="shield" />${t("error2041")}</p>`}
      ${
        (me.has_totp || me.passkey_count > 0) &&
        me.recovery_code_count === 0 &&
        html`
        <div class="warning">
          <${Icon} name="warning" /><p>${t("needCodes")}<a href="#/settings/recovery-codes">${t("newCodes")}</a></p>
        </div>
      `
      }
      ${
        me.totp_exposed &&
        html`
        <div class="warning"><${Icon} name="warning" /><p>${t("totpExposed")}</p></div>
        <button class="button main" onClick=${add(NewTotp, "authenticatorApp")}>${t("replaceTotp")}</button>
      `
      }
      <ul class="sessions">
        ${passkeys.value?.items.map(
          ({ id, name, domain, created_at, last_used_at }) => html`
          <${Row} key=${id} icon="key" name=${name} action=${t("remove")} onClick=${remove(`me/passkeys/${id}`, name)}
            lines=${[
              t("passkeyFor", { domain }),
              last_used_at ? t("lastUsed", { time: moment(last_used_at) }) : t("addedAt", { time: day(created_at) }),
            ]} />
        `,
        )}
        <${Row} icon="plus" name=${t("passkey")} lines=${[t(canUsePasskeys ? "passkeyHint" : "error2030")]}
          action=${canUsePasskeys && t("add")} onClick=${add(NewPasskey, "addPasskey")} />
        <${Row} icon="phone" name=${app} lines=${[t(me.has_totp ? "totpOn" : "totpHint")]}
          action=${t(me.has_totp ? "remove" : "add")} onClick=${me.has_totp ? remove("me/totp", app) : add(NewTotp, "authenticatorApp")} />
        ${
          identity &&
          html`
          <${Row} icon="globe" name=${identity} lines=${[t(me.identity_issuer ? "identityLinked" : "identityHint")]}
            action=${me.identity_issuer ? !provider_only && t("remove") : t("link")}
            onClick=${me.identity_issuer ? remove("me/identity", identity) : () => attempt(() => visitProvider("link"))} />
        `
        }
      </ul>
      ${!passkeys.value && html`<${ListEnd} ...${passkeys} />`}
    </div>
  `;
}

/** An item of a `.sessions` list, with a button if there is an `action`. */
export function Row({ icon, name, lines, action, onClick }) {
  return html`
    <li>
      <${Icon} name=${icon} />
      <span><b>${name}</b>${lines.map((line) => html`<small>${line}</small>`)}</span>
      ${action && html`<button class="button" aria-label="${action}: ${name}" onClick=${onClick}>${action}</button>`}
    </li>
  `;
}

function NewPasskey({ onDone }) {
  const [challenge, setChallenge] = useState(null);
  if (!challenge) return html`<${Confirmation} onSubmit=${(password) => beginPasskey(password).then(setChallenge)} />`;
  return html`
    <${Form} action=${t("createPasskey")} onSubmit=${({ name }) => addPasskey(challenge, name).then((added) => onDone("passkeyAdded", added))}>
      <p class="hint">${t("createPasskeyHint")}</p>
      <${Field} label=${t("label")} name="name" required maxlength="100" defaultValue=${deviceOf(navigator.userAgent)} />
    <//>
  `;
}

function NewTotp({ onDone }) {
  const [enrolment, setEnrolment] = useState(null);
  const begin = (password) => call("POST", "me/totp", { body: { password }, ...SLOW }).then(setEnrolment);
  if (!enrolment) return html`<${Confirmation} onSubmit=${begin} />`;
  const { secret, uri, qr_code: rows } = enrolment;
  const path = rows.flatMap((row, y) =>
    [...row.matchAll(/1+/g)].map((run) => `M${run.index} ${y}h${run[0].length}v1H${run.index}z`),
  );
  const side = rows.length + 2 * MARGIN;
  const activate = ({ code }) =>
    call("PUT", "me/totp", { body: { code }, ...SLOW }).then((added) => onDone("totpAdded", added ?? {}));
  return html`
    <${Form} action=${t("turnOn")} onSubmit=${activate}>
      <p class="hint">${t("scanHint")}</p>
      <a class="qr" href=${uri} aria-label=${t("openAuthenticator")}>
        <svg viewBox="${-MARGIN} ${-MARGIN} ${side} ${side}" aria-hidden="true"><path d=${path.join("")} /></svg>
      </a>
      <p class="codes"><code>${secret.replace(/(.{4})(?=.)/g, "$1 ")}</code></p>
      <${CodeField} inputmode="numeric" />
    <//>
  `;
}

function Confirmation({ onSubmit }) {
  return html`
    <${Form} action=${t("continue")} onSubmit=${({ password }) => onSubmit(password)}>
      <p class="hint">${t("secondFactorHint")}</p>
      <${OwnPassword} />
    <//>
  `;
}
