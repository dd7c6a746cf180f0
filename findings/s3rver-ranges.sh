#!/usr/bin/env bash
# s3rver 3.7.1 answers two valid ranges with other bytes, and still with status 206.
#
# For an object with the ten bytes 0123456789:
#   Range: bytes=0-0    Content-Range: bytes 0-9/10    0123456789    (right: 0)
#   Range: bytes=-3     Content-Range: bytes 0-3/10    0123          (right: 789)
#   Range: bytes=1-1    Content-Range: bytes 1-1/10    1             (right)
# Why it matters: clients ask for the first byte to learn a size, and for the last ones to find the index of a video.
#
# Seen on 2026-12-25. Needs npm, Node.js and curl. Fails if the behaviour changes.
set -euo pipefail

work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server"; rm -rf "$work"' EXIT
cd "$work"
npm install --prefix . --no-audit --no-fund --ignore-scripts --silent s3rver@3.7.1
mkdir data
node node_modules/.bin/s3rver --silent --address 127.0.0.1 --port 0 --directory data --configure-bucket films >log &
server=$!
for _ in $(seq 300); do
    address=$(sed -n 's/^S3rver listening on //p' log)
    [ -z "$address" ] || break
    sleep 0.1
done
ask() { curl --silent --show-error --fail --noproxy '*' "$@" "http://$address/films/digits"; }
ask --request PUT --header 'Content-Type: text/plain' --data 0123456789

seen=$(for range in 0-0 -3 1-1; do
    echo "$range: $(ask --range "$range" --write-out ' %{http_code} %header{content-range}')"
done)
echo "$seen"
[ "$seen" = "0-0: 0123456789 206 bytes 0-9/10
-3: 0123 206 bytes 0-3/10
1-1: 1 206 bytes 1-1/10" ]
