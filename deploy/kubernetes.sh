#!/usr/bin/env bash
# Starts a cluster on Kubernetes, and upgrades it: the same command does both.
#
#   deploy/kubernetes.sh [--namespace NAME] [--kube-context NAME] [--release NAME] ARGUMENTS OF HELM...
#   deploy/kubernetes.sh --namespace video --values my-values.yaml
#
# It runs `helm upgrade --install` with the chart in deploy/chart; --no-helm omits that, if another tool has applied the
# chart. The first time, and after a restore, it starts the new cluster and stores its join token in a Secret. With this
# token, pods with an empty disk join, also years later. They never found a second cluster. Then it waits until all
# voters are ready.
set -euo pipefail

chart=$(dirname "${BASH_SOURCE[0]}")/chart
release=yin
# kubectl must reach the same cluster and namespace as Helm.
kubectl=(kubectl ${HELM_NAMESPACE:+--namespace "$HELM_NAMESPACE"} ${HELM_KUBECONTEXT:+--context "$HELM_KUBECONTEXT"})
helm=(helm)
arguments=()
is_dry_run=
uses_helm=1
log_step() { echo "kubernetes: $*" >&2; }
fail() {
    log_step "$*"
    exit 1
}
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
        --no-helm) uses_helm= ;;
        --release)
            release=${2:?$1 needs a value}
            shift
            ;;
        -h | --help)
            sed -n '1d; /^#/!q; s/^# \{0,1\}//p' "${BASH_SOURCE[0]}"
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
pods=app.kubernetes.io/name=yin,app.kubernetes.io/instance=$release
new=/var/lib/yin/new
# A hundred years, and a million joins: learners need one at each start.
token=(--uses 1000000 --ttl-hours 876000)

# in_pod POD CONTAINER COMMAND...
in_pod() {
    "${kubectl[@]}" exec "$1" --container "$2" -- "${@:3}"
}

# field OBJECT PATH: prints nothing if the object does not exist.
field() {
    "${kubectl[@]}" get "$1" --ignore-not-found --output "jsonpath={$2}"
}

# within_10_minutes POD COMMAND...: repeats a request about this pod until it succeeds.
within_10_minutes() {
    local end=$((SECONDS + 600))
    until "${@:2}"; do
        [ "$SECONDS" -lt "$end" ] ||
            fail "$1 failed to start. For the reason, run: ${kubectl[*]} describe pod $1; ${kubectl[*]} logs $1"
        sleep 2
    done
}

# look_at_disk POD: sets `disk` to "empty", "data", "restoring", or "new" for the data of a cluster that has not started
# yet (see chart/place.sh). Fails while the pod cannot tell.
look_at_disk() {
    local place=".status.initContainerStatuses[?(@.name=='place')].state"
    if [ "$(field "pod/$1" "$place.terminated.exitCode")" = 0 ]; then
        disk=data
    else
        # shellcheck disable=SC2016  # the pod's shell reads the variables
        [ -n "$(field "pod/$1" "$place.running.startedAt")" ] && disk=$(in_pod "$1" place bash -c '
            if [ -e "$YIN_DATA/restoring" ]; then echo restoring
            elif [ ! -e "$YIN_DATA/identity.json" ] && [ ! -e "$YIN_DATA/state" ]; then echo empty
            elif [ -e "$0" ]; then echo new
            else echo data; fi' "$new")
    fi
}

# Sets `other` to a pod with data, except the first one; empty if there is none. Each voter has to respond.
find_other_data() {
    local voters number
    voters=$(field "statefulset/$name" .spec.replicas)
    for ((number = 1; number < voters; number++)); do
        other=$name-$number
        within_10_minutes "$other" look_at_disk "$other"
        case $disk in
            data) return ;;
            new | restoring) fail "$other has restored data, but only $first can start a cluster. Delete the volume" \
                "claim and the pod of $other, and restore in $first" ;;
        esac
    done
    other=$("${kubectl[@]}" get pods --selector "$pods,app.kubernetes.io/component=learner" \
        --field-selector status.phase=Running --output 'jsonpath={.items[*].metadata.name}')
    other=${other%% *}
}

is_observed() {
    [ "$(field "statefulset/$name" .status.observedGeneration)" = "$(field "statefulset/$name" .metadata.generation)" ]
}

# A rollout waits for each new pod to be ready. That needs a majority, so it would never repair a cluster that is down.
replace_pods_if_all_are_down() {
    local ready revision
    within_10_minutes "$first" is_observed
    ready=$(field "statefulset/$name" .status.readyReplicas)
    [ "${ready:-0}" -eq 0 ] || return 0
    revision=$(field "statefulset/$name" .status.updateRevision)
    "${kubectl[@]}" delete pods --ignore-not-found --timeout 10m \
        --selector "$pods,app.kubernetes.io/component=voter,controller-revision-hash!=$revision" --output name >/dev/null
}

# Makes the kubelets update the mounted Secrets now, and not within two minutes.
refresh_secrets() {
    "${kubectl[@]}" annotate pods --selector "$pods" --overwrite "yin.refreshed=$(date +%s)-$RANDOM" >/dev/null
}

# Lets the first pod start with its new data. Fails until it has.
start_first() {
    look_at_disk "$first" || return
    [ "$disk" != new ] || in_pod "$first" place rm -f "$new"
    [ "$disk" = data ]
}

is_first_ready() { in_pod "$first" yin yin status --ready &>/dev/null; }

store_token() {
    local output made
    within_10_minutes "$first" start_first
    within_10_minutes "$first" is_first_ready
    output=$(in_pod "$first" yin yin token "${token[@]}" 2>&1) || fail "$output"
    made=$(grep '^YINJOIN-' <<<"$output") || fail "the pod printed no join token. Run this command again"
    "${kubectl[@]}" create secret generic "$name-join" --from-file=token=/dev/stdin <<<"$made"
    refresh_secrets
}

[ -z "$uses_helm" ] || "${helm[@]}" upgrade --install "$release" "$chart" "${arguments[@]}"
[ -z "$is_dry_run" ] || exit 0
[ -n "$(field "statefulset/$name" .metadata.name)" ] || fail "there is no StatefulSet $name: check --namespace and --release"

log_step "waiting for the pods (at most 10 minutes each)"
replace_pods_if_all_are_down
secret=$(field "secret/$name-join" .metadata.name)
within_10_minutes "$first" look_at_disk "$first"
first_disk=$disk
other=
[ "$first_disk" = data ] || find_other_data
case $first_disk in
    data) [ -n "$secret" ] || store_token ;;
    restoring) fail "the restore in $first is not complete: wait for it, or repeat it" ;;
    new)
        [ -z "$other" ] || fail "$first has the data of a new cluster, but $other has that of another one." \
            "Delete the volume claims and pods of the cluster that you do not want, and run this command again"
        log_step "starting the cluster in $first"
        # Its token is that of the former cluster.
        "${kubectl[@]}" delete secret "$name-join" --ignore-not-found
        refresh_secrets
        store_token
        ;;
    empty)
        if [ -z "$other" ] && [ -n "$secret" ]; then
            fail "no pod has data, but the Secret $name-join shows that there was a cluster. Restore a backup" \
                "(docs/guides/kubernetes.md). To start with an empty site instead, delete that Secret first"
        elif [ -z "$other" ]; then
            log_step "founding the cluster"
            # shellcheck disable=SC2016  # the pod's shell reads the variables
            output=$(in_pod "$first" place bash -c 'exec yin init --data "$YIN_DATA" --zone "$YIN_ZONE"' 2>&1) || fail "$output"
            store_token
        elif [ -z "$secret" ]; then
            log_step "$first has no data, but $other has: this cluster exists. Let $first join it again:"
            log_step "    ${kubectl[*]} exec $other -c yin -- yin token ${token[*]} |"
            fail "        ${kubectl[*]} create secret generic $name-join --from-file=token=/dev/stdin"
        fi
        ;;
esac

log_step "waiting until all voters are ready"
"${kubectl[@]}" rollout status "statefulset/$name" --timeout 1h
