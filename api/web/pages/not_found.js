// What an address shows that names no page.
import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Empty } from "../ui/lists.js";

export function NotFound() {
  return html`
    <div class="page">
      <${Empty} icon="search" title=${t("pageGone")} hint=${t("goneHint")}>
        <a class="button main" href="#/">${t("watchOthers")}</a>
      <//>
    </div>
  `;
}
