# Cases of backup points, journals and recovery drills.
rule_files: [../alerts.yml]
evaluation_interval: 1h
group_eval_order: [warifu-log, warifu-nodes]

tests:
  - name: a cluster without a point gets its first shares, and one node disagrees
    interval: 1h
    input_series:
      - { series: 'warifu_node_recovery_point_age_seconds{site="1"}', values: "-1x7 60" }
      - { series: 'warifu_node_recovery_point_age_seconds{site="2"}', values: "-1x7 60" }
      - { series: 'warifu_node_recovery_point_age_seconds{site="3"}', values: "60x8" }
      - { series: 'warifu_node_shares_stored{site="1"}', values: "0x3 5x4" }
      - { series: 'warifu_node_recovery_point_stored{site="1"}', values: "0x8" }
    alert_rule_test:
      - { eval_time: 6h, alertname: WarifuRecoveryImpossible }
      - eval_time: 7h
        alertname: WarifuRecoveryImpossible
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "The cluster has no usable backup point from the last two days. Losing too many sites would lose keys."
              runbook: "deploy/runbooks/restore.md"
      - { eval_time: 7h, alertname: WarifuRecoveryPointLacking }
      - { eval_time: 8h, alertname: WarifuRecoveryImpossible }

  - name: a point becomes older than two days
    interval: 1h
    input_series:
      - { series: 'warifu_node_recovery_point_age_seconds{site="1"}', values: "172000+3600x4" }
      - { series: 'warifu_node_shares_stored{site="1"}', values: "5x4" }
    alert_rule_test:
      - { eval_time: 3h, alertname: WarifuRecoveryImpossible }
      - eval_time: 4h
        alertname: WarifuRecoveryImpossible
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "The cluster has no usable backup point from the last two days. Losing too many sites would lose keys."
              runbook: "deploy/runbooks/restore.md"

  - name: nodes that are cut off or behind know only an old point
    interval: 1h
    input_series:
      - { series: 'warifu_node_recovery_point_age_seconds{instance="1"}', values: "60x4" }
      - { series: 'warifu_node_recovery_point_age_seconds{instance="2"}', values: "200000x4" }
      - { series: 'warifu_node_recovery_point_age_seconds{instance="3"}', values: "200000x4" }
      - { series: 'warifu_node_raft_leader_known{instance="1"}', values: "1x4" }
      - { series: 'warifu_node_raft_leader_known{instance="2"}', values: "0x4" }
      - { series: 'warifu_node_raft_leader_known{instance="3"}', values: "1x4" }
      - { series: 'warifu_node_recovery_point_stored{instance="1"}', values: "1x4" }
      - { series: 'warifu_node_recovery_point_stored{instance="2"}', values: "0x4" }
      - { series: 'warifu_node_shares_stored{site="1"}', values: "5x4" }
    alert_rule_test:
      - { eval_time: 4h, alertname: WarifuRecoveryImpossible }
      - { eval_time: 4h, alertname: WarifuRecoveryPointLacking }

  - name: one site lacks the point, and another stores it late
    interval: 1h
    input_series:
      - { series: 'warifu_node_recovery_point_age_seconds{site="1"}', values: "60x3" }
      - { series: 'warifu_node_recovery_point_age_seconds{site="2"}', values: "60x3" }
      - { series: 'warifu_node_recovery_point_stored{site="1"}', values: "0x3" }
      - { series: 'warifu_node_recovery_point_stored{site="2"}', values: "0 0 1 1" }
    alert_rule_test:
      - { eval_time: 2h, alertname: WarifuRecoveryPointLacking }
      - eval_time: 3h
        alertname: WarifuRecoveryPointLacking
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "Site 1 lacks the complete backup point, so its backups do not count for a recovery."
              runbook: "deploy/runbooks/restore.md"

  - name: a recovery needs a TPM until another site has backed up
    interval: 1h
    input_series:
      - { series: 'warifu_node_recoverable{site="1",state="same-machines"}', values: "1x3 0x4" }
      - { series: 'warifu_node_recoverable{site="1",state="yes"}', values: "0x3 1x4" }
    alert_rule_test:
      - { eval_time: 2h, alertname: WarifuRecoveryNeedsMachines }
      - eval_time: 3h
        alertname: WarifuRecoveryNeedsMachines
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "Too many of the sites' backups open only with the TPMs of their machines. Losing those would lose keys."
              runbook: "deploy/runbooks/restore.md"
      - { eval_time: 8h, alertname: WarifuRecoveryNeedsMachines }

  - name: backups are on the data disks until the sites move them, and one node disagrees
    interval: 1h
    input_series:
      - { series: 'warifu_node_recoverable{site="1",state="on-data-disk"}', values: "1x3 0x4" }
      - { series: 'warifu_node_recoverable{site="2",state="on-data-disk"}', values: "1x3 0x4" }
      - { series: 'warifu_node_recoverable{site="3",state="on-data-disk"}', values: "0x3 1x4" }
      - { series: 'warifu_node_recoverable{site="1",state="yes"}', values: "0x3 1x4" }
      - { series: 'warifu_node_recoverable{site="2",state="yes"}', values: "0x3 1x4" }
    alert_rule_test:
      - { eval_time: 2h, alertname: WarifuBackupsOnDataDisk }
      - eval_time: 3h
        alertname: WarifuBackupsOnDataDisk
        exp_alerts:
          - exp_labels: { severity: ticket, state: on-data-disk }
            exp_annotations:
              summary: "A recovery would need backups that are, or may be, on the sites' data disks (on-data-disk)."
              runbook: "deploy/runbooks/restore.md"
      - { eval_time: 8h, alertname: WarifuBackupsOnDataDisk }

  - name: one site keeps its KEK on the data disk, and another moves it
    interval: 1h
    input_series:
      - { series: 'warifu_node_storage_fault{site="1", fault="kek-on-data-disk"}', values: "1 1" }
      - { series: 'warifu_node_storage_fault{site="2", fault="kek-on-data-disk"}', values: "1 0" }
    alert_rule_test:
      - { eval_time: 0h, alertname: WarifuStorageUnsafe }
      - eval_time: 1h
        alertname: WarifuStorageUnsafe
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1", fault: kek-on-data-disk }
            exp_annotations:
              summary: "One lost or stolen disk would cost site 1 its shares or its backups (kek-on-data-disk)."
              runbook: "deploy/runbooks/restore.md"

  - name: a registrar that never backs up, one that has stopped, and one that does
    interval: 1h
    input_series:
      - { series: 'warifu_registrar_backup_age_seconds{instance="r1"}', values: "-1 -1" }
      - { series: 'warifu_registrar_backup_age_seconds{instance="r2"}', values: "180000 183600" }
      - { series: 'warifu_registrar_backup_age_seconds{instance="r3"}', values: "-1 3000" }
    alert_rule_test:
      - { eval_time: 0h, alertname: WarifuRegistrarBackupOld }
      - eval_time: 1h
        alertname: WarifuRegistrarBackupOld
        exp_alerts:
          - exp_labels: { severity: ticket, instance: r1 }
            exp_annotations: &registrar_backup
              summary: "The registrar has no backup from the last two days. A lost disk would lose applications and refusals."
              runbook: "coordinator/ca/registrar/README.md"
          - exp_labels: { severity: ticket, instance: r2 }
            exp_annotations: *registrar_backup

  - name: one journal keeps failing, and another recovers
    interval: 1h
    input_series:
      - { series: 'warifu_node_journal_failing{site="1"}', values: "1 1" }
      - { series: 'warifu_node_journal_failing{site="2"}', values: "1 0" }
    alert_rule_test:
      - { eval_time: 0h, alertname: WarifuJournalFailing }
      - eval_time: 1h
        alertname: WarifuJournalFailing
        exp_alerts:
          - exp_labels: { severity: page, site: "1" }
            exp_annotations:
              summary: "The node at site 1 cannot write its journal. A recovery could undo recent stops."
              runbook: "deploy/runbooks/restore.md"

  - name: a drill ages at a site with a point and at one without
    interval: 1h
    input_series:
      - { series: 'warifu_node_recovery_drill_age_seconds{site="1"}', values: "8639000+3600x2 60" }
      - { series: 'warifu_node_recovery_drill_age_seconds{site="2"}', values: "9000000x3" }
      - { series: 'warifu_node_recovery_point_stored{site="1"}', values: "1x3" }
      - { series: 'warifu_node_recovery_point_stored{site="2"}', values: "0x3" }
    alert_rule_test:
      - { eval_time: 1h, alertname: WarifuRecoveryDrillOld }
      - eval_time: 2h
        alertname: WarifuRecoveryDrillOld
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "Site 1 has not passed a recovery drill in the last 100 days."
              runbook: "deploy/runbooks/recover.md"
      - { eval_time: 3h, alertname: WarifuRecoveryDrillOld }

  - name: a site has no drill in its first week, in which it restarts
    interval: 1h
    input_series:
      - { series: 'warifu_node_recovery_drill_age_seconds{site="1"}', values: "-1x99 _ -1x70" }
      - { series: 'warifu_node_recovery_drill_age_seconds{site="2"}', values: "60+3600x170" }
      - { series: 'warifu_node_recovery_point_stored{site="1"}', values: "1x99 _ 1x70" }
      - { series: 'warifu_node_recovery_point_stored{site="2"}', values: "1x170" }
    alert_rule_test:
      - { eval_time: 7d, alertname: WarifuRecoveryDrillOld }
      - eval_time: 7d1h
        alertname: WarifuRecoveryDrillOld
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "Site 1 has not passed a recovery drill in the last 100 days."
              runbook: "deploy/runbooks/recover.md"

  - name: a site that misses one daily point, and one that misses two
    interval: 1h
    input_series:
      - { series: 'warifu_node_daily_points_behind{site="1"}', values: "1x23 0x7" }
      - { series: 'warifu_node_daily_points_behind{site="2"}', values: "1x23 2x7" }
    alert_rule_test:
      - { eval_time: 29h, alertname: WarifuDailyPointLacking }
      - eval_time: 30h
        alertname: WarifuDailyPointLacking
        exp_alerts:
          - exp_labels: { severity: ticket, site: "2" }
            exp_annotations:
              summary: "Site 2 has missed more than one daily point, so copies of its backups may not fit those of the other sites."
              runbook: "deploy/runbooks/restore.md"
