#!/usr/bin/env bash
# Tries common bucket misconfigurations against a third-party S3 server (versitygw). Each must produce one line that
# reports what to change. Also checks that the permissions in docs/guides/buckets.md are sufficient. Go compiles the
# pinned server into $YIN_CACHE/tools; without Go, this test is skipped.
#
#   tests/scripts/foreign-s3.sh [PATH_OF_YIN]
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
cd "$YIN_ROOT"

yin=${1:-$CARGO_TARGET_DIR/debug/yin}

if ! command -v go >/dev/null; then
    echo "SKIPPED foreign-s3: needs Go to compile the server"
    exit 0
fi
tools=$(tests/stores/install.sh versitygw)

work=$(mktemp -d)
server=
node=
# stop PID: ends one of our processes and waits for it.
stop() {
    if [ -n "$1" ] && kill "$1" 2>/dev/null; then wait "$1" || true; fi
}
trap 'stop "$node"; stop "$server"; rm -rf "$work"' EXIT

# within_30_s WHAT COMMAND...: repeats the command until it succeeds, for 30 s at most.
within_30_s() {
    local what=$1 end=$((SECONDS + 30))
    shift
    until "$@" >/dev/null 2>&1; do
        if [ "$SECONDS" -ge "$end" ]; then
            echo "foreign-s3: timed out after 30 s waiting for $what" >&2
            cat "$work"/*.log >&2
            exit 1
        fi
        sleep 0.1
    done
}

s3_port=$("$YIN_ROOT/tests/scripts/free-port.py")
endpoint=http://127.0.0.1:$s3_port
export ADMIN_ACCESS_KEY=root ADMIN_SECRET_KEY=root-secret ADMIN_ENDPOINT_URL=$endpoint
mkdir "$work/buckets" "$work/users"
"$tools/versitygw" --quiet --port "127.0.0.1:$s3_port" --iam-dir "$work/users" \
    --access root --secret root-secret --region us-east-1 \
    posix "$work/buckets" >"$work/server.log" 2>&1 &
server=$!
within_30_s "the server" "$tools/versitygw" admin list-users
"$tools/versitygw" admin create-user --access node --secret node-secret --role user
"$tools/versitygw" admin create-bucket --owner root --bucket yin

# allow POLICY: sets the permissions of the node's key. The policy in docs/guides/buckets.md is for a key. This one is for the
# bucket, so it has to name the key.
allow() {
    curl --silent --show-error --fail-with-body --aws-sigv4 aws:amz:us-east-1:s3 \
        --user root:root-secret --header "x-amz-content-sha256: UNSIGNED-PAYLOAD" \
        --request PUT --data-binary "${1//'"Effect":'/'"Principal": "node", "Effect":'}" \
        "$endpoint/yin?policy="
}
policy=$(awk '/^```$/ { inside = 0 } inside; /^```json/ { inside = 1 }' docs/guides/buckets.md)
allow "$policy"

# The correct settings. Each mistake changes one of them for one command.
export YIN_S3_ENDPOINT=$endpoint YIN_S3_BUCKET=yin YIN_S3_REGION=us-east-1 YIN_S3_PATH_STYLE=true
export YIN_S3_ACCESS_KEY=node YIN_S3_SECRET_KEY=node-secret YIN_LOG=warn
export YIN_DATA=$work/node YIN_CLUSTER_LISTEN=127.0.0.1:0 YIN_HTTP_LISTEN=127.0.0.1:0
"$yin" init >"$work/token" 2>&1
cp -a "$YIN_DATA" "$work/untouched"

failed=0
# judge WHAT WORD TEXT: the text has to be one line with the word.
judge() {
    if [ "$(grep -c . <<<"$3")" -eq 1 ] && [[ $3 == *"$2"* ]]; then
        printf 'foreign-s3: %s\n    %s\n' "$1" "$3"
    else
        printf 'foreign-s3: FAILED: %s: expected one line with "%s":\n%s\n' "$1" "$2" "$3" >&2
        failed=$((failed + 1))
    fi
}

# ends WHAT WORD: a first start ends with this line.
ends() {
    local output
    rm -rf "$YIN_DATA"
    cp -a "$work/untouched" "$YIN_DATA"
    if output=$(timeout 10 "$yin" serve 2>&1); then output="unexpected success: $output"; fi
    judge "$1" "$2" "$output"
}

YIN_S3_PATH_STYLE=false ends "path_style forgotten, with an address" "s3.path_style = true"
YIN_S3_PATH_STYLE=false YIN_S3_ENDPOINT=http://localhost:$s3_port \
    ends "path_style forgotten, with a name" "s3.path_style = true"
YIN_S3_BUCKET=yni ends "wrong bucket" "change s3.bucket"
YIN_S3_ACCESS_KEY=edon ends "wrong access key" "change YIN_S3_ACCESS_KEY"
YIN_S3_SECRET_KEY=wrong ends "wrong secret key" "change YIN_S3_SECRET_KEY"
YIN_S3_REGION=eu-west-9 ends "wrong region" 's3.region = \"us-east-1\"'
YIN_S3_ENDPOINT=https://127.0.0.1:$s3_port ends "https, and the server has none" "s3.endpoint"
for right in ListBucket GetObject PutObject DeleteObject AbortMultipartUpload; do
    # Replace the missing permission by one that a node does not need.
    other=$([ $right = ListBucket ] && echo GetBucketAcl || echo GetObjectTagging)
    allow "${policy/s3:$right/s3:$other}"
    ends "no permission for $right" "allow them s3:$right,"
done
allow "$policy"

# named WORD: `yin status` reports a problem with the bucket, with this word.
named() {
    # The exit code says only that there is a warning.
    { "$yin" status --output json || true; } | grep '"bucket_problem"' | grep -F "$1"
}
# goes_on WHAT WORD: the start continues, and `yin status` has the line.
goes_on() {
    "$yin" serve >"$work/node.log" 2>&1 &
    node=$!
    within_30_s "$1: yin status to name \"$2\"" named "$2"
    judge "$1" "$2" "$("$yin" status | grep -E '^warning: .*(bucket|S3 server)')"
    stop "$node"
    node=
}
YIN_S3_ENDPOINT=http://127.0.0.1:$("$YIN_ROOT/tests/scripts/free-port.py") goes_on "wrong port, first start" "change s3.endpoint"
YIN_S3_BUCKET=yni goes_on "wrong bucket, later start" "change s3.bucket"
YIN_S3_PATH_STYLE=false goes_on "path_style forgotten, later start" "s3.path_style = true"

YIN_LOG=info "$yin" serve >"$work/node.log" 2>&1 &
node=$!
within_30_s "the bucket to be usable with the permissions in docs/guides/buckets.md" \
    grep -F "the bucket is usable" "$work/node.log"
left=$(find "$work/buckets/yin" -name 'yin-check*')
if [ -n "$left" ]; then
    printf 'foreign-s3: FAILED: left in the bucket:\n%s\n' "$left" >&2
    failed=$((failed + 1))
fi
if [ "$failed" -gt 0 ]; then
    echo "foreign-s3: $failed FAILED" >&2
    exit 1
fi
echo "foreign-s3: passed"
