// The dialog that is open over the page, such as a menu or a confirmation. Opening another one replaces it.
import { panel, route } from "../lib/route.js";
import { Store, useStore } from "../lib/store.js";

/** The rendered dialog, or `null`. */
export const modal = new Store(null);

export function closeModal() {
  modal.value = null;
}

export function Modal() {
  return useStore(modal);
}

route.subscribe(closeModal);
panel.subscribe(closeModal);
