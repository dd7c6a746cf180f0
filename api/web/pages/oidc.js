// The page to which the OpenID provider returns. It logs in, creates an account, or links the identity.
import { useEffect, useState } from "preact/hooks";

import { SiteTexts } from "./about.js";
import { InviteFields, SecondFactor, invitationOf } from "./login.js";
import { SLOW, account, call, needsReauthentication } from "../lib/account.js";
import { SECOND_FACTOR_REQUIRED, begin, confirmSession } from "../lib/credentials.js";
import { takeVisit } from "../lib/logins.js";
import { useMe } from "../lib/me.js";
import { keepDisplayName } from "../lib/names.js";
import { go, query, rename } from "../lib/route.js";
import { Failure, request } from "../lib/server.js";
import { site, siteName } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";
import { postponeCodes } from "../ui/codes.js";
import { Form, OwnPassword } from "../ui/form.js";
import { html } from "../ui/html.js";
import { NewNameField } from "../ui/new_name.js";
import { Icon, Spinner } from "../ui/icon.js";
import { showNotice } from "../ui/notice.js";

const CHALLENGE_EXPIRED = 2017;
const PROVIDER_REJECTED = 2034;
const IDENTITY_UNKNOWN = 2035;
const NOT_MEMBER = 2051;

export function ProviderReturn() {
  const [visit] = useState(takeVisit);
  const [{ code, state, error }] = useState(() => Object.fromEntries(new URLSearchParams(query.value)));
  const [content, setContent] = useState(html`<${Spinner} />`);
  const provider = useStore(site)?.oidc_provider;
  const route = /^\/(?!signup|oidc)/.test(visit?.route) ? visit.route : "/";
  const leave = () => go(route, { isReplacing: true });
  const adopt = async (session) => {
    if (visit.purpose === "confirm") await confirmSession(session).then(() => showNotice(t("confirmedRepeat")));
    else begin(session);
    needsReauthentication.value = null;
    leave();
  };
  const run = async () => {
    rename("/oidc");
    if (!visit || !code) throw new Failure({ code: visit ? PROVIDER_REJECTED : CHALLENGE_EXPIRED });
    const body = { ceremony: visit.ceremony, code, state };
    const { ticket, linked, suggested_name } = await request("POST", "v1/oidc/tickets", { body, ...SLOW }).catch(
      (failure) => {
        // The next attempt lets the person choose another identity.
        if (failure.code === NOT_MEMBER) needsReauthentication.value = true;
        throw failure;
      },
    );
    if (visit.purpose === "link" && account.value)
      return setContent(html`<${Link} ticket=${ticket} onDone=${leave} />`);
    if (!linked && visit.purpose === "confirm") throw new Failure({ code: IDENTITY_UNKNOWN });
    const search = visit.route.split("?")[1];
    if (!linked)
      return setContent(
        html`<${NewAccount} ticket=${ticket} name=${suggested_name} search=${search} onDone=${leave} />`,
      );
    const logIn = (code) => request("POST", "v1/oidc/sessions", { body: { ticket, code }, ...SLOW });
    await logIn().then(adopt, (failure) => {
      if (failure.code !== SECOND_FACTOR_REQUIRED) throw failure;
      setContent(html`<${SecondFactor} logIn=${logIn} onSession=${adopt} />`);
    });
  };
  useEffect(() => {
    run().catch((failure) =>
      setContent(html`
      <p class="problem" role="alert">${explain(failure)}${visit && /^\w{1,40}$/.test(error ?? "") && ` (${error})`}</p>
      <button class="button" onClick=${leave}>${t("back")}</button>
    `),
    );
  }, []);
  return html`
    <div class="page narrow">
      <div class="stack"><h1>${provider ? t("continueWith", { provider }) : t("logIn")}</h1>${content}</div>
    </div>
  `;
}

function NewAccount({ ticket, name, search, onDone }) {
  const { registration, rules, provider_only } = useStore(site) ?? {};
  const hint = html`<small class="other">${t(provider_only ? "askToLink" : "linkInstead")}</small>`;
  if (registration === "closed")
    return html`<p class="note"><${Icon} name="lock" />${t("registrationClosed")}</p>${hint}`;
  const create = async ({ name, display_name, ...fields }) => {
    const body = { ticket, name: name.trim(), ...invitationOf(fields) };
    const session = await request("POST", "v1/oidc/users", { body, ...SLOW });
    begin(session);
    needsReauthentication.value = null;
    postponeCodes(session.recovery_codes);
    onDone();
    await keepDisplayName(display_name);
  };
  return html`
    <${Form} action=${t("register")} onSubmit=${create}>
      <p class="hint">${t("chooseName", { site: siteName.value })}</p>
      <${NewNameField} keepsTyped hint=${t("nameHint")} defaultValue=${name} />
      <${InviteFields} search=${search} />
      <${SiteTexts} />
      ${rules && html`<small class="other">${t("agreeToRules")}</small>`}
    <//>
    ${hint}
  `;
}

function Link({ ticket, onDone }) {
  const { me } = useMe();
  const link = ({ password }) => call("PUT", "me/identity", { body: { ticket, password }, ...SLOW }).then(onDone);
  return (
    me &&
    html`
    <${Form} action=${t("link")} onSubmit=${link}><p class="hint">${t("linkHint", me)}</p><${OwnPassword} /><//>
  `
  );
}
