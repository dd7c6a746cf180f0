#!/usr/bin/env bash
# Runs chaos profiles for one minute each. A run that is inconclusive because the machine was too busy, or in which the
# harness failed, is retried once with the next seed if there is time.
#
#   tests/scripts/chaos-profiles.sh [--short] JEPSEN [flags of `jepsen chaos` except --profile, --seconds and --seed]
#
# By default, all eight profiles run. With --short, only the profile `all` does.
#
# Exit status: 1 if a run found a violation, otherwise 3 if the harness failed, otherwise 2 if a profile remained
# inconclusive, otherwise 0. With CHAOS_UNKNOWN_PASSES=1, an inconclusive profile counts as 0; make cannot pass on
# the distinction. That never applies to a profile that injected no fault, as `power` does without root.
set -uo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh" || exit 3
source "$YIN_ROOT/tests/scripts/seed.sh" || exit 3

profiles=(all)
if [ "${1:-}" = --short ]; then shift; else profiles+=(power partition none kill links operator grey); fi

if [ $# -lt 1 ] || [ ! -x "$1" ]; then
    echo "usage: tests/scripts/chaos-profiles.sh [--short] PATH_OF_JEPSEN [flags]; \`make build\` builds jepsen" >&2
    exit 3
fi
jepsen=$1
shift

# A run takes about 100 s, so this leaves time for three retries.
retries_until=$((100 * ${#profiles[@]} + 300))

output=$(mktemp)
trap 'rm -f "$output"' EXIT

without_faults=() violations=() failures=() unknowns=() passes=()
for profile in "${profiles[@]}"; do
    for attempt in 1 2; do
        echo "== chaos: profile $profile, attempt $attempt"
        code=0
        "$jepsen" chaos "$@" --profile "$profile" --seconds 60 --seed $((YIN_SEED + attempt - 1)) |
            tee "$output" || code=$?
        # A violation is never retried: it counts even if it does not recur.
        if [ "$code" -le 1 ] || [ "$SECONDS" -ge "$retries_until" ]; then break; fi
    done
    if [ "$code" -eq 2 ] && [ "$profile" != none ] && ! grep -qE '^ *[0-9.]+ s +installed ' "$output"; then
        without_faults+=("$profile")
    fi
    case $code in
    0) passes+=("$profile") ;;
    1) violations+=("$profile") ;;
    2) unknowns+=("$profile") ;;
    *) failures+=("$profile") ;;
    esac
done

echo "chaos: ${#passes[@]} of ${#profiles[@]} profiles passed${passes[*]:+: ${passes[*]}}"
[ ${#unknowns[@]} -eq 0 ] || echo "chaos: INCONCLUSIVE: ${unknowns[*]}"
[ ${#failures[@]} -eq 0 ] || echo "chaos: the harness FAILED: ${failures[*]}"
[ ${#violations[@]} -eq 0 ] || echo "chaos: VIOLATION: ${violations[*]}"
if [ ${#violations[@]} -gt 0 ]; then exit 1; fi
if [ ${#failures[@]} -gt 0 ]; then exit 3; fi
if [ ${#without_faults[@]} -gt 0 ]; then
    echo "chaos: no fault was injected in: ${without_faults[*]}; \`jepsen doctor\` shows what this machine lacks"
    exit 2
fi
if [ ${#unknowns[@]} -gt 0 ] && [ -z "${CHAOS_UNKNOWN_PASSES:-}" ]; then exit 2; fi
