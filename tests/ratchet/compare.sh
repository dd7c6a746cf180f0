#!/usr/bin/env bash
# Compares what a feed and a like cost in this tree and at an older commit. It counts the instructions and the
# allocations of the thread that responds to a request. If there are over 3 % more here, it exits with 1.
#
#   tests/ratchet/compare.sh [COMMIT]    default: release 0.13.0
#
# Each tree runs its own program `reads`, so both must have the same requests and sample data.
set -euo pipefail
shopt -s inherit_errexit

YIN_ROCKSDB=static
export YIN_ROCKSDB
source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

commit=${1:-8a2fd8d9}
more_max=3
here=$YIN_ROOT
old=$YIN_CACHE/compare/$commit
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

if ! command -v valgrind >/dev/null; then
    echo "compare: valgrind is missing: apt-get install valgrind" >&2
    exit 2
fi

# Builds `reads` in a tree and moves it away, since the next build has the same target directory.
build() {
    (
        # shellcheck source=/dev/null
        source "$1/deploy/env.sh"
        cd "$1"
        deploy/rocksdb.sh static
        # valgrind needs this feature of rustix.
        cargo build --release --locked -p ratchet -p raft --features rustix/use-libc-auxv --bin reads
    ) >&2
    mv "$CARGO_TARGET_DIR/release/reads" "$2"
}

# Prints how many instructions and allocations this many requests took, with the start of the program.
count() {
    local program=$1 kind=$2 requests=$3
    if ! valgrind --tool=callgrind --toggle-collect=ratchet::Served::handle --separate-threads=yes \
        --compress-strings=no --callgrind-out-file="$scratch/profile" \
        "$program" --kind "$kind" --requests "$requests" --users 20 --videos 60 --edges 8 \
        >"$scratch/log" 2>&1; then
        cat "$scratch/log" >&2
        exit 2
    fi
    awk '
        /^summary: / { instructions = $2 }
        /^cfn=/ { callee = substr($0, 5) }
        /^calls=/ && callee ~ /^(malloc|calloc|realloc|memalign|aligned_alloc|posix_memalign)$/ {
            allocations += substr($1, 7)
        }
        END { print instructions + 0, allocations + 0 }
    ' "$scratch/profile-01"
}

# Prints the cost of one request. The difference of two runs leaves out the start.
cost() {
    local few many
    few=$(count "$1" "$2" 200)
    many=$(count "$1" "$2" 600)
    echo "$few $many" | awk '{ printf "%.0f %.1f\n", ($3 - $1) / 400, ($4 - $2) / 400 }'
}

"$here/tests/scripts/old-tree.sh" "$commit" "$old"
# The files have the time of their commit, so cargo would take what it has built of another tree.
find "$old" -name '*.rs' -exec touch {} +
build "$old" "$scratch/before"
# The same the other way round. A copy, so that the next usual build has nothing to compile again.
mkdir "$scratch/tree"
git -C "$here" ls-files -z --cached --others --exclude-standard |
    tar --create --null --directory "$here" --files-from=- --ignore-failed-read |
    tar --extract --touch --directory "$scratch/tree"
build "$scratch/tree" "$scratch/now"

for kind in feed feed_with_viewer v1_latest v1_for_you like v1_like; do
    before=$(cost "$scratch/before" "$kind")
    now=$(cost "$scratch/now" "$kind")
    echo "$kind $before $now"
done | awk -v max="$more_max" '
    function compare(what, before, now) {
        more = before > 0 ? 100 * (now / before - 1) : 100
        printf "%-18s %-13s %10s %10s %+8.1f %%\n", $1, what, before, now, more
        if (more > max) exceeded = 1
    }
    BEGIN { printf "%-18s %-13s %10s %10s %10s\n", "a request", "of its thread", "before", "now", "more" }
    { compare("instructions", $2, $4); compare("allocations", $3, $5) }
    END {
        if (exceeded) print "over " max " % more"
        exit exceeded
    }
'
