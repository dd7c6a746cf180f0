# Where pods are placed, which values are accepted, and that a rejected upgrade changes nothing.
# shellcheck shell=bash disable=SC2016,SC2154  # scenario.sh sources this file, and evaluates conditions later

# rejects TEXT ARGUMENTS OF HELM...
rejects() {
    fails_with "$1" upgrade --set 'config=# changed' "${@:2}"
    [[ $(k get statefulsets --output yaml) != *'# changed'* ]]
}
learners() { k get statefulset yin-learner --output 'jsonpath={.spec.replicas}'; }

kubectl cordon machine-{3,4,5} >/dev/null
upgrade
eventually "with two machines, the third voter waits" 'k get pods --output yaml | grep anti-affinity'
kubectl uncordon machine-{3,4,5} >/dev/null
deploy --no-helm
start_client

upgrade --set learners.enabled=true --set learners.autoscaling.enabled=false --set learners.replicas=3
eventually "three learners join, and do not vote" 'has_ready_pods 6 && has_voters 3'
upgrade --set learners.enabled=true
upgrade --set learners.enabled=true
[ "$(learners)" = 3 ]
k scale statefulset yin-learner --replicas 2 >/dev/null
upgrade --set learners.enabled=true
[ "$(learners)" = 2 ]
echo "  upgrades keep the autoscaler's number"
upgrade
eventually "the learners leave" '[ "$(status_field 0 learners)" = "[]" ]'

rejects "Enlarge the disks" --set voters.storage.size=40Gi
rejects "Enlarge the disks" --set voters.storage.className=fast
rejects "no ServiceAccount bucket" --set s3.serviceAccount=bucket
rejects "YIN_MAY_VOTE" --set-string env.YIN_MAY_VOTE=true
release=$(printf 'yin%047d' 0) rejects "release name is too long" --set learners.enabled=true

before=$(incarnations yin-{0,1,2})
k delete statefulset yin --cascade=orphan >/dev/null
echo 'voters: {storage: {size: 40Gi}}' >>values.yaml
deploy
[ "$(incarnations yin-{0,1,2})" = "$before" ]
no_request_failed "the StatefulSet is replaced for larger disks, and its pods stay"
no_write_was_lost

digest=sha256:$(printf '%064d' 0)
upgrade --set "image.tag=v1@$digest"
upgrade --set "image.tag=$(printf 'v%061d-%030d' 0 0)"
upgrade --set "image.digest=$digest" --set env.YIN_S3_REGION=mars
eventually "digests, long tags and the user's variables are accepted" \
    'k get statefulset yin --output json | tr -d " \n" | grep "yin@$digest" | grep "REGION\",\"value\":\"mars"'
