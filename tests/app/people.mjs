// People with a browser each. They find things as people do: by their names on the screen.
import { strict as assert } from "node:assert";

import { SEED, delayResponses } from "./delays.mjs";
import { need } from "./packages.mjs";
import { WebKit } from "./webkit/browser.mjs";

export { need };

const { chromium } = need("playwright-core");

export const PHONE = { viewport: { width: 390, height: 844 }, isMobile: true, hasTouch: true };
export const DESKTOP = { viewport: { width: 1280, height: 800 } };
export const PASSWORD = "correct horse";
/** Messages that are no faults of the page. */
const HARMLESS = [
  // A dead node refuses connections, and a busy one responds 503.
  /net::ERR_|status of 503/,
  // Firefox rejects the style `body {}`, which Playwright adds before it takes a picture.
  /sha256-YjaKGiklmzC6wjXA513HAMmzus8VE61XCOT/,
  // WebKitGTK lacks these features.
  /directive 'manifest-src'|key "interactive-widget"/,
  // WebKit says this of a request from a page that is being left. For a real fault, it also logs the reason.
  /Fetch API cannot load \S+ due to access control checks/,
];

/** Chromium asks its maker's servers at every start, unless told not to. */
const QUIET = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run"];

const DISABLED_FEATURES = [
  // Each window would load the pages of its address bar, which takes more than a CPU second.
  "WebUIOmniboxAimPopup",
  "WebUIOmniboxPopup",
  // Each of these starts a process, which no story needs.
  "AudioServiceOutOfProcess",
  "SpareRendererForSitePerProcess",
  // Chromium reads only the last list, so this repeats Playwright's (`disabledFeatures` in playwright-core).
  "AimEnabled",
  "AvoidCorsURLLoaderRestartOnRedirect",
  "AvoidUnnecessaryBeforeUnloadCheckSync",
  "DestroyProfileOnBrowserClose",
  "HttpsFirstBalancedModeAutoEnable",
  "HttpsUpgrades",
  "LensOverlay",
  "MediaRouter",
  "NetworkTimeServiceQuerying",
  "OptimizationHints",
  "PaintHolding",
  "PreconnectToSearch",
  "SuppressFullscreenFromUnfocusedView",
  "ThirdPartyStoragePartitioning",
];

/** Starts the Chromium or Firefox at the path `program`, or WebKitGTK if that is "webkit". */
export async function openBrowser(program, ...flags) {
  if (program === "webkit") return new WebKit();
  if (/firefox[^/]*$/.test(program)) {
    // Without this channel, Playwright expects a Firefox of its own.
    const { firefox } = need("playwright-for-firefox");
    return firefox.launch({ executablePath: program, channel: "moz-firefox" });
  }
  return chromium.launch(chromiumOptions(program, flags));
}

/** Returns a browser for `Person.arrive`. Each arrival starts Chromium with the profile in `directory`. */
export function withProfile(program, directory, ...flags) {
  const launch = chromiumOptions(program, flags);
  return { newContext: (options) => chromium.launchPersistentContext(directory, { ...launch, ...options }) };
}

function chromiumOptions(program, flags) {
  // Without a GPU, Chromium would emulate one, which takes a quarter of a story's CPU time.
  const args = [...QUIET, "--disable-gpu", "--mute-audio", "--no-proxy-server", ...flags];
  args.push(`--disable-features=${DISABLED_FEATURES.join()}`);
  return { executablePath: program, args };
}

/** If the script fails, saves a screenshot of each open page in `out`, and exits with status 1. */
export function traceFailures(out) {
  let hasFailed = false;
  process.on("uncaughtException", async (error) => {
    console.error(error);
    if (hasFailed) return;
    hasFailed = true;
    console.error(`YIN_SEED=${SEED}`);
    for (const [number, person] of Person.all.filter(({ page }) => !page.isClosed()).entries()) {
      const name = `${out}/failure-${number}`;
      console.error(`${name}.png: ${person.page.url()}\n${person.faults.join("\n")}`);
      await person.page.screenshot({ path: `${name}.png` }).catch(console.error);
      if (Person.isTraced && person.usesChromium)
        await person.context.tracing.stop({ path: `${name}.zip` }).catch(console.error);
    }
    process.exit(1);
  });
}

/** Runs in the page. */
function recordNotices() {
  globalThis.notices = [];
  new MutationObserver(() => {
    const text = document.querySelector(".notice")?.textContent;
    if (text && text !== notices.at(-1)) notices.push(text);
  }).observe(document, { subtree: true, childList: true, characterData: true });
}

/** Runs in the page. Playwright ignores its option `reducedMotion` in Firefox. */
function emulateReducedMotion() {
  const match = matchMedia;
  globalThis.matchMedia = (query) => match(query === "(prefers-reduced-motion: reduce)" ? "all" : query);
}

/** Runs in the page. Freezes each video once it has begun, except during `Person.watches`. */
function freezeVideos() {
  // Reduced motion would turn this off. The empty first page has no storage.
  if (location.host) localStorage["yin.autoplay"] ??= "true";
  const freeze = ({ target }) => {
    if (!globalThis.isWatching && target.currentTime > 0) target.playbackRate = 0;
  };
  addEventListener("timeupdate", freeze, true);
}

/**
 * Runs in the page. All nodes of a test are equally near, but on a busy machine the app may measure otherwise. It would
 * then leave the node that a story is about to stop, as it would while several people load videos there.
 */
function hideNearerNodes() {
  addEventListener("readystatechange", () => document.querySelector("meta[name=yin-node]")?.remove(), true);
  const { fetch } = globalThis;
  globalThis.fetch = async (url, options) =>
    String(url).includes("edge/nearest") ? Response.json({ nodes: [] }) : fetch(url, options);
}

/**
 * Makes each action wait while the app keeps a part of the feed from the mouse (api/web/ui/taps.js). Playwright would
 * scroll to uncover its target, and so swipe to the next video.
 */
function awaitSettledFeed(page) {
  // After a handler, Playwright waits until its locator is gone.
  return page.addLocatorHandler(page.locator(".feed [data-settling]"), async () => {});
}

export class Person {
  static all = [];
  /** Whether a failure also saves a Playwright trace. Recording one takes much CPU time. */
  static isTraced = Boolean(process.env.YIN_APP_TRACE);
  /** Faults of the page itself, such as errors, violations of its security policy, and requests to /douyin. */
  faults = [];

  /**
   * `delayMs` is the range `[min, max]` of `delayResponses`. With `isStill`, which saves CPU time, nothing is
   * animated and videos advance only during `watches`. Without `seesNearerNodes`, the app leaves a node only after a
   * failure. The other options are those of Playwright's contexts.
   * `prepare(context)` runs before the page opens.
   */
  static async arrive(browser, url, { delayMs, isStill, seesNearerNodes, ...options } = {}, prepare = undefined) {
    const person = new Person();
    if (isStill) options.reducedMotion = "reduce";
    person.context = await browser.newContext({ locale: "en-US", serviceWorkers: "block", ...options });
    if (Person.isTraced && person.usesChromium) await person.context.tracing.start({ snapshots: true });
    if (person.usesFirefox && options.reducedMotion === "reduce") {
      await person.context.addInitScript(emulateReducedMotion);
    }
    person.page = await person.context.newPage();
    Person.all.push(person);
    // Enough for a busy machine.
    person.context.setDefaultTimeout(90_000);
    const note = (fault) => {
      if (!HARMLESS.some((pattern) => pattern.test(fault))) person.faults.push(fault);
    };
    person.page.on("request", (request) => {
      if (request.url().includes("/douyin/")) note(request.url());
    });
    person.page.on("pageerror", (error) => note(error.stack));
    person.page.on("console", (message) => {
      if (message.type() === "error") note(message.text());
    });
    await awaitSettledFeed(person.page);
    await person.context.addInitScript(recordNotices);
    if (!seesNearerNodes) await person.context.addInitScript(hideNearerNodes);
    if (isStill) await person.context.addInitScript(freezeVideos);
    await delayResponses(person.context, delayMs);
    await prepare?.(person.context);
    await person.page.goto(url);
    return person;
  }

  /**
   * Intercepts only the next request that matches `pattern`, and `method` if given.
   *
   * The route stays installed: with Playwright's
   * `times: 1`, its removal races with the app's next request, which fails with "Route is already handled".
   */
  routeOnce(pattern, handle, method) {
    let requests = 0;
    const matches = (route) => !method || route.request().method() === method;
    return this.context.route(pattern, (route) =>
      matches(route) && requests++ === 0 ? handle(route) : route.fallback(),
    );
  }

  /**
   * Holds back the next such write, and the app's retries of it. Returns a function that sends it, or else responds with
   * the given `problem`.
   */
  async holdNext(method, pattern) {
    let release;
    const released = new Promise((resolve) => {
      release = resolve;
    });
    let heldKey;
    await this.context.route(pattern, async (route) => {
      if (route.request().method() !== method) return route.fallback();
      const key = route.request().headers()["idempotency-key"];
      assert.ok(key, `${method} ${pattern} has no idempotency key`);
      heldKey ??= key;
      const problem = key === heldKey && (await released);
      await (problem ? route.fulfill({ status: problem.status, json: problem }) : route.fallback());
    });
    return release;
  }

  /** A button by its name. A count may follow, as in "Like 5". */
  button(name) {
    const named = this.page.getByRole("button", { name: new RegExp(`^${name}( \\d+)?$`) });
    return named.locator("xpath=self::*[not(ancestor::*[@inert])]").filter({ visible: true }).first();
  }

  menu(name) {
    return this.page.getByRole("navigation").getByRole("link", { name });
  }

  async openFeed(name) {
    await this.menu("Home").click();
    await this.page.getByRole("group", { name: "Feeds" }).getByRole("link", { name }).click();
  }

  /** The video on the screen. */
  get video() {
    return this.page.locator("article[tabindex='0']");
  }

  link(name) {
    return this.page.getByRole("link", { name }).filter({ visible: true }).first();
  }

  field(label) {
    return this.page.getByLabel(label, { exact: true });
  }

  /** Fills in fields by their labels, and submits the form of the last one. */
  async submit(values) {
    for (const [label, value] of Object.entries(values)) await this.field(label).fill(value);
    await this.field(Object.keys(values).at(-1)).press("Enter");
  }

  open(route) {
    return this.page.evaluate((route) => {
      location.hash = route;
    }, route);
  }

  /** Chooses an item from the menu of the video, profile or conversation on the screen. */
  async choose(item) {
    await this.button("More").click();
    await this.press(item);
  }

  /** Chooses an item from the menu of the first message that contains `text`. */
  async chooseForMessage(text, item) {
    const line = this.page.locator(".line:not(:has(.is-unsent))", { hasText: text }).first();
    // The button shows while the line has the focus, which in Firefox needs the active window.
    await this.page.bringToFront();
    await line.locator(".bubble").click();
    await line.getByRole("button", { name: "Message options" }).click();
    await this.press(item);
  }

  /** Presses a button of the open dialog. */
  press(name) {
    return this.page.getByRole("dialog").getByRole("button", { name, exact: true }).click();
  }

  /** Signs up in the dialog that is open. */
  async signUp(name) {
    await this.button("Sign up").click();
    await this.submit({ "User name": name, Password: PASSWORD });
    await this.seesNotice("Welcome!");
  }

  /** Waits until the browser has the app's copy, up to `file`. The default is the last one that a user gets. */
  async hasCopy(file = "worker.js") {
    const isKept = async (file) => {
      const [folder] = await caches.keys();
      const registration = await navigator.serviceWorker.getRegistration();
      return Boolean(registration?.active && folder && (await caches.match(new URL(file, folder))));
    };
    for (let tries = 0; !(await this.page.evaluate(isKept, file)); tries++) {
      assert.ok(tries < 450, `the copy of the app lacks ${file}`);
      await this.page.waitForTimeout(200);
    }
  }

  /** Returns the token that the app holds. */
  token() {
    return this.page.evaluate(() => JSON.parse(localStorage.getItem("yin.account")).token);
  }

  async write(label, text) {
    const field = this.page.getByRole("textbox", { name: label });
    await field.fill(text);
    await field.press("Enter");
  }

  sees(text) {
    return this.page.getByText(text, { exact: true }).filter({ visible: true }).first().waitFor();
  }

  /** Waits for a text that contains `part`. */
  reads(part) {
    return this.page.getByText(part).filter({ visible: true }).first().waitFor();
  }

  /** Waits for a notice that contains `part`, or that did: on a busy machine, it may be gone by now. */
  async seesNotice(part) {
    await this.page.waitForFunction((part) => globalThis.notices.some((text) => text.includes(part)), part);
  }

  /** Waits until a picture moves, and no other video plays. Then freezes it, because playback takes much CPU time. */
  async watches() {
    const playing = this.video.locator("video");
    await playing.waitFor();
    const start = await playing.evaluate((video) => video.currentTime);
    await this.page.waitForFunction((start) => {
      const video = document.querySelector("article[tabindex='0'] video");
      globalThis.isWatching = true;
      if (video?.playbackRate === 0) video.playbackRate = 1;
      const playing = [...document.querySelectorAll("video")].filter((one) => !one.paused);
      const isAlone = playing.length === 1 && playing[0] === video;
      return isAlone && video.videoWidth > 0 && Math.abs(video.currentTime - start) > 0.05;
    }, start);
    await playing.evaluate((video) => {
      globalThis.isWatching = false;
      video.playbackRate = 0;
    });
  }

  /** Shows the page in a light or dark system. Firefox can't be told that, so there the theme is a setting. */
  async inTheme(colorScheme) {
    await this.page.emulateMedia({ colorScheme });
    if (!this.usesFirefox) return;
    await this.page.evaluate((theme) => {
      document.documentElement.dataset.theme = theme;
    }, colorScheme);
  }

  get usesChromium() {
    return this.context.browser().browserType() === chromium;
  }

  get usesFirefox() {
    return this.context.browser().browserType().name() === "firefox";
  }

  /** `statuses` are the HTTP errors that the story has provoked. Browsers log each as an error. */
  hasNoErrors(...statuses) {
    const isProvoked = (fault) => statuses.some((status) => fault.includes(`status of ${status}`));
    assert.deepEqual(
      this.faults.filter((fault) => !isProvoked(fault)),
      [],
    );
  }
}

/** Returns a `prepare` function for `Person.arrive` that logs in with the session of an API client. */
export function loggedIn({ id, name, token }) {
  // Firefox also runs this in the empty first page, which has no storage.
  const store = (account) => location.host && localStorage.setItem("yin.account", account);
  return (context) => context.addInitScript(store, JSON.stringify({ id, name, token }));
}

/** A `prepare` function for the data saver mode, in which the app loads no code in advance. */
export function savingData(context) {
  return context.addInitScript(() => location.host && localStorage.setItem("yin.quality", '"saver"'));
}

/** Gives a person's Chromium a virtual authenticator that keeps passkeys and verifies its user. */
export async function addAuthenticator(person) {
  const devtools = await person.context.newCDPSession(person.page);
  await devtools.send("WebAuthn.enable");
  const options = {
    protocol: "ctap2",
    transport: "internal",
    hasResidentKey: true,
    hasUserVerification: true,
    isUserVerified: true,
  };
  const { authenticatorId } = await devtools.send("WebAuthn.addVirtualAuthenticator", { options });
  const setProperties = async (properties) => {
    const {
      credentials: [{ credentialId }],
    } = await devtools.send("WebAuthn.getCredentials", { authenticatorId });
    await devtools.send("WebAuthn.setCredentialProperties", { authenticatorId, credentialId, ...properties });
  };
  return { setProperties };
}

/** Opens the app without autoplay, because playback takes much CPU time. */
export function arrivePaused(browser, url, options, client) {
  return Person.arrive(browser, url, { ...options, reducedMotion: "reduce" }, client && loggedIn(client));
}
