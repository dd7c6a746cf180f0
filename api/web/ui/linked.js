// A title or comment in which hashtags and mentions are links.
import { html } from "./html.js";

/** A fediverse address. Its parts are not links, even if the text also mentions a user with such a name. */
const ADDRESS = /[@＠][\w.-]*\w@[a-z\d-]+(?:\.[a-z\d-]+)+/i;

/** `tags` and `mentions` are those that the server found in `text`, without their `#` or `@`. */
export function Linked({ text, tags = [], mentions = [] }) {
  const patterns = Object.entries({ "[#＃]": tags, "[@＠]": mentions }).flatMap(([sign, names]) =>
    names.toSorted((one, other) => other.length - one.length).map((name) => sign + escaped(name)),
  );
  if (patterns.length === 0) return text;
  // Every second part is a match.
  return text.split(new RegExp(`(${ADDRESS.source}|${patterns.join("|")})`, "i")).map((part, at) => {
    if (at % 2 === 0 || ADDRESS.test(part)) return part;
    const page = "#＃".includes(part[0]) ? "tag" : "name";
    return html`<a class="linked" href="#/${page}/${encodeURIComponent(part.slice(1))}">${part}</a>`;
  });
}

function escaped(name) {
  return name.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
}
