#!/usr/bin/env bash
# Starts a cluster on Kubernetes, and upgrades it: the same command does both.
#
#   deploy/kubernetes.sh [--namespace NAME] [--kube-context NAME] [--release NAME] ARGUMENTS OF HELM...
#   deploy/kubernetes.sh --namespace video --values my-values.yaml
#
# It runs `helm upgrade --install` with the chart in deploy/chart. The first time, it bootstraps the cluster and stores
# the join token in a Secret. With this token, pods with an empty disk join, also years later. Without it they
# wait, so lost disks never found a second cluster. Then it waits until all voters are ready.
set -euo pipefail

chart=$(dirname "${BASH_SOURCE[0]}")/chart
release=yin
# kubectl must reach the same cluster and namespace as Helm.
kubectl=(kubectl ${HELM_NAMESPACE:+--namespace "$HELM_NAMESPACE"} ${HELM_KUBECONTEXT:+--context "$HELM_KUBECONTEXT"})
helm=(helm)
arguments=()
is_dry_run=
log_step() { echo "kubernetes: $*" >&2; }
if [ -n "${HELM_KUBEAPISERVER:-}" ]; then set -- --kube-apiserver; fi
while [ $# -gt 0 ]; do
    case $1 in
        --namespace=* | --kubeconfig=* | --kube-context=* | --release=* | -n=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;;
        -n?*) set -- -n "${1#-n}" "${@:2}" ;;
    esac
    case $1 in
        -n | --namespace | --kubeconfig | --kube-context)
            kubectl+=("${1/kube-/}" "${2:?$1 needs a value}")
            helm+=("$1" "$2")
            shift
            ;;
        --kube-*)
            log_step "${1%%=*} would reach only Helm, not kubectl. Use a kubeconfig file instead"
            exit 2
            ;;
        --dry-run | --dry-run=client | --dry-run=server)
            arguments+=("$1")
            is_dry_run=1
            ;;
        --release)
            release=${2:?$1 needs a value}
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

# in_pod POD CONTAINER COMMAND...
in_pod() {
    "${kubectl[@]}" exec "$1" --container "$2" -- "${@:3}"
}

# runs POD CONTAINER: whether it runs now.
runs() {
    local list=containerStatuses
    [ "$2" = yin ] || list=initContainerStatuses
    [ -n "$("${kubectl[@]}" get pod "$1" --ignore-not-found --output \
        "jsonpath={.status.${list}[?(@.name=='$2')].state.running.startedAt}")" ]
}

# within_10_minutes POD COMMAND...: repeats a request about this pod until it succeeds.
within_10_minutes() {
    local tries=300
    until "${@:2}"; do
        tries=$((tries - 1))
        if [ "$tries" -eq 0 ]; then
            log_step "$1 failed to start. For the reason, run: ${kubectl[*]} describe pod $1"
            exit 1
        fi
        sleep 2
    done
}

# look_at_disk POD: sets `disk` to "data" or "empty". Fails while the pod cannot tell.
look_at_disk() {
    if runs "$1" yin; then
        disk=data
    else
        # shellcheck disable=SC2016  # the pod's shell reads the variable
        runs "$1" place &&
            disk=$(in_pod "$1" place bash -c '[ -e "$YIN_DATA/identity.json" ] && echo data || echo empty')
    fi
}

# has_data POD: asks its disk. A pod with data may also wait, for a machine or for its name.
has_data() {
    within_10_minutes "$1" look_at_disk "$1"
    [ "$disk" != empty ]
}

# store TOKEN
store() {
    if [[ $1 != YINJOIN-* ]]; then
        log_step "the pod printed no join token. Run this command again"
        exit 1
    fi
    "${kubectl[@]}" create secret generic "$name-join" --from-file=token=/dev/stdin <<<"$1"
}

"${helm[@]}" upgrade --install "$release" "$chart" "${arguments[@]}"
[ -z "$is_dry_run" ] || exit 0

secret=$("${kubectl[@]}" get secret "$name-join" --ignore-not-found --output name)
if [ -z "$secret" ]; then
    log_step "there is no join token yet: waiting for the pods (at most 10 minutes each)"
    if has_data "$first"; then
        # An earlier run was interrupted, or the Secret was deleted.
        within_10_minutes "$first" runs "$first" yin
        made=$(in_pod "$first" yin yin token "${token[@]}")
    else
        # Other pods with data belong to a cluster that exists. So each one has to respond.
        voters=$("${kubectl[@]}" get "statefulset/$name" --output 'jsonpath={.spec.replicas}')
        for ((number = 1; number < voters; number++)); do
            if has_data "$name-$number"; then
                log_step "$first has no data, but $name-$number has: this cluster exists. Let $first join it again:"
                log_step "    ${kubectl[*]} exec $name-$number -c yin -- yin token ${token[*]} |"
                log_step "        ${kubectl[*]} create secret generic $name-join --from-file=token=/dev/stdin"
                exit 1
            fi
        done
        log_step "founding the cluster"
        # shellcheck disable=SC2016  # the pod's shell reads the variables
        made=$(in_pod "$first" place bash -c 'exec yin init --data "$YIN_DATA" --zone "$YIN_ZONE" "$@"' - "${token[@]}")
    fi
    store "$made"
fi

log_step "waiting until all voters are ready"
"${kubectl[@]}" rollout status "statefulset/$name" --timeout 1h
