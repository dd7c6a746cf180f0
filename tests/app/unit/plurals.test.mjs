// Translations as Weblate writes them: without the forms of fractions, and with empty strings for what is missing.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { faultOf } from "../translations.mjs";
import { elapse, load } from "./browser.mjs";

const app = await load("lib/plurals", "lib/texts");
await app.textsLoaded;

const VIEWS = { one: "{short} просмотр", few: "{short} просмотра", many: "{short} просмотров" };
const ENGLISH = { one: "{short} view", other: "{short} views" };

/** Switches to a language whose file has `texts`. */
async function speak(tag, texts) {
  globalThis.firstTexts = { [tag]: Promise.resolve(texts) };
  app.chosenLanguage.value = tag;
  await elapse(0);
  assert.equal(app.language(), tag);
}

const views = (count) =>
  app
    .unitOf("views", count)
    .replace(/[\u2068\u2069]/g, "")
    .replace(/\s/g, " ");

test("a shortened count takes the form of the number that is shown", async () => {
  await speak("ru", { views: VIEWS });
  assert.deepEqual([21, 22, 25, 1_021, 21_022].map(views), [
    "21 просмотр",
    "22 просмотра",
    "25 просмотров",
    "1 тыс. просмотров",
    "21 тыс. просмотров",
  ]);
  for (const [count, language, shown] of [
    [0, "en", 0],
    [1_251, "en", 1_300],
    [999_999, "en", 1_000_000],
    [1_021, "zh-CN", 1_021],
    [12_345, "zh-CN", 12_000],
    [1_021, "ar-EG", 1_000],
  ]) {
    assert.equal(app.shownCount(count, language), shown, `${count} in ${language}`);
  }
});

test("what is empty appears in English, and an empty form as another one", async () => {
  await speak("pl", {
    logIn: "",
    follow: { description: "A button", other: "Obserwuj" },
    views: { one: "{short} wyświetlenie", few: "", many: "" },
    days: { one: "{count} dzień", few: "", many: "{count} dni" },
  });
  assert.deepEqual(
    [app.t("logIn"), app.t("follow"), views(1), views(22)],
    ["Log in", "Obserwuj", "1 view", "22 views"],
  );
  assert.deepEqual(
    [1, 2, 5, 1.5].map((count) => app.t("days", { count })),
    ["1 dzień", "2 dni", "5 dni", "1.5 dni"],
  );
  assert.equal(app.formOf(ENGLISH, "ru", 21), ENGLISH.other);
});

test("a translation needs its placeholders, and the forms of whole numbers", () => {
  for (const text of [VIEWS, { ...VIEWS, other: "{short} просмотра" }, { one: "", few: "", many: "" }, ""])
    assert.equal(faultOf(text, ENGLISH, "ru"), undefined);
  assert.equal(faultOf({ one: "{short} vue", other: "{short} vues" }, ENGLISH, "fr"), undefined);
  assert.match(faultOf(ENGLISH, ENGLISH, "ru"), /needs the forms many, one, few/);
  assert.match(faultOf({ ...VIEWS, two: "{short}" }, ENGLISH, "ru"), /has the form two/);
  assert.match(faultOf("{count} просмотров", ENGLISH, "ru"), /needs the placeholders "{short}"/);
});
