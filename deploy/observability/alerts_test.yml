# Tests of the alert rules. Run: `promtool test rules alerts_test.yml alerts_days_test.yml`.
rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  - name: a coordinator through which nobody can log in, and none whose documents are not signed for longer than a scrape
    interval: 15s
    input_series:
      - series: 'warifu_coordinator_logins_possible{instance="c1:9400"}'
        values: "1 0x12"
      - series: 'warifu_coordinator_signing_possible{instance="c1:9400"}'
        values: "1 0 1x11"
    alert_rule_test:
      - { eval_time: 45s, alertname: WarifuLoginsImpossible }
      - { eval_time: 2m, alertname: WarifuSigningImpossible }
      - eval_time: 2m
        alertname: WarifuLoginsImpossible
        exp_alerts:
          - exp_labels: { severity: page, instance: "c1:9400" }
            exp_annotations:
              summary: "No holder can log in through coordinator c1:9400. Its /readyz gives the reason."
              runbook: "deploy/runbooks/README.md"

  - name: certificates of holders that end within 14 days, and not those that end later
    interval: 1m
    input_series:
      - series: 'warifu_node_holder_certificates_ending{site="1",within="14d"}'
        values: "0x9 3x10"
      - series: 'warifu_node_holder_certificates_ending{site="1",within="30d"}'
        values: "7x20"
    alert_rule_test:
      - { eval_time: 9m, alertname: WarifuHolderCertificatesEnding }
      - eval_time: 18m
        alertname: WarifuHolderCertificatesEnding
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "The certificates of 3 holders end within 14 days. They cannot sign after that."
              runbook: "deploy/runbooks/holder-certificates-ending.md"

  - name: two sites whose disks are full
    interval: 15s
    input_series:
      - series: 'warifu_node_stores_failed{site="1"}'
        values: "0x16"
      - series: 'warifu_node_stores_failed{site="4"}'
        values: "0x3 3x13"
      - series: 'warifu_node_stores_failed{site="5"}'
        values: "0x3 1x13"
      - series: 'warifu_coordinator_signers_ready{instance="c1:9400"}'
        values: "5x3 3x13"
    alert_rule_test:
      - { eval_time: 45s, alertname: WarifuStoreFailed }
      - eval_time: 75s
        alertname: WarifuStoreFailed
        exp_alerts:
          - exp_labels: { severity: page, site: "4" }
            exp_annotations:
              summary: "The disk at site 4 was full or failed. The node will not write again until it is restarted."
              runbook: "deploy/runbooks/audit-unwritable.md"
          - exp_labels: { severity: page, site: "5" }
            exp_annotations:
              summary: "The disk at site 5 was full or failed. The node will not write again until it is restarted."
              runbook: "deploy/runbooks/audit-unwritable.md"
      - eval_time: 4m
        alertname: WarifuSignersNoReserve
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Signing works, but it will stop if one more node fails."
              runbook: "deploy/runbooks/node-unconfirmed.md"
      - { eval_time: 4m, alertname: WarifuSignersTooFew }

  - name: a stop order that stays out of the log for a minute, and one that is logged sooner
    interval: 15s
    input_series:
      - series: 'warifu_node_holds_open{site="1"}'
        values: "0 2x11"
      - series: 'warifu_node_holds_open{site="2"}'
        values: "0 1x2 0x9"
    alert_rule_test:
      - { eval_time: 45s, alertname: WarifuHoldOpen }
      - eval_time: 2m
        alertname: WarifuHoldOpen
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The node at site 1 is obeying 2 stop orders that are not in the Raft log. Nodes that have not received them may still sign."
              runbook: "deploy/runbooks/end-a-key.md"

  - name: a leader that had to be replaced, and constant counters
    interval: 15s
    input_series:
      - series: 'warifu_node_leaders_replaced_total{site="1"}'
        values: "0x3 1x120"
      - series: 'warifu_node_leaders_replaced_total{site="2"}'
        values: "7x123"
    alert_rule_test:
      - { eval_time: 30s, alertname: WarifuLeaderReplaced }
      - eval_time: 2m
        alertname: WarifuLeaderReplaced
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The node at site 1 forced a leader change because the leader did not log a stop order."
              runbook: "deploy/runbooks/end-a-key.md"
      - { eval_time: 20m, alertname: WarifuLeaderReplaced }

  - name: a CA without a CRL, reported once for all nodes
    interval: 1m
    input_series:
      - series: 'warifu_node_crl_missing{site="1",issuer="CN=New"}'
        values: "1x60"
      - series: 'warifu_node_crl_missing{site="2",issuer="CN=New"}'
        values: "1x60"
    alert_rule_test:
      - { eval_time: 10m, alertname: WarifuCrlMissing }
      - eval_time: 20m
        alertname: WarifuCrlMissing
        exp_alerts:
          - exp_labels: { severity: page, issuer: "CN=New" }
            exp_annotations:
              summary: "The pinned CA CN=New has no CRL in the cluster, so its certificates are refused."
              runbook: "deploy/runbooks/crl-stale.md"

  - name: the only coordinator is down for half an hour, and all its metrics disappear
    interval: 15s
    input_series:
      - series: 'up{job="warifu-coordinator",instance="c1:9400",coordinator="coordinator-1"}'
        values: "1x8 0x120 1x20"
      - series: 'up{job="warifu-node",instance="s1:7500",site="1"}'
        values: "1x150"
      - series: 'warifu_coordinator_signers_ready{job="warifu-coordinator",instance="c1:9400",coordinator="coordinator-1"}'
        values: "5x8 stale _x119 5x20"
    alert_rule_test:
      - { eval_time: 2m, alertname: WarifuCoordinatorDown }
      - eval_time: 4m
        alertname: WarifuCoordinatorDown
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-coordinator", instance: "c1:9400", coordinator: "coordinator-1" }
            exp_annotations:
              summary: "Coordinator coordinator-1 is not responding. Clients that use no other coordinator cannot log in or sign."
              runbook: "deploy/runbooks/coordinator-down.md"
      - eval_time: 32m
        alertname: WarifuCoordinatorDown
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-coordinator", instance: "c1:9400", coordinator: "coordinator-1" }
            exp_annotations:
              summary: "Coordinator coordinator-1 is not responding. Clients that use no other coordinator cannot log in or sign."
              runbook: "deploy/runbooks/coordinator-down.md"
      - { eval_time: 33m, alertname: WarifuCoordinatorDown }
      - { eval_time: 20m, alertname: WarifuNotWatched }

  - name: a coordinator and a site that never came up, and a job without any target
    interval: 1m
    input_series:
      - series: 'up{job="warifu-coordinator",instance="c1:9400",coordinator="coordinator-1"}'
        values: "0x20"
      - series: 'warifu_coordinator_node_up{job="warifu-coordinator",instance="c2:9400",coordinator="coordinator-2",node="4"}'
        values: "0x20"
    alert_rule_test:
      - eval_time: 2m
        alertname: WarifuCoordinatorDown
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-coordinator", instance: "c1:9400", coordinator: "coordinator-1" }
            exp_annotations:
              summary: "Coordinator coordinator-1 is not responding. Clients that use no other coordinator cannot log in or sign."
              runbook: "deploy/runbooks/coordinator-down.md"
      - eval_time: 6m
        alertname: WarifuNotWatched
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-node" }
            exp_annotations:
              summary: "Prometheus has no targets in the job warifu-node, so no alert can fire for it."
              runbook: "deploy/runbooks/coordinator-down.md"
      - eval_time: 6m
        alertname: WarifuNodeUnreachable
        exp_alerts:
          - exp_labels: { severity: ticket, job: "warifu-coordinator", instance: "c2:9400", coordinator: "coordinator-2", node: "4" }
            exp_annotations:
              summary: "Coordinator coordinator-2 cannot reach node 4."
              runbook: "deploy/runbooks/coordinator-down.md"

  - name: a site that never came up
    interval: 1m
    input_series:
      - series: 'up{job="warifu-node",instance="s4:7500",site="4"}'
        values: "0x20"
    alert_rule_test:
      - eval_time: 2m
        alertname: WarifuNodeDown
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-node", instance: "s4:7500", site: "4" }
            exp_annotations:
              summary: "The node at site 4 is not responding."
              runbook: "deploy/runbooks/node-unconfirmed.md"

  - name: WarifuAuditUnwritable fires on a new event, not on a counter that reappears after a gap
    interval: 15s
    input_series:
      - series: 'up{job="warifu-node",instance="s1:7500",site="1"}'
        values: "1x20 0x60 1x80"
      - series: 'up{job="warifu-node",instance="s2:7500",site="2"}'
        values: "1x20 _x60 1x80"
      - series: 'up{job="warifu-node",instance="s3:7500",site="3"}'
        values: "1x160"
      - series: 'up{job="warifu-node",instance="s4:7500",site="4"}'
        values: "1x160"
      - series: 'warifu_node_items_refused_total{job="warifu-node",instance="s1:7500",site="1",code="audit-unavailable"}'
        values: "3x20 stale _x59 3x80"
      - series: 'warifu_node_items_refused_total{job="warifu-node",instance="s2:7500",site="2",code="audit-unavailable"}'
        values: "3x20 _x60 3x80"
      - series: 'warifu_node_items_refused_total{job="warifu-node",instance="s3:7500",site="3",code="audit-unavailable"}'
        values: "_x100 1x60"
      - series: 'warifu_node_items_refused_total{job="warifu-node",instance="s4:7500",site="4",code="audit-unavailable"}'
        values: "3x20 stale _x79 1x60"
    alert_rule_test:
      - { eval_time: 5m, alertname: WarifuAuditUnwritable }
      - { eval_time: 20m15s, alertname: WarifuAuditUnwritable }
      - { eval_time: 20m30s, alertname: WarifuAuditUnwritable }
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
      - series: 'up{job="warifu-node",instance="s1:7500",site="1"}'
        values: "1x20 0x60 1x80"
      - series: 'up{job="warifu-node",instance="s2:7500",site="2"}'
        values: "1x20 _x60 1x80"
      - series: 'up{job="warifu-node",instance="s3:7500",site="3"}'
        values: "1x160"
      - series: 'up{job="warifu-node",instance="s4:7500",site="4"}'
        values: "1x160"
      - series: 'warifu_node_snapshots_refused_total{job="warifu-node",instance="s1:7500",site="1",reason="forged"}'
        values: "3x20 stale _x59 3x80"
      - series: 'warifu_node_snapshots_refused_total{job="warifu-node",instance="s2:7500",site="2",reason="forged"}'
        values: "3x20 _x60 3x80"
      - series: 'warifu_node_snapshots_refused_total{job="warifu-node",instance="s3:7500",site="3",reason="forged"}'
        values: "_x100 1x60"
      - series: 'warifu_node_snapshots_refused_total{job="warifu-node",instance="s4:7500",site="4",reason="forged"}'
        values: "3x20 stale _x79 1x60"
    alert_rule_test:
      - { eval_time: 5m, alertname: WarifuSnapshotForged }
      - { eval_time: 20m15s, alertname: WarifuSnapshotForged }
      - { eval_time: 20m30s, alertname: WarifuSnapshotForged }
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

  - name: documents that were not signed long ago are counted again after a gap, and one is not signed now
    interval: 15s
    input_series:
      - series: 'up{job="warifu-coordinator",instance="c1:9400",coordinator="coordinator-1"}'
        values: "1x20 0x60 1x120"
      - series: 'warifu_coordinator_documents_total{job="warifu-coordinator",instance="c1:9400",coordinator="coordinator-1",outcome="unavailable"}'
        values: "3x20 stale _x59 3x60 4x60"
    alert_rule_test:
      - { eval_time: 20m15s, alertname: WarifuDocumentsUnavailable }
      - { eval_time: 21m, alertname: WarifuDocumentsUnavailable }
      - { eval_time: 25m, alertname: WarifuDocumentsUnavailable }
      - { eval_time: 30m, alertname: WarifuDocumentsUnavailable }
      - { eval_time: 35m, alertname: WarifuDocumentsUnavailable }
      - eval_time: 36m
        alertname: WarifuDocumentsUnavailable
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-coordinator", instance: "c1:9400", coordinator: "coordinator-1", outcome: "unavailable" }
            exp_annotations:
              summary: "Documents were not signed within their deadline."
              runbook: "deploy/runbooks/README.md"

  - name: unlabelled counters that stay constant over a gap and a restart
    interval: 15s
    input_series:
      - series: 'warifu_node_nonces_dropped_total{job="warifu-node",instance="s1:7500",site="1"}'
        values: "2x20 _x30 2x40 0x20"
      - series: 'warifu_node_shares_lost_total{job="warifu-node",instance="s1:7500",site="1"}'
        values: "2x20 _x30 2x40 0x20"
    alert_rule_test:
      - { eval_time: 12m45s, alertname: WarifuNoncesDropped }
      - { eval_time: 14m, alertname: WarifuNoncesDropped }
      - { eval_time: 20m, alertname: WarifuNoncesDropped }
      - { eval_time: 26m, alertname: WarifuNoncesDropped }
      - { eval_time: 12m45s, alertname: WarifuSharesLost }
      - { eval_time: 14m, alertname: WarifuSharesLost }
      - { eval_time: 20m, alertname: WarifuSharesLost }
      - { eval_time: 26m, alertname: WarifuSharesLost }

  - name: a new node's term jumps, and then elections keep recurring
    interval: 15s
    input_series:
      - series: 'warifu_node_raft_term{job="warifu-node",instance="s1:7500",site="1"}'
        values: "57x60 57+1x40"
      - series: 'warifu_node_raft_term{job="warifu-node",instance="s2:7500",site="2"}'
        values: "57x60 57+1x40"
      - series: 'warifu_node_raft_term{job="warifu-node",instance="s3:7500",site="3"}'
        values: "0x20 57x40 57+1x40"
    alert_rule_test:
      - { eval_time: 6m, alertname: WarifuLeaderUnstable }
      - { eval_time: 10m, alertname: WarifuLeaderUnstable }
      - { eval_time: 15m, alertname: WarifuLeaderUnstable }
      - eval_time: 20m
        alertname: WarifuLeaderUnstable
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "The cluster has held more than three leader elections in ten minutes."
              runbook: "deploy/runbooks/no-leader.md"

  - name: the leader cannot be scraped, then a node is cut off, then there is no leader
    interval: 15s
    input_series:
      - series: 'warifu_node_raft_leader{job="warifu-node",instance="s2:7500",site="2"}'
        values: "0x100"
      - series: 'warifu_node_raft_leader{job="warifu-node",instance="s3:7500",site="3"}'
        values: "0x100"
      - series: 'warifu_node_raft_leader_known{job="warifu-node",instance="s2:7500",site="2"}'
        values: "1x60 0x40"
      - series: 'warifu_node_raft_leader_known{job="warifu-node",instance="s3:7500",site="3"}'
        values: "1x20 0x80"
      - series: 'warifu_node_crl_fresh_seconds{job="warifu-node",instance="s2:7500",site="2",issuer="CN=CA"}'
        values: "90000x100"
      - series: 'warifu_node_crl_fresh_seconds{job="warifu-node",instance="s3:7500",site="3",issuer="CN=CA"}'
        values: "-60x100"
    alert_rule_test:
      - { eval_time: 5m, alertname: WarifuNoLeader }
      - { eval_time: 14m, alertname: WarifuNoLeader }
      - { eval_time: 5m, alertname: WarifuNodeCutOff }
      - { eval_time: 7m, alertname: WarifuNodeCutOff }
      - eval_time: 9m
        alertname: WarifuNodeCutOff
        exp_alerts:
          - exp_labels: { severity: ticket, job: "warifu-node", instance: "s3:7500", site: "3" }
            exp_annotations:
              summary: "The node at site 3 has no leader while other nodes do. A network link between sites has failed."
              runbook: "deploy/runbooks/no-leader.md"
      - { eval_time: 9m, alertname: WarifuCrlStale }
      - eval_time: 17m
        alertname: WarifuNoLeader
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "The cluster has no Raft leader, so orders and logins fail. Open sessions keep signing."
              runbook: "deploy/runbooks/no-leader.md"
      - { eval_time: 17m, alertname: WarifuNodeCutOff }

  - name: a leader of an older version, and none
    interval: 15s
    input_series:
      - series: 'warifu_node_raft_leader{job="warifu-node",instance="s1:7500",site="1"}'
        values: "1x20 0x20"
      - series: 'warifu_node_raft_leader{job="warifu-node",instance="s2:7500",site="2"}'
        values: "0x40"
    alert_rule_test:
      - { eval_time: 4m, alertname: WarifuNoLeader }
      - eval_time: 7m
        alertname: WarifuNoLeader
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "The cluster has no Raft leader, so orders and logins fail. Open sessions keep signing."
              runbook: "deploy/runbooks/no-leader.md"

  - name: a refresh of RSA keys that waits for one node, and named another once
    interval: 1m
    input_series:
      - series: 'warifu_node_rsa_refresh_waits_for{job="warifu-node",instance="s1:7500",site="1",peer="5",cause="overdue"}'
        values: "1x30"
      - series: 'warifu_node_rsa_refresh_waits_for{job="warifu-node",instance="s1:7500",site="1",peer="2",cause="aborted"}'
        values: "1 1 stale"
      - series: 'warifu_node_entries_applied_total{job="warifu-node",instance="s1:7500",site="1",kind="rsa-refresh-foreign-key",outcome="applied"}'
        values: "_x10 1x120"
    alert_rule_test:
      - { eval_time: 9m, alertname: WarifuRsaRefreshStalled }
      - eval_time: 11m
        alertname: WarifuRsaRefreshStalled
        exp_alerts:
          - exp_labels: { severity: ticket, peer: "5" }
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
      - { eval_time: 80m, alertname: WarifuRsaRefreshForeignKey }

  - name: an archive that fails and is damaged
    interval: 4m
    input_series:
      - series: 'warifu_node_archive_failing{site="1"}'
        values: "1x5"
      - series: 'warifu_node_archive_problems{site="1"}'
        values: "2x5"
    alert_rule_test:
      - { eval_time: 4m, alertname: WarifuArchiveFailing }
      - eval_time: 6m
        alertname: WarifuArchiveFailing
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The node at site 1 cannot write its audit archive."
              runbook: "deploy/runbooks/archive.md"
      - eval_time: 1m
        alertname: WarifuArchiveDamaged
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The audit archive at site 1 has damaged or missing files."
              runbook: "deploy/runbooks/archive.md"

  - name: a rotation that no backup follows
    interval: 1m
    input_series:
      - series: 'warifu_node_backup_missing{job="warifu-node",instance="s1:7500",site="1"}'
        values: "0x5 1x70"
      - series: 'warifu_node_backup_missing{job="warifu-node",instance="s2:7500",site="2"}'
        values: "0x5 1x20 0x50"
    alert_rule_test:
      - { eval_time: 60m, alertname: WarifuBackupMissing }
      - eval_time: 70m
        alertname: WarifuBackupMissing
        exp_alerts:
          - exp_labels: { severity: ticket, job: "warifu-node", instance: "s1:7500", site: "1" }
            exp_annotations:
              summary: "The node at site 1 has no backup under its current key-encryption key (KEK)."
              runbook: "deploy/runbooks/restore.md"

  - name: a key-encryption key that cannot be written to
    interval: 1m
    input_series:
      - series: 'warifu_node_kek_writable{job="warifu-node",instance="s1:7500",site="1"}'
        values: "0x30"
      - series: 'warifu_node_kek_writable{job="warifu-node",instance="s2:7500",site="2"}'
        values: "1x30"
    alert_rule_test:
      - { eval_time: 10m, alertname: WarifuKekReadOnly }
      - eval_time: 16m
        alertname: WarifuKekReadOnly
        exp_alerts:
          - exp_labels: { severity: ticket, job: "warifu-node", instance: "s1:7500", site: "1" }
            exp_annotations:
              summary: "The node at site 1 cannot write to its key-encryption key (KEK). Rotations cannot finish, and destroyed shares remain recoverable."
              runbook: "deploy/runbooks/kek.md"

  - name: RSA keys that lose their reserve and then cannot sign, beside a suite without keys
    interval: 1m
    input_series:
      - series: 'warifu_coordinator_suite_keys{suite="rsa"}'
        values: "7x9"
      - series: 'warifu_coordinator_suite_reserve_sites{suite="rsa"}'
        values: "1 0x8"
      - series: 'warifu_coordinator_suite_keys_unable{suite="rsa"}'
        values: "0x5 7x3"
      - series: 'warifu_coordinator_suite_keys{suite="ed25519"}'
        values: "0x9"
      - series: 'warifu_coordinator_suite_reserve_sites{suite="ed25519"}'
        values: "0x9"
      - series: 'warifu_coordinator_suite_keys_unable{suite="ed25519"}'
        values: "0x9"
    alert_rule_test:
      - { eval_time: 2m, alertname: WarifuKeysNoReserve }
      - eval_time: 4m
        alertname: WarifuKeysNoReserve
        exp_alerts:
          - exp_labels: { severity: page, suite: "rsa" }
            exp_annotations:
              summary: "The rsa keys can sign, but some may stop if one more node fails."
              runbook: "deploy/runbooks/keys-cannot-sign.md"
      - { eval_time: 5m, alertname: WarifuKeysCannotSign }
      - eval_time: 7m
        alertname: WarifuKeysCannotSign
        exp_alerts:
          - exp_labels: { severity: page, suite: "rsa" }
            exp_annotations:
              summary: "7 rsa keys cannot sign. `warifu status` gives the reason."
              runbook: "deploy/runbooks/keys-cannot-sign.md"
      - { eval_time: 7m, alertname: WarifuKeysNoReserve }

  - name: the first missing proof of a node, and a faulty key
    interval: 1m
    input_series:
      - series: 'up{job="warifu-coordinator",instance="c1"}'
        values: "1x30"
      - series: 'warifu_coordinator_proofs_missing_total{job="warifu-coordinator",instance="c1",node="5"}'
        values: "_x12 1x18"
      - series: 'warifu_coordinator_key_faults_total{instance="c1"}'
        values: "0x11 1x18"
    alert_rule_test:
      - { eval_time: 11m, alertname: WarifuProofMissing }
      - { eval_time: 11m, alertname: WarifuKeyFaulty }
      - eval_time: 13m
        alertname: WarifuProofMissing
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-coordinator", instance: "c1", node: "5" }
            exp_annotations:
              summary: "An RSA signature was invalid, and node 5 did not prove its partial signature correct."
              runbook: "deploy/runbooks/culprit-named.md"
      - eval_time: 13m
        alertname: WarifuKeyFaulty
        exp_alerts:
          - exp_labels: { severity: page, instance: "c1" }
            exp_annotations:
              summary: "The shares of an RSA key do not combine to a valid signature. The log of c1 names the credential."
              runbook: "deploy/runbooks/culprit-named.md"
      - { eval_time: 25m, alertname: WarifuProofMissing }
      - { eval_time: 25m, alertname: WarifuKeyFaulty }

  - name: an HTTPS certificate that expires after ten minutes, and a CA that expires after 22 days
    interval: 1m
    input_series:
      - series: 'warifu_coordinator_certificate_expiry_timestamp_seconds{instance="c1",kind="https",subject="CN=c1"}'
        values: "600x12"
      - series: 'warifu_coordinator_certificate_expiry_timestamp_seconds{instance="c1",kind="pinned-ca",subject="CN=Cards"}'
        values: "1900800x12"
    alert_rule_test:
      - eval_time: 6m
        alertname: WarifuCertificateExpiring
        exp_alerts:
          - exp_labels: { severity: ticket, kind: "https", subject: "CN=c1" }
            exp_annotations:
              summary: "The certificate CN=c1 (https) expires in less than three weeks, or has expired."
              runbook: "deploy/runbooks/certificate-expiry.md"
      - { eval_time: 9m, alertname: WarifuHttpsCertificateExpired }
      - eval_time: 11m
        alertname: WarifuHttpsCertificateExpired
        exp_alerts:
          - exp_labels: { severity: page, instance: "c1" }
            exp_annotations:
              summary: "The HTTPS certificate of c1 has expired, so no client can connect."
              runbook: "deploy/runbooks/certificate-expiry.md"

  - name: a clock that is behind and a node that lags, beside ones that are a little off
    interval: 1m
    input_series:
      - series: 'warifu_coordinator_node_clock_offset_seconds{node="1"}'
        values: "-6x7"
      - series: 'warifu_coordinator_node_clock_offset_seconds{node="2"}'
        values: "4x7"
      - series: 'warifu_coordinator_node_lag_seconds{node="1"}'
        values: "5+60x7"
      - series: 'warifu_coordinator_node_lag_seconds{node="2"}'
        values: "9 9 1x5"
    alert_rule_test:
      - eval_time: 3m
        alertname: WarifuClockOffset
        exp_alerts:
          - exp_labels: { severity: ticket, node: "1" }
            exp_annotations:
              summary: "The clock of node 1 differs from a coordinator's by more than 5 s. At 10 s, the node may refuse to sign with RSA keys."
              runbook: "deploy/runbooks/clock-behind.md"
      - { eval_time: 4m, alertname: WarifuNodeLagging }
      - eval_time: 6m
        alertname: WarifuNodeLagging
        exp_alerts:
          - exp_labels: { severity: ticket, node: "1" }
            exp_annotations:
              summary: "Node 1 lags behind the Raft log, and does not count towards logins or new sessions."
              runbook: "deploy/runbooks/no-leader.md"

  - name: a rewritten audit log and one that is never shown, beside one that is cosigned
    interval: 4m
    input_series:
      - series: 'warifu_node_audit_log_broken{peer="2",fault="rewritten"}'
        values: "1x16"
      - series: 'warifu_node_audit_log_witnessed_seconds{peer="2"}'
        values: "600+600x16"
      - series: 'warifu_node_audit_log_witnessed_seconds{peer="3"}'
        values: "-1x16"
      - series: 'warifu_node_audit_log_witnessed_seconds{peer="4"}'
        values: "59x16"
    alert_rule_test:
      - eval_time: 1m
        alertname: WarifuAuditLogBroken
        exp_alerts:
          - exp_labels: { severity: page, peer: "2", fault: rewritten }
            exp_annotations:
              summary: "The audit log of node 2 was rewritten after another node cosigned it."
              runbook: "deploy/runbooks/audit-log-broken.md"
      - eval_time: 61m
        alertname: WarifuAuditLogUnwitnessed
        exp_alerts:
          - exp_labels: { severity: ticket, peer: "3" }
            exp_annotations:
              summary: "Node 3 has not had its audit log cosigned for an hour."
              runbook: "deploy/runbooks/audit-log-broken.md"
