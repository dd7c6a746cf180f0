#!/usr/bin/env bash
# Prints the path of the browser for the tests: YIN_CHROMIUM, or the first Chromium or Chrome that can show a page.
# Fails if there is none.
set -euo pipefail

if [ -n "${YIN_CHROMIUM:-}" ]; then
    command -v "$YIN_CHROMIUM" && exit
    echo "chromium: YIN_CHROMIUM=$YIN_CHROMIUM is not a program: correct or unset it" >&2
    exit 1
fi

# Ubuntu's package is a snap, which does not start in a container, and cannot read the tests' temporary files.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
echo '<script>document.write("started ", 6 * 7)</script>' >"$work/page.html"
for name in chromium google-chrome chromium-browser; do
    program=$(command -v "$name") || continue
    if page=$(timeout 120 "$program" --headless --no-sandbox --disable-gpu --disable-dev-shm-usage --no-first-run \
        --disable-background-networking --disable-component-update --disable-sync --user-data-dir="$work/$name" \
        --dump-dom "file://$work/page.html" 2>"$work/log") && [[ $page == *"started 42"* ]]; then
        echo "$program"
        exit
    fi
    echo "chromium: $program cannot show a page: $(tail -n 3 "$work/log")" >&2
done
echo "chromium: no usable browser: install Chromium or Chrome, or set YIN_CHROMIUM to its path" >&2
exit 1
