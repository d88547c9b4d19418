# First alert rules. Severity `page` wakes a person; `ticket` waits for working hours. `runbook` is a path in this repository.
#
# Two numbers below belong to a cluster of 5 with t = 3: change them in WarifuSignersTooFew (t) and WarifuSignersNoReserve (t + 1).
# A labelled counter appears with its first event, and has no increase then. Hence the second half of some rules: it is there, it was not there
# before, and the program was scraped before (`up offset`), so that a counter that is only seen again after a gap says nothing.
groups:
  - name: warifu-watched
    rules:
      # Every other rule here is silent about a program that is not scraped.
      - alert: WarifuCoordinatorDown
        expr: up{job="warifu-coordinator"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.coordinator }} does not answer: who uses only this coordinator can neither log in nor sign."
          runbook: "deploy/runbooks/coordinator-down.md"

      - alert: WarifuNotWatched
        expr: absent(up{job="warifu-coordinator"}) or absent(up{job="warifu-node"})
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Prometheus has no target in the job {{ $labels.job }}: no alert on it can fire."
          runbook: "deploy/runbooks/coordinator-down.md"

      - alert: WarifuNodeUnreachable
        expr: warifu_coordinator_node_up == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.coordinator }} does not reach node {{ $labels.node }}, whether or not that node runs."
          runbook: "deploy/runbooks/coordinator-down.md"

  - name: warifu-signing
    rules:
      - alert: WarifuSignersTooFew
        expr: min(warifu_coordinator_signers_ready) < 3
        for: 15s
        labels: { severity: page }
        annotations:
          summary: "A coordinator can ask fewer nodes than a signature needs; nothing is signed through it."
          runbook: "deploy/runbooks/node-unconfirmed.md"

      - alert: WarifuSignersNoReserve
        expr: min(warifu_coordinator_signers_ready) < 4
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Signing goes on, but the next node that is lost stops it."
          runbook: "deploy/runbooks/node-unconfirmed.md"

      - alert: WarifuSigningImpossible
        expr: warifu_coordinator_signing_possible == 0
        for: 15s
        labels: { severity: page }
        annotations:
          summary: "No document, or none with an RSA key, would be signed through {{ $labels.instance }} now; its /readyz says why."
          runbook: "deploy/runbooks/README.md"

      - alert: WarifuKeysCannotSign
        expr: max by (suite) (warifu_coordinator_suite_keys_unable) > 0
        for: 15s
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} keys of the suite {{ $labels.suite }} cannot sign now; `warifu status` says why."
          runbook: "deploy/runbooks/keys-cannot-sign.md"

      - alert: WarifuKeysNoReserve
        expr: min by (suite) (warifu_coordinator_suite_reserve_sites and warifu_coordinator_suite_keys > 0 and warifu_coordinator_suite_keys_unable == 0) == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Keys of the suite {{ $labels.suite }} sign, but the loss of one more site can stop them."
          runbook: "deploy/runbooks/keys-cannot-sign.md"

      - alert: WarifuLoginsImpossible
        expr: warifu_coordinator_logins_possible == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "No holder could log in through {{ $labels.instance }} now; its /readyz says why."
          runbook: "deploy/runbooks/README.md"

      - alert: WarifuDocumentsUnavailable
        expr: >-
          increase(warifu_coordinator_documents_total{outcome="unavailable"}[5m]) > 0
          or (warifu_coordinator_documents_total{outcome="unavailable"} unless warifu_coordinator_documents_total{outcome="unavailable"} offset 5m and on (job, instance) (up offset 5m == 1)) > 0
        labels: { severity: page }
        annotations:
          summary: "Documents were not signed within their deadline."
          runbook: "deploy/runbooks/README.md"

      - alert: WarifuCulpritNamed
        expr: max by (node) (warifu_coordinator_node_excluded) == 1
        labels: { severity: page }
        annotations:
          summary: "Node {{ $labels.node }} gave a false signature share, false commitments or no proof, and is left out for up to ten minutes."
          runbook: "deploy/runbooks/culprit-named.md"

      - alert: WarifuProofMissing
        expr: >-
          increase(warifu_coordinator_proofs_missing_total[10m]) > 0
          or (warifu_coordinator_proofs_missing_total unless warifu_coordinator_proofs_missing_total offset 10m and on (job, instance) (up offset 10m == 1)) > 0
        labels: { severity: page }
        annotations:
          summary: "An RSA signature was wrong, and node {{ $labels.node }} gave no proof of its part."
          runbook: "deploy/runbooks/culprit-named.md"

      - alert: WarifuKeyFaulty
        expr: increase(warifu_coordinator_key_faults_total[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: "The shares of an RSA key do not make up a signature; the log of {{ $labels.instance }} names the credential."
          runbook: "deploy/runbooks/culprit-named.md"

      - alert: WarifuCertificateExpiring
        expr: min by (kind, subject) (warifu_coordinator_certificate_expiry_timestamp_seconds) - time() < 21 * 86400
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The certificate {{ $labels.subject }} ({{ $labels.kind }}) ends in less than three weeks, or has ended."
          runbook: "deploy/runbooks/certificate-expiry.md"

      - alert: WarifuHttpsCertificateExpired
        expr: min by (instance) (warifu_coordinator_certificate_expiry_timestamp_seconds{kind="https"}) < time()
        labels: { severity: page }
        annotations:
          summary: "The HTTPS certificate of {{ $labels.instance }} has expired: no client can connect."
          runbook: "deploy/runbooks/certificate-expiry.md"

  - name: warifu-nodes
    rules:
      - alert: WarifuNodeDown
        expr: up{job="warifu-node"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The node of site {{ $labels.site }} does not answer."
          runbook: "deploy/runbooks/node-unconfirmed.md"

      - alert: WarifuNodeAlarm
        expr: warifu_node_alarm == 1
        labels: { severity: page }
        annotations:
          summary: "The node of site {{ $labels.site }} has raised an alarm and has stopped signing."
          runbook: "deploy/runbooks/node-alarm.md"

      - alert: WarifuKekAway
        expr: warifu_node_kek_unlocked == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The node of site {{ $labels.site }} cannot reach its key-encryption key and does not sign."
          runbook: "deploy/runbooks/kek.md"

      - alert: WarifuKekUnfinished
        expr: warifu_node_kek_retired_generations > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The node of site {{ $labels.site }} has not destroyed KEK generations that it has retired."
          runbook: "deploy/runbooks/kek.md"

      - alert: WarifuKekReadOnly
        expr: warifu_node_kek_writable == 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The node of site {{ $labels.site }} cannot write to its key-encryption key: no rotation ends, and no destroyed key is put out of reach."
          runbook: "deploy/runbooks/kek.md"

      - alert: WarifuSharesDamaged
        expr: warifu_node_shares_damaged > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} shares of site {{ $labels.site }} do not open; the site cannot sign for their holders."
          runbook: "deploy/runbooks/damaged-store.md"

      - alert: WarifuSharesMissing
        expr: warifu_node_shares_missing > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} shares of site {{ $labels.site }} are missing for an hour; the site cannot sign for their holders."
          runbook: "deploy/runbooks/shares-missing.md"

      - alert: WarifuSharesLost
        expr: increase(warifu_node_shares_lost_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Shares of site {{ $labels.site }} were found damaged or gone; they are being repaired. Look at its disk."
          runbook: "deploy/runbooks/damaged-store.md"

      # What was seen for less than a day was not so for a day, as far as anybody knows.
      - alert: WarifuRefreshOverdue
        expr: min_over_time(max(warifu_node_refreshes_due)[1d:10m]) > 0 and max(warifu_node_refreshes_due offset 1d) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} keys are due for a refresh and have been for a day."
          runbook: "deploy/runbooks/refresh-due.md"

      # Attempts in between may name other sites, or none.
      - alert: WarifuRsaRefreshStalled
        expr: max by (peer) (max_over_time(warifu_node_rsa_refresh_waits_for[3m])) == 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The refresh of RSA keys waits for site {{ $labels.peer }}; old shares stay valid, and new sites have none."
          runbook: "deploy/runbooks/rsa-refresh-stalled.md"

      # The counter appears with its first entry, which increase() does not see.
      - alert: WarifuRsaRefreshForeignKey
        expr: >-
          max(increase(warifu_node_entries_applied_total{kind="rsa-refresh-foreign-key",outcome="applied"}[1h]) > 0
          or (warifu_node_entries_applied_total{kind="rsa-refresh-foreign-key",outcome="applied"}
          unless warifu_node_entries_applied_total{kind="rsa-refresh-foreign-key",outcome="applied"} offset 1h))
        labels: { severity: page }
        annotations:
          summary: "A site found a one-time key in its name that it did not make; its keys may be stolen."
          runbook: "deploy/runbooks/rsa-refresh-stalled.md"

      - alert: WarifuBackupMissing
        expr: warifu_node_backup_missing == 1
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Site {{ $labels.site }} has no backup under its current key-encryption key."
          runbook: "deploy/runbooks/restore.md"

      - alert: WarifuMembersChanging
        expr: min(warifu_node_members_changing) == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "A change of the members is not ended, or a member does not vote: the cluster can lose fewer nodes than it seems."
          runbook: "deploy/runbooks/change-roster.md"

      - alert: WarifuSnapshotForged
        expr: >-
          increase(warifu_node_snapshots_refused_total{reason="forged"}[10m]) > 0
          or (warifu_node_snapshots_refused_total{reason="forged"} unless warifu_node_snapshots_refused_total{reason="forged"} offset 10m and on (job, instance) (up offset 10m == 1)) > 0
        labels: { severity: page }
        annotations:
          summary: "The node of site {{ $labels.site }} was sent a forged state by another site. It refused and goes on."
          runbook: "deploy/runbooks/node-alarm.md"

      - alert: WarifuNodeUnconfirmed
        expr: warifu_node_confirmed == 0 and warifu_node_alarm == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The node of site {{ $labels.site }} runs but is not confirmed; it signs nothing."
          runbook: "deploy/runbooks/node-unconfirmed.md"

      - alert: WarifuStoreFailed
        expr: warifu_node_stores_failed > 0
        labels: { severity: page }
        annotations:
          summary: "The disk of site {{ $labels.site }} was full or failed; its node writes nothing more until it is restarted."
          runbook: "deploy/runbooks/audit-unwritable.md"

      - alert: WarifuAuditUnwritable
        expr: >-
          increase(warifu_node_items_refused_total{code="audit-unavailable"}[5m]) > 0
          or (warifu_node_items_refused_total{code="audit-unavailable"} unless warifu_node_items_refused_total{code="audit-unavailable"} offset 5m and on (job, instance) (up offset 5m == 1)) > 0
        labels: { severity: page }
        annotations:
          summary: "The node of site {{ $labels.site }} cannot write its audit log and refuses to sign."
          runbook: "deploy/runbooks/audit-unwritable.md"

      - alert: WarifuAuditSlow
        expr: histogram_quantile(0.99, sum by (le, site) (rate(warifu_node_audit_commit_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "One in a hundred audit commits of site {{ $labels.site }} takes longer than 100 ms."
          runbook: "deploy/runbooks/audit-unwritable.md"

      - alert: WarifuClockBehind
        expr: >-
          increase(warifu_node_items_refused_total{code="clock-behind"}[5m]) > 0
          or (warifu_node_items_refused_total{code="clock-behind"} unless warifu_node_items_refused_total{code="clock-behind"} offset 5m and on (job, instance) (up offset 5m == 1)) > 0
        labels: { severity: page }
        annotations:
          summary: "The clock of site {{ $labels.site }} is behind the log; the node refuses to sign."
          runbook: "deploy/runbooks/clock-behind.md"

      - alert: WarifuClockOffset
        expr: max by (node) (abs(warifu_coordinator_node_clock_offset_seconds)) > 5
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The clock of node {{ $labels.node }} differs from a coordinator's by more than 5 s; from 10 s on it may refuse RSA documents."
          runbook: "deploy/runbooks/clock-behind.md"

      - alert: WarifuNoncesDropped
        expr: increase(warifu_node_nonces_dropped_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "The node of site {{ $labels.site }} dropped all its nonces: a clock jumped, a snapshot was installed, or someone asked for it."
          runbook: "deploy/runbooks/clock-behind.md"

  - name: warifu-log
    rules:
      # Nodes that hear no leader while others do. What they say of the log is old.
      - record: warifu:node_cut_off
        expr: warifu_node_raft_leader_known == 0 and on () max(warifu_node_raft_leader_known) == 1

      # A leader whose page cannot be read is known to the others; a node of an older version shows only whether it leads.
      - alert: WarifuNoLeader
        expr: max(warifu_node_raft_leader_known or warifu_node_raft_leader) == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "No node leads: nothing can be ordered and no session opened. Open sessions go on signing."
          runbook: "deploy/runbooks/no-leader.md"

      - alert: WarifuNodeCutOff
        expr: warifu:node_cut_off == 0
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The node of site {{ $labels.site }} hears no leader while others do: lines between sites have failed."
          runbook: "deploy/runbooks/no-leader.md"

      # As most nodes see it: one that is new, or comes back, takes over all terms at once.
      - alert: WarifuLeaderUnstable
        expr: quantile(0.5, max_over_time(warifu_node_raft_term[10m]) - min_over_time(warifu_node_raft_term[10m])) > 3
        labels: { severity: ticket }
        annotations:
          summary: "More than three elections in ten minutes."
          runbook: "deploy/runbooks/no-leader.md"

      - alert: WarifuNodeBehind
        expr: scalar(max(warifu_node_raft_applied_index)) - warifu_node_raft_applied_index > 1000
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The node of site {{ $labels.site }} does not keep up with the log; it answers `not yet` for new sessions."
          runbook: "deploy/runbooks/no-leader.md"

      - alert: WarifuNodeLagging
        expr: max by (node) (warifu_coordinator_node_lag_seconds) >= 5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Node {{ $labels.node }} lags behind the log: it counts neither for logins nor for new sessions."
          runbook: "deploy/runbooks/no-leader.md"

      - alert: WarifuBindingPending
        expr: max(warifu_node_bindings_pending) > 0
        labels: { severity: ticket }
        annotations:
          summary: "A card is going to be bound without the word of a card of its holder. Ask the holder; an operator can end it until then."
          runbook: "deploy/runbooks/binding-pending.md"

      # The gauge counts to the end of the first list's use: its nextUpdate, or its age by the policy (72 h by default) if that is earlier.
      - alert: WarifuCrlOld
        expr: min by (issuer) (warifu_node_crl_fresh_seconds unless on (job, instance) warifu:node_cut_off) < 12 * 3600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A CRL of {{ $labels.issuer }} has not been renewed; in less than twelve hours logins and signatures that it covers are refused."
          runbook: "deploy/runbooks/crl-stale.md"

      - alert: WarifuCrlStale
        expr: min by (issuer) (warifu_node_crl_fresh_seconds unless on (job, instance) warifu:node_cut_off) <= 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "A CRL of {{ $labels.issuer }} is stale: logins and signatures that it covers are refused."
          runbook: "deploy/runbooks/crl-stale.md"

      - alert: WarifuCrlMissing
        expr: max by (issuer) (warifu_node_crl_missing unless on (job, instance) warifu:node_cut_off) > 0
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "There is no CRL of {{ $labels.issuer }}, which is pinned: what rests on its certificates is refused."
          runbook: "deploy/runbooks/crl-stale.md"

      - alert: WarifuHoldOpen
        expr: warifu_node_holds_open > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The node of site {{ $labels.site }} obeys {{ $value }} stops that the log does not have; nodes that have not heard of them may not."
          runbook: "deploy/runbooks/end-a-key.md"

      - alert: WarifuLeaderReplaced
        expr: increase(warifu_node_leaders_replaced_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "The node of site {{ $labels.site }} had the leader replaced because it did not log a stop."
          runbook: "deploy/runbooks/end-a-key.md"
