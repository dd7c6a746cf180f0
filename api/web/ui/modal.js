// The dialog that is open over the page, such as a menu or a confirmation. Opening another one replaces it.
import { accountStore } from "../lib/changes.js";
import { leaveSafely, panel, route } from "../lib/route.js";
import { Store } from "../lib/store.js";

/** The rendered dialog, or `null`. */
export const modal = accountStore(null);
/** For ui/taps.js, which loads later. */
export const lastClick = new Store(null);

/**
 * Opens `dialog` in place of the open one, but asks first if that has unsaved work.
 * @param {unknown} dialog
 */
export function replaceModal(dialog) {
  const replace = () => {
    modal.value = dialog;
  };
  const open = modal.value && document.querySelector("dialog");
  if (open) leaveSafely(open, replace);
  else replace();
}

export function closeModal() {
  modal.value = null;
}

/**
 * Returns a function that tells whether the current page and dialog are still shown. A response may close, open or
 * navigate only then: the user may be typing elsewhere by the time that it arrives.
 */
export function markPlace() {
  const page = route.value;
  const dialog = modal.value;
  return () => route.value === page && modal.value === dialog;
}

route.subscribe(closeModal);
panel.subscribe(closeModal);
addEventListener("click", (event) => {
  lastClick.value = event;
});
