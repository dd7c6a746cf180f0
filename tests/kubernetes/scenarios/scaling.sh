# Five pods go to three and back, by Helm, by rendered manifests and by `kubectl scale`. Then three go to one.
# shellcheck shell=bash disable=SC2016,SC2154  # scenario.sh sources this file, and evaluates conditions later

by_helm() { upgrade --set "voters.replicas=$1" --force-conflicts; }
by_kubectl() { k scale statefulset yin --replicas "$1" >/dev/null; }
by_template() {
    helm template yin "$root/deploy/chart" --namespace "$namespace" --values values.yaml --set "voters.replicas=$1" |
        k apply --server-side --force-conflicts --filename - >/dev/null
}

deploy --set voters.replicas=5
eventually "five pods are five voters" 'has_voters 5'
start_client
before=$(incarnations yin-{0,1,2})
for way in helm template kubectl; do
    # The leader is among the pods that go.
    in_pod 0 transfer --to "$(status_field 4 node)" >/dev/null
    "by_$way" 3
    eventually "by $way, three voters remain" '! k get pod yin-3 && ! k get pod yin-4 && has_voters 3'
    eventually "the status has no warning" 'in_pod 0 status'
    [ "$way" != template ] || k delete pvc data-yin-{3,4} >/dev/null
    "by_$way" 5
    eventually "by $way, there are five again" 'has_ready_pods 5 && has_voters 5'
    no_request_failed "writes continue"
done
[ "$(incarnations yin-{0,1,2})" = "$before" ]
echo "  scaling restarted no pod"

deploy --force-conflicts --set 'config=# changed'
no_request_failed "three of five pods remain, and are replaced in the same upgrade"

fails_with "Remove voters" upgrade --set voters.replicas=1
in_pod 0 transfer --to "$(status_field 0 node)" >/dev/null
in_pod 0 config set cluster.voters 1 >/dev/null
eventually "yin-0 is the only voter" '[ "$(status_field 0 voters)" = "[$(status_field 0 node)]" ]'
by_kubectl 1
deploy --force-conflicts --set 'config=# changed' --set voters.replicas=1
eventually "one pod remains" '! k get pod yin-1 && ! k get pod yin-2'
no_request_failed "writes continue"
no_write_was_lost
