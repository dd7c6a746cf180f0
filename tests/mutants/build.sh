#!/usr/bin/env bash
# Builds the finders with all mutants in them: $CARGO_TARGET_DIR/mutants/bin
#
# The build happens in a copy of the repository, so no mutant gets into the product's own code. Why the
# copy has a version of its own: see "Decisions" in DESIGN.md.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

home=$CARGO_TARGET_DIR/mutants
new=$home/new
tree=$home/tree
rm -rf "$new"
mkdir -p "$new" "$home/bin"

cd "$YIN_ROOT"
git ls-files -z --cached --others --exclude-standard |
    tar --create --null --files-from=- --ignore-failed-read --warning=no-failed-read |
    tar --extract --touch --directory "$new"

# Otherwise git could take the copy for a folder of the repository around it, and skip the patches.
export GIT_CEILING_DIRECTORIES=$home
for patch in tests/mutants/*.patch; do
    if ! git -C "$new" apply "$YIN_ROOT/$patch"; then
        echo "mutants: $patch no longer applies: tests/mutants/DESIGN.md says what to do" >&2
        exit 1
    fi
done
cd "$new"
sed -i 's/^version = "\(.*\)"$/version = "\1-mutants"/' Cargo.toml
sed -i 's/^\[dependencies\]$/&\nmutants.workspace = true/' {api,api/video,node/data,raft,storage,storage/model,tests/sim}/Cargo.toml

# A file that is the same as last time keeps its time stamp, so cargo does not compile it again.
if [ -d "$tree" ]; then
    find . -type f -exec cmp --quiet {} "$tree/{}" \; -exec touch --reference="$tree/{}" {} \;
    rm -rf "$tree"
fi
mv "$new" "$tree"

# Not `--locked`, because Cargo.lock does not know the new version and dependencies.
cd "$tree"
cargo build --workspace --bins --test tidy
# Other programs must not find a `yin` with mutants.
for program in yin jepsen sim model disk mutants; do
    rm -f "$home/bin/$program"
    mv "$CARGO_TARGET_DIR/debug/$program" "$home/bin"
done
