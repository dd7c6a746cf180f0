// A short notice at the bottom of the screen, which screen readers announce.
import { html } from "./html.js";
import { accountStore } from "../lib/changes.js";
import { route } from "../lib/route.js";
import { hasFailedOver } from "../lib/server.js";
import { useStore } from "../lib/store.js";
import { t, textsLoaded } from "../lib/texts.js";

const SHOWN_MS = 4_000;

export const notice = accountStore(null);
let timer;

/** `undo` adds a button that calls it. */
export function showNotice(text, undo) {
  notice.value = { text, undo };
  clearTimeout(timer);
  timer = setTimeout(
    () => {
      notice.value = null;
    },
    undo ? 2 * SHOWN_MS : SHOWN_MS,
  );
}

export function Notice() {
  const { text, undo } = useStore(notice) ?? {};
  const onClick = () => {
    notice.value = null;
    undo();
  };
  const button = undo && html` <button onClick=${onClick}>${t("undo")}</button>`;
  return html`<div class="notice" role="status">${text && html`<span>${text}${button}</span>`}</div>`;
}

// boot.js reports texts that do not load.
hasFailedOver.subscribe(() => textsLoaded.then(() => showNotice(t("switchedServer"))).catch(() => {}));

// What could be undone is no longer on the screen.
route.subscribe(() => {
  if (notice.value?.undo) notice.value = null;
});
