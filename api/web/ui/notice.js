// A short notice at the bottom of the screen, which screen readers announce.
import { html } from "./html.js";
import { Store, useStore } from "../lib/store.js";

const SHOWN_MS = 4_000;

const notice = new Store("");
let timer;

export function say(text) {
  notice.value = text;
  clearTimeout(timer);
  timer = setTimeout(() => { notice.value = ""; }, SHOWN_MS);
}

export function Notice() {
  const text = useStore(notice);
  return html`<div class="notice" role="status">${text && html`<span>${text}</span>`}</div>`;
}
