// A user's photo or, without one, their initial on a colour. The browser draws that, because it has the fonts.
import { html } from "./html.js";
import { nameOf } from "../lib/records.js";
import { reachable } from "../lib/server.js";

/** White text has a contrast of at least 4.5 on each. */
const COLORS = ["#c2410c", "#a16207", "#4d7c0f", "#047857", "#0e7490", "#2563eb", "#7c3aed", "#a21caf", "#be185d"];
/** From the first visible letter, digit, emoji or flag on. */
const SIGNIFICANT = /(?!\p{DI})[\p{L}\p{N}\p{Extended_Pictographic}\p{RI}].*/u;
/** Firefox has it from 125. */
const segmenter = Intl.Segmenter && new Intl.Segmenter();

/** `isDefault` ignores the photo. */
export function Avatar({ user, isDefault = !hasPhoto(user) }) {
  if (!isDefault) return html`<img class="avatar" src=${reachable(user.avatar_url)} alt="" />`;
  const background = colorOf(user.id);
  return html`<div class="avatar" data-initial=${initialOf(user)} style=${{ background }} aria-hidden="true"></div>`;
}

export function colorOf(id) {
  return COLORS[Number(BigInt(id) % BigInt(COLORS.length))];
}

/** For a user without a photo, the API names a generated picture. */
export function hasPhoto({ avatar_url }) {
  return !/\/static\/avatar\/\d+\.png$/.test(avatar_url);
}

/** Returns one character as a reader sees it, or "" for an account without a name. */
export function initialOf(user) {
  const text = `${nameOf(user)} ${user.name}`.match(SIGNIFICANT)?.[0] ?? user.name;
  const first = segmenter?.segment(text).containing(0)?.segment ?? [...text][0] ?? "";
  // The capital of ß has two letters, and Georgian names have no capitals.
  const capital = first.toUpperCase();
  return capital.length === first.length && /\p{Changes_When_Titlecased}/u.test(first) ? capital : first;
}
