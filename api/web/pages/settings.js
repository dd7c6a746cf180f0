// The settings of the account, and of this browser.
import { EditProfile } from "./edit_profile.js";
import { Email, Password, RecoveryCodes } from "./security.js";
import { Sessions } from "./sessions.js";
import { autoplay } from "../feed/players.js";
import { account, logOut } from "../lib/account.js";
import { useMe } from "../lib/me.js";
import { nameOf } from "../lib/records.js";
import { currentNode, reachable } from "../lib/server.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { chosenLanguage, t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { ListEnd } from "../ui/lists.js";
import { Subpage } from "../ui/subpage.js";
import { theme } from "../ui/theme.js";

/** The component and the title of each page below `#/settings`. */
const SUBPAGES = new Map([
  ["profile", [EditProfile, "editProfile"]],
  ["password", [Password, "changePassword"]],
  ["recovery-codes", [RecoveryCodes, "recoveryCodes"]],
  ["email", [Email, "email"]],
  ["sessions", [Sessions, "sessions"]],
]);
const THEMES = [[null, "system"], ["light", "light"], ["dark", "dark"]];
const LANGUAGES = [[null, "system"], ["en", "english"], ["zh", "chinese"]];

export function Settings({ id }) {
  const own = useStore(account);
  if (!SUBPAGES.has(id)) return html`<${Overview} own=${own} />`;
  if (!own) return html`<${Invitation} icon="lock" text=${t("logInToManage")} />`;
  return html`<${AccountPage} id=${id} key=${own.token} />`;
}

function AccountPage({ id }) {
  const [Content, title] = SUBPAGES.get(id);
  const { me, failure, reload } = useMe();
  return html`
    <${Subpage} title=${t(title)} parent="/settings">
      ${me ? html`<${Content} me=${me} />` : html`<${ListEnd} failure=${failure} more=${reload} />`}
    <//>
  `;
}

function Overview({ own }) {
  const node = useStore(currentNode);
  return html`
    <div class="page narrow settings">
      <h1>${t("settings")}</h1>
      ${own && html`<${Account} name=${own.name} key=${own.token} />`}
      <div class="sheet">
        <${Choice} title=${t("appearance")} store=${theme} options=${THEMES} />
        <${Choice} title=${t("language")} store=${chosenLanguage} options=${LANGUAGES} />
        <${Switch} title=${t("autoplay")} store=${autoplay} />
      </div>
      <div class="sheet">
        <div class="setting">
          <span><b>${t("server")}</b><small>${t("serverHint")}</small></span>
          <code>${new URL(node).host}</code>
        </div>
      </div>
    </div>
  `;
}

function Account({ name }) {
  const { me } = useMe();
  const hasEmail = useStore(site)?.features.includes("email") || me?.email;
  const count = me?.recovery_code_count;
  const email = me?.email ?? t(me?.pending_email ? "unconfirmed" : "notSet");
  return html`
    <ul class="sheet menu">
      <li>
        <a href="#/settings/profile">
          ${me ? html`<img class="avatar" src=${reachable(me.avatar_url)} alt="" />` : html`<i class="avatar"></i>`}
          <span><b>${me ? nameOf(me) : name}</b><small>${t("editProfile")}</small></span>
          <${Icon} name="forward" />
        </a>
      </li>
      <${Entry} to="password" icon="lock" />
      <${Entry} to="recovery-codes" icon="key" value=${me && (count ? t("codesLeft", { count }) : t("notSet"))} />
      ${hasEmail && html`<${Entry} to="email" icon="mail" value=${me && email} />`}
      <${Entry} to="sessions" icon="computer" />
      <li><button class="log-out" onClick=${logOut}><${Icon} name="exit" /><b>${t("logOut")}</b></button></li>
    </ul>
  `;
}

function Entry({ to, icon, value }) {
  return html`
    <li>
      <a href="#/settings/${to}">
        <${Icon} name=${icon} /><b>${t(SUBPAGES.get(to)[1])}</b><small>${value}</small><${Icon} name="forward" />
      </a>
    </li>
  `;
}

function Choice({ title, store, options }) {
  const chosen = useStore(store);
  return html`
    <fieldset class="setting">
      <legend>${title}</legend>
      <div class="choice">
        ${options.map(([value, text]) => html`
          <label>
            <input type="radio" name=${title} checked=${value === chosen} onChange=${() => { store.value = value; }} />
            <span>${t(text)}</span>
          </label>
        `)}
      </div>
    </fieldset>
  `;
}

function Switch({ title, store }) {
  const isOn = useStore(store);
  return html`
    <label class="setting">
      <b>${title}</b>
      <input type="checkbox" role="switch" checked=${isOn}
        onChange=${(event) => { store.value = event.target.checked; }} />
    </label>
  `;
}
