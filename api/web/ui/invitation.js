// The placeholder of a page that requires a login.
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { isLoggedIn } from "../lib/account.js";
import { t } from "../lib/texts.js";

export function Invitation({ icon, text, children }) {
  return html`
    <div class="page empty">
      <${Icon} name=${icon} />
      <h1>${text}</h1>
      <button class="button main" onClick=${() => isLoggedIn()}>${t("logIn")}</button>
      ${children}
    </div>
  `;
}
