#!/usr/bin/env bash
# Prints the licences and notices of all third-party code in a release binary, which must accompany it: the crates, the
# C libraries that they bundle, and the web app's libraries. Each distinct text is printed once.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
export LC_ALL=C
# For each printed text, by its hash, the name under which it was printed.
declare -A printed=()

# print_text NAME FILE
print_text() {
    local hash
    hash=$(sha256sum <"$2")
    if [ -n "${printed[$hash]:-}" ]; then
        printf -- '--- %s: the same text as %s\n' "$1" "${printed[$hash]}"
    else
        printed[$hash]=$1
        printf -- '--- %s\n\n%s\n\n' "$1" "$(<"$2")"
    fi
}

# print_crate FOLDER LICENCE
print_crate() {
    local name=${1##*/} file
    printf '\n=== %s (%s)\n' "$name" "$2"
    # Some crates have no licence file. This also says where the sources of those under MPL-2.0 are.
    sed -n -e '/^authors = \[$/,/^\]$/p' -e '/^authors = \[.*\]$/p' -e '/^repository = /p' "$1/Cargo.toml"
    # RocksDB offers the Apache licence or the GPL, and zstd the BSD licence or the GPL. yin uses the former.
    find "$1" -maxdepth 4 -type f -iregex '.*/\(licen[cs]e\|copying\|copyright\|notice\|unlicense\)[^/]*' \
        ! -name '*.rs' ! -path '*/rocksdb/COPYING' ! -path '*/zstd/COPYING' | sort >"$files"
    while read -r file; do print_text "$name/${file#"$1"/}" "$file"; done <"$files"
}

files=$(mktemp)
trap 'rm -f "$files"' EXIT
crates=$(cargo tree --locked -p yin --features jemalloc --edges normal,no-proc-macro --prefix none --no-dedupe \
    --format '{p}|{l}' | sort --unique)
folders=$(cargo metadata --locked --features yin/jemalloc --format-version 1 |
    grep -o '"manifest_path":"[^"]*' | sed 's|.*":"||; s|/Cargo.toml$||')

echo "yin contains the following third-party code, and Rust's standard library (MIT OR Apache-2.0)."
while IFS='|' read -r package licence; do
    read -r name version path <<<"$package"
    # Only yin's own crates have a path.
    [ -z "$path" ] || continue
    folder=$(awk -F / -v wanted="$name-${version#v}" '$NF == wanted' <<<"$folders")
    [ -d "$folder" ] || {
        echo "notices: the sources of $package were not found" >&2
        exit 1
    }
    print_crate "$folder" "$licence"
done <<<"$crates"

printf '\n=== OpenCC (Apache-2.0)\n'
grep '^#' storage/index/src/search/variants.txt

printf '\n=== the web app\n'
for file in api/web/vendor/*.LICENSE; do print_text "${file##*/}" "$file"; done
