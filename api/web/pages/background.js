// What runs on every page while an account is logged in.
import { account, call, inOrder, noteExpiry } from "../lib/account.js";
import { me } from "../lib/me.js";
import { checkAccess } from "../lib/new_site.js";
import { site } from "../lib/site.js";
import { language, locale } from "../lib/texts.js";
import "./suspension.js";
import "../lib/live.js";
import "../lib/push.js";
import "../lib/unread.js";
import "../ui/unsent.js";

/** Sets the language of the account's mails. After a failure, the previous one stays. */
function sendLanguage() {
  if (!account.value) return;
  const send = () => call("PUT", "me/language", { body: { language: language() } });
  inOrder("me/language", send).catch(console.warn);
}

/** After a failure, the next load of the profile tries again. */
function learnExpiry() {
  if (me.value && !me.value.suspended && site.value) noteExpiry(site.value.timeline).catch(console.warn);
}

// Not at each start, because two devices would replace each other's choice.
me.subscribe((loaded) => loaded && !loaded.language && !loaded.suspended && sendLanguage());
locale.subscribe(sendLanguage);
me.subscribe(learnExpiry);
site.subscribe(learnExpiry);
learnExpiry();
me.subscribe(checkAccess);
site.subscribe(checkAccess);
checkAccess();

/** Lets `Later` load this module. */
export function Background() {
  return null;
}
