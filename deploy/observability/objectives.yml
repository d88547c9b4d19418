# Service level objectives and their burn-rate alerts, which README.md describes. Load this file together with alerts.yml.
groups:
  - name: warifu-objectives
    rules:
      # The share of events that may fail.
      - { record: "warifu:objective_budget:ratio", expr: vector(0.001), labels: { objective: signing } }
      - { record: "warifu:objective_budget:ratio", expr: vector(0.01), labels: { objective: signing-latency } }
      - { record: "warifu:objective_budget:ratio", expr: vector(0.001), labels: { objective: logins } }

      - record: warifu:objective_events:increase5m
        expr: sum by (coordinator) (increase(warifu_coordinator_platform_documents_total{outcome!="refused"}[5m]))
        labels: { objective: signing }
      - record: warifu:objective_failures:increase5m
        expr: sum by (coordinator) (increase(warifu_coordinator_platform_documents_total{outcome="failed"}[5m]))
        labels: { objective: signing }

      - record: warifu:objective_events:increase5m
        expr: sum by (coordinator) (increase(warifu_coordinator_platform_document_seconds_count[5m]))
        labels: { objective: signing-latency }
      # Prometheus 3 stores the bound as 1.0.
      - record: warifu:objective_failures:increase5m
        expr: >-
          sum by (coordinator) (increase(warifu_coordinator_platform_document_seconds_count[5m]))
          - sum by (coordinator) (increase(warifu_coordinator_platform_document_seconds_bucket{le=~"1|1\\.0"}[5m]))
        labels: { objective: signing-latency }

      # Agents send no login while every coordinator reports an outage, so those logins are estimated from the last hour's.
      # Agents wait for an election, so only an outage that pages counts.
      - record: warifu:logins_not_sent:increase5m
        expr: >-
          sum by (coordinator) (increase(warifu_coordinator_logins_total{outcome="opened"}[1h])) / 12
          * on () group_left min(1 - avg_over_time(warifu_coordinator_logins_possible[5m]))
          and on (coordinator) max_over_time(warifu:coordinator_paged[5m])
      - record: warifu:objective_events:increase5m
        expr: sum by (coordinator) (increase(warifu_coordinator_logins_total{outcome!="refused"}[5m]) or warifu:logins_not_sent:increase5m)
        labels: { objective: logins }
      - record: warifu:objective_failures:increase5m
        expr: sum by (coordinator) (increase(warifu_coordinator_logins_total{outcome="failed"}[5m]) or warifu:logins_not_sent:increase5m)
        labels: { objective: logins }

      # The coordinators whose failures have a page already.
      - record: warifu:coordinator_paged
        expr: >-
          group by (coordinator) (ALERTS{alertstate="firing",alertname=~"WarifuSigningImpossible|WarifuLoginsImpossible|WarifuCoordinatorCutOff"}
          or up{job="warifu-coordinator"} and on ()
          ALERTS{alertstate="firing",alertname=~"WarifuSignersTooFew|WarifuLogAhead|WarifuNoLeader|WarifuKeysCannotSign|WarifuCrlStale|WarifuCrlMissing"})

      # Inhibition ends with an outage, but its failures stay in the windows and would page again. So they are left out
      # here. The offset gives the outage's own alert time to fire, and the range covers the offset and increase5m.
      # A drained coordinator's refusals are left out too, because its clients use another.
      - record: warifu:objective_unpaged_failures:increase5m
        expr: >-
          sum by (objective) (warifu:objective_failures:increase5m offset 3m
          unless on (coordinator) max_over_time(warifu:coordinator_paged[9m])
          unless on (coordinator) max_over_time(warifu_coordinator_draining[9m]) == 1)
          or 0 * warifu:objective_budget:ratio

      # A quiet period counts as 20 events, so that one failure at night does not page.
      - record: warifu:objective_allowed_failures:increase5m
        expr: >-
          warifu:objective_budget:ratio
          * clamp_min(sum by (objective) (warifu:objective_events:increase5m offset 3m) or 0 * warifu:objective_budget:ratio, 20)

      - record: warifu:objective_burn_rate:5m
        expr: warifu:objective_unpaged_failures:increase5m / warifu:objective_allowed_failures:increase5m
      - record: warifu:objective_burn_rate:30m
        expr: sum_over_time(warifu:objective_unpaged_failures:increase5m[30m]) / sum_over_time(warifu:objective_allowed_failures:increase5m[30m])
      - record: warifu:objective_burn_rate:1h
        expr: sum_over_time(warifu:objective_unpaged_failures:increase5m[1h]) / sum_over_time(warifu:objective_allowed_failures:increase5m[1h])
      - record: warifu:objective_burn_rate:6h
        expr: sum_over_time(warifu:objective_unpaged_failures:increase5m[6h]) / sum_over_time(warifu:objective_allowed_failures:increase5m[6h])
      - record: warifu:objective_burn_rate:3d
        expr: sum_over_time(warifu:objective_unpaged_failures:increase5m[3d]) / sum_over_time(warifu:objective_allowed_failures:increase5m[3d])

      - alert: WarifuBudgetBurnFast
        expr: >-
          warifu:objective_burn_rate:1h > 14.4 and warifu:objective_burn_rate:5m > 14.4
          or warifu:objective_burn_rate:6h > 6 and warifu:objective_burn_rate:30m > 6
        labels: { severity: page }
        annotations:
          summary: "At this rate, the {{ $labels.objective }} objective spends its 30-day error budget in less than five days."
          runbook: "deploy/runbooks/budget-burn.md"

      # The last condition keeps a burn that has paged from becoming a ticket afterwards.
      - alert: WarifuBudgetBurnSlow
        expr: >-
          warifu:objective_burn_rate:3d > 1 and warifu:objective_burn_rate:6h > 1
          unless on (objective) max_over_time(ALERTS{alertstate="firing",alertname="WarifuBudgetBurnFast"}[6h])
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "At this rate, the {{ $labels.objective }} objective spends its error budget in less than 30 days."
          runbook: "deploy/runbooks/budget-burn.md"
