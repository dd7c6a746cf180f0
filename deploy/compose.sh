#!/usr/bin/env bash
# Starts the containers of deploy/compose.yaml, and upgrades them: the same command does both. Arguments go to
# `docker compose`, for example --profile grafana.
#
# If the nodes run already, it replaces one after the other, and waits until each is ready. `docker compose up` would
# stop all at once.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")"

# The keys of the S3 server are made once.
if [ ! -e .env ] && [ -z "${YIN_S3_SECRET_KEY:-}" ]; then
    (
        umask 077
        secret=$(od -An -v -N 24 -tx1 /dev/urandom | tr -d ' \n')
        printf 'YIN_S3_ACCESS_KEY=yin\nYIN_S3_SECRET_KEY=%s\n' "$secret" >.env
    )
    echo "compose: generated the S3 server's keys in deploy/.env" >&2
fi

compose=(docker compose --file compose.yaml "$@")
"${compose[@]}" build
running=$("${compose[@]}" ps --services --status running)
if [ "$(grep -c '^node' <<<"$running")" -ge 2 ]; then
    "${compose[@]}" run --rm --no-deps init
    # A stopped node comes first. Otherwise only one would run while another is replaced, and writes would stop.
    for node in $(printf 'node%s\n' 1 2 3 | grep -vxF "$running" || true) $(grep '^node' <<<"$running"); do
        echo "compose: $node" >&2
        "${compose[@]}" up --detach --no-deps --wait --wait-timeout 3600 "$node"
    done
fi
# Only what does not run yet, or has changed.
"${compose[@]}" up --detach
for node in node1 node2 node3; do
    "${compose[@]}" up --detach --no-deps --no-recreate --wait --wait-timeout 3600 "$node"
done
echo "compose: ready: http://localhost:8080" >&2
