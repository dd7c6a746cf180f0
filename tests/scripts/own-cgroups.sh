#!/usr/bin/env bash
# Runs a command in a new child of the current cgroup, in every hierarchy. Afterwards, it removes those with all
# their descendants. The command must end all its processes, as the first process of a PID namespace does. Needs root.
#
#   tests/scripts/own-cgroups.sh COMMAND...
set -euo pipefail

groups=()
remove() {
    local group
    for group in "${groups[@]}"; do
        # The processes of an ended namespace take a moment to go.
        for _ in {1..100}; do
            if find "$group" -depth -type d -delete 2>/dev/null; then continue 2; fi
            sleep 0.1
        done
        echo "own-cgroups: $group is still in use" >&2
    done
}
trap remove EXIT
trap 'exit 143' INT TERM

while IFS=: read -r _ controllers path; do
    if [ -n "$controllers" ]; then
        mounted=$(findmnt --noheadings --first-only --output TARGET --types cgroup --options "$controllers") || continue
    else
        mounted=$(findmnt --noheadings --first-only --output TARGET --types cgroup2) || continue
    fi
    parent=$mounted${path%/}
    group=$parent/yin-test-$$-$RANDOM
    mkdir "$group"
    groups+=("$group")
    case ,$controllers, in
        *,cpuset,*) for file in cpuset.cpus cpuset.mems; do cat "$parent/$file" >"$group/$file"; done ;;&
        # Otherwise the whole group would compete as one process.
        *,cpu,*) echo 10240 >"$group/cpu.shares" ;;
    esac
done </proc/self/cgroup

(
    for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
    exec "$@"
)
