#!/usr/bin/env bash
# Builds `yin` from an older commit, once, and prints its path. The build takes minutes, because it compiles the old
# versions of all libraries.
#
#   tests/scripts/old-yin.sh            from before feature levels: `make test-long` upgrades nodes of that build
#   tests/scripts/old-yin.sh COMMIT     from this commit, as `make release` does: `make bench-before` measures it
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

if [ $# -eq 0 ]; then
    # The last commit before feature levels.
    commit=8e9094e
    yin=$YIN_CACHE/old/yin-$commit
    profile=debug
else
    commit=$1
    yin=$YIN_CACHE/old/release-$commit
    profile=release
fi

# build: compiles the commit in the present folder.
build() {
    if [ "$profile" = release ]; then
        # In a shell of its own, since another RocksDB may belong to that commit.
        env -u CARGO_TARGET_DIR -u ROCKSDB_LIB_DIR -u ROCKSDB_STATIC YIN_ROCKSDB=static bash -euc '
            deploy/rocksdb.sh static
            source deploy/env.sh
            cargo build --release --locked --features node/jemalloc -p node --bin yin --target-dir target'
    else
        cargo build --locked -p node --bin yin --target-dir target
    fi
}

if [ ! -x "$yin" ]; then
    mkdir -p "$YIN_CACHE/old"
    building=$(mktemp -d "$YIN_CACHE/old/building-XXXXXX")
    trap 'rm -rf "$building"' EXIT
    "$YIN_ROOT/tests/scripts/old-tree.sh" "$commit" "$building"
    # A separate target directory, so that the present binary is not replaced.
    (cd "$building" && build) >&2
    mv "$building/target/$profile/yin" "$yin"
fi
echo "$yin"
