// The choice between a public site and one for members only.
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { t } from "../lib/texts.js";

const ICONS = { members: "lock", public: "globe" };

/**
 * The field `access` of a form. Without `value`, nothing is chosen, and the form cannot be submitted until then.
 * @param {{ value?: string }} props
 */
export function AccessChoice({ value }) {
  const option = ([name, icon]) => html`
    <label key=${name}>
      <${Icon} name=${icon} />
      <span><b>${t(`value.${name}`)}</b><small>${t(`accessHint.${name}`)}</small></span>
      <input type="radio" name="access" value=${name} defaultChecked=${name === value} required />
    </label>
  `;
  return html`
    <div class="access-choice" role="radiogroup" aria-label=${t("askAccess")}>${Object.entries(ICONS).map(option)}</div>
  `;
}
