# Exports the seed of the simulator, the property tests, the fuzzer and the chaos runs. Source it after deploy/env.sh.
#
# The seed is derived from the commit hash: each commit tests new cases, and a rerun of a commit tests the same ones.
# YIN_SEED (0 to 4294967295) overrides it.
# shellcheck shell=bash

if [ -z "${YIN_SEED:-}" ]; then
    # A source archive has no commit.
    YIN_SEED=$(git -C "$YIN_ROOT" rev-parse --verify --quiet HEAD 2>/dev/null || sha256sum "$YIN_ROOT/Cargo.lock")
    YIN_SEED=$((16#${YIN_SEED:0:8}))
elif [[ ! $YIN_SEED =~ ^(0|[1-9][0-9]{0,9})$ ]] || [ "$YIN_SEED" -gt 4294967295 ]; then
    echo "YIN_SEED must be a number from 0 to 4294967295, not \"$YIN_SEED\"" >&2
    return 1
fi
export YIN_SEED PROPTEST_RNG_SEED=$YIN_SEED
echo "seed: YIN_SEED=$YIN_SEED"
