// Finds web addresses, hashtags and mentions in a user's text.
import { pathInSite } from "./server.js";

/** An address ends at a space, a quotation mark, an emoji, an invisible character, or punctuation outside ASCII. */
const WEB = /(?<![a-z\d])https?:\/\/(?:[!#-;=?-_a-~\p{L}\p{N}\p{M}]|\u200c)+/u;
/** An email or fediverse address. Its parts are not mentions. */
const ACCOUNT = /[@＠]?(?<![\w.+-])[\w.+-]+@[a-z\d-]+(?:\.[a-z\d-]+)+/u;
/** These two follow the server: see `text.rs` in the crates `model` and `index`. */
const MENTION = /(?:(?<![\w/])|(?<=(?<![\w/])@\w{1,32}))[@＠](?:[\p{L}\p{N}\p{M}_.·・-]|\u200c|\u200d)+/u;
const TAG = /[#＃](?:[\p{L}\p{N}\p{M}_]|\u200c|\u200d)+/u;
const TOKEN = `(${WEB.source})|(${ACCOUNT.source})|(${MENTION.source})|(${TAG.source})`;
const KINDS = ["web", "account", "mention", "tag"];
/** These scripts put no space between an address and the next word. */
const NEXT_WORD = /^([!-~]*[a-z\d])[\p{sc=Han}\p{sc=Hira}\p{sc=Kana}\p{sc=Hang}\p{sc=Thai}].*/iu;
const BRACKETS = { "(": ")", "[": "]", "{": "}" };
/** The site's share URLs, and the start of the route of each. The first group is the rest of that route. */
const SHARE_URLS = new Map([
  [/^(?:v|embed|#\/video)\/(\d+(?:\?[^#]*)?)(?:#.*)?$/, "/video/"],
  [/^@([^/?#]+)(?:[?#].*)?$/, "/name/"],
  [/^(terms|privacy)$/, "/about/"],
  [/^(about)$/, "/"],
  // Copied from the address bar. Routes that act on the account, such as a reset link, stay ordinary links.
  [/^#\/((?:user|name|tag)\/.+)$/, "/"],
]);

/** Returns the candidates for links, each as `{ kind, start, text }`. `kind` is one of `KINDS`. */
export function tokensOf(text) {
  const tokens = [];
  const pattern = new RegExp(TOKEN, "giu");
  for (let match = pattern.exec(text); match; match = pattern.exec(text)) {
    const kind = KINDS[match.slice(1).findIndex(Boolean)];
    const found = kind === "web" ? trimmed(match[0]) : match[0];
    tokens.push({ kind, start: match.index, text: found });
    pattern.lastIndex = match.index + found.length;
  }
  return tokens;
}

/**
 * Splits `text` into strings and links, which are `{ text, href }`.
 *
 * `tags` and `mentions` are the names that the server has found. Without such a list, all names are links.
 * @param {string} text
 * @param {{ tags?: string[], mentions?: string[], hasEmail?: boolean }} options
 */
export function partsOf(text, { tags, mentions, hasEmail } = {}) {
  const linkers = {
    web: webLink,
    account: (text) => hasEmail && /^\w/.test(text) && { text, href: `mailto:${text}` },
    mention: (text) => nameLink("name", text.replace(/[.-]+$/, ""), mentions),
    // Not "rule #1".
    tag: (text) => (tags || /\p{L}/u.test(text)) && nameLink("tag", text, tags),
  };
  const parts = [];
  let end = 0;
  for (const token of tokensOf(text)) {
    const link = linkers[token.kind](token.text);
    if (!link) continue;
    parts.push(text.slice(end, token.start), link);
    end = token.start + (token.kind === "web" ? token : link).text.length;
  }
  return [...parts, text.slice(end)].filter(Boolean);
}

/** Returns the first of `tags` that `text` has as a hashtag, in any case. */
export function sharedTag(text, tags) {
  const found = tokensOf(text).filter((it) => it.kind === "tag");
  return tags.find((tag) => found.some((it) => it.text.slice(1).toLowerCase() === tag.toLowerCase()));
}

/** Returns the route for a share URL of any node of this site, such as "/video/7?key=k", or else `undefined`. */
export function routeOfUrl(url) {
  if (/\s/.test(url)) return;
  // Nodes on one machine, as in the demo, have both names.
  const spellings = ["//localhost:", "//127.0.0.1:"].map((host) => url.replace(/\/\/(localhost|127\.0\.0\.1):/, host));
  const path = spellings.map(pathInSite).find(Boolean);
  for (const [pattern, start] of SHARE_URLS) {
    const rest = path?.match(pattern)?.[1];
    if (rest) return start + rest;
  }
}

/** Removes what belongs to the sentence: the next word, a bracket that was opened before, and final punctuation. */
function trimmed(candidate) {
  const expected = [];
  let address = "";
  for (const character of candidate.replace(NEXT_WORD, "$1")) {
    if (character in BRACKETS) expected.push(BRACKETS[character]);
    else if (")]}".includes(character) && expected.pop() !== character) break;
    address += character;
  }
  return address.replace(/('s)?[.,:;!?'*([{]*$/, "");
}

/** The text has the host that the browser will contact, so look-alike letters appear as Punycode. */
function webLink(address) {
  try {
    const { href, origin, username, password } = new URL(address);
    // "https://bank.example@evil.example"
    if (username || password) return null;
    const route = routeOfUrl(href);
    return { href: route ? `#${route}` : href, text: origin + address.replace(/^\w+:[/\\]+[^/\\?#]*/, "") };
  } catch {
    // A malformed address is ordinary text.
    return null;
  }
}

/** A known name can end where the script changes, as in "@ann你好". */
function nameLink(page, text, known = [text.slice(1)]) {
  const matches = known.filter((name) => text.startsWith(name, 1) && !/^\w[\w.-]/.test(text.slice(name.length)));
  const [name] = matches.sort((one, other) => other.length - one.length);
  return name && { text: text[0] + name, href: `#/${page}/${encodeURIComponent(name)}` };
}
