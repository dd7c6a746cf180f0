# The node's container. Its settings do not depend on the number of pods, so that scaling restarts none.
# shellcheck shell=bash

# The name stays when the pod gets another address. The kubelet writes it into /etc/hosts, so it needs no DNS.
YIN_CLUSTER_ADVERTISE=${YIN_CLUSTER_ADVERTISE:-$(hostname --fqdn):7001}
export YIN_CLUSTER_ADVERTISE
# These are the pods that going from five to three removes.
[ "${POD_NAME##*-}" -lt 3 ] || export YIN_EXTRA_VOTER=true
exec yin serve --config /etc/yin/yin.toml
