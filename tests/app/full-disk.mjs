// An admin frees a full disk with nothing but the browser. Started by tests/tests/blackbox/durability/one_disk.rs.
//
//   node full-disk.mjs BROWSER OUT URL OWN_VIDEO OTHER_VIDEO
import { PASSWORD, PHONE, Person, openBrowser, traceFailures } from "./people.mjs";
import { lookAt } from "./screens.mjs";

const CLIP = new URL("../fixtures/clip1.mp4", import.meta.url).pathname;
const [program, out, url, own, other] = process.argv.slice(2);

traceFailures(out);
const browser = await openBrowser(program);
const ada = await Person.arrive(browser, `${url}/#/upload`, PHONE);
await ada.button("Log in").click();
await ada.submit({ "User name": "ada", Password: PASSWORD });
await ada.page.locator("input[type=file]").setInputFiles(CLIP);
await ada.page.getByLabel("Title").fill("Room again");
await ada.reads("This site is out of storage space");
await lookAt(ada, "upload", out);
await ada.open("#/moderation/manage");
await ada.reads("Storage is full");
await lookAt(ada, "console", out);

await ada.open(`#/video/${own}`);
await ada.choose("Delete video");
await ada.press("Delete");
await ada.link("Post your first video").waitFor();
await ada.open(`#/video/${other}`);
await ada.choose("Moderate");
await ada.press("Take down");
await ada.page.getByRole("dialog").waitFor({ state: "detached" });
await ada.open("#/moderation/log");
await ada.button("Delete video").waitFor();
await lookAt(ada, "log", out);
await ada.button("Delete video").click();
await ada.press("Delete");
await ada.page.getByRole("dialog").waitFor({ state: "detached" });

await ada.open("#/moderation/manage");
await ada.reads("Storage is running low");
await ada.open("#/upload");
await ada.button("Post").click();
await ada.sees("Your video is published.");
ada.hasNoErrors(404);
await browser.close();
