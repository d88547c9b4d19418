# Cases for the alerts about coordinators, gateways and the cluster as a whole.
rule_files: [../alerts.yml]
evaluation_interval: 1m

tests:
  - name: one coordinator that cannot sign, and one that cannot for a single scrape
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_signing_possible{instance="c1"}', values: "1 0x5" }
      - { series: 'warifu_coordinator_logins_possible{instance="c1"}', values: "1 0x5" }
      - { series: 'warifu_coordinator_suite_keys_unable{instance="c1",suite="rsa"}', values: "0 7x5" }
      - { series: 'warifu_coordinator_signing_possible{instance="c2"}', values: "1 0 1x4" }
      - { series: 'warifu_coordinator_logins_possible{instance="c2"}', values: "1 0 1x4" }
    alert_rule_test:
      - { eval_time: 1m, alertname: WarifuSigningImpossible }
      - eval_time: 2m
        alertname: WarifuSigningImpossible
        exp_alerts:
          - exp_labels: { severity: page, instance: "c1" }
            exp_annotations:
              summary: "Coordinator c1 cannot sign, or cannot sign with RSA keys. Its /readyz gives the reason."
              runbook: "deploy/runbooks/README.md"
      - { eval_time: 2m, alertname: WarifuLoginsImpossible }
      - eval_time: 3m
        alertname: WarifuLoginsImpossible
        exp_alerts:
          - exp_labels: { severity: page, instance: "c1" }
            exp_annotations:
              summary: "No holder can log in through coordinator c1. Its /readyz gives the reason."
              runbook: "deploy/runbooks/README.md"
      - { eval_time: 3m, alertname: WarifuKeysCannotSign }

  - name: a 4-of-7 cluster that loses its reserve and then its threshold, while one coordinator is cut off
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_cluster_threshold{instance="c1"}', values: "4x14" }
      - { series: 'warifu_coordinator_signers_ready{instance="c1"}', values: "5x2 4x2 3x2 7x5" }
      - { series: 'warifu_coordinator_cluster_threshold{instance="c2"}', values: "4x14" }
      - { series: 'warifu_coordinator_signers_ready{instance="c2"}', values: "0x14" }
      - { series: 'warifu_coordinator_node_confirmed{instance="c1",node="1"}', values: "1x14" }
      - { series: 'warifu_coordinator_node_confirmed{instance="c2",node="1"}', values: "0x14" }
      - { series: 'warifu_coordinator_node_confirmed{instance="c1",node="6"}', values: "1x5 0x2 1x5" }
      - { series: 'warifu_coordinator_node_confirmed{instance="c1",node="7"}', values: "0x8 1x5" }
    alert_rule_test:
      - { eval_time: 3m, alertname: WarifuSignersNoReserve }
      - eval_time: 4m
        alertname: WarifuSignersNoReserve
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Signing works, but it will stop if one more node fails. Site 7 is down or not confirmed."
              runbook: "deploy/runbooks/node-unconfirmed.md"
      - { eval_time: 6m, alertname: WarifuSignersTooFew }
      - eval_time: 10m
        alertname: WarifuSignersTooFew
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Fewer than t nodes are ready, so nobody can sign. Site 6 is down or not confirmed. Site 7 is down or not confirmed."
              runbook: "deploy/runbooks/node-unconfirmed.md"
      - { eval_time: 10m, alertname: WarifuSignersNoReserve }
      - { eval_time: 12m, alertname: WarifuSignersTooFew }

  - name: RSA keys that lose their reserve and then cannot sign, beside a suite without keys
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_suite_keys{suite="rsa"}', values: "9x9" }
      - { series: 'warifu_coordinator_suite_reserve_sites{suite="rsa"}', values: "1 0x8" }
      - { series: 'warifu_coordinator_suite_keys_unable{suite="rsa"}', values: "0x4 7x4" }
      - { series: 'warifu_coordinator_suite_keys{suite="ed25519"}', values: "0x9" }
      - { series: 'warifu_coordinator_suite_reserve_sites{suite="ed25519"}', values: "0x9" }
      - { series: 'warifu_coordinator_suite_keys_unable{suite="ed25519"}', values: "0x9" }
    alert_rule_test:
      - { eval_time: 1m, alertname: WarifuKeysNoReserve }
      - eval_time: 2m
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

  - name: the only coordinator is down for half an hour, and all its metrics disappear
    interval: 15s
    input_series:
      - { series: 'up{job="warifu-coordinator",instance="c1:9400",coordinator="coordinator-1"}', values: "1x8 0x120 1x20" }
      - { series: 'up{job="warifu-node",instance="s1:7500",site="1"}', values: "1x150" }
      - { series: 'warifu_coordinator_signers_ready{job="warifu-coordinator",instance="c1:9400",coordinator="coordinator-1"}', values: "5x8 stale _x119 5x20" }
    alert_rule_test:
      - { eval_time: 3m, alertname: WarifuCoordinatorDown }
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
      - { series: 'up{job="warifu-coordinator",instance="c1:9400",coordinator="coordinator-1"}', values: "0x20" }
      - { series: 'warifu_coordinator_node_up{job="warifu-coordinator",instance="c2:9400",coordinator="coordinator-2",node="4"}', values: "0x20" }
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
      - { eval_time: 4m, alertname: WarifuNodeUnreachable }
      - eval_time: 6m
        alertname: WarifuNodeUnreachable
        exp_alerts:
          - exp_labels: { severity: ticket, job: "warifu-coordinator", instance: "c2:9400", coordinator: "coordinator-2", node: "4", site: "4" }
            exp_annotations:
              summary: "Coordinator coordinator-2 cannot reach node 4."
              runbook: "deploy/runbooks/coordinator-down.md"

  - name: the first missing proof of a node, and a faulty key
    interval: 1m
    input_series:
      - { series: 'up{job="warifu-coordinator",instance="c1"}', values: "1x30" }
      - { series: 'warifu_coordinator_proofs_missing_total{job="warifu-coordinator",instance="c1",node="5"}', values: "_x12 1x18" }
      - { series: 'warifu_coordinator_key_faults_total{instance="c1"}', values: "0x11 1x18" }
    alert_rule_test:
      - { eval_time: 11m, alertname: WarifuProofMissing }
      - { eval_time: 11m, alertname: WarifuKeyFaulty }
      - eval_time: 13m
        alertname: WarifuProofMissing
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-coordinator", instance: "c1", node: "5", site: "5" }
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

  - name: a node that one coordinator excludes
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_node_excluded{instance="c1",node="2"}', values: "0 1" }
      - { series: 'warifu_coordinator_node_excluded{instance="c2",node="2"}', values: "0 0" }
    alert_rule_test:
      - { eval_time: 0m, alertname: WarifuCulpritNamed }
      - eval_time: 1m
        alertname: WarifuCulpritNamed
        exp_alerts:
          - exp_labels: { severity: page, node: "2", site: "2" }
            exp_annotations:
              summary: "Node 2 returned an invalid signature share, invalid commitments or no proof, and is excluded for up to ten minutes."
              runbook: "deploy/runbooks/culprit-named.md"

  - name: an HTTPS certificate that expires after ten minutes, and a CA that expires after 22 days
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_certificate_expiry_timestamp_seconds{instance="c1",kind="https",subject="CN=c1"}', values: "600x12" }
      - { series: 'warifu_coordinator_certificate_expiry_timestamp_seconds{instance="c1",kind="pinned-ca",subject="CN=Cards"}', values: "1900800x12" }
    alert_rule_test:
      - { eval_time: 4m, alertname: WarifuCertificateExpiring }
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

  - name: certificates of holders that end within 14 days, and not those that end later
    interval: 1m
    input_series:
      - { series: 'warifu_node_holder_certificates_ending{site="1",within="14d"}', values: "0x9 3x10" }
      - { series: 'warifu_node_holder_certificates_ending{site="1",within="30d"}', values: "7x20" }
    alert_rule_test:
      - { eval_time: 9m, alertname: WarifuHolderCertificatesEnding }
      - eval_time: 18m
        alertname: WarifuHolderCertificatesEnding
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "The certificates of 3 holders end within 14 days. They cannot sign after that."
              runbook: "deploy/runbooks/holder-certificates-ending.md"

  - name: limits of nodes and coordinators from 70 %, each reported once
    interval: 1m
    input_series:
      - { series: 'warifu_node_limit_used_percent{site="1",limit="snapshot"}', values: "69x9 70x10" }
      - { series: 'warifu_node_limit_used_percent{site="2",limit="snapshot"}', values: "69x9 71x10" }
      - { series: 'warifu_coordinator_limit_used_percent{instance="c1",limit="configuration"}', values: "9x9 70x10" }
    alert_rule_test:
      - { eval_time: 9m, alertname: WarifuLimitNear }
      - eval_time: 18m
        alertname: WarifuLimitNear
        exp_alerts:
          - exp_labels: { severity: ticket, limit: snapshot }
            exp_annotations:
              summary: "The limit `snapshot` is 71 % used."
              runbook: "deploy/runbooks/limit-near.md"
          - exp_labels: { severity: ticket, limit: configuration }
            exp_annotations:
              summary: "The limit `configuration` is 70 % used."
              runbook: "deploy/runbooks/limit-near.md"

  - name: an OCSP responder that fails for twenty minutes, and one that fails for five
    interval: 1m
    input_series:
      - { series: 'warifu_coordinator_ocsp_failing{instance="c1",issuer="CN=Cards"}', values: "1x20 0x5" }
      - { series: 'warifu_coordinator_ocsp_failing{instance="c1",issuer="CN=Other"}', values: "0x4 1x5 0x15" }
    alert_rule_test:
      - { eval_time: 9m, alertname: WarifuOcspDown }
      - eval_time: 16m
        alertname: WarifuOcspDown
        exp_alerts:
          - exp_labels: { severity: page, instance: c1, issuer: "CN=Cards" }
            exp_annotations:
              summary: "Coordinator c1 gets no OCSP answers about the cards of CN=Cards. Only cards with a stored answer can log in through it."
              runbook: "deploy/runbooks/ocsp-down.md"
      - { eval_time: 22m, alertname: WarifuOcspDown }

  - name: a CA without a CRL, reported once for all nodes
    interval: 1m
    input_series:
      - { series: 'warifu_node_crl_missing{site="1",issuer="CN=New"}', values: "1x60" }
      - { series: 'warifu_node_crl_missing{site="2",issuer="CN=New"}', values: "1x60" }
    alert_rule_test:
      - { eval_time: 10m, alertname: WarifuCrlMissing }
      - eval_time: 20m
        alertname: WarifuCrlMissing
        exp_alerts:
          - exp_labels: { severity: page, issuer: "CN=New" }
            exp_annotations:
              summary: "The pinned CA CN=New has no CRL in the cluster, so its certificates are refused."
              runbook: "deploy/runbooks/crl-stale.md"

  - name: a CRL that goes stale, and one that is stale only by the clock of one node
    interval: 1m
    input_series:
      - { series: 'warifu_node_crl_fresh_seconds{site="1",issuer="CN=CA"}', values: "360-60x8" }
      - { series: 'warifu_node_crl_fresh_seconds{site="2",issuer="CN=CA"}', values: "360-60x8" }
      - { series: 'warifu_node_crl_fresh_seconds{site="3",issuer="CN=CA"}', values: "360-60x8" }
      - { series: 'warifu_node_crl_fresh_seconds{site="1",issuer="CN=Other"}', values: "-5x8" }
      - { series: 'warifu_node_crl_fresh_seconds{site="2",issuer="CN=Other"}', values: "43201x8" }
      - { series: 'warifu_node_crl_fresh_seconds{site="3",issuer="CN=Other"}', values: "43201x8" }
    alert_rule_test:
      - { eval_time: 4m, alertname: WarifuCrlOld }
      - eval_time: 5m
        alertname: WarifuCrlOld
        exp_alerts:
          - exp_labels: { severity: ticket, issuer: "CN=CA" }
            exp_annotations:
              summary: "A CRL of CN=CA is overdue for renewal, and goes stale in less than two days."
              runbook: "deploy/runbooks/crl-stale.md"
      - { eval_time: 6m, alertname: WarifuCrlStale }
      - eval_time: 7m
        alertname: WarifuCrlStale
        exp_alerts:
          - exp_labels: { severity: page, issuer: "CN=CA" }
            exp_annotations:
              summary: "A CRL of CN=CA is stale. Logins and signatures that it covers are refused."
              runbook: "deploy/runbooks/crl-stale.md"

  - name: a stop order that stays out of the log for a minute, and one that is logged sooner
    interval: 15s
    input_series:
      - { series: 'warifu_node_holds_open{site="1"}', values: "0 2x11" }
      - { series: 'warifu_node_holds_open{site="2"}', values: "0 1x2 0x9" }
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
      - { series: 'warifu_node_leaders_replaced_total{site="1"}', values: "0x3 1x120" }
      - { series: 'warifu_node_leaders_replaced_total{site="2"}', values: "7x123" }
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

  - name: a new node's term jumps, and then elections keep recurring
    interval: 15s
    input_series:
      - { series: 'warifu_node_raft_term{job="warifu-node",instance="s1:7500",site="1"}', values: "57x60 57+1x40" }
      - { series: 'warifu_node_raft_term{job="warifu-node",instance="s2:7500",site="2"}', values: "57x60 57+1x40" }
      - { series: 'warifu_node_raft_term{job="warifu-node",instance="s3:7500",site="3"}', values: "0x20 57x40 57+1x40" }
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

  - name: elections while there is no leader are no second alert afterwards
    interval: 1m
    input_series:
      - { series: 'warifu_node_raft_term{site="1"}', values: "1+20x3 61x6" }
      - { series: 'warifu_node_raft_leader_known{site="1"}', values: "1 0x2 1x6" }
    alert_rule_test:
      - { eval_time: 9m, alertname: WarifuLeaderUnstable }

  - name: the leader cannot be scraped, then a node is cut off, then there is no leader
    interval: 15s
    input_series:
      - { series: 'warifu_node_raft_leader{job="warifu-node",instance="s2:7500",site="2"}', values: "0x100" }
      - { series: 'warifu_node_raft_leader{job="warifu-node",instance="s3:7500",site="3"}', values: "0x100" }
      - { series: 'warifu_node_raft_leader_known{job="warifu-node",instance="s2:7500",site="2"}', values: "1x60 0x40" }
      - { series: 'warifu_node_raft_leader_known{job="warifu-node",instance="s3:7500",site="3"}', values: "1x20 0x80" }
      - { series: 'warifu_node_crl_fresh_seconds{job="warifu-node",instance="s2:7500",site="2",issuer="CN=CA"}', values: "90000x100" }
      - { series: 'warifu_node_crl_fresh_seconds{job="warifu-node",instance="s3:7500",site="3",issuer="CN=CA"}', values: "-60x100" }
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

  - name: a pending card binding, and a membership change that one node has not seen the end of
    interval: 1m
    input_series:
      - { series: 'warifu_node_bindings_pending{site="1"}', values: "0 1x18" }
      - { series: 'warifu_node_members_changing{site="1"}', values: "1x18" }
      - { series: 'warifu_node_members_changing{site="2"}', values: "1x16 0 0" }
    alert_rule_test:
      - { eval_time: 0m, alertname: WarifuBindingPending }
      - eval_time: 1m
        alertname: WarifuBindingPending
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "A card will be bound without a signature from one of the holder's existing cards. Ask the holder; an operator can still cancel the binding."
              runbook: "deploy/runbooks/binding-pending.md"
      - { eval_time: 14m, alertname: WarifuMembersChanging }
      - eval_time: 15m
        alertname: WarifuMembersChanging
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "A membership change has not finished, or a member is not voting. The cluster tolerates fewer failures than its size suggests."
              runbook: "deploy/runbooks/change-roster.md"
      - { eval_time: 17m, alertname: WarifuMembersChanging }

  - name: a registrar that is down, and one that is not ready during an outage of the cluster and after it
    interval: 1m
    input_series:
      - { series: 'up{job="warifu-registrar"}', values: "1 0x10" }
      - { series: 'warifu_registrar_ready{instance="r2"}', values: "0x10" }
      - { series: 'warifu_registrar_ready{instance="r3"}', values: "1x10" }
      - { series: 'warifu_coordinator_signing_possible{instance="c1"}', values: "0x3 1x6" }
    alert_rule_test:
      - { eval_time: 5m, alertname: WarifuRegistrarDown }
      - eval_time: 6m
        alertname: WarifuRegistrarDown
        exp_alerts:
          - exp_labels: { severity: ticket, job: "warifu-registrar" }
            exp_annotations:
              summary: "The registrar is not responding. Nobody can apply, and accepted applications do not advance."
              runbook: "coordinator/ca/registrar/README.md"
      - { eval_time: 8m, alertname: WarifuRegistrarNotReady }
      - eval_time: 9m
        alertname: WarifuRegistrarNotReady
        exp_alerts:
          - exp_labels: { severity: ticket, instance: "r2" }
            exp_annotations:
              summary: "The registrar cannot take some or all applications. Its /readyz gives the reason."
              runbook: "coordinator/ca/registrar/README.md"

  - name: a gateway that is down, and one that is not ready during an outage of the cluster and after it
    interval: 1m
    input_series:
      - { series: 'up{job="warifu-gateway",gateway="g1"}', values: "1 0x8" }
      - { series: 'warifu_gateway_ready{gateway="g2"}', values: "0x8" }
      - { series: 'warifu_coordinator_signing_possible{instance="c1"}', values: "0x3 1x4" }
    alert_rule_test:
      - { eval_time: 1m, alertname: WarifuGatewayDown }
      - eval_time: 2m
        alertname: WarifuGatewayDown
        exp_alerts:
          - exp_labels: { severity: page, job: "warifu-gateway", gateway: "g1" }
            exp_annotations:
              summary: "Gateway g1 is not responding. Applications that use no other gateway cannot sign."
              runbook: "deploy/runbooks/gateway-down.md"
      - { eval_time: 5m, alertname: WarifuGatewayNotReady }
      - eval_time: 6m
        alertname: WarifuGatewayNotReady
        exp_alerts:
          - exp_labels: { severity: page, gateway: "g2" }
            exp_annotations:
              summary: "Gateway g2 cannot sign. Its /readyz gives the reason."
              runbook: "deploy/runbooks/gateway-down.md"

  - name: a gateway whose certificate expires and whose logouts wait, beside one that cannot reach the cluster
    interval: 1m
    input_series:
      - { series: 'warifu_gateway_https_certificate_expiry_timestamp_seconds{gateway="g1"}', values: "570x15" }
      - { series: 'warifu_gateway_https_certificate_expiry_timestamp_seconds{gateway="g2"}', values: "1900800x15" }
      - { series: 'warifu_gateway_ready{gateway="g1"}', values: "1x15" }
      - { series: 'warifu_gateway_unconfirmed_logouts{gateway="g1",facility="1"}', values: "2x15" }
      - { series: 'warifu_gateway_ready{gateway="g2"}', values: "0x15" }
      - { series: 'warifu_gateway_unconfirmed_logouts{gateway="g2",facility="1"}', values: "3x15" }
    alert_rule_test:
      - { eval_time: 4m, alertname: WarifuGatewayCertificateExpiring }
      - eval_time: 5m
        alertname: WarifuGatewayCertificateExpiring
        exp_alerts:
          - exp_labels: { severity: ticket, gateway: "g1" }
            exp_annotations:
              summary: "The HTTPS certificate of gateway g1 expires in less than three weeks."
              runbook: "deploy/runbooks/gateway-down.md"
      - { eval_time: 9m, alertname: WarifuGatewayCertificateExpired }
      - eval_time: 10m
        alertname: WarifuGatewayCertificateExpired
        exp_alerts:
          - exp_labels: { severity: page, gateway: "g1" }
            exp_annotations:
              summary: "The HTTPS certificate of gateway g1 has expired, so no application or browser can connect."
              runbook: "deploy/runbooks/gateway-down.md"
      - { eval_time: 14m, alertname: WarifuGatewayLogoutsUnconfirmed }
      - eval_time: 15m
        alertname: WarifuGatewayLogoutsUnconfirmed
        exp_alerts:
          - exp_labels: { severity: ticket, gateway: "g1" }
            exp_annotations:
              summary: "The cluster has not confirmed 2 logouts at gateway g1."
              runbook: "deploy/runbooks/gateway-down.md"

  - name: a gateway's facilities, CRLs and settings
    interval: 1m
    input_series:
      - { series: 'warifu_gateway_ready{gateway="g1"}', values: "1x70" }
      - { series: 'warifu_gateway_ready{gateway="g2"}', values: "0x70" }
      - { series: 'warifu_gateway_facility_ready{gateway="g1",facility="a"}', values: "0x70" }
      - { series: 'warifu_gateway_facility_ready{gateway="g1",facility="b"}', values: "1x70" }
      - { series: 'warifu_gateway_facility_ready{gateway="g2",facility="a"}', values: "0x70" }
      - { series: 'warifu_gateway_crl_problems{gateway="g1"}', values: "1x70" }
      - { series: 'warifu_gateway_reload_failed{gateway="g1"}', values: "1x70" }
    alert_rule_test:
      - { eval_time: 14m, alertname: WarifuGatewayFacilityNotReady }
      - eval_time: 15m
        alertname: WarifuGatewayFacilityNotReady
        exp_alerts:
          - exp_labels: { severity: ticket, gateway: "g1" }
            exp_annotations:
              summary: "1 facilities of gateway g1 are refused or could not be checked. Its /readyz names them."
              runbook: "deploy/runbooks/gateway-down.md"
      - { eval_time: 59m, alertname: WarifuGatewayCrlFailing }
      - eval_time: 60m
        alertname: WarifuGatewayCrlFailing
        exp_alerts:
          - exp_labels: { severity: ticket, gateway: "g1" }
            exp_annotations:
              summary: "Gateway g1 lacks a CRL of another CA. Its /readyz names the source or the CA."
              runbook: "deploy/runbooks/gateway-down.md"
      - { eval_time: 4m, alertname: WarifuGatewayReloadFailed }
      - eval_time: 5m
        alertname: WarifuGatewayReloadFailed
        exp_alerts:
          - exp_labels: { severity: ticket, gateway: "g1" }
            exp_annotations:
              summary: "The last reload of gateway g1 failed. Its log gives the reason."
              runbook: "deploy/runbooks/gateway-down.md"
