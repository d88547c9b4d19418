# Cases that span hours or days. They use a longer evaluation interval, because they would otherwise take a minute.
rule_files: [alerts.yml]
evaluation_interval: 5m

tests:
  - name: a CRL that reaches the policy's maximum age, reported for the node where it goes stale first
    interval: 1m
    input_series:
      - series: 'warifu_node_crl_fresh_seconds{site="1",issuer="CN=CA"}'
        values: "43500-60x800"
      - series: 'warifu_node_crl_fresh_seconds{site="2",issuer="CN=CA"}'
        values: "90000x800"
      - series: 'warifu_node_crl_fresh_seconds{site="1",issuer="CN=Other"}'
        values: "90000x800"
    alert_rule_test:
      - { eval_time: 4m, alertname: WarifuCrlOld }
      - { eval_time: 12h, alertname: WarifuCrlStale }
      - eval_time: 15m
        alertname: WarifuCrlOld
        exp_alerts:
          - exp_labels: { severity: ticket, issuer: "CN=CA" }
            exp_annotations:
              summary: "A CRL of CN=CA goes stale in less than twelve hours. Logins and signatures that it covers will then be refused."
              runbook: "deploy/runbooks/crl-stale.md"
      - eval_time: 12h10m
        alertname: WarifuCrlStale
        exp_alerts:
          - exp_labels: { severity: page, issuer: "CN=CA" }
            exp_annotations:
              summary: "A CRL of CN=CA is stale. Logins and signatures that it covers are refused."
              runbook: "deploy/runbooks/crl-stale.md"

  - name: keys that are due since the rules were loaded, and for a day
    interval: 5m
    input_series:
      - series: 'warifu_node_refreshes_due{job="warifu-node",instance="s1:7500",site="1"}'
        values: "3x400"
    alert_rule_test:
      - { eval_time: 15m, alertname: WarifuRefreshOverdue }
      - { eval_time: 23h, alertname: WarifuRefreshOverdue }
      - eval_time: 24h10m
        alertname: WarifuRefreshOverdue
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "At least 3 keys have been due for a refresh for a day."
              runbook: "deploy/runbooks/refresh-due.md"

  - name: keys that were due before a gap of more than a day
    interval: 5m
    input_series:
      - series: 'warifu_node_refreshes_due{job="warifu-node",instance="s1:7500",site="1"}'
        values: "3x10 _x300 3x20"
    alert_rule_test:
      - { eval_time: 26h5m, alertname: WarifuRefreshOverdue }
      - { eval_time: 26h20m, alertname: WarifuRefreshOverdue }
      - { eval_time: 27h, alertname: WarifuRefreshOverdue }

  - name: an archive that stays incomplete
    interval: 4m
    input_series:
      - series: 'warifu_node_archive_uncosigned_entries{site="1"}'
        values: "0x380"
      - series: 'warifu_node_archive_skipped_entries{site="1"}'
        values: "9x380"
    alert_rule_test:
      - { eval_time: 23h, alertname: WarifuArchiveIncomplete }
      - eval_time: 25h
        alertname: WarifuArchiveIncomplete
        exp_alerts:
          - exp_labels: { severity: ticket, site: "1" }
            exp_annotations:
              summary: "The audit archive at site 1 has lacked a checkpoint or records for a day."
              runbook: "deploy/runbooks/archive.md"
