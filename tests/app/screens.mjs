// Takes a picture of every screen, in both themes and two sizes, and has axe-core look for faults that keep people
// from using it. Puts some together for the README.
import { strict as assert } from "node:assert";
import { readFile } from "node:fs/promises";

import { DESKTOP, PHONE, Person, loggedIn, need } from "./people.mjs";

const SIZES = { phone: PHONE, wide: DESKTOP };
/** Each theme and each size once, since this takes most of the time. */
const AUDITED = ["phone-light", "wide-dark"];
const GRAVE = ["serious", "critical"];

/** What leads to each screen, from the feed on. */
const SCREENS = {
  feed: async (person) => {
    await person.page.locator("article[tabindex='0']", { hasText: "The lake festival" }).waitFor();
    await person.watches();
  },
  comments: async (person) => {
    await person.button("Comments").click();
    await person.button("View 1 reply").click();
    await person.sees("That stays a secret.");
    await settled(person.page);
    const video = await person.video.locator("video").boundingBox();
    const panel = await person.page.locator(".panel").boundingBox();
    assert.ok(video.y + video.height <= panel.y + 1 || video.x + video.width <= panel.x, "the video is not covered");
  },
  profile: async (person) => {
    await person.button("Close").click();
    // The link moves while the video returns to its size, and a click beside it would pause the video.
    await person.page.locator(".panel").waitFor({ state: "detached" });
    await settled(person.page);
    await person.page.locator("article[tabindex='0'] .author").click();
    await person.page.locator(".grid img").first().waitFor();
  },
  people: async (person) => {
    await person.page.getByRole("link", { name: /follower/ }).click();
    await person.page.locator(".rows li").first().waitFor();
  },
  messages: async (person) => {
    await person.menu("Inbox").click();
    await person.page.locator(".inbox .rows a").first().waitFor();
  },
  conversation: async (person) => {
    await person.page.locator(".inbox .rows a").first().click();
    await person.page.locator(".bubble").first().waitFor();
  },
  upload: async (person) => {
    await person.open("#/upload");
    const clip = new URL("clips/lanterns.mp4", import.meta.url).pathname;
    await person.page.locator("input[type=file]").setInputFiles(clip);
    await person.page.getByLabel("Title").fill("Another wish");
    const post = await person.button("Post").boundingBox();
    const page = await person.page.getByRole("main").boundingBox();
    assert.ok(post.y + post.height <= page.y + page.height, "Post is in view");
    await person.page.locator(".preview video").evaluate((video) => {
      video.playbackRate = 0;
    });
  },
  settings: async (person) => {
    await person.open("#/settings");
    await person.page.locator(".menu [data-initial=E]").waitFor();
  },
};

export async function screensStory({ browser, home, out, sample: { emil, noa } }) {
  await noa.call("POST", `conversations/${emil.id}/messages`, { text: "Hi Emil! Where was that?" });
  await emil.call("POST", `conversations/${noa.id}/messages`, { text: "Just behind my house." });
  const faults = [];
  for (const [size, options] of Object.entries(SIZES)) {
    const person = await Person.arrive(browser, `${home.url}/#/latest`, options, loggedIn(emil));
    await person.watches();
    for (const [name, lead] of Object.entries(SCREENS)) {
      await lead(person);
      for (const colorScheme of ["light", "dark"]) {
        await person.inTheme(colorScheme);
        await settled(person.page);
        const picture = `${name}-${size}-${colorScheme}`;
        await person.page.screenshot({ path: `${out}/${picture}.jpg`, quality: 85 });
        if (!AUDITED.includes(`${size}-${colorScheme}`)) continue;
        for (const fault of await faultsOf(person.page)) faults.push(`${picture}: ${fault}`);
      }
    }
    faults.push(...person.faults);
    await person.context.close();
  }
  assert.deepEqual(faults, []);
}

/** Takes a picture of the current screen in both sizes, and audits it. For screens that only the story reaches. */
export async function lookAt(person, name, out) {
  const before = person.page.viewportSize();
  for (const variant of AUDITED) {
    const [size, colorScheme] = variant.split("-");
    await person.page.setViewportSize(SIZES[size].viewport);
    await person.inTheme(colorScheme);
    await settled(person.page);
    await person.page.screenshot({ path: `${out}/${name}-${variant}.jpg`, quality: 85 });
    for (const fault of await faultsOf(person.page)) person.faults.push(`${name}-${variant}: ${fault}`);
  }
  await person.page.setViewportSize(before);
}

/** Like `lookAt`, but only in the current size and theme, which takes less than half the time. */
export async function glanceAt(person, name, out) {
  await settled(person.page);
  await person.page.screenshot({ path: `${out}/${name}.jpg`, quality: 85 });
  for (const fault of await faultsOf(person.page)) person.faults.push(`${name}: ${fault}`);
}

/** Waits until all pictures are there and nothing moves but the video and its line. */
async function settled(page) {
  await page.waitForFunction(() => {
    const images = [...document.images].every(
      (image) => image.complete || image.getBoundingClientRect().top > innerHeight,
    );
    // Firefox does not advance the transitions inside closed details.
    const isShown = ({ effect: { target } }) => target.checkVisibility() && !target.matches(".timeline");
    const movements = document.getAnimations().filter(isShown);
    const isOver = (one) => one.playState === "finished" || one.effect.getTiming().iterations === Infinity;
    return images && movements.every(isOver);
  });
}

/** Content that is too wide makes a phone enlarge the whole page, which displaces dialogs and notices. */
async function faultsOf(page) {
  const width = await page.evaluate(() => Math.max(innerWidth, document.documentElement.scrollWidth));
  return [...(width > page.viewportSize().width ? [`the page is ${width} px wide`] : []), ...(await audit(page))];
}

/** Runs in the page. Returns what is too wide, the names without room, and the feed's controls that are misplaced. */
export function layoutFaults() {
  const isShown = (it) => it.clientHeight && !it.closest("[inert]") && it.checkVisibility({ opacityProperty: true });
  const all = (selector) => [...document.querySelectorAll(selector)].filter(isShown);
  const isCut = (it) => it.scrollWidth > it.clientWidth + 1;
  const overlap = (...pair) => {
    const [one, other] = pair.map((it) => it.getBoundingClientRect());
    return one.left < other.right && other.left < one.right && one.top < other.bottom && other.top < one.bottom;
  };
  const controls = all(".theatre :is(.sound, .toggle, .portrait, .action, .caption, .feeds a)");
  const faults = {
    "too wide": all("nav, dialog, .page, .scroll, .inbox, .sheet, .card, .button, .caption, .tiles li").filter(isCut),
    "no room": all(".author, .rows b, .menu b").filter((it) => isCut(it) && it.clientWidth < 100),
    "beside the video": all(".sound").filter((it) => !all(".overlay").some((video) => overlap(it, video))),
    covered: controls.filter((one) => controls.some((other) => one !== other && overlap(one, other))),
  };
  return Object.entries(faults).flatMap(([name, found]) => found.map((it) => `${name}: ${it.outerHTML.slice(0, 80)}`));
}

/** Runs in the page. A notice can appear during an audit, and lacks contrast while it fades in. */
function showNoticesAtOnce() {
  const sheet = new CSSStyleSheet();
  sheet.replaceSync(".notice span { animation: none !important }");
  document.adoptedStyleSheets.push(sheet);
}

/**
 * Runs in the page. Returns the violations that have one of these `impacts`. It skips the work whose results would be
 * discarded: other rules, the media that only those load, and selectors.
 */
async function runAxe(impacts) {
  const { axe } = globalThis;
  const skipped = axe._audit.rules.filter(({ impact }) => impact && !impacts.includes(impact));
  const rules = Object.fromEntries(skipped.map(({ id }) => [id, { enabled: false }]));
  const { violations } = await axe.run({ rules, reporter: "no-passes", preload: false, selectors: false });
  return violations.map((one) => `${one.help}: ${one.nodes.map((node) => node.html.slice(0, 160)).join("\n  ")}`);
}

/** Returns the grave faults that axe-core finds in a page. */
export async function audit(page) {
  if (!(await page.evaluate(() => "axe" in globalThis))) {
    await page.evaluate(await readFile(need.resolve("axe-core/axe.min.js"), "utf8"));
  }
  await page.evaluate(showNoticesAtOnce);
  return page.evaluate(runAxe, GRAVE);
}

/** The README's pictures: `app-wide.jpg`, and `app-phone.jpg` with four screens side by side. */
export async function composeReadmeImages({ browser, out }) {
  const image = async (name) => {
    const bytes = await readFile(`${out}/${name}.jpg`);
    return `<img src="data:image/jpeg;base64,${bytes.toString("base64")}">`;
  };
  const phones = ["for-you", "search-phone-light", "activity-phone-light", "shared-video"];
  const page = await browser.newPage({ viewport: { width: 1280, height: 690 } });
  await page.setContent(`
    <style>
      body { margin: 0; height: 100vh; background: #ececf1 }
      body { display: flex; justify-content: space-evenly; align-items: center }
      img { height: 640px; border-radius: 28px; box-shadow: 0 8px 30px #0003 }
    </style>
    ${(await Promise.all(phones.map(image))).join("")}
  `);
  await page.screenshot({ path: `${out}/app-phone.jpg`, quality: 80 });
  await page.setViewportSize(DESKTOP.viewport);
  const wide = await image("comments-wide-light");
  await page.setContent(`<style>body { margin: 0 } img { display: block }</style>${wide}`);
  await page.screenshot({ path: `${out}/app-wide.jpg`, quality: 80 });
  await page.close();
}
