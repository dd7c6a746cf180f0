#!/usr/bin/env bash
# Builds `yin` from an older commit, once, and prints its path. The build takes minutes, because it compiles the old
# versions of all libraries.
#
#   tests/scripts/old-yin.sh [COMMIT]    builds like `make release`; by default the previous release, 0.13.0
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

commit=${1:-8a2fd8d9}
yin=$YIN_CACHE/old/release-$commit

# build: compiles the commit in the current directory, in a separate shell because it may use another RocksDB.
build() {
    env -u CARGO_TARGET_DIR -u ROCKSDB_LIB_DIR -u ROCKSDB_STATIC YIN_ROCKSDB=static bash -euc '
        deploy/rocksdb.sh static
        source deploy/env.sh
        cargo build --release --locked --features node/jemalloc -p node --bin yin --target-dir target'
}

if [ ! -x "$yin" ]; then
    mkdir -p "$YIN_CACHE/old"
    building=$(mktemp -d "$YIN_CACHE/old/building-XXXXXX")
    trap 'rm -rf "$building"' EXIT
    "$YIN_ROOT/tests/scripts/old-tree.sh" "$commit" "$building"
    # A separate target directory, so that the present binary is not replaced.
    (cd "$building" && build) >&2
    mv "$building/target/release/yin" "$yin"
fi
echo "$yin"
