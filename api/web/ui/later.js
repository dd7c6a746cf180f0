// Loads the pages that the first screen does not need. They load a few seconds after it: earlier would delay the
// video, and later the node that serves them might be down.
import { useEffect, useState } from "preact/hooks";

import { html } from "./html.js";
import { Spinner } from "./icon.js";
import { withFailover, currentNode, home } from "../lib/server.js";
import { t } from "../lib/texts.js";

/** After this time without the pages, a notice offers a reload. At 400 kbit/s, they take about 7 s. */
const TIMEOUT_MS = 20_000;

let pages = null;

export function loadPages() {
  pages ??= import("../pages/pages.js").catch(() => { pages = null; });
  return pages;
}

/** Shows the page with this name as soon as it is loaded. */
export function Later({ page, ...properties }) {
  const [loaded, setLoaded] = useState(null);
  const [isMissing, setMissing] = useState(false);
  useEffect(() => {
    let isGone = false;
    const timer = setTimeout(() => setMissing(true), TIMEOUT_MS);
    loadPages().then((pages) => {
      if (isGone) return;
      if (pages) clearTimeout(timer);
      setLoaded(pages);
      setMissing(!pages);
    });
    return () => {
      isGone = true;
      clearTimeout(timer);
    };
  }, []);
  const Page = loaded?.[page];
  if (Page) return html`<${Page} ...${properties} />`;
  if (!isMissing) return html`<div class="later"><${Spinner} /></div>`;
  return html`
    <div class="notice" role="alert">
      <span>${t("notLoaded")} <button onClick=${reload}>${t("reload")}</button></span>
    </div>
  `;
}

/** Opens the app again, if need be at another node: this page's policy allows no scripts from there. */
async function reload() {
  // First here, where the person is logged in.
  currentNode.value = home;
  await withFailover((node, signal) => fetch(`${node}healthz`, { signal, cache: "no-store" })).catch(() => {});
  if (currentNode.value === home) location.reload();
  else location.href = currentNode.value + location.hash;
}
