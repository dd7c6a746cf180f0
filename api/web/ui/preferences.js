// Switches for a resource of the API that consists of booleans.
import { Switch } from "./form.js";
import { html } from "./html.js";
import { ListEnd, useResource } from "./lists.js";
import { useUnsaved } from "./unsaved.js";
import { call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { t } from "../lib/texts.js";

/** Each of `names` is a field, with the texts `preference.{name}` and `preferenceHint.{name}`. */
export function Preferences({ path, names }) {
  const loaded = useResource(path);
  const { unsaved, save } = useUnsaved(path);
  if (!loaded.value) return html`<${ListEnd} ...${loaded} />`;
  const change = (body) => save(body, () => call("PATCH", path, { body, key: newKey() }));
  const values = { ...loaded.value, ...unsaved };
  return html`
    <div class="sheet">
      ${names.map(
        (name) => html`
        <${Switch} label=${t(`preference.${name}`)} hint=${t(`preferenceHint.${name}`)} isOn=${values[name]}
          onChange=${(isOn) => change({ [name]: isOn })} />
      `,
      )}
    </div>
  `;
}
