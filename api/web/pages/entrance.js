// The pages that replace the whole app: for a guest or a suspended account on a members-only site, and for the admin of
// a new site. They keep the route, so a shared link opens afterwards.
import { useEffect } from "preact/hooks";

import { confirmLogOut } from "./log_out.js";
import { Standing } from "./standing.js";
import { isLoggedIn } from "../lib/account.js";
import { decideAccess } from "../lib/new_site.js";
import { notices, refreshNotices } from "../lib/notices.js";
import { site, siteName } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { AccessChoice } from "../ui/access_choice.js";
import { Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { LinkRow } from "../ui/menu.js";
import { NO_NAMES, UserLine, UserText } from "../ui/text.js";

/** Timers overflow after 24 days. */
const WAIT_MAX_MS = 86_400_000;
/** For the cluster to end a suspension, and for a clock that is ahead. */
const EXPIRY_MARGIN_MS = 10_000;

export function Guest() {
  const { description, registration } = useStore(site) ?? {};
  return html`
    <div class="page empty entrance">
      <span class="sign"><${Icon} name="logo" /></span>
      <${UserLine} as="h1" text=${useStore(siteName)} />
      ${description && html`<${UserText} text=${description} ...${NO_NAMES} />`}
      <button class="button main" onClick=${() => isLoggedIn()}>${t("logIn")}</button>
      ${
        ["open", "provider"].includes(registration) &&
        html`<button class="button" onClick=${() => isLoggedIn("register")}>${t("register")}</button>`
      }
      <small><${Icon} name="lock" />${t("forMembers")}</small>
      <a class="link" href="#/about">${t("about")}</a>
    </div>
  `;
}

export function Suspended() {
  const { decisions } = useStore(notices);
  const until = decisions.find(({ kind, in_force }) => kind === "suspend" && in_force)?.expires_at;
  // A suspended account gets no events.
  useEffect(() => {
    const refresh = () => document.hidden || refreshNotices();
    refreshNotices();
    document.addEventListener("visibilitychange", refresh);
    return () => document.removeEventListener("visibilitychange", refresh);
  }, []);
  useEffect(() => {
    const left = Math.max(0, Date.parse(until) - Date.now());
    const timer = left < WAIT_MAX_MS ? setTimeout(refreshNotices, left + EXPIRY_MARGIN_MS) : undefined;
    return () => clearTimeout(timer);
  }, [until]);
  return html`
    <div class="page narrow settings">
      <${UserLine} as="h1" text=${useStore(siteName)} />
      <${Standing} />
      <ul class="sheet menu">
        <${LinkRow} to="settings/export" icon="download" text=${t("exportData")} />
        <${LinkRow} to="settings/reports" icon="flag" text=${t("yourReports")} />
        <${LinkRow} to="settings/security" icon="lock" text=${t("security")} />
        <${LinkRow} to="settings/delete" icon="trash" text=${t("deleteAccount")} />
        <li><button class="is-grave" onClick=${confirmLogOut}><${Icon} name="exit" /><b>${t("logOut")}</b></button></li>
      </ul>
    </div>
  `;
}

export function AccessQuestion() {
  return html`
    <div class="page question">
      <div class="stack">
        <span class="sign"><${Icon} name="logo" /></span>
        <h1>${t("askAccess")}</h1>
        <${Form} action=${t("continue")} onSubmit=${({ access }) => decideAccess(access)}><${AccessChoice} /><//>
        <small class="other">${t("askAccessHint")}</small>
      </div>
    </div>
  `;
}
