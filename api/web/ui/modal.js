// The dialog that is open over the page, such as a menu or a confirmation. Opening another one replaces it.
import { accountStore } from "../lib/changes.js";
import { panel, route } from "../lib/route.js";

/** The rendered dialog, or `null`. */
export const modal = accountStore(null);

export function closeModal() {
  modal.value = null;
}

route.subscribe(closeModal);
panel.subscribe(closeModal);
