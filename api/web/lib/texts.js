// Translated texts. Each language is one file in `locales/`; the server fills its gaps with English.
import { isMembersOnly } from "./access.js";
import { fetchFile } from "./code.js";
import { isolated } from "./direction.js";
import { formOf, shownCount, usable } from "./plurals.js";
import { Store, persistentStore } from "./store.js";
import { clock } from "./times.js";

const DAILY_QUOTA = 3061;
const FILE_BARRED = 3045;
const TOO_LONG = 3014;
/** The texts for those statuses of a proxy that mean the same as a node's. */
const PROXY_TEXTS = { 408: "error4005", 413: "error4003", 429: "error4004" };
/** After a rejection, a longer wait is shown as a time of day. */
const SHORT_WAIT_MS = 60_000;

/** The BCP 47 tags of the available languages. */
export const LANGUAGES = document.documentElement.dataset.languages.split(" ");
/** A language tag, or `null` for the browser's preference. */
export const chosenLanguage = persistentStore("language", null);
/** The language in use. A text is a string, or has one string for each plural category. */
export const locale = new Store({ tag: "en", texts: {} });

// The stored tag may be from a release with other languages.
chosenLanguage.value &&= matchLanguage([chosenLanguage.value]);
/** Resolves when `t` can be used. */
export const textsLoaded = loadLocale();
// After a failure, the choice shows the language that remains in use.
chosenLanguage.subscribe(() =>
  loadLocale().catch(() => {
    chosenLanguage.value = locale.value.tag;
  }),
);

export function language() {
  return locale.value.tag;
}

/** Returns the name of a language in that language. It includes the region only if there are several. */
export function languageName(tag) {
  const [base] = tag.split("-");
  const isOnly = LANGUAGES.filter((other) => other.split("-")[0] === base).length === 1;
  return new Intl.DisplayNames(tag, { type: "language" }).of(isOnly ? base : tag);
}

/**
 * Returns a text. `values` replace its `{names}`, and `values.count` selects the plural form: with `values.short`, that
 * of the shortened number. On a members-only site, the text `membersOnly.{name}` takes precedence.
 */
export function t(name, values = {}) {
  const { texts } = locale.value;
  const isShortened = values.short !== undefined;
  const count = isShortened ? shownCount(values.count, language()) : values.count;
  const text = (isMembersOnly.value && texts[`membersOnly.${name}`]) || texts[name];
  return formOf(text, language(), count, isShortened).replace(/\{(\w+)\}/g, (_, value) =>
    isolated(String(values[value])),
  );
}

/** Shortens a count: 12,345 is 12K or 1.2万. */
export function short(count) {
  return new Intl.NumberFormat(language(), { notation: "compact" }).format(count);
}

/**
 * Returns the word that follows a shortened `count`, such as "followers".
 * @param {string} name
 * @param {number} count
 */
export function unitOf(name, count) {
  return t(name, { count, short: short(count) });
}

/** Returns a number of bytes with its decimal unit, such as "1.5 MB". */
export function sizeOf(bytes) {
  const units = ["kB", "MB", "GB", "TB"];
  // A size that would be rounded to 1000 takes the next unit.
  const power = [1, 2, 3].find((it) => bytes / 1000 ** it < 999.5) ?? units.length;
  const size = bytes / 1000 ** power;
  return `${Number(size.toFixed(size < 10 ? 1 : 0))} ${units[power - 1]}`;
}

/** Returns the text `{group}.{value}`, or the value itself if only a newer release knows it. */
export function term(group, value) {
  return `${group}.${value}` in locale.value.texts ? t(`${group}.${value}`) : value;
}

/** Returns the reason for a decision: in the reader's language, unless a moderator wrote it. */
export function reasonOf(action) {
  const { reason, reason_key, automated } = action;
  const id = automated && reason.match(/^it resembles video (\d+), which was taken down$/)?.[1];
  if (id) return t("heldAsCopy", { id });
  return reason_key in locale.value.texts ? t(reason_key) : reason;
}

/**
 * Returns the server's reason for rejecting a video, in the reader's language if the app knows it.
 * @param {string} reason
 */
export function translateReason(reason) {
  return describeLimit(reason) ?? reason;
}

/** Reports why a request failed, and what to do. `quota` names the daily quota that applies to the request, if any. */
export function explain(failure, quota) {
  if (failure.explanation) return failure.explanation;
  const text = failure.code === DAILY_QUOTA && quota ? t(`exceeded.${quota}`) : causeOf(failure);
  if (failure.status !== 429 || !(failure.retryAt - Date.now() > SHORT_WAIT_MS)) return text;
  const minute = new Date(Math.round(failure.retryAt / 60_000) * 60_000);
  const time = minute.toLocaleString(language(), { weekday: "short", hour: "numeric", minute: "2-digit" });
  return t("tryAgainAt", { text, time });
}

function causeOf(failure) {
  if (failure.text) return t(failure.text);
  if (failure.isExcluded) return t("suspended");
  if (failure.field === "scopes") return t("chooseScope");
  if (failure.isUpgrading || failure.status === 405) return t("upgrading");
  if (failure.field === "publish_at" && failure.status === 400) return t("schedule.passed");
  if (failure.field === "email") return t("wrongEmail");
  if (failure.field === "muted_words") return t("mutedWords.wrong");
  const id = failure.code === FILE_BARRED && failure.message.match(/video (\d+)$/)?.[1];
  if (id) return t("fileBarredBy", { id });
  if (failure.code === TOO_LONG) return describeLimit(failure.message) ?? t("error3014");
  const status = failure.proxyStatus;
  if (status) return t(PROXY_TEXTS[status] ?? (status >= 500 ? "proxyFailed" : "proxyAnswered"), { status });
  if (failure.isUnanswered) return t("error0");
  const name = `error${failure.code}`;
  if (failure.code && name in locale.value.texts) return t(name);
  if (failure.status >= 500) return t("error5001");
  if (!failure.status || !failure.code) return t(navigator.onLine === false ? "error0" : "appFailed");
  // The server's text is always English, but it is better than none.
  return failure.message;
}

/**
 * Returns the text for a video that is too long, if the server's `message` is about that.
 * @param {string} [message]
 */
function describeLimit(message) {
  const seconds = message?.match(/shorten it to (\d+) s or less$/)?.[1];
  return seconds && t("videoTooLong", { time: clock(1_000 * Number(seconds)) });
}

async function loadLocale() {
  const wanted = () => matchLanguage([chosenLanguage.value, ...navigator.languages]);
  const tag = wanted();
  const texts = await loadTexts(tag);
  const gaps = Object.keys(texts).filter((name) => !texts[name]);
  const english = gaps.length > 0 && (await loadTexts("en"));
  for (const name of gaps) texts[name] = english[name];
  if (tag === wanted()) locale.value = { tag, texts };
}

/**
 * Returns the texts of a language. Those that its file leaves empty are `undefined`.
 * @param {string} tag
 */
async function loadTexts(tag) {
  const texts = (await globalThis.firstTexts?.[tag]) || JSON.parse(await fetchFile(`locales/${tag}.json`, true));
  return Object.fromEntries(Object.entries(texts).map(([name, text]) => [name, usable(text)]));
}
