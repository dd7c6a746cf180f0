#!/usr/bin/env bash
# Type-checks the web app against the OpenAPI document, and checks its translations. Compiles no Rust.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
modules=$(tests/scripts/app-tools.sh)/node_modules
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

node tests/app/modules.mjs
node --test tests/app/policy.test.mjs
"$modules/.bin/openapi-typescript" docs/reference/openapi.json >"$work/openapi.d.ts"
cat >"$work/tsconfig.json" <<END
{
  "extends": "$PWD/api/tsconfig.json",
  "compilerOptions": { "paths": {
    "openapi": ["./openapi.d.ts"],
    "preact": ["$modules/preact/src/index.d.ts"],
    "preact/hooks": ["$modules/preact/hooks/src/index.d.ts"],
    "htm": ["$modules/htm/dist/htm.d.ts"]
  } }
}
END
"$modules/.bin/tsc" --project "$work"
"$modules/.bin/tsc" --allowJs --checkJs --noEmit --skipLibCheck --lib es2023,webworker api/web/worker.js
