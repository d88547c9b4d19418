# Cases for the alerts about one site or link.
rule_files: [../alerts.yml]
evaluation_interval: 1m

tests:
  - name: a site that never came up, and one that restarts
    interval: 1m
    input_series:
      - { series: 'up{job="warifu-node",site="4"}', values: "0x4" }
      - { series: 'up{job="warifu-node",site="5"}', values: "0 0 1x2" }
    alert_rule_test:
      - { eval_time: 1m, alertname: WarifuNodeDown }
      - eval_time: 2m
        alertname: WarifuNodeDown
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-node", site: "4" }
            exp_annotations:
              summary: "The node at site 4 is not responding."
              runbook: "deploy/runbooks/node-unconfirmed.md"

  - name: a node with an alarm, one that is not confirmed, and one without its key-encryption key
    interval: 1m
    input_series:
      - { series: 'warifu_node_alarm{site="1"}', values: "0 1x3" }
      - { series: 'warifu_node_confirmed{site="1"}', values: "1 0x3" }
      - { series: 'warifu_node_alarm{site="2"}', values: "0x4" }
      - { series: 'warifu_node_confirmed{site="2"}', values: "1 0x3" }
      - { series: 'warifu_node_kek_unlocked{site="3"}', values: "1 0x3" }
    alert_rule_test:
      - { eval_time: 0m, alertname: WarifuNodeAlarm }
      - eval_time: 1m
        alertname: WarifuNodeAlarm
        exp_alerts:
          - exp_labels: { severity: page, site: "1" }
            exp_annotations:
              summary: "The node at site 1 has raised an alarm and stopped signing."
              runbook: "deploy/runbooks/node-alarm.md"
      - { eval_time: 2m, alertname: WarifuNodeUnconfirmed }
      - eval_time: 3m
        alertname: WarifuNodeUnconfirmed
        exp_alerts:
          - exp_labels: { severity: page, site: "2" }
            exp_annotations:
              summary: "The node at site 2 is running but not confirmed, so it is not signing. It may lack its peers or its journal; /readyz says why."
              runbook: "deploy/runbooks/node-unconfirmed.md"
      - { eval_time: 1m, alertname: WarifuKekAway }
      - eval_time: 2m
        alertname: WarifuKekAway
        exp_alerts:
          - exp_labels: { severity: page, site: "3" }
            exp_annotations:
              summary: "The node at site 3 cannot access its key-encryption key (KEK) and is not signing."
              runbook: "deploy/runbooks/kek.md"

  - name: a key-encryption key that cannot be written to, and a rotation that finishes
    interval: 1m
    input_series:
      - { series: 'warifu_node_kek_writable{site="1"}', values: "0x15" }
      - { series: 'warifu_node_kek_retired_generations{site="1"}', values: "1x15" }
      - { series: 'warifu_node_kek_writable{site="2"}', values: "1x15" }
      - { series: 'warifu_node_kek_retired_generations{site="2"}', values: "1x5 0x9" }
      - { series: 'warifu_node_kek_awaits_daily_point{site="1"}', values: "0x15" }
      - { series: 'warifu_node_kek_retired_generations{site="3"}', values: "1x15" }
      - { series: 'warifu_node_kek_awaits_daily_point{site="3"}', values: "1x15" }
    alert_rule_test:
      - { eval_time: 14m, alertname: WarifuKekReadOnly }
      - eval_time: 15m
        alertname: WarifuKekReadOnly
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The node at site 1 cannot write to its key-encryption key (KEK). Rotations cannot finish, and destroyed shares remain recoverable."
              runbook: "deploy/runbooks/kek.md"
      - { eval_time: 14m, alertname: WarifuKekUnfinished }
      - eval_time: 15m
        alertname: WarifuKekUnfinished
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The node at site 1 has not destroyed its retired KEK generations. The backup point that they wait for is late, or it cannot write to its KEK."
              runbook: "deploy/runbooks/kek.md"

  - name: a disk that has failed, one that fills, one that is slow, and a good one
    interval: 1m
    input_series:
      - { series: 'warifu_node_stores_failed{site="1"}', values: "0 3x15" }
      - { series: 'warifu_node_stores_failed{site="4"}', values: "0x15" }
      - { series: 'warifu_node_disk_available_bytes{site="2",directory="archive"}', values: "14x15" }
      - { series: 'warifu_node_disk_size_bytes{site="2",directory="archive"}', values: "100x15" }
      - { series: 'warifu_node_disk_available_bytes{site="4",directory="data"}', values: "16x15" }
      - { series: 'warifu_node_disk_size_bytes{site="4",directory="data"}', values: "100x15" }
      - { series: 'warifu_node_audit_commit_seconds_bucket{site="3",le="0.1"}', values: "0+98x15" }
      - { series: 'warifu_node_audit_commit_seconds_bucket{site="3",le="0.25"}', values: "0+100x15" }
      - { series: 'warifu_node_audit_commit_seconds_bucket{site="3",le="+Inf"}', values: "0+100x15" }
      - { series: 'warifu_node_audit_commit_seconds_bucket{site="4",le="0.1"}', values: "0+100x15" }
      - { series: 'warifu_node_audit_commit_seconds_bucket{site="4",le="0.25"}', values: "0+100x15" }
      - { series: 'warifu_node_audit_commit_seconds_bucket{site="4",le="+Inf"}', values: "0+100x15" }
    alert_rule_test:
      - { eval_time: 0m, alertname: WarifuStoreFailed }
      - eval_time: 1m
        alertname: WarifuStoreFailed
        exp_alerts:
          - exp_labels: { severity: page, site: "1" }
            exp_annotations:
              summary: "The disk at site 1 was full or failed. The node will not write again until it is restarted."
              runbook: "deploy/runbooks/audit-unwritable.md"
      - { eval_time: 14m, alertname: WarifuDiskFilling }
      - eval_time: 15m
        alertname: WarifuDiskFilling
        exp_alerts:
          - exp_labels: { severity: ticket, site: "2" }
            exp_annotations:
              summary: "A disk at site 2 has only 14% free. The node stops signing when it is full."
              runbook: "deploy/runbooks/audit-unwritable.md"
      - { eval_time: 10m, alertname: WarifuAuditSlow }
      - eval_time: 11m
        alertname: WarifuAuditSlow
        exp_alerts:
          - exp_labels: { severity: ticket, site: "3" }
            exp_annotations:
              summary: "The 99th percentile of audit commit latency at site 3 is above 100 ms."
              runbook: "deploy/runbooks/audit-unwritable.md"

  - name: counters that stay constant over a gap and a restart, and then rise
    interval: 1m
    input_series:
      - { series: 'warifu_node_nonces_dropped_total{site="1"}', values: "2x2 _x6 2x2 0x2 1x4" }
      - { series: 'warifu_node_shares_lost_total{site="1"}', values: "2x2 _x6 2x2 0x2 1x4" }
      - { series: 'warifu_node_shares_damaged{site="1"}', values: "0x14 2x4" }
    alert_rule_test:
      - { eval_time: 14m, alertname: WarifuSharesLost }
      - eval_time: 15m
        alertname: WarifuSharesLost
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The node at site 1 found damaged or lost shares and is repairing them. Check its disk."
              runbook: "deploy/runbooks/damaged-store.md"
      - { eval_time: 14m, alertname: WarifuSharesDamaged }
      - eval_time: 15m
        alertname: WarifuSharesDamaged
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The node at site 1 cannot decrypt 2 shares, and cannot sign with those keys."
              runbook: "deploy/runbooks/damaged-store.md"
      - { eval_time: 17m, alertname: WarifuNoncesDropped }
      - eval_time: 18m
        alertname: WarifuNoncesDropped
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The node at site 1 dropped all its nonces after a clock jump, a snapshot installation or an administrator's request."
              runbook: "deploy/runbooks/clock-behind.md"

  - name: WarifuAuditUnwritable fires on a new event, not on a counter that reappears after a gap
    interval: 15s
    input_series:
      - { series: 'up{job="warifu-node",instance="s1:7500",site="1"}', values: "1x20 0x60 1x80" }
      - { series: 'up{job="warifu-node",instance="s2:7500",site="2"}', values: "1x20 _x60 1x80" }
      - { series: 'up{job="warifu-node",instance="s3:7500",site="3"}', values: "1x160" }
      - { series: 'up{job="warifu-node",instance="s4:7500",site="4"}', values: "1x160" }
      - { series: 'warifu_node_items_refused_total{job="warifu-node",instance="s1:7500",site="1",code="audit-unavailable"}', values: "3x20 stale _x59 3x80" }
      - { series: 'warifu_node_items_refused_total{job="warifu-node",instance="s2:7500",site="2",code="audit-unavailable"}', values: "3x20 _x60 3x80" }
      - { series: 'warifu_node_items_refused_total{job="warifu-node",instance="s3:7500",site="3",code="audit-unavailable"}', values: "_x100 1x60" }
      - { series: 'warifu_node_items_refused_total{job="warifu-node",instance="s4:7500",site="4",code="audit-unavailable"}', values: "3x20 stale _x79 1x60" }
    alert_rule_test:
      - { eval_time: 5m, alertname: WarifuAuditUnwritable }
      - { eval_time: 21m, alertname: WarifuAuditUnwritable }
      - { eval_time: 23m, alertname: WarifuAuditUnwritable }
      - eval_time: 26m
        alertname: WarifuAuditUnwritable
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-node", instance: "s3:7500", site: "3", code: "audit-unavailable" }
            exp_annotations:
              summary: "The node at site 3 cannot write its audit log and refuses to sign."
              runbook: "deploy/runbooks/audit-unwritable.md"
          - exp_labels: { severity: page, job: "warifu-node", instance: "s4:7500", site: "4", code: "audit-unavailable" }
            exp_annotations:
              summary: "The node at site 4 cannot write its audit log and refuses to sign."
              runbook: "deploy/runbooks/audit-unwritable.md"
      - { eval_time: 38m, alertname: WarifuAuditUnwritable }

  - name: WarifuSnapshotForged fires on a new event, not on a counter that reappears after a gap
    interval: 15s
    input_series:
      - { series: 'up{job="warifu-node",instance="s1:7500",site="1"}', values: "1x20 0x60 1x80" }
      - { series: 'up{job="warifu-node",instance="s2:7500",site="2"}', values: "1x20 _x60 1x80" }
      - { series: 'up{job="warifu-node",instance="s3:7500",site="3"}', values: "1x160" }
      - { series: 'up{job="warifu-node",instance="s4:7500",site="4"}', values: "1x160" }
      - { series: 'warifu_node_snapshots_refused_total{job="warifu-node",instance="s1:7500",site="1",reason="forged"}', values: "3x20 stale _x59 3x80" }
      - { series: 'warifu_node_snapshots_refused_total{job="warifu-node",instance="s2:7500",site="2",reason="forged"}', values: "3x20 _x60 3x80" }
      - { series: 'warifu_node_snapshots_refused_total{job="warifu-node",instance="s3:7500",site="3",reason="forged"}', values: "_x100 1x60" }
      - { series: 'warifu_node_snapshots_refused_total{job="warifu-node",instance="s4:7500",site="4",reason="forged"}', values: "3x20 stale _x79 1x60" }
    alert_rule_test:
      - { eval_time: 5m, alertname: WarifuSnapshotForged }
      - { eval_time: 21m, alertname: WarifuSnapshotForged }
      - { eval_time: 23m, alertname: WarifuSnapshotForged }
      - eval_time: 26m
        alertname: WarifuSnapshotForged
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-node", instance: "s3:7500", site: "3", reason: "forged" }
            exp_annotations:
              summary: "The node at site 3 rejected a forged snapshot from another node, and keeps signing."
              runbook: "deploy/runbooks/node-alarm.md"
          - exp_labels: { severity: page, job: "warifu-node", instance: "s4:7500", site: "4", reason: "forged" }
            exp_annotations:
              summary: "The node at site 4 rejected a forged snapshot from another node, and keeps signing."
              runbook: "deploy/runbooks/node-alarm.md"
      - { eval_time: 38m, alertname: WarifuSnapshotForged }

  - name: keys wait for the upgrade, during which an upgraded node restarts
    interval: 1m
    input_series:
      - { series: 'warifu_node_rsa_generation_void_attempts{job="warifu-node",instance="s1:7500",site="1"}', values: "3x99" }
      - { series: 'warifu_node_rsa_generation_queued{job="warifu-node",instance="s1:7500",site="1"}', values: "1x99" }
      - { series: 'warifu_node_rsa_generation_awaiting_upgrade{job="warifu-node",instance="s2:7500",site="2"}', values: "1x69 0x4 1x24" }
    alert_rule_test:
      - { eval_time: 30m, alertname: WarifuKeyGenerationFailing }
      - { eval_time: 74m, alertname: WarifuKeyGenerationFailing }
      - { eval_time: 59m, alertname: WarifuKeyGenerationAwaitsUpgrade }
      - { eval_time: 74m, alertname: WarifuKeyGenerationAwaitsUpgrade }
      - eval_time: 65m
        alertname: WarifuKeyGenerationAwaitsUpgrade
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "Ordered RSA keys wait until every node is upgraded. Existing keys keep signing."
              runbook: "deploy/runbooks/key-generation.md"

  - name: a key waits for a node, fails and is abandoned, and a proof is lost
    interval: 1m
    input_series:
      - { series: 'warifu_node_rsa_generation_waits_for{job="warifu-node",instance="s1:7500",site="1",peer="5",cause="away"}', values: "1x15 stale" }
      - { series: 'warifu_node_rsa_generation_void_attempts{job="warifu-node",instance="s1:7500",site="1"}', values: "1x19 2x30" }
      - { series: 'warifu_node_rsa_generation_queued{job="warifu-node",instance="s1:7500",site="1"}', values: "1x29 0x20" }
      - { series: 'warifu_node_rsa_generation_unapproved{job="warifu-node",instance="s1:7500",site="1"}', values: "3x39 0x10" }
      - { series: 'warifu_node_rsa_generation_abandoned{job="warifu-node",instance="s1:7500",site="1"}', values: "0x29 1x20" }
      - { series: 'warifu_node_origin_proofs_missing{job="warifu-node",instance="s1:7500",site="1"}', values: "1x50" }
    alert_rule_test:
      - { eval_time: 9m, alertname: WarifuKeyGenerationWaiting }
      - eval_time: 11m
        alertname: WarifuKeyGenerationWaiting
        exp_alerts:
          - exp_labels: { severity: ticket, peer: "5", site: "5" }
            exp_annotations:
              summary: "Ordered RSA keys are waiting for node 5. Existing keys keep signing."
              runbook: "deploy/runbooks/key-generation.md"
      - { eval_time: 19m, alertname: WarifuKeyGenerationFailing }
      - { eval_time: 35m, alertname: WarifuKeyGenerationFailing }
      - eval_time: 25m
        alertname: WarifuKeyGenerationFailing
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "Several attempts in a row to generate an RSA key were void. Existing keys keep signing."
              runbook: "deploy/runbooks/key-generation.md"
      - { eval_time: 29m, alertname: WarifuKeyGenerationUnapproved }
      - { eval_time: 45m, alertname: WarifuKeyGenerationUnapproved }
      - eval_time: 35m
        alertname: WarifuKeyGenerationUnapproved
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "Ordered RSA keys wait for a new approval, because the nodes changed. Existing keys keep signing."
              runbook: "deploy/runbooks/key-generation.md"
      - { eval_time: 29m, alertname: WarifuKeyGenerationAbandoned }
      - eval_time: 35m
        alertname: WarifuKeyGenerationAbandoned
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "Ordered RSA keys were abandoned. The desk must order them again."
              runbook: "deploy/runbooks/key-generation.md"
      - { eval_time: 9m, alertname: WarifuOriginProofsMissing }
      - eval_time: 11m
        alertname: WarifuOriginProofsMissing
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The archive of node 1 lacks proofs of origin, and cannot restore them."
              runbook: "deploy/runbooks/key-generation.md"

  - name: a refresh of RSA keys that waits for one node, and named another once
    interval: 1m
    input_series:
      - { series: 'warifu_node_rsa_refresh_waits_for{job="warifu-node",instance="s1:7500",site="1",peer="5",cause="overdue"}', values: "1x30" }
      - { series: 'warifu_node_rsa_refresh_waits_for{job="warifu-node",instance="s1:7500",site="1",peer="2",cause="aborted"}', values: "1 1 stale" }
      - { series: 'warifu_node_entries_applied_total{job="warifu-node",instance="s1:7500",site="1",kind="rsa-refresh-foreign-key",outcome="applied"}', values: "_x10 1x120" }
    alert_rule_test:
      - { eval_time: 9m, alertname: WarifuRsaRefreshStalled }
      - eval_time: 11m
        alertname: WarifuRsaRefreshStalled
        exp_alerts:
          - exp_labels: { severity: ticket, peer: "5", site: "5" }
            exp_annotations:
              summary: "The refresh of RSA keys is waiting for node 5. Old shares remain valid, and new nodes have none."
              runbook: "deploy/runbooks/rsa-refresh-stalled.md"
      - { eval_time: 9m, alertname: WarifuRsaRefreshForeignKey }
      - eval_time: 11m
        alertname: WarifuRsaRefreshForeignKey
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "A node found a one-time key in its name that it did not generate. Its keys may have been stolen."
              runbook: "deploy/runbooks/rsa-refresh-stalled.md"

  - name: an archive that fails and is damaged
    interval: 4m
    input_series:
      - { series: 'warifu_node_archive_failing{site="1"}', values: "1x5" }
      - { series: 'warifu_node_archive_problems{site="1"}', values: "0 2x4" }
    alert_rule_test:
      - { eval_time: 4m, alertname: WarifuArchiveFailing }
      - eval_time: 6m
        alertname: WarifuArchiveFailing
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The node at site 1 cannot write its audit archive."
              runbook: "deploy/runbooks/archive.md"
      - { eval_time: 3m, alertname: WarifuArchiveDamaged }
      - eval_time: 4m
        alertname: WarifuArchiveDamaged
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The audit archive at site 1 has damaged or missing files."
              runbook: "deploy/runbooks/archive.md"

  - name: a clock that is behind and a node that lags, beside ones that are a little off
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_node_clock_offset_seconds{node="1"}', values: "-6x7" }
      - { series: 'warifu_coordinator_node_clock_offset_seconds{node="2"}', values: "4x7" }
      - { series: 'warifu_coordinator_node_lag_seconds{node="1"}', values: "5+60x7" }
      - { series: 'warifu_coordinator_node_lag_seconds{node="2"}', values: "9 9 1x5" }
    alert_rule_test:
      - { eval_time: 1m, alertname: WarifuClockOffset }
      - eval_time: 3m
        alertname: WarifuClockOffset
        exp_alerts:
          - exp_labels: { severity: ticket, node: "1", site: "1" }
            exp_annotations:
              summary: "The clock of node 1 differs from a coordinator's by more than 5 s. At 10 s, the node may refuse to sign with RSA keys."
              runbook: "deploy/runbooks/clock-behind.md"
      - { eval_time: 4m, alertname: WarifuNodeLagging }
      - eval_time: 6m
        alertname: WarifuNodeLagging
        exp_alerts:
          - exp_labels: { severity: ticket, node: "1", site: "1" }
            exp_annotations:
              summary: "Node 1 lags behind the Raft log, and does not count towards logins or new sessions."
              runbook: "deploy/runbooks/no-leader.md"

  - name: a clock that jumps and is set again, a node behind the log by less, and a coordinator with a wrong clock
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_node_clock_offset_seconds{instance="c1",node="1"}', values: "0 -120x3 0x10" }
      - { series: 'warifu_node_nonces_dropped_total{site="1"}', values: "0 1x3 2x10" }
      - { series: 'warifu_node_items_refused_total{site="1",code="clock-behind"}', values: "0+9x4 36x10" }
      - { series: 'warifu_coordinator_node_clock_offset_seconds{instance="c1",node="2"}', values: "-2x15" }
      - { series: 'warifu_coordinator_node_clock_offset_seconds{instance="c2",node="2"}', values: "-62x15" }
      - { series: 'warifu_node_items_refused_total{site="2",code="clock-behind"}', values: "0+9x15" }
    alert_rule_test:
      - { eval_time: 2m, alertname: WarifuClockWrong }
      - eval_time: 3m
        alertname: WarifuClockWrong
        exp_alerts:
          - exp_labels: { severity: page, node: "1", site: "1" }
            exp_annotations:
              summary: "The clock at site 1 is off by 2m 0s, so the node may refuse to sign."
              runbook: "deploy/runbooks/clock-behind.md"
      - { eval_time: 7m, alertname: WarifuClockWrong }
      - { eval_time: 3m, alertname: WarifuClockBehind }
      - eval_time: 7m
        alertname: WarifuClockBehind
        exp_alerts:
          - exp_labels: { severity: page, site: "2", code: "clock-behind" }
            exp_annotations:
              summary: "The clock at site 2 is behind the Raft log, so the node refuses to sign."
              runbook: "deploy/runbooks/clock-behind.md"
      - { eval_time: 12m, alertname: WarifuNoncesDropped }

  - name: a node that stays far behind the log
    interval: 1m
    input_series:
      - { series: 'warifu_node_raft_applied_index{site="1"}', values: "5000x5" }
      - { series: 'warifu_node_raft_applied_index{site="2"}', values: "4000x5" }
      - { series: 'warifu_node_raft_applied_index{site="3"}', values: "3999x5" }
    alert_rule_test:
      - { eval_time: 4m, alertname: WarifuNodeBehind }
      - eval_time: 5m
        alertname: WarifuNodeBehind
        exp_alerts:
          - exp_labels: { severity: ticket, site: "3" }
            exp_annotations:
              summary: "The node at site 3 is more than 1,000 entries behind the Raft log, and defers requests of new sessions."
              runbook: "deploy/runbooks/no-leader.md"

  - name: a site with a slow line is named once
    interval: 1m
    input_series:
      - { series: 'warifu_node_link_up{site="1",peer="2"}', values: "1x3" }
      - { series: 'warifu_node_link_round_trip_seconds{site="1",peer="2"}', values: "0.24x3" }
      - { series: 'warifu_node_link_up{site="1",peer="3"}', values: "1x3" }
      - { series: 'warifu_node_link_up{site="1",peer="4"}', values: "1x3" }
      - { series: 'warifu_node_link_round_trip_seconds{site="1",peer="4"}', values: "0.26x3" }
      - { series: 'warifu_node_link_up{site="2",peer="1"}', values: "1x3" }
      - { series: 'warifu_node_link_up{site="2",peer="3"}', values: "1x3" }
      - { series: 'warifu_node_link_up{site="2",peer="4"}', values: "1x3" }
      - { series: 'warifu_node_link_round_trip_seconds{site="2",peer="4"}', values: "0.26x3" }
      - { series: 'warifu_node_link_up{site="3",peer="1"}', values: "1x3" }
      - { series: 'warifu_node_link_up{site="3",peer="2"}', values: "1x3" }
      - { series: 'warifu_node_link_up{site="3",peer="4"}', values: "1x3" }
      - { series: 'warifu_node_link_round_trip_seconds{site="3",peer="4"}', values: "0.26x3" }
      - { series: 'warifu_node_link_up{site="4",peer="1"}', values: "1x3" }
      - { series: 'warifu_node_link_round_trip_seconds{site="4",peer="1"}', values: "0.26x3" }
      - { series: 'warifu_node_link_up{site="4",peer="2"}', values: "1x3" }
      - { series: 'warifu_node_link_round_trip_seconds{site="4",peer="2"}', values: "0.26x3" }
      - { series: 'warifu_node_link_up{site="4",peer="3"}', values: "1x3" }
      - { series: 'warifu_node_link_round_trip_seconds{site="4",peer="3"}', values: "0.26x3" }
    alert_rule_test:
      - { eval_time: 2m, alertname: WarifuLinkDegraded }
      - eval_time: 3m
        alertname: WarifuLinkDegraded
        exp_alerts:
          - exp_labels: { severity: ticket, site: "4" }
            exp_annotations:
              summary: "The link from site 4 to most other sites is slow, lossy or down."
              runbook: "deploy/runbooks/slow-link.md"

  - name: one link that loses packets, one that loses few, and a link to a site that is down
    interval: 1m
    input_series:
      - { series: 'warifu_node_link_up{site="1",peer="2"}', values: "1x4" }
      - { series: 'warifu_node_link_up{site="1",peer="3"}', values: "1x4" }
      - { series: 'warifu_node_link_up{site="1",peer="4"}', values: "0x4" }
      - { series: 'up{job="warifu-node",site="4"}', values: "0x4" }
      - { series: 'warifu_node_link_packets_sent_total{site="1",peer="2"}', values: "0+100x4" }
      - { series: 'warifu_node_link_packets_lost_total{site="1",peer="2"}', values: "0+6x4" }
      - { series: 'warifu_node_link_packets_sent_total{site="1",peer="3"}', values: "0+100x4" }
      - { series: 'warifu_node_link_packets_lost_total{site="1",peer="3"}', values: "0+2x4" }
    alert_rule_test:
      - eval_time: 4m
        alertname: WarifuLinkDegraded
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1", peer: "2" }
            exp_annotations:
              summary: "The link from site 1 to site 2 is slow, lossy or down."
              runbook: "deploy/runbooks/slow-link.md"

  - name: a link that is down between two running sites
    interval: 1m
    input_series:
      - { series: 'warifu_node_link_up{site="1",peer="2"}', values: "0x3" }
      - { series: 'warifu_node_link_up{site="1",peer="3"}', values: "1x3" }
    alert_rule_test:
      - eval_time: 3m
        alertname: WarifuLinkDegraded
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1", peer: "2" }
            exp_annotations:
              summary: "The link from site 1 to site 2 is slow, lossy or down."
              runbook: "deploy/runbooks/slow-link.md"
