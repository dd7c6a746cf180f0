#!/usr/bin/env bash
# Tests the chart and docs/guides/kubernetes.md on five real kubelets. Needs root, cgroup v1, micromamba, and the
# packages of `make long-deps`. All of it runs in namespaces and cgroups of its own, and changes no setting of the machine.
#
#   tests/kubernetes/run.sh YIN OLD_YIN [SCENARIO...]    OLD_YIN is the previous release; by default, all scenarios
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
source "$here/../scripts/image.sh"
tools=$YIN_CACHE/tools/kubernetes-1.34.3
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    echo "SKIPPED tests/kubernetes: it needs cgroup v1"
    exit
fi

[ -x "$tools/conda/bin/kubelet" ] ||
    micromamba create --yes --quiet --prefix "$tools/conda" --override-channels --channel conda-forge \
        kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16 coredns=1.8.4
# Unpacked, because an installation would start containerd as a service.
if [ ! -x "$tools/usr/bin/containerd" ]; then
    (cd "$tools" && apt-get download -qq containernetworking-plugins containerd)
    for package in "$tools"/containern*.deb "$tools"/containerd*.deb; do dpkg-deb --extract "$package" "$tools"; done
    rm "$tools"/*.deb
fi

work=$(mktemp -d /var/tmp/yin-kubernetes-XXXXXX)
trap 'echo "kubernetes: failed; inspect $work, and then delete it" >&2' ERR
build_image "${2:?usage: tests/kubernetes/run.sh YIN OLD_YIN [SCENARIO...]}" yin:old
build_image "$1" yin:new
podman build --quiet --format docker --tag yin:pause - <<<'FROM yin:new
ENTRYPOINT ["tini", "--", "sleep", "infinity"]'
podman save --quiet --multi-image-archive --output "$work/images.tar" yin:{old,new,pause}
"$YIN_ROOT/tests/scripts/old-tree.sh" 8a2fd8d9 "$work/old"

YIN=$(realpath "$1")
export YIN WORK=$work TOOLS=$tools PATH=$tools/conda/bin:$tools/usr/bin:$PATH
"$here/contain.sh" "$here/cluster.sh" "${@:3}"
rm -rf --one-file-system "$work"
