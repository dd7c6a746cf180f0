// The npm packages of the tests, which are not installed in the repository.
import { createRequire } from "node:module";

/** Loads a package from the cache: see tests/scripts/app-tools.sh. */
export const need = createRequire(`${process.env.YIN_APP_TOOLS}/`);
