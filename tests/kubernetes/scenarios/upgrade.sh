# The chart and the image of the previous release are upgraded, at first with a wrong value.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154  # scenario.sh sources this file, and evaluates conditions later

tree=$WORK/old deploy --set image.tag=old --set voters.replicas=5
start_client
level=$(status_field 0 level)

fails_with "with 5 pods first" upgrade
upgrade --set voters.replicas=5 --set 'config=bogus = 1'
eventually "the first replaced pod fails" 'k logs yin-4 | grep bogus'
[[ $(k get configmap yin --output yaml) == *yin.toml* && $(k get configmap yin --output yaml) != *bogus* ]]
k annotate pods --all now=yes >/dev/null
no_request_failed "the other pods serve"
restart_container 0
eventually "an old container restarts" '[ "$(restarts 0)" = 1 ] && has_ready_pods 4 && in_pod 0 status --ready'
writes_continue "writes continue"
forget_failures

deploy --set voters.replicas=5
eventually "five pods vote, at a new feature level" 'has_voters 5 && [ "$(status_field 0 level)" -gt "$level" ]'
no_request_failed "the upgrade is complete"
no_write_was_lost
