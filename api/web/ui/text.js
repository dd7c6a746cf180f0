// Shows what users have written. It takes its direction from its own letters, and does not affect its neighbours.
import { html } from "./html.js";
import { RIGHT_TO_LEFT, withoutControls } from "../lib/direction.js";
import { partsOf } from "../lib/links.js";

/** Properties for a text whose names do not refer to this site, such as one from another server. */
export const NO_NAMES = { tags: [], mentions: [] };

/**
 * Paragraphs with links, in the element `as`. `tags`, `mentions` and `hasEmail` are passed to `partsOf`.
 * @param {Props} props
 */
export function UserText({ as = "p", text, tags, mentions, hasEmail, ...attributes }) {
  const parts = partsOf(text, { tags, mentions, hasEmail });
  return html`<${as} dir="auto" ...${attributes}>${parts.map((part) => (part.href ? linkTo(part) : part))}<//>`;
}

/**
 * A name, a title or an excerpt, in the element `as`. It has no links, so it can be part of one.
 * @param {Props} props
 */
export function UserLine({ as = "bdi", text = "", class: classes = "", ...attributes }) {
  const plain = withoutControls(text);
  // Otherwise "@ann" would appear as "ann@".
  const isolate = (part) => (part.href ? html`<bdi>${part.text}</bdi>` : part);
  const content = RIGHT_TO_LEFT.test(plain) ? partsOf(plain).map(isolate) : plain;
  return html`<${as} dir="auto" class="user-line ${classes}" ...${attributes}>${content}<//>`;
}

function linkTo({ text, href }) {
  if (href.startsWith("#")) return html`<a class="linked" dir="auto" href=${href}>${text}</a>`;
  return html`<a class="linked" dir="ltr" href=${href} target="_blank" rel="noopener nofollow ugc">${text}</a>`;
}
