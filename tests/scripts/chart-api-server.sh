#!/usr/bin/env bash
# Installs the chart in a real Kubernetes control plane without kubelets, and checks what the API server accepts and
# where the scheduler places the pods. Needs root and micromamba.
# shellcheck disable=SC2016  # conditions are evaluated later
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
tools=$YIN_CACHE/tools/kubernetes-1.34.3
if [ $$ -ne 1 ]; then
    [ -x "$tools/bin/helm" ] || micromamba create --yes --quiet --prefix "$tools" --channel conda-forge \
        kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16 kubernetes-helm=4.2.0
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    # All servers end with the inner shell, which is the first process of its namespace.
    unshare --net --pid --fork --kill-child --mount-proc "$0" "$work"
    exit
fi
chart=$YIN_ROOT/deploy/chart
work=$1
cd "$work"
export PATH=$tools/bin:$PATH KUBECONFIG=$work/config KUBECACHEDIR=$work/cache
ip link set lo up

# eventually WHAT CONDITION
eventually() {
    local until=$((SECONDS + 120))
    until eval "$2" >output 2>&1; do
        if [ "$SECONDS" -ge "$until" ]; then
            echo "chart: FAILED: $1" >&2
            cat output >&2
            kubectl get pods,pvc --output wide >&2
            kubectl get events --field-selector type=Warning >&2
            exit 1
        fi
        sleep 1
    done
    echo "  $1"
}
install() { helm upgrade --install "${release:-yin}" "$chart" --values "$chart/examples/small.yaml" "$@" >/dev/null; }
# rejects TEXT HELM_ARGUMENTS...: the upgrade must fail with this text, and change nothing.
rejects() {
    if install --set config='# changed' "${@:2}" 2>output || ! grep -qF "$1" output ||
        kubectl get configmaps --output yaml | grep '# changed'; then
        echo "chart: FAILED: ${*:2} was not rejected cleanly" >&2
        cat output >&2
        exit 1
    fi
    echo "  rejected: $1"
}
# machines ROLE: the machines of the scheduled pods.
machines() {
    kubectl get pods --selector "app.kubernetes.io/component=$1" \
        --output 'jsonpath={range .items[*]}{.spec.nodeName}{"\n"}{end}' | grep . | sort | xargs
}
learners() { kubectl get statefulset yin-learner --output 'jsonpath={.spec.replicas}'; }
# add_machine NAME [TAINT]
add_machine() {
    local size='{cpu: "64", memory: 256Gi, pods: "99"}'
    kubectl create --filename - >/dev/null <<END
{apiVersion: v1, kind: Node, metadata: {name: $1, labels: {kubernetes.io/hostname: $1}},
 spec: {taints: [${2:-}]}, status: {allocatable: $size, capacity: $size}}
END
    kubectl taint node "$1" node.kubernetes.io/not-ready- >/dev/null
}

openssl genrsa -out accounts.key 2048 2>/dev/null
token=$(openssl rand -hex 16)
echo "$token,admin,1,system:masters" >tokens.csv
cat >config <<END
{apiVersion: v1, kind: Config, current-context: test, users: [{name: admin, user: {token: "$token"}}],
 clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: certs/apiserver.crt}}],
 contexts: [{name: test, context: {cluster: test, user: admin, namespace: video}}]}
END
etcd &>etcd.log &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
    --endpoint-reconciler-type none --cert-dir certs --token-auth-file tokens.csv --authorization-mode RBAC \
    --service-cluster-ip-range 10.96.0.0/16 --service-account-issuer https://test \
    --service-account-{key,signing-key}-file=accounts.key &>apiserver.log &
eventually "the API server is ready" 'kubectl get --raw /readyz'
kube-controller-manager --kubeconfig config --secure-port 0 --leader-elect=false \
    --controllers='*,-node-lifecycle-controller,-horizontal-pod-autoscaler-controller' &>controllers.log &
kube-scheduler --kubeconfig config --secure-port 0 --leader-elect=false &>scheduler.log &
kubectl create namespace video >/dev/null
kubectl label namespace video pod-security.kubernetes.io/enforce=restricted >/dev/null
eventually "the controllers run" 'kubectl get serviceaccount default'
add_machine control '{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}'
add_machine a
add_machine b
for pod in 0 1 2; do
    kubectl create --filename - >/dev/null <<END
{apiVersion: v1, kind: PersistentVolume, metadata: {name: disk-$pod}, spec: {capacity: {storage: 20Gi},
 accessModes: [ReadWriteOnce], hostPath: {path: /disk}, claimRef: {namespace: video, name: data-yin-$pod}}}
END
done

install
eventually "with two machines, the third voter waits" \
    '[ "$(machines voter)" = "a b" ] && kubectl get pods --output yaml | grep "anti-affinity"'
add_machine c
eventually "it takes the third machine" '[ "$(machines voter)" = "a b c" ]'

fixed=(--set learners.enabled=true --set learners.autoscaling.enabled=false --set learners.replicas=6)
install "${fixed[@]}"
eventually "six learners run beside a tainted machine" '[ "$(machines learner | wc -w)" = 6 ]'
install --set learners.enabled=true
install --set learners.enabled=true
eventually "enabling autoscaling keeps them" '[ "$(learners)" = 6 ]'
kubectl scale statefulset yin-learner --replicas 4 >/dev/null
install --set learners.enabled=true
eventually "an upgrade keeps the autoscaler's number" '[ "$(learners)" = 4 ]'

rejects "Remove voters" --set voters.replicas=1
rejects "Enlarge the disks" --set voters.storage.size=40Gi
rejects "Enlarge the disks" --set voters.storage.className=fast
rejects "no ServiceAccount bucket" --set s3.serviceAccount=bucket
rejects "YIN_MAY_VOTE" --set-string env.YIN_MAY_VOTE=true
release=$(printf 'yin%047d' 0) rejects "release name is too long" --set learners.enabled=true

digest=sha256:$(printf '%064d' 0)
install --set "image.tag=v1@$digest"
install --set "image.tag=$(printf 'v%061d-%030d' 0 0)"
install --set "image.digest=$digest" --set env.YIN_S3_REGION=mars
eventually "digests, long tags and the user's variables are accepted" \
    'kubectl get statefulset yin --output json | tr -d " \n" | grep "yin@$digest" | grep "REGION\",\"value\":\"mars"'

# The procedures of docs/guides/kubernetes.md.
kubectl delete statefulset yin --cascade=orphan >/dev/null
install --set voters.storage.size=40Gi
kubectl scale statefulset yin --replicas 1 >/dev/null
install --set voters.storage.size=40Gi --set voters.replicas=1
install --set voters.storage.size=40Gi --force-conflicts
eventually "the documented changes of disks and voters work" '[ "$(machines voter)" = "a b c" ]'
