# Of five pods, only the last one keeps its volume. The new pods must find it, although it is no usual voter.
# shellcheck shell=bash disable=SC2016,SC2154  # scenario.sh sources this file, and evaluates conditions later

deploy --set voters.replicas=5
eventually "five pods are five voters" 'has_voters 5'
start_client
in_pod 0 transfer --to "$(status_field 4 node)" >/dev/null
lose 0 1 2 3
recover 4
eventually "the cluster has recovered" 'has_ready_pods 5 && has_voters 5'
writes_continue "writes continue"
forget_failures
no_write_was_lost
