#!/usr/bin/env bash
# One machine of the test's cluster: containerd and a kubelet. cluster.sh runs it under contain.sh.
#
#   machine.sh NUMBER
set -euo pipefail

source "$(dirname "$0")/wait.sh"
number=$1
home=$WORK/machine-$number
mkdir -p "$home"/{lib,log,cni,settings}
cd "$home"
hostname "machine-$number"
cp --archive --link "$WORK/containerd" lib
for database in lib/containerd/*/*.db; do cp --remove-destination "$WORK/${database#lib/}" "$database"; done
mount --bind lib /var/lib
mount --bind log /var/log
# The kubelet only checks these settings, so plain files are enough.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp --tmpdir=settings)
    echo "${setting#*=}" >"$file"
    [ ! -e "/proc/sys/${setting%=*}" ] || mount --bind "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared /

ip link add eth0 type veth peer name "machine-$number" netns /proc/self/fd/9 9<&"$OUTER_NETWORK"
nsenter --net="/proc/self/fd/$OUTER_NETWORK" ip link set "machine-$number" master bridge up
ip address add "10.0.0.1$number/24" dev eth0
ip link set eth0 up
ip route add default via 10.0.0.1

cat >cni/pods.conf <<END
{"cniVersion": "1.0.0", "name": "pods", "type": "ptp",
 "ipam": {"type": "host-local", "subnet": "10.1.$number.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}
END
cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/yin:pause"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "$TOOLS/usr/lib/cni", conf_dir = "$home/cni" }
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
clusterDNS: [10.0.0.1]
clusterDomain: $DOMAIN
evictionHard: {memory.available: 10Mi, nodefs.available: 100Mi}
failSwapOn: false
imageGCHighThresholdPercent: 100
makeIPTablesUtilChains: false
maxOpenFiles: $(ulimit -Hn)
oomScoreAdj: $(cat /proc/self/oom_score_adj)
protectKernelDefaults: true
resolvConf: ""
volumePluginDir: $home/plugins
END
containerd --config containerd.toml &>containerd.log &
eventually "containerd runs" 'timeout 5 ctr version'
kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "10.0.0.1$number" &>kubelet.log &
wait
