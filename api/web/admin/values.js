// How the values of settings are shown and entered, and which changes open the site.
import { language, sizeOf, t, term } from "../lib/texts.js";

/** @typedef {Pick<Schemas["Setting"], "name"> & Partial<Schemas["Setting"]>} Setting */

const MEGABYTE = 1_000_000;
const WORD_ACTIONS = ["reject", "mask", "pass"];
/** The values of each protective setting, from the strictest to the most open. */
const OPENNESS = {
  "site.access": ["members", "public"],
  registration: ["closed", "invite", "provider", "open"],
  review: ["all", "new_accounts", "off"],
  "login.staff_second_factor": ["true", "false"],
  "chat.friends_only": ["true", "false"],
  "site.reach": ["false", "true"],
  "names.confusable": ["all", "non_ascii"],
  "api.words.titles": WORD_ACTIONS,
  "api.words.comments": WORD_ACTIONS,
  "api.words.messages": WORD_ACTIONS,
  "api.words.names": WORD_ACTIONS,
  "federation.mode": ["off", "allowlist", "open"],
};

/**
 * Returns whether a change to `value` may allow what the setting prevents now.
 * @param {Setting} setting
 * @param {string} value
 */
export function opens({ name, kind, value: old }, value) {
  if (kind === "list") return value !== old;
  if (kind === "number") return old !== "0" && (value === "0" || Number(value) > Number(old));
  const order = OPENNESS[name] ?? [];
  return order.indexOf(value) > order.indexOf(old);
}

/**
 * @param {Setting} setting
 * @param {string} value
 */
export function summary({ kind, unit }, value) {
  if (value === "") return t("notSet");
  if (kind === "choice" || kind === "switch") return term("value", value);
  if (kind !== "number") return value;
  if (value === "0") return t("noQuota");
  return unit === "bytes" ? sizeOf(Number(value)) : Number(value).toLocaleString(language());
}

/**
 * Returns how many of the API's units one unit of the field is.
 * @param {Setting} setting
 */
export function scaleOf({ unit }) {
  return unit === "bytes" ? MEGABYTE : 1;
}

/**
 * Returns the API's value for what was entered, or throws why it cannot be saved. The API would take an empty value
 * for a reset, and states its range in bytes.
 * @param {Setting} setting
 * @param {string} entered
 */
export function parseEntry(setting, entered) {
  const isEmpty = entered.trim() === "";
  if (isEmpty && setting.default) throw rejection(t("settingRequired"));
  if (isEmpty || setting.kind !== "number") return entered;
  const { min = 0, max = Number.MAX_SAFE_INTEGER } = setting;
  const scale = scaleOf(setting);
  // A tiny quota must not become 0, which is no limit.
  const number = Math.max(Math.round(Number(entered) * scale), Math.sign(Number(entered)));
  if (number >= min && number <= max) return `${number}`;
  const format = (limit) => (limit / scale).toLocaleString(language(), { maximumFractionDigits: 6 });
  throw rejection(t(scale > 1 ? "rangeInMegabytes" : "range", { min: format(min), max: format(max) }));
}

/** @param {string} explanation */
function rejection(explanation) {
  return Object.assign(new Error(explanation), { explanation, field: "value" });
}
