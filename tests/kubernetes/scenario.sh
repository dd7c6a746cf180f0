#!/usr/bin/env bash
# Runs one file of scenarios/ in a Kubernetes namespace of its own, and provides its functions.
#
#   scenario.sh NAME
# shellcheck disable=SC2016  # conditions are evaluated later
set -euo pipefail

# In any other network, the test's addresses would be those of strangers.
if [ "$(cat /sys/class/net/bridge/address 2>/dev/null)" != 02:00:00:00:00:01 ]; then
    echo "scenario.sh runs only in the network of cluster.sh: use run.sh" >&2
    exit 2
fi

here=$(dirname "$0")
source "$here/wait.sh"
root=$(realpath "$here/../..")
namespace=$1-$RANDOM
mkdir "$WORK/$namespace"
cd "$WORK/$namespace"
echo "kubernetes: $1"

k() { kubectl --namespace "$namespace" "$@"; }
# in_pod NUMBER ARGUMENTS OF YIN...
in_pod() { k exec "yin-$1" --container yin -- yin "${@:2}"; }
# in_place NUMBER ARGUMENTS OF YIN...
in_place() { k exec "yin-$1" --container place -- yin "${@:2}"; }
# status_field NUMBER NAME: `yin status` exits with 3 if it has a warning.
status_field() {
    { in_pod "$1" status --output json || [ $? -eq 3 ]; } 2>/dev/null |
        python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$2"
}
has_voters() { [ "$(status_field 0 voters | wc -w)" = "$1" ] && [ "$(status_field 0 voters_changing)" = False ]; }
has_ready_pods() { [ "$(k get pods --no-headers | awk '$2 == "1/1" && $3 == "Running"' | wc -l)" = "$1" ]; }
# incarnations POD...: changes if one of them is replaced or restarted.
incarnations() { k get pods "$@" --output 'jsonpath={.items[*].status.containerStatuses[0].containerID}'; }
# deploy ARGUMENTS OF HELM...: the command of the guide.
deploy() { timeout 900 "${tree:-$root}/deploy/kubernetes.sh" --namespace "$namespace" --values values.yaml "$@" &>deploy.log; }
# upgrade ARGUMENTS OF HELM...: does not wait.
upgrade() { helm upgrade --install "${release:-yin}" "$root/deploy/chart" --namespace "$namespace" --values values.yaml "$@" >/dev/null; }
# Sends the node SIGTERM, so that the kubelet restarts its container.
restart_container() { k exec "yin-$1" --container yin -- bash -c 'kill 1'; }
restarts() { k get pod "yin-$1" --output 'jsonpath={.status.containerStatuses[0].restartCount}'; }

# lose NUMBER...
lose() {
    k delete pvc "${@/#/data-yin-}" --wait=false >/dev/null
    k delete pod "${@/#/yin-}" --force &>/dev/null
}

# recover NUMBER: as the guide says.
recover() {
    k create configmap yin-hold --from-literal "yin-$1=" >/dev/null
    k delete pod "yin-$1" >/dev/null
    eventually "the survivor is held" "k logs yin-$1 --container place | grep held"
    in_place "$1" recover --config /etc/yin/yin.toml --dry-run >/dev/null
    in_place "$1" recover --config /etc/yin/yin.toml >/dev/null
    k delete configmap yin-hold >/dev/null
    k delete pod "yin-$1" >/dev/null
}

# fails_with TEXT COMMAND...: the text may also be in deploy.log.
fails_with() {
    : >deploy.log
    if "${@:2}" &>output || ! grep -qF "$1" output deploy.log; then
        echo "FAILED: ${*:2} did not fail with: $1" >&2
        cat output >&2
        exit 1
    fi
    echo "  rejected: $1"
}

start_client() {
    url=http://$(k get service yin --output 'jsonpath={.spec.clusterIP}')
    "$here/client.py" write "$url" &
    eventually "the client writes" '[ -s acknowledged ]'
    : >failed
}
# Waits for further acknowledged writes.
writes_continue() {
    local count
    count=$(wc -l <acknowledged)
    eventually "$1" "[ \$(wc -l <acknowledged) -ge $((count + 20)) ]"
}
# no_request_failed WHAT: since the start, or since `forget_failures`.
no_request_failed() {
    writes_continue "$1"
    [ ! -s failed ] || { echo "FAILED: requests failed" && cat failed && exit 1; } >&2
    echo "  no request failed"
}
forget_failures() {
    echo "  $(wc -l <failed) requests failed"
    : >failed
}
no_write_was_lost() {
    "$here/client.py" check "$url"
    in_pod 0 verify >/dev/null
}

finish() {
    local status=$?
    jobs -p | xargs --no-run-if-empty kill
    if [ "$status" -ne 0 ]; then
        tail -n 20 deploy.log
        k get pods,pvc --output wide
        k get events --field-selector type=Warning | tail -n 20
        k logs --selector app.kubernetes.io/name=yin --all-containers --prefix --tail 10 --ignore-errors
    fi >&2
    k delete statefulsets --all >/dev/null
    k delete pods --all --force &>/dev/null
}
trap finish EXIT

kubectl create namespace "$namespace" >/dev/null
kubectl label namespace "$namespace" pod-security.kubernetes.io/enforce=restricted >/dev/null
k create secret generic yin-s3 --from-literal={access-key=test,secret-key=test-secret-key} >/dev/null
# Like network disks, they fit every machine.
for disk in "$namespace"-{1..12}; do
    mkdir "$disk"
    echo "---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: $disk}, spec: {capacity: {storage: 40Gi},
 accessModes: [ReadWriteOnce], local: {path: $PWD/$disk}, nodeAffinity: {required: {nodeSelectorTerms:
 [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}"
done | kubectl create --filename - >/dev/null
cat >values.yaml <<END
image: {repository: localhost/yin, tag: new, pullPolicy: Never}
s3: {endpoint: "http://10.0.0.1:9000", pathStyle: true, existingSecret: yin-s3}
drainSeconds: 5
END

# shellcheck source=/dev/null
source "$here/scenarios/$1.sh"
echo "kubernetes: $1 passed in $SECONDS s"
