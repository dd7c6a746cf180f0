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

# The files pod-0 to pod-2 have the name of the container that runs there, yin-0 to yin-2 are their disks, and `new` is
# the mark on the first one. `secret` is the Secret, and `learners` lists those that run.
cat >"$work/bin/kubectl" <<'EOF'
#!/usr/bin/env bash
set -euo pipefail
[ "${*:1:4}" = "--namespace video --context prod" ]
shift 4
case "$1 $2" in
    "get pod/"*)
        case $(cat "$WORK/pod-${2##*-}")$5 in
            place*running*) echo now ;;
            yin*exitCode*) echo 0 ;;
        esac
        ;;
    "get pods") cat "$WORK/learners" ;;
    "get statefulset/yin") echo 3 ;;
    "get secret/yin-join") [ ! -e "$WORK/secret" ] || echo yin-join ;;
    "create secret") cat >"$WORK/secret" ;;
    "delete secret") rm -f "$WORK/secret" ;;
    "annotate pods") ;;
    "exec yin-"*)
        [ "$(cat "$WORK/pod-${2##*-}")" = "$4" ]
        [ "$6" != rm ] || echo yin >"$WORK/pod-0"
        command=("${@:6}")
        YIN_DATA=$WORK/$2 YIN_ZONE=a "${command[@]/#\/var\/lib\/yin/$WORK}"
        ;;
    "rollout status") ;;
    *) echo "unexpected: $*" >&2 && exit 1 ;;
esac
EOF
printf '#!/bin/sh\n[ "$*" = "--namespace video --kube-context prod upgrade --install yin ./chart --values a.yaml" ]\n' >"$work/bin/helm"
cat >"$work/bin/yin" <<'EOF'
#!/bin/sh
echo "$*" >>"$WORK/calls"
[ "$1" != init ] || { mkdir "$YIN_DATA" && touch "$YIN_DATA/identity.json" "$WORK/new"; }
[ -e "$WORK/silent" ] || echo "YINJOIN-$1"
EOF
touch "$work/learners"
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

has_token() { [ "$(cat "$work/secret")" = YINJOIN-token ]; }
changes_nothing() { [ ! -e "$work/calls" ]; }

touch "$work/silent"
expect "an empty answer must not become a token" '! start place place place && [ ! -e "$work/secret" ]'
rm -r "$work/silent" "$work/yin-0"
expect "new pods: it founds a cluster" 'start place place place && grep -q "^init --data .*0 --zone a" "$work/calls"'
expect "the Secret has the token" has_token
expect "an upgrade founds nothing" 'start yin yin yin && changes_nothing'
rm -r "$work/yin-0"
expect "the first disk was lost: the pod joins by itself" 'start place yin yin && changes_nothing'
expect "all disks were lost: it refuses" '! start place place place && changes_nothing && grep -q Restore "$work/output"'
rm "$work/secret"
expect "the Secret was lost: it gets a new token" 'start yin yin yin && has_token'
rm "$work/secret"
expect "both were lost: it refuses" '! start place yin yin && changes_nothing && [ ! -e "$work/secret" ]'
echo yin-learner-0 >"$work/learners"
expect "only a learner has data: it refuses" '! start place place place && changes_nothing'
: >"$work/learners"
rm -f "$work/new"
mkdir "$work/yin-2"
touch "$work/yin-2/identity.json"
expect "a pod with data that still waits: it refuses" '! start place place place && changes_nothing'
touch "$work/new"
echo former >"$work/secret"
expect "a restore into another pod: it refuses" '! start place place place && grep -q "restore in yin-0" "$work/output"'
mkdir "$work/yin-0"
touch "$work/yin-0/identity.json" "$work/new"
expect "a restore beside the former cluster: it refuses" '! start place yin yin && changes_nothing && [ -e "$work/new" ]'
rm -r "$work/yin-2"
touch "$work/yin-0/restoring"
expect "an incomplete restore: it refuses" '! start place place place && changes_nothing && [ -e "$work/new" ]'
rm "$work/yin-0/restoring"
expect "a restore gets a new token" 'start place place place && has_token && ! grep -q ^init "$work/calls"'
echo "  kubernetes.sh: founds a cluster once"
