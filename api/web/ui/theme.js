// The light or dark theme, as chosen by the user or the system.
import { persistentStore } from "../lib/store.js";

/** `"light"`, `"dark"`, or `null` for the system's. */
export const theme = persistentStore("theme", null);

function applyTheme() {
  const root = document.documentElement;
  if (theme.value) root.dataset.theme = theme.value;
  else delete root.dataset.theme;
}

theme.subscribe(applyTheme);
applyTheme();
