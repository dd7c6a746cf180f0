// People with a browser each. They find things as people do: by their names on the screen.
import { strict as assert } from "node:assert";
import { createRequire } from "node:module";

/** Loads a package from the cache: see tests/scripts/app-tools.sh. */
export const need = createRequire(`${process.env.YIN_APP_TOOLS}/`);
const { chromium, firefox } = need("playwright-core");

export const PHONE = { viewport: { width: 390, height: 844 }, isMobile: true, hasTouch: true };
export const DESKTOP = { viewport: { width: 1280, height: 800 } };
export const PASSWORD = "correct horse";
/**
 * No faults of the page: a dead node refuses connections, a busy one answers 503, and Firefox refuses the style
 * `body {}`, which Playwright adds before it takes a picture.
 */
const HARMLESS = /net::ERR_|status of 503|sha256-YjaKGiklmzC6wjXA513HAMmzus8VE61XCOT/;

/** Chromium asks its maker's servers at every start, unless told not to. */
const QUIET = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run"];

/** Starts an installed Chromium or Firefox. */
export function openBrowser(program) {
  if (/firefox[^/]*$/.test(program)) {
    // Without this channel, Playwright expects a Firefox of its own.
    return firefox.launch({ executablePath: program, channel: "moz-firefox" });
  }
  const args = [...QUIET, "--mute-audio", "--no-proxy-server"];
  return chromium.launch({ executablePath: program, args });
}

export class Person {
  /** Faults of the page itself, such as errors and what its security policy refused. */
  faults = [];

  static async arrive(browser, url, options) {
    const person = new Person();
    person.context = await browser.newContext({ locale: "en-US", ...options });
    person.page = await person.context.newPage();
    // Enough for a busy machine.
    person.page.setDefaultTimeout(90_000);
    const note = (fault) => { if (!HARMLESS.test(fault)) person.faults.push(fault); };
    person.page.on("pageerror", (error) => note(error.stack));
    person.page.on("console", (message) => { if (message.type() === "error") note(message.text()); });
    await person.page.goto(url);
    return person;
  }

  /** A button by its name. A count may follow, as in "Like 5". */
  button(name) {
    const usable = this.page.locator(":not([inert] *)");
    const named = this.page.getByRole("button", { name: new RegExp(`^${name}( \\d+)?$`) });
    return usable.and(named).filter({ visible: true }).first();
  }

  menu(name) {
    return this.page.getByRole("navigation").getByRole("link", { name });
  }

  /** The video on the screen. */
  get video() {
    return this.page.locator("article[tabindex='0']");
  }

  /** Signs up in the dialog that is open. */
  async signUp(name) {
    const dialog = this.page.getByRole("dialog");
    await dialog.getByRole("button", { name: "Sign up" }).click();
    await dialog.getByLabel("User name").fill(name);
    await dialog.getByLabel("Password").fill(PASSWORD);
    await dialog.getByLabel("Password").press("Enter");
    await dialog.waitFor({ state: "detached" });
  }

  async write(label, text) {
    const field = this.page.getByRole("textbox", { name: label });
    await field.fill(text);
    await field.press("Enter");
  }

  sees(text) {
    return this.page.getByText(text, { exact: true }).filter({ visible: true }).first().waitFor();
  }

  /** Waits until a picture moves. No other video plays. */
  async watches() {
    const playing = this.video.locator("video");
    await playing.waitFor();
    const start = await playing.evaluate((video) => video.currentTime);
    await this.page.waitForFunction((start) => {
      const video = document.querySelector("article[tabindex='0'] video");
      const playing = [...document.querySelectorAll("video")].filter((one) => !one.paused);
      const isAlone = playing.length === 1 && playing[0] === video;
      return isAlone && video.videoWidth > 0 && Math.abs(video.currentTime - start) > 0.05;
    }, start);
  }

  /** Shows the page in a light or dark system. Firefox can't be told that, so there the theme is a setting. */
  async inTheme(colorScheme) {
    await this.page.emulateMedia({ colorScheme });
    if (this.context.browser().browserType() !== firefox) return;
    await this.page.evaluate((theme) => { document.documentElement.dataset.theme = theme; }, colorScheme);
  }

  hasNoFaults() {
    assert.deepEqual(this.faults, []);
  }
}
