# Cases that span hours or days. The long evaluation interval keeps them quick.
rule_files: [../alerts.yml]
evaluation_interval: 30m
group_eval_order: [warifu-log, warifu-nodes]

tests:
  - name: one gateway cannot follow the roster, and another only lags
    interval: 30m
    input_series:
      - { series: 'warifu_gateway_roster_problems{gateway="a"}', values: "1 1 1 0" }
      - { series: 'warifu_gateway_roster_problems{gateway="b"}', values: "0 1 0 0" }
    alert_rule_test:
      - { eval_time: 30m, alertname: WarifuGatewayRosterOutdated }
      - eval_time: 1h
        alertname: WarifuGatewayRosterOutdated
        exp_alerts:
          - exp_labels: { severity: ticket, gateway: a }
            exp_annotations:
              summary: "Gateway a cannot follow the roster, so its CAs may be outdated. Its /readyz says why."
              runbook: "deploy/runbooks/gateway-down.md"
      - { eval_time: 1h30m, alertname: WarifuGatewayRosterOutdated }

  - name: a rotation that no backup follows, a backup that ages, and shares that stay missing
    interval: 30m
    input_series:
      - { series: 'warifu_node_backup_missing{site="1"}', values: "0 1x3" }
      - { series: 'warifu_node_backup_missing{site="2"}', values: "0 1 0 0" }
      - { series: 'warifu_node_backup_age_seconds{site="3"}', values: "172000+1800x3" }
      - { series: 'warifu_node_backup_age_seconds{site="4"}', values: "86400+1800x3" }
      - { series: 'warifu_node_shares_missing{site="5"}', values: "0 9 8 7" }
    alert_rule_test:
      - { eval_time: 1h, alertname: WarifuBackupMissing }
      - eval_time: 1h30m
        alertname: WarifuBackupMissing
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The node at site 1 has no backup under its current key-encryption key (KEK)."
              runbook: "deploy/runbooks/restore.md"
      - { eval_time: 1h, alertname: WarifuBackupOld }
      - eval_time: 1h30m
        alertname: WarifuBackupOld
        exp_alerts:
          - exp_labels: { severity: ticket, site: "3" }
            exp_annotations:
              summary: "The last backup of the shares at site 3 is more than two days old."
              runbook: "deploy/runbooks/restore.md"
      - { eval_time: 1h, alertname: WarifuSharesMissing }
      - eval_time: 1h30m
        alertname: WarifuSharesMissing
        exp_alerts:
          - exp_labels: { severity: ticket, site: "5" }
            exp_annotations:
              summary: "The node at site 5 has been missing shares for an hour (7 now), and cannot sign with those keys."
              runbook: "deploy/runbooks/shares-missing.md"

  - name: a rewritten audit log and one that is never shown, beside one that only a node without links has not cosigned
    interval: 30m
    input_series:
      - { series: 'warifu_node_audit_log_broken{peer="2",fault="rewritten"}', values: "_ 1 1" }
      - { series: 'warifu_node_audit_log_witnessed_seconds{instance="s1",peer="2"}', values: "600+1800x2" }
      - { series: 'warifu_node_audit_log_witnessed_seconds{instance="s1",peer="3"}', values: "-1x2" }
      - { series: 'warifu_node_audit_log_witnessed_seconds{instance="s1",peer="4"}', values: "59x2" }
      - { series: 'warifu_node_audit_log_witnessed_seconds{instance="s3",peer="4"}', values: "600+1800x2" }
      - { series: 'warifu_node_raft_leader_known{instance="s1"}', values: "1x2" }
      - { series: 'warifu_node_raft_leader_known{instance="s3"}', values: "0x2" }
    alert_rule_test:
      - { eval_time: 0m, alertname: WarifuAuditLogBroken }
      - eval_time: 30m
        alertname: WarifuAuditLogBroken
        exp_alerts:
          - exp_labels: { severity: page, peer: "2", site: "2", fault: "rewritten" }
            exp_annotations:
              summary: "The audit log of node 2 was rewritten after another node cosigned it."
              runbook: "deploy/runbooks/audit-log-broken.md"
      - { eval_time: 30m, alertname: WarifuAuditLogUnwitnessed }
      - eval_time: 1h
        alertname: WarifuAuditLogUnwitnessed
        exp_alerts:
          - exp_labels: { severity: ticket, peer: "3", site: "3" }
            exp_annotations:
              summary: "Node 3 has not had its audit log cosigned for an hour."
              runbook: "deploy/runbooks/audit-log-broken.md"

  - name: a foreign key is reported for an hour
    interval: 30m
    input_series:
      - { series: 'warifu_node_entries_applied_total{kind="rsa-refresh-foreign-key",outcome="applied"}', values: "_ 1x4" }
    alert_rule_test:
      - eval_time: 1h
        alertname: WarifuRsaRefreshForeignKey
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "A node found a one-time key in its name that it did not generate. Its keys may have been stolen."
              runbook: "deploy/runbooks/rsa-refresh-stalled.md"
      - { eval_time: 1h30m, alertname: WarifuRsaRefreshForeignKey }

  - name: keys that are due since the rules were loaded, and for a day
    interval: 5m
    input_series:
      - { series: 'warifu_node_refreshes_due{job="warifu-node",instance="s1:7500",site="1"}', values: "3x400" }
    alert_rule_test:
      - { eval_time: 30m, alertname: WarifuRefreshOverdue }
      - { eval_time: 23h, alertname: WarifuRefreshOverdue }
      - eval_time: 24h30m
        alertname: WarifuRefreshOverdue
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "At least 3 keys have been due for a refresh for a day."
              runbook: "deploy/runbooks/refresh-due.md"

  - name: keys that were due before a gap of more than a day
    interval: 5m
    input_series:
      - { series: 'warifu_node_refreshes_due{job="warifu-node",instance="s1:7500",site="1"}', values: "3x10 _x300 3x20" }
    alert_rule_test:
      - { eval_time: 26h30m, alertname: WarifuRefreshOverdue }
      - { eval_time: 27h, alertname: WarifuRefreshOverdue }

  - name: an archive that stays incomplete
    interval: 4m
    input_series:
      - { series: 'warifu_node_archive_uncosigned_entries{site="1"}', values: "0x380" }
      - { series: 'warifu_node_archive_skipped_entries{site="1"}', values: "9x380" }
    alert_rule_test:
      - { eval_time: 23h, alertname: WarifuArchiveIncomplete }
      - eval_time: 25h
        alertname: WarifuArchiveIncomplete
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The audit archive at site 1 has lacked a checkpoint or records for a day."
              runbook: "deploy/runbooks/archive.md"

  - name: a CRL is not renewed over a long weekend, beside a daily one that lasts two days and a weekly one
    interval: 30m
    input_series:
      - { series: 'warifu_node_crl_fresh_seconds{issuer="CN=CA"}', values: "259200-1800x122 259200" }
      - { series: 'warifu_node_crl_fresh_seconds{issuer="CN=Daily"}', values: "172800-1800x59 151200-1800x47 151200-1800x47" }
      - { series: 'warifu_node_crl_fresh_seconds{issuer="CN=Weekly"}', values: "864000-1800x123" }
    alert_rule_test:
      - { eval_time: 31h, alertname: WarifuCrlOld }
      - eval_time: 31h30m
        alertname: WarifuCrlOld
        exp_alerts:
          - exp_labels: { severity: ticket, issuer: "CN=CA" }
            exp_annotations:
              summary: "A CRL of CN=CA is overdue for renewal, and goes stale in less than two days."
              runbook: "deploy/runbooks/crl-stale.md"
      - eval_time: 53h
        alertname: WarifuCrlOld
        exp_alerts:
          - exp_labels: { severity: ticket, issuer: "CN=CA" }
            exp_annotations:
              summary: "A CRL of CN=CA is overdue for renewal, and goes stale in less than two days."
              runbook: "deploy/runbooks/crl-stale.md"
      - { eval_time: 60h, alertname: WarifuCrlExpiring }
      - eval_time: 61h
        alertname: WarifuCrlExpiring
        exp_alerts:
          - exp_labels: { severity: page, issuer: "CN=CA" }
            exp_annotations:
              summary: "A CRL of CN=CA goes stale in less than twelve hours. Logins and signatures that it covers will then be refused."
              runbook: "deploy/runbooks/crl-stale.md"
      - { eval_time: 61h30m, alertname: WarifuCrlOld }
      - { eval_time: 61h30m, alertname: WarifuCrlExpiring }
