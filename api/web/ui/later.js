// Loads a page or dialog when it is first shown, and keeps its failure from the rest of the app.
import { useEffect, useErrorBoundary, useLayoutEffect, useState } from "preact/hooks";

import { html } from "./html.js";
import { Icon, Spinner } from "./icon.js";
import { closeModal, replaceModal } from "./modal.js";
import { showNotice } from "./notice.js";
import { fetchFile, importModule } from "../lib/code.js";
import { route } from "../lib/route.js";
import { currentNode, home, withFailover } from "../lib/server.js";
import { t } from "../lib/texts.js";
import { shareLink } from "../playback/scheduler.js";

/** After this time without the code, the user can try again. */
const TIMEOUT_MS = 20_000;
const STYLES = ["pages", "community", "discovery", "chat", "remix"];

const modules = new Map();
let styles = null;

/** Loads a module, such as "pages/comments", and what all pages need. */
export async function loadPage(name) {
  styles ??= loadStyles();
  const [module] = await Promise.all([importModule(`${name}.js`), importModule("ui/taps.js"), styles]);
  modules.set(name, module);
}

/** Shows `page`, which names a module and its component: "pages/comments#Comments". A dialog or panel has `onClose`. */
export function Later({ page, onClose, ...properties }) {
  return html`<${Boundary} onClose=${onClose} key=${page}><${Loaded} page=${page} onClose=${onClose} properties=${properties} /><//>`;
}

/** Opens a dialog that is named like the `page` of `Later`. */
export function showDialog(page, properties) {
  replaceModal(html`<${Later} page=${page} onClose=${closeModal} ...${properties} />`);
}

/** Shows an error with a retry in place of `children` if they throw, until the route changes. */
export function Boundary({ onClose, children }) {
  const [error, reset] = useErrorBoundary((error) => console.error(error));
  useEffect(() => (error ? route.subscribe(reset) : undefined), [error]);
  return error ? html`<${Failed} text="pageFailed" onRetry=${reset} onClose=${onClose} />` : children;
}

function Loaded({ page, onClose, properties }) {
  const [name, component] = page.split("#");
  const [state, setState] = useState("loading");
  const load = async (onFailure) => {
    setState("loading");
    const timer = setTimeout(() => setState("failed"), TIMEOUT_MS);
    const loading = loadPage(name);
    shareLink(loading);
    await loading.catch(onFailure);
    clearTimeout(timer);
    setState(modules.has(name) ? "loaded" : "failed");
  };
  useLayoutEffect(() => {
    if (!modules.has(name)) load(console.warn);
  }, []);
  useEffect(() => {
    if (state !== "failed") return;
    const retry = () => load(console.warn);
    addEventListener("online", retry);
    return () => removeEventListener("online", retry);
  }, [state]);
  if (modules.has(name)) return html`<${modules.get(name)[component]} ...${properties} />`;
  if (state === "loading") return html`<div class="later"><${Spinner} /></div>`;
  // The nodes that work may all run another release by now.
  const retry = () => load(reload);
  return html`<${Failed} text="notLoaded" onRetry=${retry} onClose=${onClose} />`;
}

function Failed({ text, onRetry, onClose }) {
  return html`
    <div class="failed ${onClose ? "is-floating" : ""}" role="alert">
      <${Icon} name="warning" />
      <p>${t(text)}</p>
      <button class="button main" onClick=${onRetry}>${t("retry")}</button>
      ${onClose && html`<button class="button" onClick=${onClose}>${t("close")}</button>`}
    </div>
  `;
}

async function loadStyles() {
  try {
    const texts = await Promise.all(STYLES.map((name) => fetchFile(`style/${name}.css`)));
    document.adoptedStyleSheets = await Promise.all(texts.map((text) => new CSSStyleSheet().replace(text)));
  } catch (error) {
    styles = null;
    throw error;
  }
}

/** Opens the app again if a node responds, if need be at another one. */
async function reload() {
  // First here, where the person is logged in.
  currentNode.value = home;
  const response = await withFailover((node, signal) => fetch(`${node}healthz`, { signal, cache: "no-store" })).catch(
    () => null,
  );
  if (!response) showNotice(t("error0"));
  else if (currentNode.value === home) location.reload();
  else location.href = currentNode.value + location.hash;
}
