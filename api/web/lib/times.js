// Formats the API's timestamps in the viewer's language and time zone.
import { language, t } from "./texts.js";

const MINUTE_MS = 60_000;
/** @type {[Intl.RelativeTimeFormatUnit, number][]} */
const UNITS = [
  ["day", 24 * 60 * MINUTE_MS],
  ["hour", 60 * MINUTE_MS],
  ["minute", MINUTE_MS],
];
const WEEK_MS = 7 * UNITS[0][1];

/** Returns "5m ago", or the date after a week. */
export function ago(time) {
  const age = Date.now() - Date.parse(time);
  if (age >= WEEK_MS) return day(time);
  const [unit, length] = UNITS.find(([, length]) => age >= length) ?? [];
  if (!unit) return t("justNow");
  return new Intl.RelativeTimeFormat(locale(), { style: "narrow" }).format(-Math.floor(age / length), unit);
}

/** Returns "Dec 24", with the year unless it is the current one. */
export function day(time) {
  return new Date(time).toLocaleDateString(locale(), dayFormat(time));
}

/** Returns the time of day, with the date unless it is today. */
export function moment(time) {
  const date = new Date(time);
  const isToday = date.toDateString() === new Date().toDateString();
  return date.toLocaleString(locale(), { ...(isToday ? {} : dayFormat(time)), hour: "numeric", minute: "2-digit" });
}

/** Returns a duration or a position in a video, such as "1:05". */
export function clock(ms) {
  return `${Math.floor(ms / 60_000)}:${String(Math.floor(ms / 1_000) % 60).padStart(2, "0")}`;
}

/** Returns the position of a frame, such as "1.25s". */
export function seconds(ms) {
  return (ms / 1_000).toLocaleString(language(), {
    style: "unit",
    unit: "second",
    unitDisplay: "narrow",
    minimumFractionDigits: 2,
  });
}

/** @returns {Intl.DateTimeFormatOptions} */
function dayFormat(time) {
  const isThisYear = new Date(time).getFullYear() === new Date().getFullYear();
  return { year: isThisYear ? undefined : "numeric", month: "short", day: "numeric" };
}

/** The browser's region decides on details such as the 24-hour clock, if its language is the app's. */
function locale() {
  return navigator.language.startsWith(language()) ? navigator.language : language();
}
