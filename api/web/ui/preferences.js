// Switches for a resource of the API that consists of booleans.
import { useRef, useState } from "preact/hooks";

import { Switch } from "./form.js";
import { html } from "./html.js";
import { ListEnd, useResource } from "./lists.js";
import { attempt } from "./menu.js";
import { call, inOrder } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { t } from "../lib/texts.js";

/** Each of `names` is a field, with the texts `preference.{name}` and `preferenceHint.{name}`. */
export function Preferences({ path, names }) {
  const loaded = useResource(path);
  // Changes are shown at once, and reverted if the cluster rejects them.
  const [unsaved, setUnsaved] = useState(/** @type {Props} */ ({}));
  const saving = useRef(null);
  if (!loaded.value) return html`<${ListEnd} ...${loaded} />`;
  const save = async (body) => {
    setUnsaved((unsaved) => ({ ...unsaved, ...body }));
    const request = attempt(() => inOrder(path, () => call("PATCH", path, { body, key: newKey() })));
    saving.current = request;
    await request;
    if (saving.current === request) setUnsaved({});
  };
  const values = { ...loaded.value, ...unsaved };
  return html`
    <div class="sheet">
      ${names.map(
        (name) => html`
        <${Switch} label=${t(`preference.${name}`)} hint=${t(`preferenceHint.${name}`)} isOn=${values[name]}
          onChange=${(isOn) => save({ [name]: isOn })} />
      `,
      )}
    </div>
  `;
}
