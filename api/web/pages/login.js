// The dialogs to log in, sign up or confirm a session, and the page that an invitation leads to.
import { useEffect, useState } from "preact/hooks";

import { SiteTexts } from "./about.js";
import { account, confirmationRequest, endedName, isLoggedIn, loginReason, loginRequest } from "../lib/account.js";
import { SECOND_FACTOR_REQUIRED, begin, confirmSession, createSession, register } from "../lib/credentials.js";
import { canUsePasskeys, logInWithPasskey, visitProvider } from "../lib/logins.js";
import { useMe } from "../lib/me.js";
import { keepDisplayName } from "../lib/names.js";
import { welcomeAdmin } from "../lib/new_site.js";
import { go, query, route } from "../lib/route.js";
import { loadSite, site, siteName } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { postponeCodes } from "../ui/codes.js";
import { Dialog } from "../ui/dialog.js";
import { CodeField, Field, Form, PasswordField, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { NewNameField } from "../ui/new_name.js";
import { NO_NAMES, UserText } from "../ui/text.js";

/** A user name has 32 characters, each of which may take two code units. */
const INVITER_MAX = 64;

/** Whether this is the link that `yin up` prints. The invitation gives the role, and not this parameter. */
const isForAdmin = () => route.value[0] === "signup" && new URLSearchParams(query.value).has("admin");
const signUpTitle = (name) => (isForAdmin() ? t("createAdmin") : t("join", { name }));

export function SignUp() {
  const name = useStore(siteName);
  const own = useStore(account);
  const start = async () => {
    const isAdmin = isForAdmin();
    if (!(await isLoggedIn())) return;
    const page = route.value;
    if (isAdmin) await welcomeAdmin();
    if (route.value === page) go(isAdmin ? "/admin" : "/", { isReplacing: true });
  };
  useEffect(() => {
    start();
  }, []);
  if (own) return html`<div class="page empty"><${Spinner} /></div>`;
  return html`
    <div class="page empty">
      <span class="sign"><${Icon} name="logo" /></span>
      <h1>${signUpTitle(name)}</h1>
      <${Description} />
      <button class="button main" onClick=${start}>${t("createAccount")}</button>
    </div>
  `;
}

/** Tells an invited person what the site is about. */
function Description() {
  const description = useStore(site)?.description;
  return description && !isForAdmin() && html`<${UserText} class="hint" text=${description} ...${NO_NAMES} />`;
}

export function Login() {
  const [isNew, setNew] = useState(route.value[0] === "signup" || loginReason.value === "register");
  const { registration, rules, provider_only, oidc_provider: provider } = useStore(site) ?? {};
  useEffect(() => {
    if (isNew || provider) loadSite();
  }, [isNew]);
  const reason = useStore(loginReason).replace(/^register$/, "logIn");
  const [ended] = useState(endedName.value);
  // Under `provider_only`, a password that was set with the operator's code works for a while.
  const [hasPassword, setHasPassword] = useState(false);
  const close = () => loginRequest.value?.();
  const adopt = (session) => {
    begin(session);
    close();
  };
  const { logIn, secondStep } = usePasswordLogin(adopt);
  if (secondStep)
    return html`<${Dialog} title=${t("secondStep")} icon="shield" onClose=${close} isSticky key="code">${secondStep}<//>`;
  const submit = async ({ name, password, display_name, ...fields }) => {
    if (!isNew) return logIn(name.trim(), password);
    postponeCodes(await register(name.trim(), password, invitationOf(fields)));
    close();
    await keepDisplayName(display_name);
  };
  const form = html`
    <${Form} action=${t(isNew ? "register" : "logIn")} onSubmit=${submit}>
      ${ended && !isNew && html`<p class="hint">${t("sessionEnded")}</p>`}
      <${NewNameField} isNew=${isNew} keepsTyped hint=${isNew ? t("nameHint") : undefined} defaultValue=${ended} autofocus />
      <${PasswordField} isNew=${isNew} />
      ${isNew && html`<${InviteFields} search=${query.value} />`}
      ${isNew && html`<${SiteTexts} />`}
      ${isNew && rules && html`<small class="other">${t("agreeToRules")}</small>`}
      ${!isNew && html`<a class="link forgot" href="#/reset-password" onClick=${close}>${t("forgotPassword")}</a>`}
    <//>
  `;
  const closed = html`<p class="note"><${Icon} name="lock" />${t("registrationClosed")}</p><${SiteTexts} />`;
  const title = isNew ? signUpTitle(siteName.value) : t(ended ? "welcomeBack" : reason);
  const toggle = html`
    <p class="other">${t(isNew ? "hasAccount" : "noAccount")}
      <button class="link" onClick=${() => setNew(!isNew)}>${t(isNew ? "logIn" : "register")}</button>
    </p>
  `;
  const operatorLinks = html`
    <p class="other"><a class="link" href="#/reset-password" onClick=${close}>${t("useOperatorCode")}</a></p>
    ${!isNew && html`<p class="other"><button class="link" onClick=${() => setHasPassword(true)}>${t("useOperatorPassword")}</button></p>`}
  `;
  if (provider && ((provider_only && !hasPassword) || (isNew && registration === "provider"))) {
    return html`
      <${Dialog} title=${isNew ? title : t(reason)} icon="logo" onClose=${close}>
        <p class="hint">${t(provider_only ? "providerOnly" : "providerSignUp", { provider })}</p>
        <${ProviderButton} purpose="login" isMain />
        ${provider_only ? operatorLinks : toggle}
      <//>
    `;
  }
  return html`
    <${Dialog} title=${title} icon="logo" onClose=${close}>
      ${isNew && route.value[0] === "signup" && html`<${Description} />`}
      ${isNew && registration === "closed" ? closed : form}
      ${!isNew && html`<${PasskeyButton} onSession=${adopt} />`}
      <${ProviderButton} purpose="login" />
      ${!provider_only && toggle}
    <//>
  `;
}

/** Asks for a new login before a sensitive change. */
export function ConfirmLogin() {
  const { me } = useMe();
  const end = (isConfirmed) => confirmationRequest.value?.(isConfirmed);
  const adopt = (session) => confirmSession(session).then(() => end(true));
  const { logIn, secondStep } = usePasswordLogin(adopt);
  const methods =
    me &&
    html`
    <p class="hint">${t("confirmLoginHint")}</p>
    ${
      me.has_password &&
      html`
      <${Form} action=${t("confirm")} onSubmit=${({ password }) => logIn(me.name, password)}><${PasswordField} /><//>
    `
    }
    ${me.passkey_count > 0 && (me.has_password || !site.value?.provider_only) && html`<${PasskeyButton} onSession=${adopt} />`}
    ${me.identity_issuer && html`<${ProviderButton} purpose="confirm" />`}
  `;
  return html`<${Dialog} title=${t("confirmLogin")} icon="shield" onClose=${() => end(false)} isSticky>${secondStep || methods}<//>`;
}

/** Completes a login with a code, which it passes to `logIn`, or with a passkey. */
export function SecondFactor({ logIn, onSession }) {
  return html`
    <${Form} action=${t("logIn")} onSubmit=${({ code }) => logIn(code).then(onSession)}>
      <p class="hint">${t("secondStepHint")}</p>
      <${CodeField} autofocus />
    <//>
    <${PasskeyButton} onSession=${onSession} />
  `;
}

/**
 * The code of an invitation if the site needs one, and the switch for following its sender if its link offers that.
 * @param {{ search?: string }} props The query of the link that has led here.
 */
export function InviteFields({ search }) {
  const isNeeded = useStore(site)?.registration === "invite";
  const [typed, setTyped] = useState(null);
  const [follows, setFollows] = useState(true);
  const opened = new URLSearchParams(search);
  const isSameCode = typed === null || typed.trim() === opened.get("invite");
  const link = isSameCode ? opened : new URLSearchParams(typed.trim().split("?").at(-1));
  // Anybody can edit the name in the link.
  const name = link.get("inviter")?.slice(0, INVITER_MAX);
  const label = name ? t("followInviter", { name: `@${name}` }) : t("followUnnamedInviter");
  const field = html`
    <${Field} label=${t("inviteCode")} name="invite" required hint=${t(isForAdmin() ? "adminInvite" : "inviteOnly")}
      autocomplete="off" autocapitalize="none" spellcheck=${false} defaultValue=${opened.get("invite")}
      onInput=${({ target }) => setTyped(target.value)} />
  `;
  return html`
    ${isNeeded && field}
    ${
      link.get("follow") === "1" &&
      html`
      <div class="switches">
        <${Switch} label=${label} hint=${t("followInviterHint")} isOn=${follows} onChange=${setFollows} />
        ${follows && html`<input type="hidden" name="follow_inviter" value="true" />`}
        ${follows && !isNeeded && html`<input type="hidden" name="invite" value=${link.get("invite")} />`}
      </div>
    `
    }
  `;
}

/** `secondStep` is the form that must follow `logIn`, if any. */
function usePasswordLogin(onSession) {
  const [pending, setPending] = useState(null);
  const logIn = (name, password) =>
    createSession(name, password).then(onSession, (failure) => {
      if (failure.code !== SECOND_FACTOR_REQUIRED) throw failure;
      setPending({ logIn: (code) => createSession(name, password, code) });
    });
  return { logIn, secondStep: pending && html`<${SecondFactor} ...${pending} onSession=${onSession} />` };
}

function PasskeyButton({ onSession }) {
  return (
    canUsePasskeys &&
    html`<${Form} action=${t("usePasskey")} isSecondary onSubmit=${() => logInWithPasskey().then(onSession)} />`
  );
}

function ProviderButton({ purpose, isMain }) {
  const provider = useStore(site)?.oidc_provider;
  return (
    provider &&
    html`<${Form} action=${t("continueWith", { provider })} isSecondary=${!isMain} onSubmit=${() => visitProvider(purpose)} />`
  );
}

/**
 * Returns the values of `InviteFields` as a sign-up takes them. People also paste the whole link of an invitation.
 * @param {{ invite?: string, follow_inviter?: string }} fields
 */
export function invitationOf({ invite, follow_inviter }) {
  return {
    invite: invite?.replace(/^.*?[?&]invite=|&.*/g, "").trim(),
    follow_inviter: follow_inviter ? true : undefined,
  };
}
