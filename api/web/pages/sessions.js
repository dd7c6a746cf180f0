// The devices on which the account is logged in.
import { confirmLogOut } from "./log_out.js";
import { call } from "../lib/account.js";
import { explain, t } from "../lib/texts.js";
import { day, moment } from "../lib/times.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { ListEnd, usePages } from "../ui/lists.js";
import { showNotice } from "../ui/notice.js";

/** The first match counts, because user agents also name the products that they imitate. */
const BROWSERS = {
  Edge: /Edg\w*\//,
  Opera: /OPR\//,
  Firefox: /Firefox|FxiOS/,
  Chrome: /Chrome|CriOS/,
  Safari: /Safari/,
};
const SYSTEMS = {
  iPhone: /iPhone/,
  iPad: /iPad/,
  Android: /Android/,
  Windows: /Windows/,
  macOS: /Macintosh/,
  ChromeOS: /CrOS/,
  Linux: /Linux/,
};

export function Sessions() {
  const sessions = usePages("me/sessions");
  const end = async (session) => {
    try {
      await call("DELETE", `me/sessions/${session.id}`);
    } catch (failure) {
      if (!failure.isNotFound) return showNotice(explain(failure));
    }
    showNotice(t("sessionRevoked"));
  };
  return html`
    <div class="stack">
      <p class="hint">${t("sessionsHint")}</p>
      <ul class="sessions">
        ${sessions.items
          .toSorted((one, other) => +other.current - +one.current)
          .map(
            (session) => html`
          <${Session} key=${session.id} session=${session} onEnd=${session.current ? confirmLogOut : () => end(session)} />
        `,
          )}
      </ul>
      <${ListEnd} ...${sessions} />
    </div>
  `;
}

function Session({ session: { user_agent = "", created_at, expires_at, current }, onEnd }) {
  const device = deviceOf(user_agent);
  return html`
    <li>
      <${Icon} name=${/Mobile|Android/.test(user_agent) ? "phone" : "computer"} />
      <span>
        <b>${device}</b>
        ${current && html`<small class="current">${t("thisDevice")}</small>`}
        <small>
          ${created_at ? t("loggedInAt", { time: moment(created_at) }) : t("expiresAt", { time: day(expires_at) })}
        </small>
      </span>
      <button class="button" aria-label="${t("logOut")}: ${device}" onClick=${onEnd}>
        ${t("logOut")}
      </button>
    </li>
  `;
}

export function deviceOf(agent) {
  const find = (patterns) => Object.keys(patterns).find((name) => patterns[name].test(agent));
  const browser = find(BROWSERS);
  const system = find(SYSTEMS);
  return browser && system ? t("device", { browser, system }) : agent.split(" ")[0] || t("unknownDevice");
}
