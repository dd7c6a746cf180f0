# Alerts for Prometheus, vmalert and compatible programs. Name this file in `rule_files`, and call the scrape job
# `yin` (docs/guides/monitoring.md). alerts-test.yaml tests each of them.
#
# critical: clients notice it, or will within the hour. warning: look at it today.
groups:
  # What etcd's own alerts cover, too.
  - name: yin-cluster
    rules:
      - alert: YinNodeDown
        expr: up{job="yin"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "No metrics from {{ $labels.instance }}"
          description: "The node is down, or Prometheus cannot reach its admin port. The others serve on while a majority lives."

      # Then there are no figures of yin either, so all other alerts are silent.
      - alert: YinClusterDown
        expr: max by (job) (up{job="yin"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node gives metrics"
          description: "All nodes are down, or Prometheus cannot reach any admin port. `yin status` on their machines tells which."

      # Also sees nodes that are no targets of Prometheus. A node that was only there for the evening is no member
      # any more after 10 minutes (`cluster.replace_after_s`).
      - alert: YinMemberDead
        expr: max by (job) (yin_cluster_members{state="dead"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} members of the cluster are dead"
          description: "Start them again. If a machine is gone for good, add a node and run `yin retire NUMBER`. `yin members` shows which it is."

      # A node that is cut off sees no majority, but the cluster goes on. So the best view counts.
      - alert: YinQuorumLost
        expr: max by (job) (yin_cluster_voters_alive - floor(yin_raft_voters / 2)) < 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Too few voters are alive: all writes wait"
          description: "Start the other nodes. If most of them are gone for good, see docs/guides/disaster-recovery.md."

      - alert: YinNoFailureLeft
        expr: |
          max by (job) (yin_cluster_voters_alive - floor(yin_raft_voters / 2)) == 1
          and max by (job) (yin_raft_voters - yin_cluster_voters_alive) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A voter is dead, and one more failure stops all writes"
          description: "Start the dead node again, or add a new one."

      - alert: YinNoLeader
        expr: yin_raft_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} hears from no leader"
          description: "Its clients cannot write. If the others have a leader, the network between them and this node is broken."

      - alert: YinLeaderChangesOften
        expr: increase(yin_raft_leader_changes_total[15m]) >= 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value | humanize }} changes of the leader in 15 minutes"
          description: "Each stops writes for a second. Look for a slow disk (yin_log_sync_seconds), an overloaded machine or a bad network; set cluster.profile to wan for nodes that are far apart."

      # Learners may be as far away as their clients are.
      - alert: YinPeerSlow
        expr: |
          yin_peer_round_trip_seconds > 0.25
          and on (job, instance, peer) yin_peer_is_fellow_voter == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A round trip from {{ $labels.instance }} to node {{ $labels.peer }} takes {{ $value | humanizeDuration }}"
          description: "Both have a vote, and writes wait for the fastest majority. Voters should not be further apart than this, even with cluster.profile = wan."

      # Each node asks each other member every 2 s, so a follower sees 0.5 errors a second at most.
      - alert: YinPeerUnreachable
        expr: sum by (job, instance, peer) (rate(yin_transport_request_errors_total[5m])) > 0.3
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} gets no answers from node {{ $labels.peer }}"
          description: "That node is down, or the UDP port of its cluster address is closed for this one."

      # One change of the leader fails all entries that are under way, so their number says little. This looks for
      # failures in three times 5 minutes in a row.
      - alert: YinProposalsFail
        expr: |
          increase(yin_raft_proposals_failed_total[5m]) > 0
          and increase(yin_raft_proposals_failed_total[5m] offset 5m) > 0
          and increase(yin_raft_proposals_failed_total[5m] offset 10m) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} proposed {{ $value | humanize }} log entries in vain within 5 minutes"
          description: "It loses the leadership again and again: see YinLeaderChangesOften."

      - alert: YinLogSyncSlow
        expr: histogram_quantile(0.99, rate(yin_log_sync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Syncs on {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          description: "Each write waits for the disks of a majority. Find out what else uses this disk, or replace it."

      - alert: YinCommitSlow
        expr: histogram_quantile(0.99, rate(yin_raft_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Log entries need {{ $value | humanizeDuration }} at the leader {{ $labels.instance }}"
          description: "If syncs are fast on all nodes, the network is slow, or the leader has no processor time left. Between continents this is normal: then raise this limit."

      - alert: YinDiskFull
        expr: yin_disk_free_bytes < yin_disk_reserve_bytes
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses writes: {{ $value | humanize1024 }}B are free"
          description: "Make room on the disk of its data directory. `yin status` names damaged data that you can delete."

      - alert: YinDiskFillsUp
        expr: |
          predict_linear(yin_disk_free_bytes[6h], 24 * 3600) < yin_disk_reserve_bytes
          and yin_disk_free_bytes < 10 * yin_disk_reserve_bytes
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full within a day"
          description: "Give it more space before yin refuses writes there."

      - alert: YinFilesRunOut
        expr: process_open_fds{job="yin"} / process_max_fds{job="yin"} > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its files open"
          description: "Raise the limit of open files (LimitNOFILE), or add nodes. At the limit, idle clients lose their connections."

  - name: yin-node
    rules:
      - alert: YinNotReady
        expr: yin_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready for clients"
          description: "`yin status --ready` on that machine says why."

      - alert: YinFollowerBehind
        expr: yin_raft_follower_lag_entries > 20000 and on (job, instance) yin_raft_is_leader == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} lacks {{ $value | humanize }} log entries"
          description: "If this does not fall, its disk is too slow, or it is down. Until then it cannot replace a failed node."

      # A process that fails ends before its metrics are read again, so the next one counts that.
      - alert: YinNodeFails
        expr: increase(yin_node_failures_total[1h]) > 0 or increase(yin_raft_deaths_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} failed within the last hour"
          description: "It was started again. `yin logs --level error --since 2h` shows the reason, most often a failing disk. If it shows none, the system killed the process, for example because memory ran out."

      - alert: YinSnapshotsFail
        expr: increase(yin_raft_snapshot_failures_total[1h]) > 2
        labels: { severity: warning }
        annotations:
          summary: "Snapshots fail on {{ $labels.instance }}"
          description: "Without them, the log grows and new nodes cannot join. The log of the node has the reason."

      - alert: YinRestartsOften
        expr: changes(process_start_time_seconds{job="yin"}[1h]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} was started {{ $value }} times within an hour"
          description: "`journalctl -p err -u yin` shows what ends it."

      - alert: YinClockWrong
        expr: abs(yin_clock_offset_seconds) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}"
          description: "Set it right (NTP). Users see wrong dates."

      - alert: YinCertificateNotRenewed
        expr: yin_certificate_expires_seconds - time() < 45 * 24 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          description: "Nodes renew it after 30 of its 90 days. The log says why this fails."

      # Only nodes with HTTPS have this metric. If your certificates live only some days, lower the limit.
      - alert: YinHttpsCertificateEnds
        expr: yin_https_certificate_expires_seconds - time() < 10 * 24 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The HTTPS certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          description: "After that, clients refuse this node. Renew the certificate: the node takes new files within seconds. If it cannot use them, `yin status` says why."

  - name: yin-clients
    rules:
      # Without health checks: at night, most requests come from them.
      - alert: YinRequestsFail
        expr: |
          sum by (job, instance) (rate(yin_http_failures_total{code=~"5..."}[5m]))
          / sum by (job, instance) (rate(yin_http_requests_total{route!~"/healthz|/readyz"}[5m])) > 0.05
          and sum by (job, instance) (increase(yin_http_failures_total{code=~"5..."}[5m])) > 10
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests fail on {{ $labels.instance }}"
          description: "The fault is not the clients'. The dashboard `yin: node` shows the routes and codes, the log has each request."

      - alert: YinRequestsSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (
            rate(yin_http_request_seconds_bucket{route=~"/douyin/.*",route!="/douyin/publish/action"}[5m])
          )) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One request in a hundred takes over {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Compare syncs, queues and processor time on the dashboard `yin: node`."

      - alert: YinWritesRefused
        expr: sum by (job, instance, why) (increase(yin_raft_writes_refused_total[5m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses writes ({{ $labels.why }})"
          description: "disk: make room there. places or queue: the cluster gets more writes than it can handle."

      - alert: YinPanics
        expr: increase(yin_http_panics_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Requests make {{ $labels.instance }} panic"
          description: "This is a bug in yin. Please report the lines of its log with the target `panic`."

      - alert: YinBucketUnusable
        expr: yin_bucket_usable == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot store or fetch videos"
          description: "`yin status` on that machine says whether the S3 server is down, or which setting to change."

      - alert: YinBucketFails
        expr: sum by (job, instance, operation) (increase(yin_blob_requests_total{outcome=~"failed|not_asked"}[10m])) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The S3 bucket fails {{ $labels.instance }} ({{ $labels.operation }})"
          description: "Look into the log of the S3 server."

      - alert: YinBackupOld
        expr: time() - max by (job) (yin_backup_time_seconds > 0) > 2 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The latest backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: "`yin status` on the nodes says why none is made. `yin backup` makes one now."

      # The warnings are cluster state, so one alert is enough. The first backup in a location may take a while.
      - alert: YinBackupUnhealthy
        expr: max by (job) (yin_backup_warnings) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Recent writes of {{ $labels.job }} may not be restorable"
          description: "`yin status` on any node says why, and up to which moment a restore is possible."

      # A node tries a failed backup again every five minutes. One failure, such as a mistyped place, does not count.
      - alert: YinBackupFails
        expr: increase(yin_backup_failures_total[15m]) >= 2
        labels: { severity: warning }
        annotations:
          summary: "Backups fail at {{ $labels.instance }}"
          description: "`yin status` at this node says why."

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
          summary: "{{ $value | humanize }} logins were refused after wrong passwords within 10 minutes"
          description: "Lines of the log with the target `audit` name the accounts and addresses."
