# A wrong value stops at the first pod, a pod needs no DNS for its own address, and a machine can be drained.
# shellcheck shell=bash disable=SC2016,SC2154  # scenario.sh sources this file, and evaluates conditions later

upgrade --set 'config=bogus = 1'
eventually "a first installation with a wrong value waits" '[ "$(k get pods | grep -c Init:)" = 3 ]'
deploy
start_client

upgrade --set 'config=bogus = 1'
eventually "the first replaced pod fails" 'k logs yin-2 | grep bogus'
# An annotation makes the kubelet update the pod's files at once.
k annotate pods --all now=yes >/dev/null
no_request_failed "the other pods serve"
restart_container 1
eventually "an old container restarts" '[ "$(restarts 1)" = 1 ] && has_ready_pods 2 && in_pod 1 status --ready'
writes_continue "writes continue"
forget_failures
deploy
no_request_failed "the corrected value is rolled out"

kill -STOP "$DNS_PID"
restart_container 0
eventually "a container restarts without DNS" '[ "$(restarts 0)" = 1 ] && has_ready_pods 3 && in_pod 0 status --ready'
kill -CONT "$DNS_PID"
writes_continue "writes continue"
forget_failures

machine=$(k get pod yin-1 --output 'jsonpath={.spec.nodeName}')
kubectl drain "$machine" --timeout 5m &>/dev/null
eventually "a machine is drained" 'has_ready_pods 3'
kubectl uncordon "$machine" >/dev/null
no_request_failed "writes continue"

k delete pods --all --force &>/dev/null
eventually "the pods find each other at new addresses" 'has_ready_pods 3'
writes_continue "writes continue"
forget_failures
no_write_was_lost
