# The readiness probe: ready.sh SERVICE, with the name of the headless Service.
#
# A Service has no fallback to pods that are not ready. So a pod without a quorum stays ready for viewers, unless
# another one has a quorum and can serve them better.
# shellcheck shell=bash

responds 127.0.0.1 /readyz && exit 0
responds 127.0.0.1 '/readyz?for=reads' || exit 1
working=$(ready_pods "$1")
[ -z "$working" ] || { echo "this pod has no quorum, unlike $working"; exit 1; }
