# Cases for faults that leave a daemon running: stalled disks, failing probes, clock jumps, full ports and drains.
rule_files: [../alerts.yml]
evaluation_interval: 15s
group_eval_order: [warifu-watched, warifu-connections, warifu-signing, warifu-nodes, warifu-links, warifu-gateways]

tests:
  - name: a disk that hangs, one that is very slow, and one with a single slow write
    interval: 15s
    input_series:
      - { series: 'warifu_node_write_wait_seconds{site="1",disk="audit-log"}', values: "0x3 5+15x11 0x24" }
      - { series: 'warifu_node_write_wait_seconds{site="2",disk="raft-log"}', values: "0x3 3 1 4 0 2 3 1 4 3 0 5 2 0x24" }
      - { series: 'warifu_node_write_wait_seconds{site="3",disk="state"}', values: "0x3 12 0x35" }
    alert_rule_test:
      - { eval_time: 1m15s, alertname: WarifuDiskStalled }
      - eval_time: 1m30s
        alertname: WarifuDiskStalled
        exp_alerts:
          - exp_labels: { severity: page, site: "1", disk: audit-log }
            exp_annotations:
              summary: "The audit-log disk at site 1 hangs or is very slow. The node's /readyz gives the path."
              runbook: "deploy/runbooks/disk-stalled.md"
      - eval_time: 3m
        alertname: WarifuDiskStalled
        exp_alerts:
          - exp_labels: { severity: page, site: "1", disk: audit-log }
            exp_annotations:
              summary: "The audit-log disk at site 1 hangs or is very slow. The node's /readyz gives the path."
              runbook: "deploy/runbooks/disk-stalled.md"
          - exp_labels: { severity: page, site: "2", disk: raft-log }
            exp_annotations:
              summary: "The raft-log disk at site 2 hangs or is very slow. The node's /readyz gives the path."
              runbook: "deploy/runbooks/disk-stalled.md"
      - { eval_time: 3m, alertname: WarifuJournalStalled }
      - { eval_time: 7m, alertname: WarifuDiskStalled }

  - name: a journal that hangs
    interval: 1m
    input_series:
      - { series: 'warifu_node_write_wait_seconds{site="4",disk="journal"}', values: "0 60+60x5" }
    alert_rule_test:
      - { eval_time: 2m, alertname: WarifuJournalStalled }
      - eval_time: 3m
        alertname: WarifuJournalStalled
        exp_alerts:
          - exp_labels: { severity: page, site: "4", disk: journal }
            exp_annotations:
              summary: "The journal's disk at site 4 hangs or is very slow. The node keeps signing, but a recovery could undo recent stops."
              runbook: "deploy/runbooks/disk-stalled.md"
      - { eval_time: 3m, alertname: WarifuDiskStalled }

  - name: a node that fails its probes, beside one that is down, one that is drained and one that only one coordinator blames
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_node_probe_failing{instance="c1",node="1"}', values: "0 1x5" }
      - { series: 'warifu_coordinator_node_confirmed{instance="c1",node="1"}', values: "1x6" }
      - { series: 'warifu_coordinator_node_probe_failing{instance="c2",node="1"}', values: "1x6" }
      - { series: 'warifu_coordinator_node_confirmed{instance="c2",node="1"}', values: "0x6" }
      - { series: 'warifu_coordinator_node_probe_failing{instance="c1",node="2"}', values: "1x6" }
      - { series: 'warifu_coordinator_node_confirmed{instance="c1",node="2"}', values: "0x6" }
      - { series: 'warifu_coordinator_node_probe_failing{instance="c1",node="3"}', values: "1x6" }
      - { series: 'warifu_coordinator_node_confirmed{instance="c1",node="3"}', values: "1x6" }
      - { series: 'warifu_coordinator_node_probe_failing{instance="c1",node="4"}', values: "1x6" }
      - { series: 'warifu_coordinator_node_confirmed{instance="c1",node="4"}', values: "1x6" }
      - { series: 'warifu_coordinator_node_probe_failing{instance="c2",node="4"}', values: "0x6" }
      - { series: 'warifu_coordinator_node_confirmed{instance="c2",node="4"}', values: "1x6" }
      - { series: 'warifu_node_draining{job="warifu-node",site="3"}', values: "1x6" }
      - { series: 'warifu_coordinator_cluster_threshold{instance="c1"}', values: "3x6" }
      - { series: 'warifu_coordinator_signers_ready{instance="c1"}', values: "3 2x5" }
    alert_rule_test:
      - { eval_time: 2m, alertname: WarifuProbeFailing }
      - eval_time: 3m
        alertname: WarifuProbeFailing
        exp_alerts:
          - exp_labels: { severity: page, node: "1", site: "1" }
            exp_annotations:
              summary: "Node 1 responds, but fails the coordinators' probes, so it is not asked to sign."
              runbook: "deploy/runbooks/disk-stalled.md"
      - eval_time: 3m
        alertname: WarifuSignersTooFew
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Fewer than t nodes are ready, so nobody can sign. Site 2 is down or not confirmed. Site 1 fails its probes. Site 3 is drained."
              runbook: "deploy/runbooks/node-unconfirmed.md"

  - name: a coordinator that is cut off, and one that has just started
    interval: 15s
    input_series:
      - { series: 'warifu_coordinator_cut_off{coordinator="c1"}', values: "0 1x7 0x8" }
      - { series: 'warifu_coordinator_cut_off{coordinator="c2"}', values: "1 1 0x14" }
    alert_rule_test:
      - { eval_time: 45s, alertname: WarifuCoordinatorCutOff }
      - eval_time: 1m
        alertname: WarifuCoordinatorCutOff
        exp_alerts:
          - exp_labels: { severity: page, coordinator: c1 }
            exp_annotations:
              summary: "Coordinator c1 reaches fewer than t nodes, and refuses documents and logins. Clients that list another coordinator use that."
              runbook: "deploy/runbooks/coordinator-down.md"
      - { eval_time: 4m, alertname: WarifuCoordinatorCutOff }

  - name: a clock that jumps, and a machine that was paused
    interval: 15s
    input_series:
      - { series: 'warifu_node_clock_doubted{site="1"}', values: "0 1x7 0x8" }
      - { series: 'warifu_node_clock_doubted{site="2"}', values: "0 1 1 0x13" }
    alert_rule_test:
      - { eval_time: 45s, alertname: WarifuClockDoubted }
      - eval_time: 1m
        alertname: WarifuClockDoubted
        exp_alerts:
          - exp_labels: { severity: page, site: "1" }
            exp_annotations:
              summary: "The clock at site 1 has jumped. The node signs nothing until the clock returns or the new time is confirmed."
              runbook: "deploy/runbooks/clock-doubted.md"
      - { eval_time: 4m, alertname: WarifuClockDoubted }

  - name: one clock behind the log, then two that jumped back, and then a log in the future
    interval: 1m
    input_series:
      - { series: 'warifu_node_log_ahead_seconds{site="1"}', values: "600x3 259200x9" }
      - { series: 'warifu_node_log_ahead_seconds{site="2"}', values: "0 0 600 600 259200x9" }
      - { series: 'warifu_node_log_ahead_seconds{site="3"}', values: "0x3 259200x9" }
      - { series: 'warifu_node_clock_doubted{site="1"}', values: "0 0 1 1 0x9" }
      - { series: 'warifu_node_clock_doubted{site="2"}', values: "0 0 1 1 0x9" }
      - { series: 'warifu_node_items_refused_total{site="3",code="clock-behind"}', values: "0x3 1+1x9" }
    alert_rule_test:
      - { eval_time: 1m, alertname: WarifuLogAhead }
      - { eval_time: 3m, alertname: WarifuLogAhead }
      - eval_time: 4m
        alertname: WarifuLogAhead
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "The Raft log's time is 3d 0h 0m 0s ahead of most nodes' clocks, so nobody can sign or log in."
              runbook: "deploy/runbooks/clock-behind.md"
      - { eval_time: 12m, alertname: WarifuClockBehind }

  - name: a coordinator that keeps an old roster, and a gateway that follows after 15 minutes
    interval: 1m
    input_series:
      - { series: 'warifu_node_roster_revision{job="warifu-node",instance="n1"}', values: "4 5x30" }
      - { series: 'warifu_coordinator_roster_revision{job="warifu-coordinator",instance="c2"}', values: "4x31" }
      - { series: 'warifu_gateway_roster_revision{job="warifu-gateway",instance="g1"}', values: "4x15 5x15" }
    alert_rule_test:
      - { eval_time: 20m, alertname: WarifuRostersDiffer }
      - eval_time: 21m
        alertname: WarifuRostersDiffer
        exp_alerts:
          - exp_labels: { severity: page, job: warifu-coordinator, instance: c2 }
            exp_annotations:
              summary: "c2 (warifu-coordinator) has revision 4 of the roster, and others have a later one. After a recovery, this means that retired machines still run."
              runbook: "deploy/runbooks/coordinator-down.md"

  - name: ports that fill up, at each kind of daemon
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_connections_used_percent{job="warifu-coordinator",instance="c1",port="https"}', values: "69x5 70x6" }
      - { series: 'warifu_gateway_connections_used_percent{job="warifu-gateway",instance="g1",port="https"}', values: "69x5 70x6" }
      - { series: 'warifu_node_connections_used_percent{job="warifu-node",instance="n1",port="metrics"}', values: "69x5 70x6" }
      - { series: 'warifu_registrar_connections_used_percent{job="warifu-registrar",instance="r1",port="https"}', values: "69x5 70x6" }
    alert_rule_test:
      - { eval_time: 10m, alertname: WarifuConnectionsNearLimit }
      - eval_time: 11m
        alertname: WarifuConnectionsNearLimit
        exp_alerts:
          - exp_labels: { severity: ticket, job: warifu-coordinator, instance: c1, port: https }
            exp_annotations:
              summary: "The https port of c1 (warifu-coordinator) has 70 % of its connections in use."
              runbook: "deploy/runbooks/limit-near.md"
          - exp_labels: { severity: ticket, job: warifu-gateway, instance: g1, port: https }
            exp_annotations:
              summary: "The https port of g1 (warifu-gateway) has 70 % of its connections in use."
              runbook: "deploy/runbooks/limit-near.md"
          - exp_labels: { severity: ticket, job: warifu-node, instance: n1, port: metrics }
            exp_annotations:
              summary: "The metrics port of n1 (warifu-node) has 70 % of its connections in use."
              runbook: "deploy/runbooks/limit-near.md"
          - exp_labels: { severity: ticket, job: warifu-registrar, instance: r1, port: https }
            exp_annotations:
              summary: "The https port of r1 (warifu-registrar) has 70 % of its connections in use."
              runbook: "deploy/runbooks/limit-near.md"

  - name: ports that are full, with counters that are old or new, and one that only closes silent connections
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_connections_closed_total{job="warifu-coordinator",instance="c1",port="https",reason="full"}', values: "0x11 9x15" }
      - { series: 'warifu_gateway_connections_closed_total{job="warifu-gateway",instance="g1",port="https",reason="full"}', values: "_x12 1x15" }
      - { series: 'warifu_node_connections_closed_total{job="warifu-node",instance="n1",port="metrics",reason="full"}', values: "0x11 1x15" }
      - { series: 'warifu_registrar_connections_closed_total{job="warifu-registrar",instance="r1",port="https",reason="full"}', values: "3x11 4x15" }
      - { series: 'up{job="warifu-gateway",instance="g1"}', values: "1x27" }
      - { series: 'warifu_coordinator_connections_closed_total{job="warifu-coordinator",instance="c2",port="https",reason="silent"}', values: "0+9x27" }
    alert_rule_test:
      - { eval_time: 11m, alertname: WarifuConnectionsFull }
      - eval_time: 13m
        alertname: WarifuConnectionsFull
        exp_alerts:
          - exp_labels: { severity: ticket, job: warifu-coordinator, instance: c1, port: https, reason: full }
            exp_annotations:
              summary: "The https port of c1 (warifu-coordinator) was full, and closed connections."
              runbook: "deploy/runbooks/limit-near.md"
          - exp_labels: { severity: ticket, job: warifu-gateway, instance: g1, port: https, reason: full }
            exp_annotations:
              summary: "The https port of g1 (warifu-gateway) was full, and closed connections."
              runbook: "deploy/runbooks/limit-near.md"
          - exp_labels: { severity: ticket, job: warifu-node, instance: n1, port: metrics, reason: full }
            exp_annotations:
              summary: "The metrics port of n1 (warifu-node) was full, and closed connections."
              runbook: "deploy/runbooks/limit-near.md"
          - exp_labels: { severity: ticket, job: warifu-registrar, instance: r1, port: https, reason: full }
            exp_annotations:
              summary: "The https port of r1 (warifu-registrar) was full, and closed connections."
              runbook: "deploy/runbooks/limit-near.md"
      - { eval_time: 24m, alertname: WarifuConnectionsFull }

  - name: one coordinator's room for bodies
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_limit_used_percent{coordinator="c1",limit="bodies"}', values: "90x6" }
      - { series: 'warifu_coordinator_limit_used_percent{coordinator="c2",limit="bodies"}', values: "90 5x5" }
    alert_rule_test:
      - eval_time: 5m
        alertname: WarifuLimitNear
        exp_alerts:
          - exp_labels: { severity: ticket, coordinator: c1, limit: bodies }
            exp_annotations:
              summary: "The limit `bodies` is 90 % used at coordinator c1."
              runbook: "deploy/runbooks/limit-near.md"

  - name: a drained node takes the reserve, which pages only once it is left so
    interval: 1m
    input_series:
      - { series: 'warifu_node_draining{job="warifu-node",site="2"}', values: "0 1x35" }
      - { series: 'warifu_node_confirmed{job="warifu-node",site="2"}', values: "1 0x35" }
      - { series: 'warifu_node_alarm{job="warifu-node",site="2"}', values: "0x36" }
      - { series: 'warifu_coordinator_cluster_threshold', values: "2x36" }
      - { series: 'warifu_coordinator_signers_ready', values: "3 2x35" }
      - { series: 'warifu_coordinator_suite_keys{suite="rsa"}', values: "9x36" }
      - { series: 'warifu_coordinator_suite_keys_unable{suite="rsa"}', values: "0x36" }
      - { series: 'warifu_coordinator_suite_reserve_sites{suite="rsa"}', values: "1 0x35" }
    alert_rule_test:
      - { eval_time: 30m, alertname: WarifuLeftDrained }
      - { eval_time: 30m, alertname: WarifuSignersNoReserve }
      - { eval_time: 30m, alertname: WarifuKeysNoReserve }
      - { eval_time: 30m, alertname: WarifuNodeUnconfirmed }
      - eval_time: 33m
        alertname: WarifuLeftDrained
        exp_alerts:
          - exp_labels: { severity: ticket, job: warifu-node, site: "2" }
            exp_annotations:
              summary: "The node at site 2 has been drained for half an hour, and takes no work."
              runbook: "deploy/runbooks/README.md"
      - eval_time: 33m
        alertname: WarifuSignersNoReserve
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Signing works, but it will stop if one more node fails. Site 2 is drained."
              runbook: "deploy/runbooks/node-unconfirmed.md"

  - name: a drained coordinator is only a ticket, and hides no lost reserve
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_draining{job="warifu-coordinator",coordinator="c1"}', values: "0 1x35" }
      - { series: 'warifu_coordinator_signing_possible{job="warifu-coordinator",coordinator="c1"}', values: "1 0x35" }
      - { series: 'warifu_coordinator_logins_possible{job="warifu-coordinator",coordinator="c1"}', values: "1 0x35" }
      - { series: 'warifu_coordinator_cluster_threshold', values: "2x36" }
      - { series: 'warifu_coordinator_signers_ready', values: "3 2x35" }
    alert_rule_test:
      - eval_time: 5m
        alertname: WarifuSignersNoReserve
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Signing works, but it will stop if one more node fails."
              runbook: "deploy/runbooks/node-unconfirmed.md"
      - { eval_time: 33m, alertname: WarifuSigningImpossible }
      - { eval_time: 33m, alertname: WarifuLoginsImpossible }
      - eval_time: 33m
        alertname: WarifuLeftDrained
        exp_alerts:
          - exp_labels: { severity: ticket, job: warifu-coordinator, coordinator: c1 }
            exp_annotations:
              summary: "Coordinator c1 has been drained for half an hour, and takes no work."
              runbook: "deploy/runbooks/README.md"

  - name: members whose series end, as when a pod is deleted and the next stays pending
    interval: 1m
    input_series:
      - { series: 'warifu:member_expected{job="warifu-node",site="1"}', values: "1x9" }
      - { series: 'up{job="warifu-node",site="1",instance="pod-1"}', values: "1x2 stale" }
      - { series: 'warifu:member_expected{job="warifu-node",site="2"}', values: "1x9" }
      - { series: 'up{job="warifu-node",site="2",instance="pod-2"}', values: "1x9" }
      - { series: 'warifu:member_expected{job="warifu-coordinator",coordinator="c1"}', values: "1x9" }
      - { series: 'up{job="warifu-coordinator",coordinator="c1",instance="pod-c1"}', values: "1x2 stale" }
      - { series: 'warifu:member_expected{job="warifu-coordinator",coordinator="c2"}', values: "1x9" }
      - { series: 'up{job="warifu-coordinator",coordinator="c2",instance="pod-c2"}', values: "1x9" }
      - { series: 'warifu:member_expected{job="warifu-gateway",gateway="g1"}', values: "1x9" }
      - { series: 'up{job="warifu-gateway",gateway="g1",instance="pod-g1"}', values: "1x2 stale" }
      - { series: 'warifu_node_link_up{site="2",peer="1"}', values: "1x2 0x6" }
    alert_rule_test:
      - { eval_time: 2m, alertname: WarifuNodeDown }
      - { eval_time: 3m, alertname: WarifuCoordinatorDown }
      - { eval_time: 3m, alertname: WarifuGatewayDown }
      - eval_time: 6m
        alertname: WarifuNodeDown
        exp_alerts:
          - exp_labels: { severity: page, job: warifu-node, site: "1" }
            exp_annotations:
              summary: "The node at site 1 is not responding."
              runbook: "deploy/runbooks/node-unconfirmed.md"
      - eval_time: 6m
        alertname: WarifuCoordinatorDown
        exp_alerts:
          - exp_labels: { severity: page, job: warifu-coordinator, coordinator: c1 }
            exp_annotations:
              summary: "Coordinator c1 is not responding. Clients that use no other coordinator cannot log in or sign."
              runbook: "deploy/runbooks/coordinator-down.md"
      - eval_time: 6m
        alertname: WarifuGatewayDown
        exp_alerts:
          - exp_labels: { severity: page, job: warifu-gateway, gateway: g1 }
            exp_annotations:
              summary: "Gateway g1 is not responding. Applications that use no other gateway cannot sign."
              runbook: "deploy/runbooks/gateway-down.md"
      - { eval_time: 9m, alertname: WarifuLinkDegraded }
