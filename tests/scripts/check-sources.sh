#!/usr/bin/env bash
# Lints the shell scripts, Python, JavaScript and CSS that sources.sh lists, and checks the types of those outside
# tests. Each check must first reject a new file with a fault.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

python_tools=$("$YIN_ROOT/tests/scripts/python-tools.sh")
modules=$("$YIN_ROOT/tests/scripts/app-tools.sh")/node_modules
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# select_files ARGUMENT...: sets `files` to what sources.sh prints, without the web app, which check-web.sh checks.
select_files() {
    "$YIN_ROOT/tests/scripts/sources.sh" "$@" >"$work/files"
    mapfile -t files < <(grep -vE '^api/web/.*\.(js|d\.ts)$' "$work/files")
}

lint_shell() {
    select_files shell
    shellcheck -x -P SCRIPTDIR "${files[@]}"
}

lint_python() {
    select_files python
    [ ${#files[@]} -eq 0 ] || "$python_tools/ruff" check --no-cache --config .ci/ruff.toml "${files[@]}"
}

# One run for each file, because scripts in different folders may have the same module name.
type_python() {
    local file
    select_files python --typed
    for file in "${files[@]}"; do
        "$python_tools/mypy" --config-file .ci/mypy.ini --cache-dir "$work/mypy" "$file"
    done
}

lint_web() {
    select_files web
    "$modules/.bin/biome" check --error-on-warnings "${files[@]}"
}

type_web() {
    select_files web --typed
    [ ${#files[@]} -eq 0 ] || YIN_APP_TOOLS=${modules%/*} node "$YIN_ROOT/tests/scripts/check-types.mjs" "${files[@]}"
}

# must_reject CHECK FILE TEXT WORD: in a repository with only this new file, the check fails and prints the word.
must_reject() {
    local sample=$work/sample
    local status
    rm -rf "$sample"
    mkdir -p "$sample/.ci" "$sample/$(dirname "$2")"
    git init --quiet "$sample"
    cp "$YIN_ROOT"/.ci/{ruff.toml,mypy.ini} "$sample/.ci"
    cp "$YIN_ROOT/biome.json" "$sample"
    : >"$sample/.ci/unchecked.txt"
    printf '%b\n' "$3" >"$sample/$2"
    # As a condition, the subshell would ignore `set -e`.
    set +e
    (
        set -e
        cd "$sample"
        "$1"
    ) >"$work/output" 2>&1
    status=$?
    set -e
    if [ "$status" -eq 0 ] || ! grep -qF "$4" "$work/output"; then
        echo "check: $1 did not report $4 in $2, so its result cannot be trusted:" >&2
        cat "$work/output" >&2
        exit 1
    fi
}

# shellcheck disable=SC2016  # the sample must contain the text as it is
must_reject lint_shell new/script '#!/bin/bash\nrm -rf $1/*' SC2086
must_reject lint_python new/tests/script.py 'import os' F401
must_reject type_python new/script.py 'count: int = "one"' '[assignment]'
must_reject type_python new/script.py 'def double(number):\n    return 2 * number' '[no-untyped-def]'
must_reject lint_web new/tests/script.mjs 'debugger;' noDebugger
must_reject lint_web new/style.css 'a {\n  colour: red;\n}' noUnknownProperty
must_reject type_web new/script.mjs 'export const count = "one".toFixed();' TS2551
must_reject type_web new/script.js 'export const double = (number) => 2 * number;' TS7006

cd "$YIN_ROOT"
for check in lint_shell lint_python type_python lint_web type_web; do
    "$check"
    echo "check: $check passed for ${#files[@]} files"
done
