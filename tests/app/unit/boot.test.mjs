// boot.js imports the modules of the first screen all at once, so each runs as soon as its own imports have arrived.
import { setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";
import { register } from "node:module";
import { test } from "node:test";

import { loadAgain } from "./browser.mjs";
import "./media.mjs";

/** Gives a module's query to its relative imports, so that `loadAgain` makes new instances of those too. */
function resolve(name, context, next) {
  return next(name.startsWith(".") ? name + new URL(context.parentURL).search : name, context);
}

register(`data:text/javascript,${encodeURIComponent(`export ${resolve}`)}`);
setMaxListeners(0, document);
globalThis.MutationObserver = class {
  observe() {}
  disconnect() {}
};

test("each module of the first screen can run before all that it does not import", async () => {
  const boot = readFileSync(new URL("../../../api/web/boot.js", import.meta.url), "utf8");
  for (const name of new Set(boot.match(/\w+\/\w+(?=\.js\b)/g))) await loadAgain(name);
});
