// Finds the mention or hashtag that is being typed, and the names that complete it.
import { read } from "./account.js";
import { tokensOf } from "./links.js";
import { isOneWord } from "./names.js";

const SUGGESTIONS_MAX = 6;
/** The server rejects a longer query. */
const QUERY_MAX = 100;

/** Returns the mention or hashtag at the index `caret` as `{ sign, query, start, end }`, or `null`. */
export function wordAt(text, caret) {
  const token = tokensOf(text).find((it) => it.start + 1 < caret && caret <= it.start + it.text.length);
  const sign = { mention: "@", tag: "#" }[token?.kind];
  if (!sign) return null;
  const query = text.slice(token.start + 1, caret);
  // A full stop ends the sentence, and "#1" is a number.
  if (query.length > QUERY_MAX || /\.$|^#\d+$/.test(sign + query)) return null;
  // In scripts without spaces, the rest of the sentence may follow.
  const [rest] = token.text
    .slice(caret - token.start)
    .match(/^(?:[.-]*[\w\p{sc=Latn}\p{sc=Cyrl}\p{sc=Grek}\p{sc=Arab}\p{sc=Hebr}])*/u);
  return { sign, query, start: token.start, end: caret + rest.length };
}

/** Returns users or hashtags for a result of `wordAt`. An exact match is first, so that Enter does not replace it. */
export async function suggestionsFor({ sign, query }) {
  /** @type {{ items: { name: string }[] }} */
  const { items } = await read(sign === "@" ? "search/users" : "search/tags", { q: query, limit: SUGGESTIONS_MAX });
  const isExact = ({ name }) => Number(name.toLowerCase() === query.toLowerCase());
  return items.filter(({ name }) => isOneWord(sign + name)).sort((one, other) => isExact(other) - isExact(one));
}

/** Returns `text` with `name` in place of the word, and the `caret` after it. */
export function completed(text, { sign, start, end }, name) {
  const after = text.slice(end);
  const before = text.slice(0, start) + sign + name + (/^[.,:;!?)，。！？]/.test(after) ? "" : " ");
  return { text: before + after.replace(/^ /, ""), caret: before.length };
}
