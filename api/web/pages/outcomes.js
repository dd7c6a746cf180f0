// What a recorded decision has done. A reversal claims to have restored something only if the API names no restriction.
import { t, term } from "../lib/texts.js";

/**
 * Returns the title for moderators. An action does not record whether a message was the name of a group.
 * @param {Schemas["Action"]} action
 */
export function outcomeOf(action) {
  const { kind, role, target, action_id } = action;
  if (kind === "set_role" && role) return t("roleSet", { role: term("role", role) });
  if (kind === "dismiss" && action_id) return t("appealStatus.upheld");
  if (isPartial(action)) return t(action_id ? "done.overturn" : "done.reversed");
  if (kind === "take_down" && target.kind === "message") return t("done.take_down.message");
  return kind === "take_down" && target.kind === "comment" ? t("commentRemoved") : term("done", kind);
}

/**
 * Returns the title for the affected user.
 * @param {Schemas["Action"]} action
 */
export function toldOf(action) {
  const { kind, role, target, action_id } = action;
  if (kind === "set_role" && role) return t("roleSet", { role: term("role", role) });
  if (isPartial(action)) return t(action_id ? "told.overturn" : "told.reversed");
  if (kind === "take_down" && ["comment", "message"].includes(target.kind)) return t(`told.take_down.${target.kind}`);
  return term("told", kind);
}

/**
 * Returns a sentence about what applies in spite of a reversal, or an empty string.
 * @param {Schemas["Action"]} action
 */
export function restrictionOf({ restriction }) {
  return restriction ? term("restriction", restriction) : "";
}

/**
 * Returns whether this is a takedown, a hold or a suspension that no longer applies.
 * @param {Schemas["Action"]} action
 */
export function hasEnded({ kind, target, in_force }) {
  const lasts = kind === "suspend" || (["take_down", "hold"].includes(kind) && target.kind === "video");
  return lasts && in_force === false;
}

/** @param {Schemas["Action"]} action */
function isPartial({ kind, target, action_id, restriction }) {
  return Boolean(restriction || (kind === "label" && action_id) || (kind === "restore" && target.kind !== "video"));
}
