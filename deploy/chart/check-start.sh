#!/usr/bin/env bash
# Checks when deploy/kubernetes.sh bootstraps a cluster, with stand-ins for kubectl, helm and yin: only once, and never
# beside pods that have data. tests/scripts/chart-check.sh runs it.
# shellcheck disable=SC2016  # texts are evaluated later
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export WORK=$work PATH=$work/bin:$PATH
mkdir "$work/bin"

# The files pod-0 to pod-2 have the name of the container that runs there, and yin-0 to yin-2 are their disks.
# `secret` is the Secret.
cat >"$work/bin/kubectl" <<'EOF'
#!/usr/bin/env bash
set -euo pipefail
[ "${*:1:4}" = "--namespace video --context prod" ]
shift 4
case "$1 $2" in
    "get pod")
        case $6 in
            *initContainerStatuses*"'place'"*) running=place ;;
            *.containerStatuses*"'yin'"*) running=yin ;;
        esac
        [ "$(cat "$WORK/pod-${3##*-}")" != "$running" ] || echo now
        ;;
    "get statefulset/yin") echo 3 ;;
    "get secret") [ ! -e "$WORK/secret" ] || echo secret/yin-join ;;
    "create secret") cat >"$WORK/secret" ;;
    "exec yin-"*)
        [ "$(cat "$WORK/pod-${2##*-}")" = "$4" ]
        YIN_DATA=$WORK/$2 YIN_ZONE=a "${@:6}"
        ;;
    "rollout status") ;;
    *) echo "unexpected: $*" >&2 && exit 1 ;;
esac
EOF
printf '#!/bin/sh\n[ "$*" = "--namespace video --kube-context prod upgrade --install yin ./chart --values a.yaml" ]\n' >"$work/bin/helm"
printf '#!/bin/sh\necho "$*" >>"$WORK/calls"\n[ -e "$WORK/silent" ] || echo "YINJOIN-$1"\n' >"$work/bin/yin"
chmod +x "$work"/bin/*

# start POD0 POD1 POD2: runs the script while these containers run.
start() {
    rm -f "$work/calls"
    for pod in 0 1 2; do
        echo "$1" >"$work/pod-$pod"
        shift
    done
    ./kubernetes.sh --namespace=video --kube-context prod --values a.yaml 2>"$work/output"
}
expect() {
    if ! eval "$2"; then
        echo "kubernetes.sh: $1" >&2
        cat "$work/output" >&2
        exit 1
    fi
}

touch "$work/silent"
expect "an empty answer must not become a token" '! start place place place && [ ! -e "$work/secret" ]'
rm "$work/silent"
expect "new pods: it founds a cluster" 'start place place place && grep -q "^init --data .*0 --zone a" "$work/calls"'
expect "the Secret has the token" '[ "$(cat "$work/secret")" = YINJOIN-init ]'
expect "an upgrade founds nothing" 'start yin yin yin && [ ! -e "$work/calls" ]'
expect "the first disk was lost: the pod joins by itself" 'start place yin yin && [ ! -e "$work/calls" ]'
rm "$work/secret"
expect "the Secret was lost: it gets a new token" 'start yin yin yin && [ "$(cat "$work/secret")" = YINJOIN-token ]'
rm "$work/secret"
expect "both were lost: it refuses" '! start place yin yin && [ ! -e "$work/calls" ] && [ ! -e "$work/secret" ]'
mkdir "$work/yin-2"
touch "$work/yin-2/identity.json"
expect "a pod with data that still waits: it refuses" '! start place place place && [ ! -e "$work/calls" ]'
echo "  kubernetes.sh: founds a cluster once"
