// The settings of the account, and of this browser.
import { Suspension } from "./suspension.js";
import { autoplay, quality } from "../feed/players.js";
import { confirmLogOut } from "./log_out.js";
import { isMembersOnly } from "../lib/access.js";
import { account } from "../lib/account.js";
import { useMe } from "../lib/me.js";
import { notices } from "../lib/notices.js";
import { nameOf } from "../lib/records.js";
import { currentNode } from "../lib/server.js";
import { site, siteName, useFeature } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { LANGUAGES, chosenLanguage, languageName, t } from "../lib/texts.js";
import { Avatar } from "../ui/avatar.js";
import { CodesReminder, hasUnsavedCodes } from "../ui/codes.js";
import { Choice, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { Later } from "../ui/later.js";
import { ListEnd } from "../ui/lists.js";
import { LinkRow } from "../ui/menu.js";
import { Subpage } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";
import { theme } from "../ui/theme.js";

/** The component and the title of each page below `#/settings`. */
const SUBPAGES = new Map([
  ["profile", ["pages/edit_profile#EditProfile", "editProfile"]],
  ["password", ["pages/security#Password", "changePassword"]],
  ["login", ["pages/login_methods#LoginMethods", "loginMethods"]],
  ["tokens", ["pages/api_tokens#ApiTokens", "apiTokens"]],
  ["security", ["pages/settings#Security", "security"]],
  ["secure", ["pages/security#SecureAccount", "secureAccount"]],
  ["recovered", ["pages/recovered#Recovered", "recovered"]],
  ["recovery-codes", ["pages/security#RecoveryCodes", "recoveryCodes"]],
  ["email", ["pages/security#Email", "email"]],
  ["sessions", ["pages/sessions#Sessions", "sessions"]],
  ["privacy", ["pages/privacy#Privacy", "privacy"]],
  ["fediverse", ["pages/fediverse#Fediverse", "fediverse"]],
  ["notifications", ["pages/notifications#NotificationSettings", "notifications"]],
  ["history", ["pages/recommendations#History", "recommendations"]],
  ["follow-requests", ["pages/privacy#FollowRequests", "followRequests"]],
  ["blocked", ["pages/privacy#Blocked", "blockedAccounts"]],
  ["muted", ["pages/privacy#Muted", "mutedAccounts"]],
  ["muted-words", ["pages/muted_words#MutedWords", "mutedWords"]],
  ["status", ["pages/standing#Standing", "accountStatus"]],
  ["reports", ["pages/report#Reports", "yourReports"]],
  ["storage", ["pages/data#Usage", "storage"]],
  ["export", ["pages/data#Export", "exportData"]],
  ["delete", ["pages/data#DeleteAccount", "deleteAccount"]],
]);
const SECURITY_PAGES = ["password", "login", "recovery-codes", "email", "sessions", "tokens", "secure", "recovered"];
const THEMES = [null, "light", "dark"];

export function Settings({ id, tab }) {
  const own = useStore(account);
  if (!SUBPAGES.has(id)) return html`<${Overview} own=${own} />`;
  if (!own && id === "reports")
    return html`<${Subpage} title=${t("yourReports")} parent="/settings"><${Later} page="pages/report#Reports" /><//>`;
  if (!own) return html`<${Invitation} icon="lock" text=${t("logInToManage")} />`;
  if (id === "history" && tab) return html`<${Later} page="pages/recommendations#WatchedVideos" start=${tab} />`;
  return html`<${AccountPage} id=${id} key=${own.token} />`;
}

function AccountPage({ id }) {
  const [page, title] = SUBPAGES.get(id);
  const { me, failure, reload } = useMe();
  const content = me
    ? html`<${Later} page=${page} me=${me} />`
    : html`<${ListEnd} failure=${failure} more=${reload} />`;
  return html`
    <${Subpage} title=${t(title)} parent=${SECURITY_PAGES.includes(id) ? "/settings/security" : "/settings"}>
      ${content}
    <//>
  `;
}

function Overview({ own }) {
  const node = useStore(currentNode);
  const { unseen } = useStore(notices);
  return html`
    <div class="page narrow settings">
      <h1>${t("settings")}</h1>
      <${Suspension} />
      <${CodesReminder} />
      ${own && html`<${Account} name=${own.name} key=${own.token} />`}
      <div class="sheet">
        <${Choice} title=${t("appearance")} store=${theme} options=${THEMES} nameOf=${t} />
        <${Choice} title=${t("language")} store=${chosenLanguage} options=${[null, ...LANGUAGES]} nameOf=${languageName} />
        <${Choice} title=${t("quality")} store=${quality} options=${[null, "saver", "best"]} nameOf=${(it) => t(`quality.${it}`)}
          automatic="quality.auto" />
        <${Switch} label=${t("autoplay")} isOn=${useStore(autoplay)} onChange=${(isOn) => {
          autoplay.value = isOn;
        }} />
      </div>
      <ul class="sheet menu">
        ${own && html`<${Entry} to="status" icon="shield" count=${unseen} />`}
        <${Entry} to="reports" icon="flag" />
        <${LinkRow} to="about" icon="info" text=${t("about")} value=${useStore(siteName)} />
      </ul>
      ${
        own &&
        html`
        <ul class="sheet menu">
          <${LinkRow} to="videos" icon="film" text=${t("own")} />
          <${LinkRow} to="import" icon="archive" text=${t("import")} />
          <${Entry} to="storage" icon="disk" />
          <${Entry} to="export" icon="download" />
          <${Entry} to="delete" icon="trash" />
        </ul>
      `
      }
      <div class="sheet">
        <div class="setting">
          <span><b>${t("server")}</b><small>${t("serverHint")}</small></span>
          <code>${new URL(node).host}</code>
        </div>
      </div>
      ${own && html`<${LogOut} />`}
    </div>
  `;
}

function Account({ name }) {
  const { me } = useMe();
  const hasFediverse = useFeature("federation") || (me?.federation_enabled && !isMembersOnly.value);
  return html`
    <ul class="sheet menu">
      <li>
        <a href="#/settings/profile">
          ${me ? html`<${Avatar} user=${me} />` : html`<i class="avatar"></i>`}
          <span><${UserLine} as="b" text=${me ? nameOf(me) : name} /><small>${t("editProfile")}</small></span>
          <${Icon} name="forward" />
        </a>
      </li>
      ${me?.role === "admin" && html`<${LinkRow} to="admin" icon="settings" text=${t("administration")} />`}
      <${Entry} to="privacy" icon="eye" value=${me?.privacy?.private && t("privacy.private")} />
      ${hasFediverse && html`<${Entry} to="fediverse" icon="globe" value=${me && t(`value.${Boolean(me.federation_enabled)}`)} />`}
      <${Entry} to="notifications" icon="bell" />
      <${Entry} to="history" icon="sparkle" />
      <${Entry} to="muted-words" icon="hash" />
      <${Entry} to="security" icon="lock" />
    </ul>
  `;
}

/** @param {Props} props */
export function Security({ me }) {
  const { features, provider_only } = useStore(site) ?? {};
  const count = me.recovery_code_count;
  const codes = useStore(hasUnsavedCodes) ? t("codesUnsaved") : count ? t("codesLeft", { count }) : t("notSet");
  const email = me.email ?? t(me.pending_email ? "unconfirmed" : "notSet");
  return html`
    <ul class="sheet menu">
      ${(!provider_only || me.has_password) && html`<${Entry} to="password" icon="lock" />`}
      <${Entry} to="login" icon="phone" />
      <${Entry} to="recovery-codes" icon="key" value=${codes} />
      ${(features?.includes("email") || me.email) && html`<${Entry} to="email" icon="mail" value=${email} />`}
    </ul>
    <ul class="sheet menu">
      <${Entry} to="sessions" icon="computer" />
      <${Entry} to="tokens" icon="link" />
      <${Entry} to="secure" icon="shield" />
      ${me.recovery && html`<${Entry} to="recovered" icon="clock" />`}
    </ul>
  `;
}

function LogOut() {
  return html`
    <ul class="sheet menu">
      <li><button class="is-grave" onClick=${confirmLogOut}><${Icon} name="exit" /><b>${t("logOut")}</b></button></li>
    </ul>
  `;
}

function Entry({ to, ...row }) {
  return html`<${LinkRow} to="settings/${to}" text=${t(SUBPAGES.get(to)[1])} ...${row} />`;
}
