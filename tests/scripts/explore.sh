#!/usr/bin/env bash
# Runs the simulator, the model's histories, the property tests and the fuzzer with new seeds, until one fails or
# MINUTES have passed. A seed takes a few minutes, and the last one runs to its end.
#
#   tests/scripts/explore.sh MINUTES [PART_OF_A_TEST_NAME...]
set -euo pipefail

if [[ ! ${1:-} =~ ^[1-9][0-9]*$ ]]; then
    echo "usage: tests/scripts/explore.sh MINUTES [PART_OF_A_TEST_NAME...]" >&2
    exit 2
fi
source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
cd "$YIN_ROOT"

tests=("${@:2}")
# By default, the tests that use the seed.
[ $# -gt 1 ] || tests=(scripts_reach abuse::fuzz:: cursors:: search:: sei:: clean:: hostile:: shapes:: words::
    register:: keys:: laws:: marks:: overlay:: time:: breaker:: memtable:: _differential:: state_cache::
    state_snapshot:: accidents:: long_non_ascii_inputs)
while [ "$SECONDS" -lt $((60 * $1)) ]; do
    seed=$((RANDOM << 15 | RANDOM))
    export YIN_SEED=$seed
    # The tests of new seeds are ignored by default.
    if ! tests/scripts/test.sh --tests -- "${tests[@]}" ||
        { [ $# -eq 1 ] && ! tests/scripts/test.sh --tests -- --include-ignored new_seeds; }; then
        awk '/^ +(FAIL|FL|TIMEOUT|SIG|ABORT)[^[]* \[/ { print $NF } /^test [^ ]+ \.\.\. FAILED/ { print $2 }' \
            "$CARGO_TARGET_DIR/test-log.txt" | sort -u | while read -r name; do
            echo "explore: repeat it with: YIN_SEED=$seed tests/scripts/test.sh $name -- --include-ignored" >&2
        done
        echo "explore: a seed changes its meaning with the generator, so keep the case as a script or a test" >&2
        exit 1
    fi
done
