// The account's API tokens.
import { useState } from "preact/hooks";

import { Row } from "./login_methods.js";
import { SLOW, call } from "../lib/account.js";
import { site } from "../lib/site.js";
import { t, term } from "../lib/texts.js";
import { day } from "../lib/times.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form, OwnPassword, Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { ListEnd, useResource } from "../ui/lists.js";
import { confirmFirst } from "../ui/menu.js";
import { closeModal, modal } from "../ui/modal.js";
import { copy } from "../ui/share.js";

const LIFETIMES_DAYS = [7, 30, 90, 365];

/** @param {Props} props */
export function ApiTokens({ me }) {
  const tokens = useResource("me/tokens");
  const revoke = ({ id, name }) =>
    confirmFirst({
      title: t("confirmRevokeToken", { name }),
      text: t("revokeTokenHint"),
      action: t("revoke"),
      run: async () => {
        await call("DELETE", `me/tokens/${id}`).catch((failure) => {
          if (!failure.isNotFound) throw failure;
        });
      },
    });
  const create = () => {
    modal.value = html`<${Dialog} title=${t("newToken")} isSticky><${NewToken} me=${me} /><//>`;
  };
  return html`
    <div class="stack">
      <p class="hint">${t("tokensHint")} <a class="link" href="v1/docs" target="_blank">${t("apiReference")}</a></p>
      ${site.value?.provider_only && html`<p class="hint">${t("providerTokensHint")}</p>`}
      <button class="button main" onClick=${create}><${Icon} name="plus" />${t("newToken")}</button>
      <ul class="sessions">
        ${tokens.value?.items.map(
          (token) => html`
          <${Row} key=${token.id} icon="key" name=${token.name} action=${t("revoke")} onClick=${() => revoke(token)}
            lines=${[
              token.scopes.map((scope) => term("scope", scope)).join(" · "),
              token.expires_at ? t("expiresAt", { time: day(token.expires_at) }) : t("noExpiry"),
            ]} />
        `,
        )}
      </ul>
      ${!tokens.value && html`<${ListEnd} ...${tokens} />`}
    </div>
  `;
}

/** @param {Props} props */
function NewToken({ me }) {
  const [scopes, setScopes] = useState(["read"]);
  const [days, setDays] = useState("90");
  const [token, setToken] = useState(null);
  const [copyText, setCopyText] = useState("copy");
  if (token) {
    return html`
      <p class="hint">${t("copyTokenHint")}</p>
      <p class="codes"><code>${token}</code></p>
      <button class="button" aria-live="polite" onClick=${async () => setCopyText((await copy(token)) ? "codesCopied" : "notCopied")}>
        <${Icon} name=${copyText === "codesCopied" ? "check" : "copy"} />${t(copyText)}
      </button>
      <button class="button main" onClick=${closeModal}>${t("done")}</button>
    `;
  }
  const create = async ({ name, password }) => {
    const body = { name, scopes, password, expires_in_days: Number(days) || undefined };
    setToken((await call("POST", "me/tokens", { body, ...SLOW })).token);
  };
  const lifetimes = [...LIFETIMES_DAYS.map((count) => [`${count}`, t("days", { count })]), ["", t("noExpiry")]];
  return html`
    <${Form} action=${t("createToken")} onSubmit=${create}>
      <${Field} label=${t("label")} name="name" required maxlength="100" />
      <div class="switches">
        ${["read", "write", "upload", ...(me.role === "user" ? [] : ["moderate"])].map(
          (scope) => html`
          <${Switch} label=${t(`scope.${scope}`)} hint=${t(`scopeHint.${scope}`)} isOn=${scopes.includes(scope)}
            onChange=${(isOn) => setScopes(isOn ? [...scopes, scope] : scopes.filter((it) => it !== scope))} />
        `,
        )}
      </div>
      <${Select} label=${t("tokenLifetime")} options=${lifetimes} value=${days} onChange=${setDays} />
      <${OwnPassword} />
    <//>
  `;
}
