#!/usr/bin/env bash
# Runs seven chaos profiles for a minute each: only load, partitions, kills, power cuts, bad links, operator
# mistakes, everything. A run that proves nothing because the machine was too busy, or that failed itself,
# gets a second try with another seed if there is time.
#
# Exit code: 1 if any run found a violation, otherwise 3 if any run failed, otherwise 2 if a profile stayed
# unknown, otherwise 0. With CHAOS_UNKNOWN_PASSES=1 unknown counts as 0, because make turns all codes into
# one.
#
#   tests/scripts/chaos-profiles.sh JEPSEN [flags of `jepsen chaos` but --profile and --seconds]
set -uo pipefail

if [ $# -lt 1 ] || [ ! -x "$1" ]; then
    echo "usage: tests/scripts/chaos-profiles.sh PATH_OF_JEPSEN [flags]; build it with: make build" >&2
    exit 3
fi
jepsen=$1
shift

# CI needs an end. The first round alone takes about ten minutes.
RETRIES_UNTIL_S=780

violations=() failures=() unknowns=() passes=()
for profile in none partition kill power links operator all; do
    for try in 1 2; do
        echo "== chaos: profile $profile, try $try"
        code=0
        "$jepsen" chaos "$@" --profile "$profile" --seconds 60 || code=$?
        # Only unknown and failed runs are repeated. A violation stays a violation, even if it does not show
        # every time.
        if [ "$code" -le 1 ] || [ "$SECONDS" -ge "$RETRIES_UNTIL_S" ]; then break; fi
    done
    case $code in
    0) passes+=("$profile") ;;
    1) violations+=("$profile") ;;
    2) unknowns+=("$profile") ;;
    *) failures+=("$profile") ;;
    esac
done

echo "chaos: no violation found in ${#passes[@]} of 7 profiles (${passes[*]:-none})"
[ ${#unknowns[@]} -eq 0 ] || echo "chaos: UNKNOWN, so nothing is proven: ${unknowns[*]}"
[ ${#failures[@]} -eq 0 ] || echo "chaos: the harness FAILED: ${failures[*]}"
[ ${#violations[@]} -eq 0 ] || echo "chaos: VIOLATION: ${violations[*]}"
if [ ${#violations[@]} -gt 0 ]; then exit 1; fi
if [ ${#failures[@]} -gt 0 ]; then exit 3; fi
if [ ${#unknowns[@]} -gt 0 ] && [ -z "${CHAOS_UNKNOWN_PASSES:-}" ]; then exit 2; fi
