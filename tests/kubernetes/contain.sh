#!/usr/bin/env bash
# Runs a command as the first process of new namespaces, in cgroups of its own. There, only the settings of its own
# network can be changed.
#
#   contain.sh COMMAND...
set -euo pipefail

if [ $$ -ne 1 ]; then
    exec "$(dirname "$0")/../scripts/own-cgroups.sh" \
        unshare --cgroup --net --pid --mount --uts --ipc --fork --kill-child "$0" "$@"
fi

mount --types proc proc /proc
# The former mounts show the cgroups of the whole machine.
umount --lazy /sys
mount --types sysfs --read-only sysfs /sys
mount --types tmpfs --options mode=755 tmpfs /sys/fs/cgroup
while IFS=: read -r _ controllers _; do
    case $controllers in
        "") ;;
        name=*) mount --mkdir --types cgroup --options "none,$controllers" cgroup "/sys/fs/cgroup/${controllers#name=}" ;;
        *) mount --mkdir --types cgroup --options "$controllers" cgroup "/sys/fs/cgroup/$controllers" ;;
    esac
done </proc/self/cgroup
mount --types tmpfs --options mode=755 tmpfs /run
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount --options remount,bind,ro /proc/sys
mount --bind /dev/null /dev/kmsg
ip link set lo up
echo 1 >/proc/sys/net/ipv4/ip_forward
exec "$@"
