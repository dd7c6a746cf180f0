# Alerts for Prometheus, vmalert and compatible programs. Name this file in `rule_files`, and call the scrape job
# `yin` (docs/guides/monitoring.md). alerts-test.yaml tests each of them.
#
# critical: clients are affected, or will be within an hour. warning: investigate today.
groups:
  # Equivalents of etcd's standard alerts.
  - name: yin-cluster
    rules:
      - alert: YinNodeDown
        expr: up{job="yin"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "No metrics from {{ $labels.instance }}"
          description: "The node is down, or Prometheus cannot reach its admin port. The other nodes keep serving while they have a quorum."

      # Without any metrics from yin, no other alert can fire.
      - alert: YinClusterDown
        expr: max by (job) (up{job="yin"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node is exporting metrics"
          description: "All nodes are down, or Prometheus cannot reach any admin port. Run `yin status` on their machines to find out which."

      # Also covers nodes that Prometheus does not scrape. A temporary node leaves the membership 10 minutes
      # after it stops (`cluster.replace_after_s`).
      - alert: YinMemberDead
        expr: max by (job) (yin_cluster_members{state="dead"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} members of the cluster are dead"
          description: "`yin members` shows which nodes are down. Restart them or, if a machine is permanently lost, add a node and run `yin retire NODE`."

      # A partitioned node sees no quorum although the cluster has one, so this uses the maximum over all nodes.
      - alert: YinQuorumLost
        expr: max by (job) (yin_cluster_voters_alive - floor(yin_raft_voters / 2)) < 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no quorum: writes are blocked"
          description: "Restart the other voters. If most of them are permanently lost, see docs/guides/disaster-recovery.md."

      - alert: YinNoFaultTolerance
        expr: |
          max by (job) (yin_cluster_voters_alive - floor(yin_raft_voters / 2)) == 1
          and max by (job) (yin_raft_voters - yin_cluster_voters_alive) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A voter is dead, and one more failure stops all writes"
          description: "Restart the failed node, or add a new one."

      - alert: YinNoLeader
        expr: yin_raft_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no leader"
          description: "Its clients cannot write. If the other nodes have a leader, this node is partitioned from them."

      - alert: YinLeaderChangesOften
        expr: increase(yin_raft_leader_changes_total[15m]) >= 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value | humanize }} leader changes in 15 minutes"
          description: "Each change blocks writes for about a second. Look for a slow disk (yin_log_sync_seconds), an overloaded machine or an unreliable network. For high-latency links, set cluster.profile to wan."

      # Only latency between voters affects writes, so learners are ignored.
      - alert: YinPeerSlow
        expr: |
          yin_peer_round_trip_seconds > 0.25
          and on (job, instance, peer) yin_peer_is_fellow_voter == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A round trip from {{ $labels.instance }} to node {{ $labels.peer }} takes {{ $value | humanizeDuration }}"
          description: "Both nodes are voters, and writes wait for the fastest majority. This latency is too high for voters, even with cluster.profile = wan."

      # Each node polls each other member every 2 s, so a follower sees at most 0.5 errors per second.
      - alert: YinPeerUnreachable
        expr: sum by (job, instance, peer) (rate(yin_transport_request_errors_total[5m])) > 0.3
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} gets no responses from node {{ $labels.peer }}"
          description: "That node is down, or a firewall blocks its cluster port (UDP) for this node."

      # One leader change fails all entries in flight, so their number is not meaningful. This alert requires
      # failures in three consecutive 5-minute periods.
      - alert: YinProposalsFail
        expr: |
          increase(yin_raft_proposals_failed_total[5m]) > 0
          and increase(yin_raft_proposals_failed_total[5m] offset 5m) > 0
          and increase(yin_raft_proposals_failed_total[5m] offset 10m) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} log proposals failed on {{ $labels.instance }} within 5 minutes"
          description: "The node repeatedly loses leadership: see YinLeaderChangesOften."

      - alert: YinLogSyncSlow
        expr: histogram_quantile(0.99, rate(yin_log_sync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Syncs on {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          description: "Each write waits for the disks of a majority. Find out what else uses this disk, or replace it."

      - alert: YinDiskHangs
        expr: yin_disk_oldest_operation_seconds >= 5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} has not responded for {{ $value | humanizeDuration }}"
          description: "The node rejects writes and uploads. Check `sudo dmesg`, and replace the disk if it has failed."

      - alert: YinCommitSlow
        expr: histogram_quantile(0.99, rate(yin_raft_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Commits take {{ $value | humanizeDuration }} on the leader {{ $labels.instance }}"
          description: "If syncs are fast on all nodes, the network is slow or the leader's CPUs are saturated. Between continents this latency is normal: raise the alert's threshold."

      - alert: YinDiskFull
        expr: yin_disk_free_bytes < yin_disk_reserve_bytes
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is low on disk space and rejects writes: {{ $value | humanize1024 }}B are free"
          description: "Free up space on the disk of its data directory. `yin status` lists corrupt data that you can delete."

      - alert: YinDiskFillsUp
        expr: |
          predict_linear(yin_disk_free_bytes[6h], 24 * 3600) < yin_disk_reserve_bytes
          and yin_disk_free_bytes < 10 * yin_disk_reserve_bytes
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          description: "Add disk space before the node starts rejecting writes."

      - alert: YinFileDescriptorsLow
        expr: process_open_fds{job="yin"} / process_max_fds{job="yin"} > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open file limit"
          description: "Raise the open file limit (LimitNOFILE), or add nodes. At the limit, idle connections are closed."

  - name: yin-node
    rules:
      - alert: YinNotReady
        expr: yin_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready for clients"
          description: "`yin status --ready` on that machine shows the reason."

      - alert: YinFollowerBehind
        expr: yin_raft_follower_lag_entries > 20000 and on (job, instance) yin_raft_is_leader == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} lags by {{ $value | humanize }} log entries"
          description: "If the lag does not decrease, the node is down or its disk is too slow. It cannot replace a failed node until it has caught up."

      # A failing process exits before it is scraped again, so the next process reports the failure.
      - alert: YinNodeFails
        expr: increase(yin_node_failures_total[1h]) > 0 or increase(yin_raft_deaths_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} failed within the last hour"
          description: "It was restarted. `yin logs --level error --since 2h` shows the reason, most often a failing disk. If it shows none, the system killed the process, for example because memory ran out."

      - alert: YinSnapshotsFail
        expr: increase(yin_raft_snapshot_failures_total[1h]) > 2
        labels: { severity: warning }
        annotations:
          summary: "Snapshots fail on {{ $labels.instance }}"
          description: "Without snapshots, the log grows and new nodes cannot join. See the node's log for the cause."

      - alert: YinRestartsOften
        expr: changes(process_start_time_seconds{job="yin"}[1h]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} was started {{ $value }} times within an hour"
          description: "`journalctl -p err -u yin` shows why it exits."

      - alert: YinClockWrong
        expr: abs(yin_clock_offset_seconds) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}"
          description: "Synchronize the clock (NTP). Users see wrong dates."

      - alert: YinCertificateNotRenewed
        expr: yin_certificate_expires_seconds - time() < 45 * 24 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The node certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Nodes renew it after 30 of its 90 days, so renewal is failing. See the node's log for the cause."

      # Only nodes with HTTPS have this metric. The threshold is a quarter of the lifetime, and at most 10 days.
      - alert: YinHttpsCertificateExpiring
        expr: yin_https_certificate_expires_seconds - time() < clamp_max(yin_https_certificate_lifetime_seconds / 4, 864000)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The HTTPS certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Clients will then reject this node. `yin status` shows why an automatic renewal fails. Otherwise renew the certificate: the node reloads the files within seconds."

  - name: yin-clients
    rules:
      # Health checks are excluded, because they are most of the requests at night.
      - alert: YinRequestsFail
        expr: |
          sum by (job, instance) (rate(yin_http_failures_total{code=~"5..."}[5m]))
          / sum by (job, instance) (rate(yin_http_requests_total{route!~"/healthz|/readyz"}[5m])) > 0.05
          and sum by (job, instance) (increase(yin_http_failures_total{code=~"5..."}[5m])) > 10
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests fail on {{ $labels.instance }}"
          description: "These are server errors. The dashboard `yin: node` shows the routes and error codes, and the log has the requests."

      - alert: YinRequestsSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (
            rate(yin_http_request_seconds_bucket{route=~"/douyin/.*|/v1/.*",route!~"/douyin/publish/action|/v1/(videos|uploads.*|me/avatar|me/email|admin/icon|admin/health|oidc/.*)"}[5m])
          )) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 request latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "Check sync latency, queues and CPU usage on the dashboard `yin: node`."

      - alert: YinWritesRejected
        expr: sum by (job, instance, reason) (increase(yin_raft_writes_rejected_total[5m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} rejects writes ({{ $labels.reason }})"
          description: "disk: free up disk space on this node. places (the concurrency limit) or queue: the cluster is overloaded with writes."

      - alert: YinPanics
        expr: increase(yin_http_panics_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Request handlers panic on {{ $labels.instance }}"
          description: "This is a bug in yin. Please report it, with the log lines whose target is `panic`."

      - alert: YinBucketUnusable
        expr: yin_bucket_usable == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot store or fetch videos"
          description: "`yin status` on that machine says whether the S3 server is down, or which setting to change."

      - alert: YinBucketFails
        expr: sum by (job, instance, operation) (increase(yin_blob_requests_total{outcome=~"failed|not_sent"}[10m])) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Requests from {{ $labels.instance }} to the S3 bucket fail ({{ $labels.operation }})"
          description: "Check the log of the S3 server."

      - alert: YinBackupOld
        expr: time() - max by (job) (yin_backup_time_seconds > 0) > 2 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The latest backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: "`yin status` shows why no backup is created. `yin backup` creates one now."

      # The warnings are cluster state, so one alert is enough. The first backup in a location may take a while.
      - alert: YinBackupUnhealthy
        expr: max by (job) (yin_backup_warnings) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Recent writes of {{ $labels.job }} may not be restorable"
          description: "`yin status` on any node says why, and up to which moment a restore is possible."

      # The warnings are cluster state, and begin an eighth of the deadline before it is missed.
      - alert: YinErasureOverdue
        expr: max by (job) (yin_erasure_warnings) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Deleted data of {{ $labels.job }} may outlast the erasure deadline"
          description: "`yin status` on any node says what prevents its removal."

      # A failed backup is retried every five minutes, and archiving every ten seconds. A single failure is ignored.
      - alert: YinBackupFails
        expr: increase(yin_backup_failures_total[15m]) >= 2
        labels: { severity: warning }
        annotations:
          summary: "Backups fail on {{ $labels.instance }}"
          description: "`yin status` on this node shows the reason."

      - alert: YinWebhookStuck
        expr: max by (job, hook) (yin_webhook_event_age_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.hook }} webhook of {{ $labels.job }} is {{ $value | humanizeDuration }} behind"
          description: "`yin webhook list` shows the queue, and `yin jobs` on the leader the last error. Check the receiver."

      # Backfills and covers do not count: their videos are already published.
      - alert: YinTranscodingBacklog
        expr: max by (job) (yin_media_job_age_seconds{task="transcode"}) > 1800
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "An upload to {{ $labels.job }} has been processing for {{ $value | humanizeDuration }}"
          description: "`yin jobs` shows the backlog. Add a node with ffmpeg, or raise media.jobs_max."

      - alert: YinPasswordsGuessed
        expr: sum by (job) (increase(yin_http_limited_total{scope="wrong_passwords"}[10m])) > 100
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} logins were throttled after wrong passwords within 10 minutes"
          description: "The log lines with the target `audit` name the accounts and addresses."
