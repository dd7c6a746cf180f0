#!/usr/bin/env bash
# Extracts an older commit into a directory, so that it can be built and compared with the current one.
#
#   tests/scripts/old-tree.sh COMMIT FOLDER
set -euo pipefail

root=$(dirname "${BASH_SOURCE[0]}")/../..
if ! git -C "$root" cat-file -e "$1^{commit}" 2>/dev/null; then
    echo "old-tree: this clone does not contain commit $1; run git fetch --unshallow" >&2
    exit 2
fi
mkdir -p "$2"
git -C "$root" archive "$1" | tar -x -C "$2"
# The current compiler is installed, and a comparison then shows only the changes of the code.
cp "$root/rust-toolchain.toml" "$2"
# Some versions of rustc miscompile this line, and releases then reject every write. The change keeps its meaning.
levels=$2/storage/model/src/level.rs
[ ! -e "$levels" ] || sed -i 's/it.operation.level().max(IDEMPOTENCY_KEYS)/std::hint::black_box(&)/' "$levels"
