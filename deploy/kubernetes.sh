#!/usr/bin/env bash
# Starts a cluster on Kubernetes, and upgrades it: the same command does both.
#
#   deploy/kubernetes.sh [--namespace NAME] [--release NAME] ARGUMENTS OF HELM...
#   deploy/kubernetes.sh --namespace video --values my-values.yaml
#
# It runs `helm upgrade --install` with the chart in deploy/chart. The first time, it founds the cluster and stores
# the join token in a Secret. With this token, pods with an empty disk join, also years later. Without it they
# wait, so lost disks never found a second cluster. Then it waits until all pods are ready.
set -euo pipefail

chart=$(dirname "${BASH_SOURCE[0]}")/chart
release=yin
kubectl=(kubectl)
helm=(helm)
arguments=()
while [ $# -gt 0 ]; do
    case $1 in
        -n | --namespace)
            kubectl+=(--namespace "$2")
            helm+=(--namespace "$2")
            shift
            ;;
        --release)
            release=$2
            shift
            ;;
        -h | --help)
            sed -n 's/^# \{0,1\}//p' "${BASH_SOURCE[0]}" | sed 1d
            exit
            ;;
        *) arguments+=("$1") ;;
    esac
    shift
done
# As in the chart.
name=$release
[[ $release = *yin* ]] || name=$release-yin
first=$name-0
# A hundred years, and a million joins: learners need one at each start.
token=(--uses 1000000 --ttl-hours 876000)

say() { echo "kubernetes: $*" >&2; }

# in_pod CONTAINER COMMAND...: runs it in the first pod.
in_pod() {
    local container=$1
    shift
    "${kubectl[@]}" exec "$first" --container "$container" -- "$@"
}

# runs POD CONTAINER: whether it runs now.
runs() {
    local list=containerStatuses
    [ "$2" = yin ] || list=initContainerStatuses
    [ -n "$("${kubectl[@]}" get pod "$1" --ignore-not-found --output \
        "jsonpath={.status.${list}[?(@.name=='$2')].state.running.startedAt}")" ]
}

# store TOKEN
store() {
    if [[ $1 != YINJOIN-* ]]; then
        say "the pod printed no join token. Run this command again"
        exit 1
    fi
    "${kubectl[@]}" create secret generic "$name-join" --from-file=token=/dev/stdin <<<"$1"
}

"${helm[@]}" upgrade --install "$release" "$chart" "${arguments[@]}"

secret=$("${kubectl[@]}" get secret "$name-join" --ignore-not-found --output name)
if [ -z "$secret" ]; then
    say "there is no join token yet: waiting for the pod $first (at most 10 minutes)"
    tries=300
    until runs "$first" place || runs "$first" yin; do
        tries=$((tries - 1))
        if [ "$tries" -eq 0 ]; then
            say "$first does not start. The reason: kubectl describe pod $first"
            exit 1
        fi
        sleep 2
    done
    if runs "$first" yin; then
        # An earlier run was interrupted, or the Secret was deleted.
        made=$(in_pod yin yin token "${token[@]}")
    else
        # Other pods with data belong to a cluster that exists.
        pods=$("${kubectl[@]}" get pods --output name --selector \
            "app.kubernetes.io/instance=$release,app.kubernetes.io/component=voter")
        for pod in $pods; do
            if runs "${pod#pod/}" yin; then
                say "$first has no data, but ${pod#pod/} has: this cluster exists. Let $first join it again:"
                say "    kubectl exec ${pod#pod/} -c yin -- yin token ${token[*]} |"
                say "        kubectl create secret generic $name-join --from-file=token=/dev/stdin"
                exit 1
            fi
        done
        say "founding the cluster"
        # shellcheck disable=SC2016  # the pod's shell reads the variables
        made=$(in_pod place bash -c 'exec yin init --data "$YIN_DATA" --zone "$YIN_ZONE" "$@"' - "${token[@]}")
    fi
    store "$made"
fi

say "waiting until all pods are ready"
"${kubectl[@]}" rollout status "statefulset/$name" --timeout 1h
