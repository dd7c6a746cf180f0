#!/usr/bin/env bash
# From an empty directory to a video that a second user watches over HTTPS, with Pebble as the CA. Prints the time
# from the command to the served page. Needs Chromium, Node.js, ffmpeg, OpenSSL and Go.
#
#   tests/scripts/first-site.sh PATH_OF_YIN [DIRECTORY_FOR_SCREENSHOTS]
set -euo pipefail

scripts=$(dirname "${BASH_SOURCE[0]}")
yin=$(realpath "${1:?specify the path of the yin binary}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

YIN_APP_TOOLS=$("$scripts/app-tools.sh")
export YIN_APP_TOOLS
pebble=$("$scripts/pebble.sh")
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 1 -subj /CN=pebble \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE \
    -keyout "$work/pebble.key" -out "$work/pebble.pem" 2>"$work/openssl.log"
node "$scripts/../app/first-site.mjs" "$("$scripts/chromium.sh")" "${2:-$work}" "$yin" "$pebble" "$work"
