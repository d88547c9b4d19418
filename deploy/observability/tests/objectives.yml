# Cases for the fast burn of the error budgets.
rule_files: [../alerts.yml, ../objectives.yml]
evaluation_interval: 1m
group_eval_order: [warifu-signing, warifu-log, warifu-objectives]

tests:
  - name: documents and logins that fail at a ready coordinator, and documents that are slow
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="signed"}', values: "0+100x10" }
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="failed"}', values: "0x4 10+10x5" }
      - { series: 'warifu_coordinator_logins_total{coordinator="c1",outcome="opened"}', values: "0+10x10" }
      - { series: 'warifu_coordinator_logins_total{coordinator="c1",outcome="failed"}', values: "0x4 1+1x5" }
      - { series: 'warifu_coordinator_platform_document_seconds_count{coordinator="c1"}', values: "0+100x10" }
      - { series: 'warifu_coordinator_platform_document_seconds_bucket{coordinator="c1",le="1"}', values: "0+100x4 410+10x5" }
    alert_rule_test:
      - { eval_time: 7m, alertname: WarifuBudgetBurnFast }
      - eval_time: 10m
        alertname: WarifuBudgetBurnFast
        exp_alerts:
          - exp_labels: { severity: page, objective: "signing" }
            exp_annotations:
              summary: "At this rate, the signing objective spends its 30-day error budget in less than five days."
              runbook: "deploy/runbooks/budget-burn.md"
          - exp_labels: { severity: page, objective: "logins" }
            exp_annotations:
              summary: "At this rate, the logins objective spends its 30-day error budget in less than five days."
              runbook: "deploy/runbooks/budget-burn.md"
          - exp_labels: { severity: page, objective: "signing-latency" }
            exp_annotations:
              summary: "At this rate, the signing-latency objective spends its 30-day error budget in less than five days."
              runbook: "deploy/runbooks/budget-burn.md"

  - name: the callers' own faults, and one failed login on a quiet night
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="signed"}', values: "0+100x30" }
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="failed"}', values: "0x30" }
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="refused"}', values: "0+500x30" }
      - { series: 'warifu_coordinator_logins_total{coordinator="c1",outcome="opened"}', values: "0x30" }
      - { series: 'warifu_coordinator_logins_total{coordinator="c1",outcome="failed"}', values: "0x59 1x15" }
    alert_rule_test:
      - { eval_time: 10m, alertname: WarifuBudgetBurnFast }
      - { eval_time: 67m, alertname: WarifuBudgetBurnFast }

  - name: what a drained coordinator refuses does not page
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="signed"}', values: "0+100x20" }
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="failed"}', values: "0x4 50x15" }
      - { series: 'warifu_coordinator_draining{coordinator="c1"}', values: "0x4 1 0x14" }
    alert_rule_test:
      - { eval_time: 9m, alertname: WarifuBudgetBurnFast }
      - { eval_time: 15m, alertname: WarifuBudgetBurnFast }

  - name: an outage that has its own page does not page again, during it or afterwards
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="signed"}', values: "0+100x2 200x4 300+100x12" }
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="failed"}', values: "0x2 100+100x4 500x12" }
      - { series: 'warifu_coordinator_logins_possible{coordinator="c1",instance="c1"}', values: "1x2 0x4 1x12" }
    alert_rule_test:
      - { eval_time: 6m, alertname: WarifuBudgetBurnFast }
      - { eval_time: 7m, alertname: WarifuBudgetBurnFast }
      - { eval_time: 8m, alertname: WarifuBudgetBurnFast }
      - { eval_time: 11m, alertname: WarifuBudgetBurnFast }
      - { eval_time: 14m, alertname: WarifuBudgetBurnFast }
      - { eval_time: 15m, alertname: WarifuBudgetBurnFast }
      - { eval_time: 16m, alertname: WarifuBudgetBurnFast }
      - { eval_time: 17m, alertname: WarifuBudgetBurnFast }
      - { eval_time: 20m, alertname: WarifuBudgetBurnFast }

  - name: the logins that agents do not send during an outage count as failed
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_logins_total{coordinator="c1",outcome="opened"}', values: "0x1 1200x20" }
      - { series: 'warifu_coordinator_logins_total{coordinator="c1",outcome="failed"}', values: "0x22" }
      - { series: 'warifu_coordinator_logins_possible{coordinator="c1",instance="c1"}', values: "1x3 0x9" }
      - { series: 'warifu_coordinator_logins_possible{coordinator="c2",instance="c2"}', values: "1x3 0x9" }
    promql_expr_test:
      - expr: sum(warifu:objective_failures:increase5m{objective="logins"} == warifu:objective_events:increase5m)
        eval_time: 10m
        exp_samples: [{ labels: "{}", value: 100 }]

  - name: no login is missing while another coordinator takes them
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_logins_total{coordinator="c1",outcome="opened"}', values: "0x1 1200x20" }
      - { series: 'warifu_coordinator_logins_total{coordinator="c1",outcome="failed"}', values: "0x22" }
      - { series: 'warifu_coordinator_logins_possible{coordinator="c1",instance="c1"}', values: "1x3 0x9" }
      - { series: 'warifu_coordinator_logins_possible{coordinator="c2",instance="c2"}', values: "1x13" }
    promql_expr_test:
      - expr: sum(warifu:objective_failures:increase5m{objective="logins"} == warifu:objective_events:increase5m)
        eval_time: 10m
        exp_samples: [{ labels: "{}", value: 0 }]

  - name: no login is missing for an election
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_logins_total{coordinator="c1",outcome="opened"}', values: "0x1 1200x20" }
      - { series: 'warifu_coordinator_logins_total{coordinator="c1",outcome="failed"}', values: "0x22" }
      - { series: 'warifu_coordinator_logins_possible{coordinator="c1",instance="c1"}', values: "1x7 0 1x4" }
      - { series: 'warifu_coordinator_logins_possible{coordinator="c2",instance="c2"}', values: "1x7 0 1x4" }
    promql_expr_test:
      - expr: sum(warifu:objective_failures:increase5m{objective="logins"} == warifu:objective_events:increase5m)
        eval_time: 10m
        exp_samples: [{ labels: "{}", value: 0 }]

  - name: a stale CRL explains the failures of every coordinator
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="signed"}', values: "0+100x8" }
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="failed"}', values: "0+50x8" }
      - { series: 'up{job="warifu-coordinator",coordinator="c1"}', values: "1x8" }
      - { series: 'warifu_node_crl_fresh_seconds{issuer="CN=CA"}', values: "-1x8" }
    alert_rule_test:
      - { eval_time: 8m, alertname: WarifuBudgetBurnFast }

  - name: a coordinator that has paged does not hide the failures of another
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_signing_possible{coordinator="c2",instance="c2"}', values: "0x8" }
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c2",outcome="signed"}', values: "0x8" }
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c2",outcome="failed"}', values: "0+50x8" }
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="signed"}', values: "0+100x8" }
      - { series: 'warifu_coordinator_platform_documents_total{coordinator="c1",outcome="failed"}', values: "0+5x8" }
    alert_rule_test:
      - eval_time: 8m
        alertname: WarifuBudgetBurnFast
        exp_alerts:
          - exp_labels: { severity: page, objective: "signing" }
            exp_annotations:
              summary: "At this rate, the signing objective spends its 30-day error budget in less than five days."
              runbook: "deploy/runbooks/budget-burn.md"
