# The readiness probe: ready.sh OWN VOTER..., each as HOST:PORT.
#
# A Service has no fallback to pods that are not ready. So a pod without a quorum stays ready for viewers, unless one
# of the voters has a quorum and can serve them better.
# shellcheck shell=bash

responds "$1" /readyz && exit 0
responds "$1" '/readyz?for=reads' || exit 1
working=$(for voter in "${@:2}"; do responds "$voter" /readyz && echo "$voter" & done)
[ -z "$working" ] || { echo "this pod has no quorum, unlike $working"; exit 1; }
