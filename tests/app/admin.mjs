// A new admin sets up a site with nothing but a phone. The site's disk is low on space.
// Started by tests/tests/blackbox/operations/admin_area.rs.
//
//   node admin.mjs BROWSER OUT LINK
//
// LINK is the one that `yin up` prints for the first admin.
import { strict as assert } from "node:assert";

import { DESKTOP, PASSWORD, PHONE, Person, addAuthenticator, openBrowser, traceFailures } from "./people.mjs";
import { reachStory } from "./reach.mjs";
import { call, logIn, register } from "./sample.mjs";
import { lookAt } from "./screens.mjs";

const ICON = new URL("../../api/web/icons/icon-180.png", import.meta.url).pathname;
/** Markup, and a placeholder of the page's template. */
const NAME = "Harbour <Clips> & {tags}";
const RULES = "Be kind.\nNo C:\\new folders.";
const [program, out, link] = process.argv.slice(2);
const { origin } = new URL(link);

traceFailures(out);
const browser = await openBrowser(program);
// Passkeys need a host name.
const ada = await Person.arrive(browser, link.replace("127.0.0.1", "localhost"), PHONE);
await addAuthenticator(ada);
const row = (name) => ada.page.getByRole("button", { name: new RegExp(`^${name}`) });
const save = async () => {
  await ada.press("Save");
  await ada.page.getByRole("dialog").waitFor({ state: "detached" });
};

console.log("signs up, is asked who can watch until she has answered, and sees the warning");
await ada.field("Invitation code").waitFor();
await ada.submit({ "User name": "ada", Password: PASSWORD });
await ada.seesNotice("Welcome!");
const question = ada.page.getByRole("heading", { name: "Who can watch?" });
await question.waitFor();
await ada.page.goto(new URL("/#/upload", ada.page.url()).href);
await ada.page.reload();
await question.waitFor();
assert.equal(await ada.page.getByRole("radio", { checked: true }).count(), 0);
await lookAt(ada, "who-can-watch", out);
await ada.open("#/admin");
await ada.page.getByRole("radio", { name: /^Anybody/ }).check();
await ada.routeOnce("**/v1/admin/settings/site.access", (route) => route.fetch().then(() => route.abort()));
await ada.button("Continue").click();
await ada.link("Choose who can watch Done").waitFor();
await ada.reads("Storage is running low");
await ada.reads("enlarge the disk");
await ada.reads("The site is offline whenever this node is");
await ada.link("Name your site").waitFor();
await lookAt(ada, "overview", out);

console.log("names the site, and gives it rules, a colour and an icon");
await ada.link("Name your site").click();
await ada.field("Site name").fill("x".repeat(101));
await ada.press("Save");
await ada.reads("shorten it to 100");
await ada.field("Site name").fill(NAME);
await save();
await ada.page.waitForFunction((name) => document.title.endsWith(name), NAME);
await row("Rules").click();
await ada.field("Rules").fill(RULES);
await lookAt(ada, "editor", out);
await save();
// White text on it would fail the audit.
await row("Colour").click();
await ada.field("Colour").fill("#22ddcc");
await save();
await ada.page.locator("input[type=file]").setInputFiles(ICON);
await ada.page.waitForFunction(() => document.querySelector(".icon-editor img")?.naturalWidth === 96);
await lookAt(ada, "settings", out);

console.log("requires a second factor of staff, and adds a passkey");
await ada.page.getByRole("switch", { name: "Two-step login for staff" }).click();
await ada.reads("staff need a passkey");
await ada.open("#/moderation");
await ada.link("Add a second factor").click();
await ada.button("Add: Passkey").click();
await ada.submit({ Password: PASSWORD });
await ada.button("Create passkey").click();
await ada.press("I’ve saved them");
await ada.sees("Passkey for localhost");

console.log("opens registration, undoes that, and closes it");
const setRegistration = async (label) => {
  await ada.open("#/admin/settings");
  await row("Registration").click();
  await ada.field("Registration").selectOption({ label });
  await save();
};
await setRegistration("Open to everyone");
await register(origin, "bert");
await ada.open("#/admin/history");
await ada.page.locator(".change", { hasText: "Open to everyone" }).getByRole("button", { name: "Undo" }).click();
await ada.page.locator(".change", { hasText: "Open to everyone" }).nth(1).waitFor();
await lookAt(ada, "history", out);
assert.equal((await call(origin, undefined, "GET", "site")).registration, "invite");
await setRegistration("Closed");
await assert.rejects(register(origin, "carl"), /registration_closed/);

console.log("helps a user who has lost his password");
await ada.open("#/moderation/people");
await ada.link("@ada").waitFor();
await lookAt(ada, "users", out);
await ada.page.getByRole("searchbox").fill("ER");
await ada.link("@ada").waitFor({ state: "detached" });
await ada.link("@bert").click();
await ada.button("Password reset link").click();
await ada.press("Create link");
const reset = await ada.page.locator(".codes code").textContent();
await lookAt(ada, "reset-link", out);
await ada.press("Done");
await ada.open("#/moderation/log");
await ada.sees("Password reset link created");
await ada.sees("Site name");
await lookAt(ada, "log", out);
const code = new URLSearchParams(reset.split("?")[1]).get("code");
await call(origin, undefined, "POST", "password-resets", { name: "bert", code, new_password: "another horse" });

console.log("visitors see the site's own identity");
const guest = await Person.arrive(browser, `${origin}/terms`, DESKTOP);
await guest.page.getByRole("heading", { name: NAME }).waitFor();
assert.equal(await guest.page.locator(".prose").textContent(), RULES);
await lookAt(guest, "terms", out);
const devtools = await guest.context.newCDPSession(guest.page);
const { data, errors } = await devtools.send("Page.getAppManifest");
assert.deepEqual([JSON.parse(data).name, JSON.parse(data).icons[0].sizes, errors], [NAME, "180x180", []]);
const reader = await Person.arrive(browser, `${origin}/terms`, { ...PHONE, javaScriptEnabled: false });
assert.equal(await reader.page.title(), `Rules · ${NAME}`);
assert.equal(await reader.page.locator("article p").first().textContent(), RULES);

console.log("a video is embedded in another site");
await reachStory({ browser, origin, out, author: await logIn(origin, "bert", "another horse") });

ada.hasNoErrors(400, 403);
guest.hasNoErrors();
await browser.close();
