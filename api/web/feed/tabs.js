// The tabs above the feeds of the home page.
import { FEEDS, forYou } from "./videos.js";
import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";

/** `current` is a key of `FEEDS`. */
export function Tabs({ current }) {
  // Each load of the recommendations differs, so returning to them keeps the position.
  const open = (name, list) => (list === forYou ? name === current && list.restart() : list.showNewest());
  return html`
    <div class="feeds" role="group" aria-label=${t("feeds")}>
      ${[...FEEDS].map(
        ([name, list]) => html`
        <a href="#/${name}" aria-current=${name === current ? "page" : undefined} onClick=${() => open(name, list)}>
          ${t(`feed.${name || "for-you"}`)}
        </a>
      `,
      )}
    </div>
  `;
}
