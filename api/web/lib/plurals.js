// The forms of translated texts, as translation tools write them. tests/app/modules.mjs uses this too.

/** @typedef {string | Partial<Record<Intl.LDMLPluralRule | "description", string>>} Text */

/**
 * Returns a text without its empty forms and with the form `other`, or `undefined` if it is not translated. Tools omit
 * `other` where only fractions have it, as in Russian and Polish, and write an empty string for what is missing.
 * @param {Text} text
 * @returns {Text | undefined}
 */
export function usable(text) {
  if (typeof text === "string") return text || undefined;
  const forms = Object.fromEntries(Object.entries(text).filter(([name, form]) => form && name !== "description"));
  const other = forms.other ?? forms.many;
  return other && { ...forms, other };
}

/**
 * Returns the form of a `usable` text for `count`.
 * @param {Text} text
 * @param {string} language
 * @param {number} [count]
 * @param {boolean} [isShortened] Whether the count is shown as in "1.2M", which has a form of its own in French.
 */
export function formOf(text, language, count, isShortened = false) {
  if (typeof text === "string") return text;
  const rules = new Intl.PluralRules(language, /** @type {any} */ ({ notation: isShortened ? "compact" : "standard" }));
  // Otherwise, an untranslated text in the Russian app would read "21 day".
  const isEnglish = !(new Intl.PluralRules(language).select(2) in text);
  return text[(isEnglish ? new Intl.PluralRules("en") : rules).select(count)] ?? text.other;
}

/**
 * Returns the number that a shortened `count` stands for: 1,021 is shown as 1K, which is 1,000.
 * @param {number} count
 * @param {string} language
 */
export function shownCount(count, language) {
  const parts = new Intl.NumberFormat(language, { notation: "compact", numberingSystem: "latn" }).formatToParts(count);
  const digits = (type) => parts.flatMap((it) => (it.type === type ? it.value : [])).join("");
  const shown = Number(`${digits("integer")}.${digits("fraction")}`);
  // A language may have no digits for one thousand.
  if (!shown) return count < 1_000 ? count : 10 ** Math.round(Math.log10(count));
  return Math.round(shown * 10 ** Math.round(Math.log10(count / shown)));
}
