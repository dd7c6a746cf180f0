// Debian's WebKitGTK, with the part of Playwright's `Browser` and `BrowserContext` that its stories need.
// It has no routes, because its pages sometimes crash with them.
import { need } from "../packages.mjs";
import { Host } from "./host.mjs";
import { openPage } from "./page.mjs";
import { blockServiceWorkers, removeMediaSource } from "./scripts.mjs";

const { webkit } = need("playwright-core");

const DEFAULT_VIEWPORT = { width: 1280, height: 720 };

export class WebKit {
  #contexts = [];

  browserType() {
    return webkit;
  }

  async newContext({ viewport = DEFAULT_VIEWPORT, locale, timezoneId, reducedMotion, isMobile, serviceWorkers }) {
    const host = await Host.start(timezoneId);
    await host.call("set_language", locale);
    const context = new Context(this, host, viewport);
    this.#contexts.push(context);
    await context.emulateMedia({ reducedMotion });
    if (isMobile) await context.addInitScript(removeMediaSource);
    if (serviceWorkers === "block") await context.addInitScript(blockServiceWorkers);
    return context;
  }

  async close() {
    for (const context of this.#contexts) await context.close();
  }
}

class Context {
  #browser;
  #host;
  #viewport;
  #pages = [];
  /** Functions that give a page the settings of this context. */
  #settings = [];
  #closing;

  constructor(browser, host, viewport) {
    this.#browser = browser;
    this.#host = host;
    this.#viewport = viewport;
  }

  browser() {
    return this.#browser;
  }

  pages() {
    return this.#pages.filter((page) => !page.isClosed());
  }

  async newPage() {
    const page = await openPage(this.#host, this.#viewport);
    this.#pages.push(page);
    for (const apply of this.#settings) await apply(page);
    return page;
  }

  addInitScript(script, argument) {
    return this.#addSetting((page) => page.addInitScript(script, argument));
  }

  emulateMedia(media) {
    return this.#addSetting((page) => page.emulateMedia(media));
  }

  setDefaultTimeout(ms) {
    this.#addSetting((page) => page.setDefaultTimeout(ms));
  }

  close() {
    this.#closing ??= Promise.all(this.pages().map((page) => page.close())).then(() => this.#host.stop());
    return this.#closing;
  }

  #addSetting(apply) {
    this.#settings.push(apply);
    return Promise.all(this.pages().map(apply));
  }
}
