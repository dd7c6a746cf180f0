// A page with a title and a Back button.
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { goBack } from "../lib/route.js";
import { t } from "../lib/texts.js";

/** Back leads to the route `parent` if the app was opened at this page. */
export function Subpage({ title, parent, children }) {
  return html`
    <div class="page narrow">
      <header class="bar">
        <${BackButton} parent=${parent} />
        <h1>${title}</h1>
      </header>
      ${children}
    </div>
  `;
}

/** `variant` has the button's CSS classes. */
export function BackButton({ parent, variant = "plain" }) {
  return html`<button class=${variant} aria-label=${t("back")} onClick=${() => goBack(parent)}><${Icon} name="back" /></button>`;
}
