#!/usr/bin/env bash
# Checks the web app: format, lints, unit tests, translations, and types against the OpenAPI document. Compiles no Rust.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
YIN_APP_TOOLS=$(tests/scripts/app-tools.sh)
export YIN_APP_TOOLS
modules=$YIN_APP_TOOLS/node_modules
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

tests/scripts/sources.sh web | grep -E '^(api/web|tests/app)/' | xargs "$modules/.bin/biome" check --error-on-warnings
node tests/app/modules.mjs
node --test tests/app/unit/*.test.mjs
"$modules/.bin/openapi-typescript" docs/reference/openapi.json --default-non-nullable=false >"$work/openapi.d.ts"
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
"$modules/.bin/tsc" --allowJs --checkJs --noEmit --skipLibCheck --target es2023 --lib es2023,webworker \
  --moduleDetection force api/web/*worker.js
