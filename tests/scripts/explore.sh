#!/usr/bin/env bash
# Runs the simulator, the model's histories, the property tests and the fuzzer with new seeds, until one fails or
# MINUTES have passed. A seed takes a few minutes, and the last one runs to its end.
#
#   tests/scripts/explore.sh MINUTES
set -euo pipefail

if [[ ! ${1:-} =~ ^[1-9][0-9]*$ ]]; then
    echo "usage: tests/scripts/explore.sh MINUTES" >&2
    exit 2
fi
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# Parts of the names of the tests that use the seed.
tests=(new_seeds mutated:: cursors:: search:: sei:: clean:: hostile:: shapes:: words:: register:: keys:: laws::
    marks:: overlay:: time:: breaker:: memtable:: _twin:: state_cache:: state_snapshot::)
while [ "$SECONDS" -lt $((60 * $1)) ]; do
    seed=$((RANDOM << 15 | RANDOM))
    if ! YIN_SEED=$seed tests/scripts/test.sh --tests -- "${tests[@]}"; then
        echo "explore: seed $seed failed. Repeat it with: YIN_SEED=$seed tests/scripts/test.sh NAME_OF_THE_TEST" >&2
        echo "explore: keep the case as a test; a seed of the simulator goes into FOUND in tests/sim/tests/seeds.rs" >&2
        exit 1
    fi
done
