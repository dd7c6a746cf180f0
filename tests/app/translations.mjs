// The rules for one translated text. Its format is go-i18n v2 JSON, as Weblate writes it.
import { usable } from "../../api/web/lib/plurals.js";

/** These have every category of a language that counts need. The form of millions, as in French, is optional. */
const WHOLE_NUMBERS = Array.from({ length: 201 }, (_, number) => number);

/**
 * Returns what is wrong with the translation `text` of `english` into the language `tag`, if anything. An empty text or
 * form is not translated yet.
 * @param {import("../../api/web/lib/plurals.js").Text} text
 * @param {import("../../api/web/lib/plurals.js").Text} english
 * @param {string} tag
 * @returns {string | undefined}
 */
export function faultOf(text, english, tag) {
  const translated = usable(text);
  if (translated && placeholdersOf(translated) !== placeholdersOf(english))
    return `needs the placeholders "${placeholdersOf(english)}"`;
  if (typeof text === "string") return undefined;
  const forms = Object.keys(text).filter((name) => name !== "description");
  // This is how a text without forms gets a description.
  if (forms.join() === "other" && typeof english === "string") return undefined;
  const rules = new Intl.PluralRules(tag);
  const unknown = forms.find((name) => !rules.resolvedOptions().pluralCategories.includes(name));
  if (unknown) return `has the form ${unknown}, which this language lacks`;
  const needed = [...new Set(WHOLE_NUMBERS.map((number) => rules.select(number)))];
  return needed.every((name) => forms.includes(name)) ? undefined : `needs the forms ${needed.join(", ")}`;
}

/** @param {import("../../api/web/lib/plurals.js").Text} text */
function placeholdersOf(text) {
  return [...new Set(JSON.stringify(text).match(/\{\w+\}/g))].sort().join(" ");
}
