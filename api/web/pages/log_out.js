// Asks before a logout that would erase something.
import { logOut } from "../lib/credentials.js";
import { hasVideoDraft } from "../lib/drafts.js";
import { outbox } from "../lib/outbox.js";
import { hasUnsavedWork } from "../lib/route.js";
import { t } from "../lib/texts.js";
import { hasUnsavedCodes } from "../ui/codes.js";
import { confirmFirst } from "../ui/menu.js";

/** Returns a sentence about each kind of unsent content that the end of the session erases. */
export function unsentLosses() {
  const count = outbox.value.length;
  return [count > 0 && t("outbox.erased", { count }), hasVideoDraft() && t("draft.erased")].filter(Boolean);
}

/** The reminder to save the recovery codes ends with the session, so this is its last occasion. */
export function confirmLogOut() {
  const edits = hasUnsavedWork(document) && t("leave.hint");
  const losses = [hasUnsavedCodes.value && t("codesPurpose"), edits, ...unsentLosses()].filter(Boolean);
  if (losses.length === 0) return logOut();
  const title = t(hasUnsavedCodes.value ? "logOutUnsaved" : "confirmLogOut");
  confirmFirst({ title, text: losses.join(" "), action: t("logOut"), run: logOut });
}
