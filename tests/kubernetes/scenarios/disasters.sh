# One volume is lost, then two, and then all. The commands are those of the guide.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154  # scenario.sh sources this file, and evaluates conditions later

"$YIN" backup keygen --key-file backup.key &>/dev/null
k create secret generic yin-secrets --from-file backup.key >/dev/null
cat >>values.yaml <<'END'
secrets: {existingSecret: yin-secrets}
config: |
  [backup]
  key_file = "/run/yin/secrets/backup.key"
END
# Short, because the development S3 server limits the length of keys.
backups=s3://yin/b
deploy
start_client
in_pod 0 config set backup.to "$backups" >/dev/null
eventually "there is an encrypted backup" '[ "$(status_field 0 encrypts_backups)" = True ] && in_pod 0 status'

lost=$(status_field 0 node)
lose 0
eventually "a pod with a new volume takes over the vote" \
    '[ "$(status_field 0 node)" -gt "$lost" ] && has_ready_pods 3 && has_voters 3 && in_pod 1 status'
writes_continue "writes continue"
forget_failures

# The survivor leads, so that it has every acknowledged write.
in_pod 0 transfer --to "$(status_field 0 node)" >/dev/null
lose 1 2
eventually "the status names the guide" 'status_field 0 warnings | grep kubernetes.md'
recover 0
eventually "the cluster has recovered" 'has_ready_pods 3 && has_voters 3 && in_pod 0 status'
writes_continue "writes continue"
forget_failures
no_write_was_lost

k delete pvc --selector app.kubernetes.io/instance=yin --wait=false >/dev/null
k delete pod --selector app.kubernetes.io/instance=yin >/dev/null
eventually "the empty pods wait" 'k logs yin-1 --container place | grep "no voter is ready"'
fails_with "Restore a backup" deploy
in_place 0 restore --from "$backups" --config /etc/yin/yin.toml >/dev/null
deploy
eventually "the cluster is restored" 'has_voters 3 && in_pod 0 status'
writes_continue "writes continue"
forget_failures
no_write_was_lost
