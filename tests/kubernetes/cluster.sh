#!/usr/bin/env bash
# Starts the control plane, DNS, a bucket and five machines, and runs the scenarios. run.sh runs it under contain.sh.
#
#   cluster.sh [SCENARIO...]
#
# This namespace is 10.0.0.1. Machine N is 10.0.0.1N, and its pods are in 10.1.N.0/24.
set -euo pipefail

here=$(dirname "$0")
source "$here/wait.sh"
cd "$WORK"
export KUBECONFIG=$WORK/kubeconfig KUBECACHEDIR=$WORK/cache
# Not the usual one, which the chart must not assume.
export DOMAIN=cluster.test
unset "${!YIN_@}" http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
ip link add bridge type bridge
ip address add 10.0.0.1/24 dev bridge
ip link set bridge address 02:00:00:00:00:01 up
ip route add 10.96.0.0/16 dev bridge

openssl genrsa -out accounts.key 2048 2>/dev/null
token=$(openssl rand -hex 16)
echo "$token,admin,1,system:masters" >tokens.csv
install -m 0600 /dev/stdin kubeconfig <<END
{apiVersion: v1, kind: Config, current-context: test, users: [{name: admin, user: {token: "$token"}}],
 clusters: [{name: test, cluster: {server: "https://10.0.0.1:6443", certificate-authority: certs/apiserver.crt}}],
 contexts: [{name: test, context: {cluster: test, user: admin}}]}
END
etcd --data-dir /run/etcd &>etcd.log &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 10.0.0.1 --advertise-address 10.0.0.1 \
    --cert-dir certs --token-auth-file tokens.csv --authorization-mode RBAC \
    --kubelet-preferred-address-types InternalIP \
    --service-cluster-ip-range 10.96.0.0/16 --service-account-issuer https://test \
    --service-account-{key,signing-key}-file=accounts.key &>apiserver.log &
eventually "the API server is ready" 'kubectl get --raw /readyz'
kube-controller-manager --kubeconfig kubeconfig --secure-port 0 --leader-elect=false \
    --flex-volume-plugin-dir "$WORK/plugins" --controllers='*,-horizontal-pod-autoscaler-controller' &>controllers.log &
kube-scheduler --kubeconfig kubeconfig --secure-port 0 --leader-elect=false &>scheduler.log &
kube-proxy --kubeconfig kubeconfig --oom-score-adj "$(cat /proc/self/oom_score_adj)" --conntrack-max-per-core 0 \
    --conntrack-tcp-timeout-{established,close-wait}=0 &>proxy.log &
cat >Corefile <<END
.:53 {
    kubernetes $DOMAIN {
        kubeconfig $KUBECONFIG test
        ttl 30
    }
    cache 30
}
END
coredns &>dns.log &
export DNS_PID=$!
YIN_S3_ACCESS_KEY=test YIN_S3_SECRET_KEY=test-secret-key "$YIN" dev s3 --listen 10.0.0.1:9000 --dir s3 &>s3.log &

# Unpacked once for all machines.
printf 'version = 2\ndisabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.grpc.v1.cri"]\n' >containerd.toml
containerd --config containerd.toml --root "$WORK/containerd" &>containerd.log &
eventually "containerd runs" 'timeout 5 ctr version'
ctr --namespace k8s.io images import images.tar >/dev/null
kill $!
wait $!

exec {OUTER_NETWORK}</proc/self/ns/net
export OUTER_NETWORK
for number in 1 2 3 4 5; do
    ip route add "10.1.$number.0/24" via "10.0.0.1$number"
    "$here/contain.sh" "$here/machine.sh" "$number" &>"machine-$number.log" &
done
eventually "five kubelets are ready" "[ \$(kubectl get nodes | grep -cw Ready) = 5 ]"

[ $# -gt 0 ] || set -- "$here"/scenarios/*.sh
for scenario; do
    "$here/scenario.sh" "$(basename "$scenario" .sh)"
done
