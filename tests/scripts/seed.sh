# Exports the seed of the simulator, the property tests, the fuzzer and the chaos runs. Source it after deploy/env.sh.
#
# The default is a constant, so every run tests the same cases. YIN_SEED (0 to 4294967295) overrides it, and
# `make explore` tries new seeds. .cargo/config.toml has the same default for plain `cargo test`.
# shellcheck shell=bash

if [ -z "${YIN_SEED:-}" ]; then
    YIN_SEED=1
elif [[ ! $YIN_SEED =~ ^(0|[1-9][0-9]{0,9})$ ]] || [ "$YIN_SEED" -gt 4294967295 ]; then
    echo "YIN_SEED must be a number from 0 to 4294967295, not \"$YIN_SEED\"" >&2
    return 1
fi
export YIN_SEED PROPTEST_RNG_SEED=$YIN_SEED
echo "seed: YIN_SEED=$YIN_SEED"
