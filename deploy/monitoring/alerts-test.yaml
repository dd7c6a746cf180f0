# Unit tests of alerts.yaml: each alert is quiet at first, and fires later. No other alert may fire.
#
#   promtool test rules deploy/monitoring/alerts-test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 30s
tests:
  - name: YinNodeDown
    interval: 1m
    input_series:
      - { series: 'up{job="yin",instance="n1"}', values: '1 0x5' }
      - { series: 'up{job="yin",instance="n2"}', values: '1x6' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="YinNodeDown"}', value: 1 }]
  - name: YinClusterDown
    interval: 1m
    input_series:
      - { series: 'up{job="yin",instance="n1"}', values: '1 0x5' }
      - { series: 'up{job="yin",instance="n2"}', values: '1 0x5' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="YinClusterDown"}', value: 1 }]
  - name: YinMemberDead
    interval: 1m
    input_series:
      - { series: 'yin_cluster_members{job="yin",instance="n1",state="dead"}', values: '0 1x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="YinMemberDead"}', value: 1 }]
  - name: YinQuorumLost
    # n2 is cut off, and n1 still sees a majority for 1 minute.
    interval: 1m
    input_series:
      - { series: 'yin_raft_voters{job="yin",instance="n1"}', values: '3x5' }
      - { series: 'yin_cluster_voters_alive{job="yin",instance="n1"}', values: '3 3 1x3' }
      - { series: 'yin_raft_voters{job="yin",instance="n2"}', values: '3x5' }
      - { series: 'yin_cluster_voters_alive{job="yin",instance="n2"}', values: '1x5' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples: [{ labels: '{alertname="YinQuorumLost"}', value: 1 }]
  - name: YinNoFaultTolerance
    interval: 1m
    input_series:
      - { series: 'yin_raft_voters{job="yin",instance="n1"}', values: '3x12' }
      - { series: 'yin_cluster_voters_alive{job="yin",instance="n1"}', values: '3 2x12' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="YinNoFaultTolerance"}', value: 1 }]
  - name: YinNoLeader
    interval: 1m
    input_series:
      - { series: 'yin_raft_has_leader{job="yin",instance="n1"}', values: '1 1 0x5' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="YinNoLeader"}', value: 1 }]
  - name: YinLeaderChangesOften
    interval: 1m
    input_series:
      - { series: 'yin_raft_leader_changes_total{job="yin",instance="n1"}', values: '0x5 1+1x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="YinLeaderChangesOften"}', value: 1 }]
  - name: YinPeerSlow
    # Node 4 is a learner in a far zone.
    interval: 1m
    input_series:
      - { series: 'yin_peer_round_trip_seconds{job="yin",instance="n1",peer="2"}', values: '0.01 0.3x20' }
      - { series: 'yin_peer_round_trip_seconds{job="yin",instance="n1",peer="4"}', values: '0.3x21' }
      - { series: 'yin_peer_is_fellow_voter{job="yin",instance="n1",peer="2"}', values: '1x21' }
      - { series: 'yin_peer_is_fellow_voter{job="yin",instance="n1",peer="4"}', values: '0x21' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="YinPeerSlow"}', value: 1 }]
  - name: YinPeerUnreachable
    # A follower that cannot reach another one.
    interval: 1m
    input_series:
      - { series: 'yin_transport_request_errors_total{job="yin",instance="n1",lane="urgent",peer="3"}', values: '0x3 30+30x30' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 15m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples: [{ labels: '{alertname="YinPeerUnreachable"}', value: 1 }]
  - name: YinProposalsFail
    # n2 hands leadership over once, in an upgrade. n1 loses it again and again.
    interval: 1m
    input_series:
      - { series: 'yin_raft_proposals_failed_total{job="yin",instance="n1"}', values: '0x5 1+1x30' }
      - { series: 'yin_raft_proposals_failed_total{job="yin",instance="n2"}', values: '0x5 15x30' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 15m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples: [{ labels: '{alertname="YinProposalsFail"}', value: 1 }]
  - name: YinLogSyncSlow
    interval: 1m
    input_series:
      - { series: 'yin_log_sync_seconds_bucket{job="yin",instance="n1",le="0.5"}', values: '0x25' }
      - { series: 'yin_log_sync_seconds_bucket{job="yin",instance="n1",le="1"}', values: '0+60x25' }
      - { series: 'yin_log_sync_seconds_bucket{job="yin",instance="n1",le="+Inf"}', values: '0+60x25' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="YinLogSyncSlow"}', value: 1 }]
  - name: YinDiskHangs
    interval: 1m
    input_series:
      - { series: 'yin_disk_oldest_operation_seconds{job="yin",instance="n1"}', values: '1x5 30+60x5' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 8m
        exp_samples: [{ labels: '{alertname="YinDiskHangs"}', value: 1 }]
  - name: YinCommitSlow
    interval: 1m
    input_series:
      - { series: 'yin_raft_commit_seconds_bucket{job="yin",instance="n1",le="0.25"}', values: '0x25' }
      - { series: 'yin_raft_commit_seconds_bucket{job="yin",instance="n1",le="0.5"}', values: '0+60x25' }
      - { series: 'yin_raft_commit_seconds_bucket{job="yin",instance="n1",le="+Inf"}', values: '0+60x25' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="YinCommitSlow"}', value: 1 }]
  - name: YinDiskFull
    interval: 1m
    input_series:
      - { series: 'yin_disk_reserve_bytes{job="yin",instance="n1"}', values: '500x6' }
      - { series: 'yin_disk_free_bytes{job="yin",instance="n1"}', values: '600 600 400x4' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="YinDiskFull"}', value: 1 }]
  - name: YinDiskFillsUp
    interval: 1m
    input_series:
      - { series: 'yin_disk_reserve_bytes{job="yin",instance="n1"}', values: '500x200' }
      - { series: 'yin_disk_free_bytes{job="yin",instance="n1"}', values: '4900-10x200' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 3h
        exp_samples: [{ labels: '{alertname="YinDiskFillsUp"}', value: 1 }]
  - name: YinFileDescriptorsLow
    interval: 1m
    input_series:
      - { series: 'process_max_fds{job="yin",instance="n1"}', values: '1000x20' }
      - { series: 'process_open_fds{job="yin",instance="n1"}', values: '100 900x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="YinFileDescriptorsLow"}', value: 1 }]
  - name: YinNotReady
    interval: 1m
    input_series:
      - { series: 'yin_ready{job="yin",instance="n1"}', values: '1 0x12' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="YinNotReady"}', value: 1 }]
  - name: YinFollowerBehind
    # n3 no longer leads, so its old figure does not count.
    interval: 1m
    input_series:
      - { series: 'yin_raft_is_leader{job="yin",instance="n1"}', values: '1x20' }
      - { series: 'yin_raft_follower_lag_entries{job="yin",instance="n1",node="2"}', values: '0 50000x20' }
      - { series: 'yin_raft_is_leader{job="yin",instance="n3"}', values: '0x20' }
      - { series: 'yin_raft_follower_lag_entries{job="yin",instance="n3",node="2"}', values: '70000x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="YinFollowerBehind"}', value: 1 }]
  - name: YinNodeFails
    # The counter of n1 goes on in its next process. The replica of n2 was started again within the same process.
    interval: 1m
    input_series:
      - { series: 'yin_node_failures_total{job="yin",instance="n1"}', values: '4 4 _ 5x5' }
      - { series: 'yin_node_failures_total{job="yin",instance="n2"}', values: '0x8' }
      - { series: 'yin_raft_deaths_total{job="yin",instance="n2"}', values: '0 0 0 1x5' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="YinNodeFails"}', value: 2 }]
  - name: YinSnapshotsFail
    interval: 1m
    input_series:
      - { series: 'yin_raft_snapshot_failures_total{job="yin",instance="n1"}', values: '0 0 0+1x10' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="YinSnapshotsFail"}', value: 1 }]
  - name: YinRestartsOften
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="yin",instance="n1"}', values: '100 100 100+60x10' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="YinRestartsOften"}', value: 1 }]
  - name: YinClockWrong
    interval: 1m
    input_series:
      - { series: 'yin_clock_offset_seconds{job="yin",instance="n1"}', values: '0 -9x12' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="YinClockWrong"}', value: 1 }]
  - name: YinCertificateNotRenewed
    # Time begins at 0 here: 44 days are left.
    interval: 1m
    input_series:
      - { series: 'yin_certificate_expires_seconds{job="yin",instance="n1"}', values: '3801600x130' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 30m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 2h
        exp_samples: [{ labels: '{alertname="YinCertificateNotRenewed"}', value: 1 }]
  - name: YinHttpsCertificateExpiring
    # Time begins at 0 here: n1 has 9 of 90 days left, and n2 has 3 of 6, which is normal.
    interval: 1m
    input_series:
      - { series: 'yin_https_certificate_expires_seconds{job="yin",instance="n1"}', values: '777600x130' }
      - { series: 'yin_https_certificate_lifetime_seconds{job="yin",instance="n1"}', values: '7776000x130' }
      - { series: 'yin_https_certificate_expires_seconds{job="yin",instance="n2"}', values: '259200x130' }
      - { series: 'yin_https_certificate_lifetime_seconds{job="yin",instance="n2"}', values: '518400x130' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 30m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 2h
        exp_samples: [{ labels: '{alertname="YinHttpsCertificateExpiring"}', value: 1 }]
  - name: YinRequestsFail
    interval: 1m
    input_series:
      - { series: 'yin_http_requests_total{job="yin",instance="n1",route="/readyz",method="GET",status="200"}', values: '0+600x20' }
      - { series: 'yin_http_requests_total{job="yin",instance="n1",route="/douyin/feed",method="GET",status="200"}', values: '0+60x20' }
      - { series: 'yin_http_failures_total{job="yin",instance="n1",route="/douyin/feed",code="5001"}', values: '0x3 6+6x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="YinRequestsFail"}', value: 1 }]
  - name: YinRequestsSlow
    interval: 1m
    input_series:
      - { series: 'yin_http_request_seconds_bucket{job="yin",instance="n1",route="/v1/feeds/for-you",le="1"}', values: '0x25' }
      - { series: 'yin_http_request_seconds_bucket{job="yin",instance="n1",route="/v1/feeds/for-you",le="2.5"}', values: '0+60x25' }
      - { series: 'yin_http_request_seconds_bucket{job="yin",instance="n1",route="/v1/feeds/for-you",le="+Inf"}', values: '0+60x25' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="YinRequestsSlow"}', value: 1 }]
  - name: YinWritesRejected
    interval: 1m
    input_series:
      - { series: 'yin_raft_writes_rejected_total{job="yin",instance="n1",reason="disk"}', values: '0 0 0+1x12' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="YinWritesRejected"}', value: 1 }]
  - name: YinPanics
    interval: 1m
    input_series:
      - { series: 'yin_http_panics_total{job="yin",instance="n1"}', values: '0 0 0 1x5' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="YinPanics"}', value: 1 }]
  - name: YinBucketUnusable
    interval: 1m
    input_series:
      - { series: 'yin_bucket_usable{job="yin",instance="n1"}', values: '1 0x6' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="YinBucketUnusable"}', value: 1 }]
  - name: YinBucketFails
    interval: 1m
    input_series:
      - { series: 'yin_blob_requests_total{job="yin",instance="n1",operation="get",outcome="failed"}', values: '0 0 0+3x15' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="YinBucketFails"}', value: 1 }]
  - name: YinBackupOld
    interval: 1h
    input_series:
      - { series: 'yin_backup_time_seconds{job="yin",instance="n1"}', values: '1x60' }
      - { series: 'yin_backup_time_seconds{job="yin",instance="n2"}', values: '0x60' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 47h }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 50h
        exp_samples: [{ labels: '{alertname="YinBackupOld"}', value: 1 }]
  - name: YinBackupUnhealthy
    interval: 1m
    input_series:
      - { series: 'yin_backup_warnings{job="yin",instance="n1"}', values: '0x4 1x30' }
      - { series: 'yin_backup_warnings{job="yin",instance="n2"}', values: '0x4 1x30' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 15m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 25m
        exp_samples: [{ labels: '{alertname="YinBackupUnhealthy"}', value: 1 }]
  - name: YinErasureOverdue
    interval: 1m
    input_series:
      - { series: 'yin_erasure_warnings{job="yin",instance="n1"}', values: '0x4 1x30' }
      - { series: 'yin_erasure_warnings{job="yin",instance="n2"}', values: '0x4 1x30' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 15m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 25m
        exp_samples: [{ labels: '{alertname="YinErasureOverdue"}', value: 1 }]
  - name: YinBackupFails
    interval: 1m
    input_series:
      - { series: 'yin_backup_failures_total{job="yin",instance="n1"}', values: '0x20 1x4 2x4 3x4' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 24m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 32m
        exp_samples: [{ labels: '{alertname="YinBackupFails"}', value: 1 }]
  - name: YinWebhookStuck
    interval: 1m
    input_series:
      - { series: 'yin_webhook_event_age_seconds{job="yin",instance="n1",hook="cdn"}', values: '0+60x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 18m
        exp_samples: [{ labels: '{alertname="YinWebhookStuck"}', value: 1 }]
  - name: YinTranscodingBacklog
    interval: 1m
    input_series:
      - { series: 'yin_media_job_age_seconds{job="yin",instance="n1",task="transcode"}', values: '0+60x45' }
      - { series: 'yin_media_job_age_seconds{job="yin",instance="n1",task="backfill"}', values: '9000+60x45' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 30m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 40m
        exp_samples: [{ labels: '{alertname="YinTranscodingBacklog"}', value: 1 }]
  - name: YinPasswordsGuessed
    interval: 1m
    input_series:
      - { series: 'yin_http_limited_total{job="yin",instance="n1",scope="wrong_passwords"}', values: '0 0 0+30x10' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="YinPasswordsGuessed"}', value: 1 }]
