// Redirects to one's own profile, after a login if necessary.
import { useEffect } from "preact/hooks";

import { account } from "../lib/account.js";
import { go } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Invitation } from "../ui/invitation.js";

export function Me() {
  const own = useStore(account)?.id;
  useEffect(() => {
    if (own) go(`/user/${own}`, { isReplacing: true });
  }, [own]);
  if (own) return null;
  // On phones, the menu has no space for the settings.
  return html`
    <${Invitation} icon="person" text=${t("logInToSee")}>
      <a class="button" href="#/settings">${t("settings")}</a>
    <//>
  `;
}
