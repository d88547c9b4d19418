# Alert rules for Prometheus 2.42 or later. README.md explains the severities and labels, and why a cause has a shorter
# `for` than its consequences and outlasts them with `keep_firing_for`.
#
# A labelled counter first appears with its first event, which increase() does not see. Some rules therefore also fire
# when a series is new and its target was already being scraped (`up offset`). A counter that merely reappears after a
# scrape gap does not fire.
groups:
  - name: warifu-watched
    rules:
      # Service discovery drops a member that has no pod, so `up` is absent and not 0. The chart records the members.
      - record: warifu:member_missing
        expr: warifu:member_expected unless on (job, site, coordinator, gateway) up

      # No other rule can fire for a process that is not scraped.
      - alert: WarifuCoordinatorDown
        expr: up{job="warifu-coordinator"} == 0 or warifu:member_missing{job="warifu-coordinator"}
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Coordinator {{ $labels.coordinator }} is not responding. Clients that use no other coordinator cannot log in or sign."
          runbook: "deploy/runbooks/coordinator-down.md"

      - alert: WarifuNotWatched
        expr: absent(up{job="warifu-coordinator"}) or absent(up{job="warifu-node"})
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Prometheus has no targets in the job {{ $labels.job }}, so no alert can fire for it."
          runbook: "deploy/runbooks/coordinator-down.md"

      - alert: WarifuNodeUnreachable
        expr: warifu_coordinator_node_up == 0
        for: 5m
        labels: { severity: ticket, site: "{{ $labels.node }}" }
        annotations:
          summary: "Coordinator {{ $labels.coordinator }} cannot reach node {{ $labels.node }}."
          runbook: "deploy/runbooks/coordinator-down.md"

      - alert: WarifuCoordinatorCutOff
        expr: warifu_coordinator_cut_off == 1
        for: 45s
        keep_firing_for: 1m
        labels: { severity: page }
        annotations:
          summary: "Coordinator {{ $labels.coordinator }} reaches fewer than t nodes, and refuses documents and logins. Clients that list another coordinator use that."
          runbook: "deploy/runbooks/coordinator-down.md"

      # A gateway asks for the roster at least every 15 minutes.
      - record: warifu:roster_revision
        expr: warifu_node_roster_revision or warifu_coordinator_roster_revision or warifu_gateway_roster_revision

      - alert: WarifuRostersDiffer
        expr: warifu:roster_revision < scalar(max(warifu:roster_revision))
        for: 20m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} ({{ $labels.job }}) has revision {{ $value }} of the roster, and others have a later one. After a recovery, this means that retired machines still run."
          runbook: "deploy/runbooks/coordinator-down.md"

  - name: warifu-connections
    rules:
      - record: warifu:connections_used_percent
        expr: >-
          warifu_node_connections_used_percent or warifu_coordinator_connections_used_percent
          or warifu_gateway_connections_used_percent or warifu_registrar_connections_used_percent

      - record: warifu:connections_closed_total
        expr: >-
          warifu_node_connections_closed_total or warifu_coordinator_connections_closed_total
          or warifu_gateway_connections_closed_total or warifu_registrar_connections_closed_total

      - alert: WarifuConnectionsNearLimit
        expr: warifu:connections_used_percent >= 70
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The {{ $labels.port }} port of {{ $labels.instance }} ({{ $labels.job }}) has {{ $value }} % of its connections in use."
          runbook: "deploy/runbooks/limit-near.md"

      - alert: WarifuConnectionsFull
        expr: >-
          increase(warifu:connections_closed_total{reason="full"}[10m]) > 0
          or (warifu:connections_closed_total{reason="full"} unless last_over_time(warifu:connections_closed_total{reason="full"}[1h] offset 10m) and on (job, instance) (up offset 10m == 1)) > 0
        labels: { severity: ticket }
        annotations:
          summary: "The {{ $labels.port }} port of {{ $labels.instance }} ({{ $labels.job }}) was full, and closed connections."
          runbook: "deploy/runbooks/limit-near.md"

  - name: warifu-signing
    rules:
      # While this alert is pending, the reserve that a drained node takes away does not page.
      - alert: WarifuLeftDrained
        expr: warifu_node_draining == 1 or warifu_coordinator_draining == 1
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.site }}The node at site {{ . }}{{ else }}Coordinator {{ $labels.coordinator }}{{ end }} has been drained for half an hour, and takes no work."
          runbook: "deploy/runbooks/README.md"

      # All coordinators that see the node as confirmed must agree. A node that is down or drained has other alerts.
      - record: warifu:node_probe_failing
        expr: >-
          min by (node) (warifu_coordinator_node_probe_failing and warifu_coordinator_node_confirmed == 1) == 1
          unless on (node) label_replace(warifu_node_draining == 1, "node", "$1", "site", "(.*)")

      - alert: WarifuProbeFailing
        expr: warifu:node_probe_failing
        for: 2m
        labels: { severity: page, site: "{{ $labels.node }}" }
        annotations:
          summary: "Node {{ $labels.node }} responds, but fails the coordinators' probes, so it is not asked to sign."
          runbook: "deploy/runbooks/disk-stalled.md"

      # The best coordinator speaks for the cluster. One that is cut off has alerts of its own.
      - alert: WarifuSignersTooFew
        expr: max(warifu_coordinator_signers_ready - warifu_coordinator_cluster_threshold) < 0
        for: 15s
        keep_firing_for: 2m
        labels: { severity: page }
        annotations:
          summary: "Fewer than t nodes are ready, so nobody can sign.{{ range query `max by (node) (warifu_coordinator_node_confirmed) == 0` | sortByLabel `node` }} Site {{ .Labels.node }} is down or not confirmed.{{ end }}{{ range query `warifu:node_probe_failing` | sortByLabel `node` }} Site {{ .Labels.node }} fails its probes.{{ end }}{{ range query `warifu_node_draining == 1` | sortByLabel `site` }} Site {{ .Labels.site }} is drained.{{ end }}{{ range query `warifu_node_clock_doubted == 1` | sortByLabel `site` }} The clock at site {{ .Labels.site }} has jumped.{{ end }}"
          runbook: "deploy/runbooks/node-unconfirmed.md"

      - alert: WarifuSignersNoReserve
        expr: >-
          max(warifu_coordinator_signers_ready - warifu_coordinator_cluster_threshold) == 0
          unless on () ALERTS{alertname="WarifuLeftDrained",alertstate="pending",job="warifu-node"}
        for: 1m
        keep_firing_for: 1m
        labels: { severity: page }
        annotations:
          summary: "Signing works, but it will stop if one more node fails.{{ range query `max by (node) (warifu_coordinator_node_confirmed) == 0` | sortByLabel `node` }} Site {{ .Labels.node }} is down or not confirmed.{{ end }}{{ range query `warifu:node_probe_failing` | sortByLabel `node` }} Site {{ .Labels.node }} fails its probes.{{ end }}{{ range query `warifu_node_draining == 1` | sortByLabel `site` }} Site {{ .Labels.site }} is drained.{{ end }}{{ range query `warifu_node_clock_doubted == 1` | sortByLabel `site` }} The clock at site {{ .Labels.site }} has jumped.{{ end }}"
          runbook: "deploy/runbooks/node-unconfirmed.md"

      - alert: WarifuSigningImpossible
        expr: warifu_coordinator_signing_possible == 0 unless warifu_coordinator_draining == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Coordinator {{ $labels.instance }} cannot sign, or cannot sign with RSA keys. Its /readyz gives the reason."
          runbook: "deploy/runbooks/README.md"

      # A coordinator that cannot sign at all counts every key, whatever the cause.
      - alert: WarifuKeysCannotSign
        expr: max by (suite) (warifu_coordinator_suite_keys_unable unless on (instance) warifu_coordinator_signing_possible == 0) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} {{ $labels.suite }} keys cannot sign. `warifu status` gives the reason."
          runbook: "deploy/runbooks/keys-cannot-sign.md"

      - alert: WarifuKeysNoReserve
        expr: >-
          max by (suite) (warifu_coordinator_suite_reserve_sites and warifu_coordinator_suite_keys > 0 and warifu_coordinator_suite_keys_unable == 0) == 0
          unless on () ALERTS{alertname="WarifuLeftDrained",alertstate="pending",job="warifu-node"}
        for: 1m
        keep_firing_for: 30s
        labels: { severity: page }
        annotations:
          summary: "The {{ $labels.suite }} keys can sign, but some may stop if one more node fails."
          runbook: "deploy/runbooks/keys-cannot-sign.md"

      - alert: WarifuLoginsImpossible
        expr: warifu_coordinator_logins_possible == 0 unless warifu_coordinator_draining == 1
        for: 1m30s
        labels: { severity: page }
        annotations:
          summary: "No holder can log in through coordinator {{ $labels.instance }}. Its /readyz gives the reason."
          runbook: "deploy/runbooks/README.md"

      # Stored answers bridge a short outage, but a card without one cannot log in or be bound.
      - alert: WarifuOcspDown
        expr: warifu_coordinator_ocsp_failing == 1
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "Coordinator {{ $labels.instance }} gets no OCSP answers about the cards of {{ $labels.issuer }}. Only cards with a stored answer can log in through it."
          runbook: "deploy/runbooks/ocsp-down.md"

      - alert: WarifuCulpritNamed
        expr: max by (node) (warifu_coordinator_node_excluded) == 1
        labels: { severity: page, site: "{{ $labels.node }}" }
        annotations:
          summary: "Node {{ $labels.node }} returned an invalid signature share, invalid commitments or no proof, and is excluded for up to ten minutes."
          runbook: "deploy/runbooks/culprit-named.md"

      - alert: WarifuProofMissing
        expr: >-
          increase(warifu_coordinator_proofs_missing_total[10m]) > 0
          or (warifu_coordinator_proofs_missing_total unless warifu_coordinator_proofs_missing_total offset 10m and on (job, instance) (up offset 10m == 1)) > 0
        labels: { severity: page, site: "{{ $labels.node }}" }
        annotations:
          summary: "An RSA signature was invalid, and node {{ $labels.node }} did not prove its partial signature correct."
          runbook: "deploy/runbooks/culprit-named.md"

      - alert: WarifuKeyFaulty
        expr: increase(warifu_coordinator_key_faults_total[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: "The shares of an RSA key do not combine to a valid signature. The log of {{ $labels.instance }} names the credential."
          runbook: "deploy/runbooks/culprit-named.md"

      - alert: WarifuCertificateExpiring
        expr: min by (kind, subject) (warifu_coordinator_certificate_expiry_timestamp_seconds) - time() < 21 * 86400
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The certificate {{ $labels.subject }} ({{ $labels.kind }}) expires in less than three weeks, or has expired."
          runbook: "deploy/runbooks/certificate-expiry.md"

      - alert: WarifuHttpsCertificateExpired
        expr: min by (instance) (warifu_coordinator_certificate_expiry_timestamp_seconds{kind="https"}) < time()
        keep_firing_for: 1m
        labels: { severity: page }
        annotations:
          summary: "The HTTPS certificate of {{ $labels.instance }} has expired, so no client can connect."
          runbook: "deploy/runbooks/certificate-expiry.md"

  - name: warifu-nodes
    rules:
      - alert: WarifuNodeDown
        expr: up{job="warifu-node"} == 0 or warifu:member_missing{job="warifu-node"}
        for: 2m
        keep_firing_for: 30s
        labels: { severity: page }
        annotations:
          summary: "The node at site {{ $labels.site }} is not responding."
          runbook: "deploy/runbooks/node-unconfirmed.md"

      - alert: WarifuNodeAlarm
        expr: warifu_node_alarm == 1
        labels: { severity: page }
        annotations:
          summary: "The node at site {{ $labels.site }} has raised an alarm and stopped signing."
          runbook: "deploy/runbooks/node-alarm.md"

      - alert: WarifuAuditLogBroken
        expr: count by (peer, fault) (warifu_node_audit_log_broken == 1)
        labels: { severity: page, site: "{{ $labels.peer }}" }
        annotations:
          summary: "The audit log of node {{ $labels.peer }} was {{ $labels.fault }} after another node cosigned it."
          runbook: "deploy/runbooks/audit-log-broken.md"

      # A node that rewrites its log could avoid being named by never showing it again.
      - alert: WarifuAuditLogUnwitnessed
        expr: >-
          count by (peer) ((warifu_node_audit_log_witnessed_seconds > 300 or warifu_node_audit_log_witnessed_seconds < 0)
          unless on (job, instance) warifu:node_cut_off)
          unless on (peer) warifu_node_audit_log_broken
        for: 1h
        labels: { severity: ticket, site: "{{ $labels.peer }}" }
        annotations:
          summary: "Node {{ $labels.peer }} has not had its audit log cosigned for an hour."
          runbook: "deploy/runbooks/audit-log-broken.md"

      - alert: WarifuKekAway
        expr: warifu_node_kek_unlocked == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The node at site {{ $labels.site }} cannot access its key-encryption key (KEK) and is not signing."
          runbook: "deploy/runbooks/kek.md"

      - alert: WarifuKekUnfinished
        expr: warifu_node_kek_retired_generations > 0 unless warifu_node_kek_awaits_daily_point == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} has not destroyed its retired KEK generations. The backup point that they wait for is late, or it cannot write to its KEK."
          runbook: "deploy/runbooks/kek.md"

      - alert: WarifuKekReadOnly
        expr: warifu_node_kek_writable == 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} cannot write to its key-encryption key (KEK). Rotations cannot finish, and destroyed shares remain recoverable."
          runbook: "deploy/runbooks/kek.md"

      - alert: WarifuSharesDamaged
        expr: warifu_node_shares_damaged > 0
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} cannot decrypt {{ $value }} shares, and cannot sign with those keys."
          runbook: "deploy/runbooks/damaged-store.md"

      - alert: WarifuSharesMissing
        expr: warifu_node_shares_missing > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} has been missing shares for an hour ({{ $value }} now), and cannot sign with those keys."
          runbook: "deploy/runbooks/shares-missing.md"

      - alert: WarifuSharesLost
        expr: increase(warifu_node_shares_lost_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} found damaged or lost shares and is repairing them. Check its disk."
          runbook: "deploy/runbooks/damaged-store.md"

      # The offset keeps this from firing with less than a day of data.
      - alert: WarifuRefreshOverdue
        expr: min_over_time(max(warifu_node_refreshes_due)[1d:10m]) > 0 and max(warifu_node_refreshes_due offset 1d) > 0
        labels: { severity: ticket }
        annotations:
          summary: "At least {{ $value }} keys have been due for a refresh for a day."
          runbook: "deploy/runbooks/refresh-due.md"

      # The window bridges attempts that name other nodes, or none.
      - alert: WarifuRsaRefreshStalled
        expr: max by (peer) (max_over_time(warifu_node_rsa_refresh_waits_for[3m])) == 1
        for: 10m
        labels: { severity: ticket, site: "{{ $labels.peer }}" }
        annotations:
          summary: "The refresh of RSA keys is waiting for node {{ $labels.peer }}. Old shares remain valid, and new nodes have none."
          runbook: "deploy/runbooks/rsa-refresh-stalled.md"

      # The counter appears with its first entry, which increase() does not see.
      - alert: WarifuRsaRefreshForeignKey
        expr: >-
          max(increase(warifu_node_entries_applied_total{kind="rsa-refresh-foreign-key",outcome="applied"}[1h]) > 0
          or (warifu_node_entries_applied_total{kind="rsa-refresh-foreign-key",outcome="applied"}
          unless warifu_node_entries_applied_total{kind="rsa-refresh-foreign-key",outcome="applied"} offset 1h))
        labels: { severity: page }
        annotations:
          summary: "A node found a one-time key in its name that it did not generate. Its keys may have been stolen."
          runbook: "deploy/runbooks/rsa-refresh-stalled.md"

      - alert: WarifuKeyGenerationWaiting
        expr: max by (peer) (warifu_node_rsa_generation_waits_for{cause="away"}) == 1
        for: 10m
        labels: { severity: ticket, site: "{{ $labels.peer }}" }
        annotations:
          summary: "Ordered RSA keys are waiting for node {{ $labels.peer }}. Existing keys keep signing."
          runbook: "deploy/runbooks/key-generation.md"

      - alert: WarifuKeyGenerationAwaitsUpgrade
        expr: max(warifu_node_rsa_generation_awaiting_upgrade) > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Ordered RSA keys wait until every node is upgraded. Existing keys keep signing."
          runbook: "deploy/runbooks/key-generation.md"

      # A restart makes one attempt void. Nodes of 0.5.0 also count the attempts that upgraded nodes do not join.
      - alert: WarifuKeyGenerationFailing
        expr: >-
          max(warifu_node_rsa_generation_void_attempts and warifu_node_rsa_generation_queued > 0) >= 2
          unless on () max(max_over_time(warifu_node_rsa_generation_awaiting_upgrade[10m])) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Several attempts in a row to generate an RSA key were void. Existing keys keep signing."
          runbook: "deploy/runbooks/key-generation.md"

      - alert: WarifuKeyGenerationUnapproved
        expr: max(warifu_node_rsa_generation_unapproved) > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "Ordered RSA keys wait for a new approval, because the nodes changed. Existing keys keep signing."
          runbook: "deploy/runbooks/key-generation.md"

      - alert: WarifuKeyGenerationAbandoned
        expr: max(warifu_node_rsa_generation_abandoned) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Ordered RSA keys were abandoned. The desk must order them again."
          runbook: "deploy/runbooks/key-generation.md"

      - alert: WarifuOriginProofsMissing
        expr: max by (site) (warifu_node_origin_proofs_missing) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The archive of node {{ $labels.site }} lacks proofs of origin, and cannot restore them."
          runbook: "deploy/runbooks/key-generation.md"

      - alert: WarifuBackupMissing
        expr: warifu_node_backup_missing == 1
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} has no backup under its current key-encryption key (KEK)."
          runbook: "deploy/runbooks/restore.md"

      # The shipped timer runs daily.
      - alert: WarifuBackupOld
        expr: warifu_node_backup_age_seconds > 2 * 86400
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "The last backup of the shares at site {{ $labels.site }} is more than two days old."
          runbook: "deploy/runbooks/restore.md"

      # Most nodes must agree. A node repeats its request for a backup every hour, and `for` allows two such retries.
      - alert: WarifuRecoveryImpossible
        expr: >-
          avg((warifu_node_recovery_point_age_seconds < bool 0) + (warifu_node_recovery_point_age_seconds > bool 2 * 86400)
          unless on (job, instance) warifu:node_cut_off) > 0.5
          and max(warifu_node_shares_stored) > 0
        for: 3h
        labels: { severity: ticket }
        annotations:
          summary: "The cluster has no usable backup point from the last two days. Losing too many sites would lose keys."
          runbook: "deploy/runbooks/restore.md"

      - alert: WarifuBackupsOnDataDisk
        expr: >-
          avg by (state) (warifu_node_recoverable{state=~"on-data-disk|trial|unchecked"}
          unless on (job, instance) warifu:node_cut_off) > 0.5
        for: 3h
        labels: { severity: ticket }
        annotations:
          summary: "A recovery would need backups that are, or may be, on the sites' data disks ({{ $labels.state }})."
          runbook: "deploy/runbooks/restore.md"

      - alert: WarifuRecoveryNeedsMachines
        expr: avg(warifu_node_recoverable{state="same-machines"} unless on (job, instance) warifu:node_cut_off) > 0.5
        for: 3h
        labels: { severity: ticket }
        annotations:
          summary: "Too many of the sites' backups open only with the TPMs of their machines. Losing those would lose keys."
          runbook: "deploy/runbooks/restore.md"

      - alert: WarifuStorageUnsafe
        expr: warifu_node_storage_fault == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "One lost or stolen disk would cost site {{ $labels.site }} its shares or its backups ({{ $labels.fault }})."
          runbook: "deploy/runbooks/restore.md"

      - alert: WarifuRecoveryPointLacking
        expr: >-
          warifu_node_recovery_point_stored == 0 and warifu_node_recovery_point_age_seconds >= 0
          unless on (job, instance) warifu:node_cut_off
        for: 3h
        labels: { severity: ticket }
        annotations:
          summary: "Site {{ $labels.site }} lacks the complete backup point, so its backups do not count for a recovery."
          runbook: "deploy/runbooks/restore.md"

      # A new store, or a site that was away, catches up within a day.
      - alert: WarifuDailyPointLacking
        expr: warifu_node_daily_points_behind > 0
        for: 30h
        labels: { severity: ticket }
        annotations:
          summary: "Site {{ $labels.site }} has missed more than one daily point, so copies of its backups may not fit those of the other sites."
          runbook: "deploy/runbooks/restore.md"

      - alert: WarifuJournalFailing
        expr: warifu_node_journal_failing == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "The node at site {{ $labels.site }} cannot write its journal. A recovery could undo recent stops."
          runbook: "deploy/runbooks/restore.md"

      # The first drill is due a week after the first point. With `for: 7d`, each restart would begin that week again.
      - alert: WarifuRecoveryDrillOld
        expr: >-
          (warifu_node_recovery_drill_age_seconds > 100 * 86400
          or warifu_node_recovery_drill_age_seconds < 0 and on (site) max_over_time(warifu_node_recovery_point_stored[1d] offset 7d) == 1)
          and warifu_node_recovery_point_stored == 1
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Site {{ $labels.site }} has not passed a recovery drill in the last 100 days."
          runbook: "deploy/runbooks/recover.md"

      - alert: WarifuMembersChanging
        expr: min(warifu_node_members_changing) == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "A membership change has not finished, or a member is not voting. The cluster tolerates fewer failures than its size suggests."
          runbook: "deploy/runbooks/change-roster.md"

      - alert: WarifuSnapshotForged
        expr: >-
          increase(warifu_node_snapshots_refused_total{reason="forged"}[10m]) > 0
          or (warifu_node_snapshots_refused_total{reason="forged"} unless warifu_node_snapshots_refused_total{reason="forged"} offset 10m and on (job, instance) (up offset 10m == 1)) > 0
        labels: { severity: page }
        annotations:
          summary: "The node at site {{ $labels.site }} rejected a forged snapshot from another node, and keeps signing."
          runbook: "deploy/runbooks/node-alarm.md"

      - alert: WarifuNodeUnconfirmed
        expr: warifu_node_confirmed == 0 and warifu_node_alarm == 0 unless warifu_node_draining == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "The node at site {{ $labels.site }} is running but not confirmed, so it is not signing. It may lack its peers or its journal; /readyz says why."
          runbook: "deploy/runbooks/node-unconfirmed.md"

      - alert: WarifuStoreFailed
        expr: warifu_node_stores_failed > 0
        labels: { severity: page }
        annotations:
          summary: "The disk at site {{ $labels.site }} was full or failed. The node will not write again until it is restarted."
          runbook: "deploy/runbooks/audit-unwritable.md"

      # A disk that hangs, or one whose writes end but were slow for half of the last two minutes.
      - record: warifu:disk_stalled
        expr: warifu_node_write_wait_seconds >= 10 or count_over_time((warifu_node_write_wait_seconds >= 2)[2m:15s]) >= 4

      - alert: WarifuDiskStalled
        expr: warifu:disk_stalled{disk!="journal"}
        for: 15s
        keep_firing_for: 1m
        labels: { severity: page }
        annotations:
          summary: "The {{ $labels.disk }} disk at site {{ $labels.site }} hangs or is very slow. The node's /readyz gives the path."
          runbook: "deploy/runbooks/disk-stalled.md"

      - alert: WarifuJournalStalled
        expr: warifu:disk_stalled{disk="journal"}
        for: 1m30s
        keep_firing_for: 1m
        labels: { severity: page }
        annotations:
          summary: "The journal's disk at site {{ $labels.site }} hangs or is very slow. The node keeps signing, but a recovery could undo recent stops."
          runbook: "deploy/runbooks/disk-stalled.md"

      - alert: WarifuAuditUnwritable
        expr: >-
          increase(warifu_node_items_refused_total{code="audit-unavailable"}[5m]) > 0
          or (warifu_node_items_refused_total{code="audit-unavailable"} unless warifu_node_items_refused_total{code="audit-unavailable"} offset 5m and on (job, instance) (up offset 5m == 1)) > 0
        labels: { severity: page }
        annotations:
          summary: "The node at site {{ $labels.site }} cannot write its audit log and refuses to sign."
          runbook: "deploy/runbooks/audit-unwritable.md"

      - alert: WarifuDiskFilling
        expr: min by (site) (warifu_node_disk_available_bytes / warifu_node_disk_size_bytes) < 0.15
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "A disk at site {{ $labels.site }} has only {{ $value | humanizePercentage }} free. The node stops signing when it is full."
          runbook: "deploy/runbooks/audit-unwritable.md"

      - alert: WarifuAuditSlow
        expr: histogram_quantile(0.99, sum by (le, site) (rate(warifu_node_audit_commit_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The 99th percentile of audit commit latency at site {{ $labels.site }} is above 100 ms."
          runbook: "deploy/runbooks/audit-unwritable.md"

      - alert: WarifuArchiveFailing
        expr: warifu_node_archive_failing == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} cannot write its audit archive."
          runbook: "deploy/runbooks/archive.md"

      - alert: WarifuArchiveDamaged
        expr: warifu_node_archive_problems > 0
        labels: { severity: ticket }
        annotations:
          summary: "The audit archive at site {{ $labels.site }} has damaged or missing files."
          runbook: "deploy/runbooks/archive.md"

      - alert: WarifuArchiveIncomplete
        expr: warifu_node_archive_uncosigned_entries + warifu_node_archive_skipped_entries > 0
        for: 1d
        labels: { severity: ticket }
        annotations:
          summary: "The audit archive at site {{ $labels.site }} has lacked a checkpoint or records for a day."
          runbook: "deploy/runbooks/archive.md"

      # A machine that was only paused ends its doubt before this fires.
      - alert: WarifuClockDoubted
        expr: warifu_node_clock_doubted == 1
        for: 45s
        keep_firing_for: 1m
        labels: { severity: page }
        annotations:
          summary: "The clock at site {{ $labels.site }} has jumped. The node signs nothing until the clock returns or the new time is confirmed."
          runbook: "deploy/runbooks/clock-doubted.md"

      # The median ignores a node whose own clock is behind. The alert outlasts the last minute and WarifuSignersTooFew.
      - alert: WarifuLogAhead
        expr: quantile(0.5, warifu_node_log_ahead_seconds unless warifu_node_clock_doubted == 1) > 60
        keep_firing_for: 4m
        labels: { severity: page }
        annotations:
          summary: "The Raft log's time is {{ $value | humanizeDuration }} ahead of most nodes' clocks, so nobody can sign or log in."
          runbook: "deploy/runbooks/clock-behind.md"

      # All coordinators must agree, or one of them has the wrong clock itself.
      - alert: WarifuClockWrong
        expr: min by (node) (abs(warifu_coordinator_node_clock_offset_seconds)) > 10
        for: 1m30s
        keep_firing_for: 30s
        labels: { severity: page, site: "{{ $labels.node }}" }
        annotations:
          summary: "The clock at site {{ $labels.node }} is off by {{ $value | humanizeDuration }}, so the node may refuse to sign."
          runbook: "deploy/runbooks/clock-behind.md"

      # Refusals and dropped nonces stay in their windows after the clock is set, when inhibition has ended.
      - record: warifu:clock_was_wrong
        expr: max by (site) (max_over_time(ALERTS{alertname=~"WarifuClockWrong|WarifuClockDoubted",alertstate="firing"}[11m]))

      - alert: WarifuClockBehind
        expr: >-
          (increase(warifu_node_items_refused_total{code="clock-behind"}[5m]) > 0
          or (warifu_node_items_refused_total{code="clock-behind"} unless warifu_node_items_refused_total{code="clock-behind"} offset 5m and on (job, instance) (up offset 5m == 1)) > 0)
          unless on (site) warifu:clock_was_wrong
          unless on () max_over_time(ALERTS{alertname="WarifuLogAhead",alertstate="firing"}[6m])
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "The clock at site {{ $labels.site }} is behind the Raft log, so the node refuses to sign."
          runbook: "deploy/runbooks/clock-behind.md"

      - alert: WarifuClockOffset
        expr: max by (node) (abs(warifu_coordinator_node_clock_offset_seconds)) > 5
        for: 2m
        labels: { severity: ticket, site: "{{ $labels.node }}" }
        annotations:
          summary: "The clock of node {{ $labels.node }} differs from a coordinator's by more than 5 s. At 10 s, the node may refuse to sign with RSA keys."
          runbook: "deploy/runbooks/clock-behind.md"

      - alert: WarifuNoncesDropped
        expr: increase(warifu_node_nonces_dropped_total[10m]) > 0 unless on (site) warifu:clock_was_wrong
        for: 3m
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} dropped all its nonces after a clock jump, a snapshot installation or an administrator's request."
          runbook: "deploy/runbooks/clock-behind.md"

  - name: warifu-log
    rules:
      # Nodes that have no leader while others do. Their metrics about the replicated state are outdated.
      - record: warifu:node_cut_off
        expr: warifu_node_raft_leader_known == 0 and on () max(warifu_node_raft_leader_known) == 1

      # Followers still report a leader that cannot be scraped.
      - alert: WarifuNoLeader
        expr: max(warifu_node_raft_leader_known) == 0
        for: 1m
        keep_firing_for: 30s
        labels: { severity: page }
        annotations:
          summary: "The cluster has no Raft leader, so orders and logins fail. Open sessions keep signing."
          runbook: "deploy/runbooks/no-leader.md"

      - alert: WarifuNodeCutOff
        expr: warifu:node_cut_off == 0
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} has no leader while other nodes do. A network link between sites has failed."
          runbook: "deploy/runbooks/no-leader.md"

      # The median ignores a new or returning node, whose term jumps when it catches up. Elections during an outage
      # that has paged are left out.
      - alert: WarifuLeaderUnstable
        expr: >-
          quantile(0.5, max_over_time(warifu_node_raft_term[10m]) - min_over_time(warifu_node_raft_term[10m])) > 3
          unless on () max_over_time(ALERTS{alertname="WarifuNoLeader",alertstate="firing"}[11m])
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The cluster has held more than three leader elections in ten minutes."
          runbook: "deploy/runbooks/no-leader.md"

      - alert: WarifuNodeBehind
        expr: scalar(max(warifu_node_raft_applied_index)) - warifu_node_raft_applied_index > 1000
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} is more than 1,000 entries behind the Raft log, and defers requests of new sessions."
          runbook: "deploy/runbooks/no-leader.md"

      - alert: WarifuNodeLagging
        expr: max by (node) (warifu_coordinator_node_lag_seconds) >= 5
        for: 5m
        labels: { severity: ticket, site: "{{ $labels.node }}" }
        annotations:
          summary: "Node {{ $labels.node }} lags behind the Raft log, and does not count towards logins or new sessions."
          runbook: "deploy/runbooks/no-leader.md"

      - alert: WarifuLimitNear
        expr: max by (limit, coordinator) (warifu_node_limit_used_percent or warifu_coordinator_limit_used_percent) >= 70
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The limit `{{ $labels.limit }}` is {{ $value }} % used{{ with $labels.coordinator }} at coordinator {{ . }}{{ end }}."
          runbook: "deploy/runbooks/limit-near.md"

      - alert: WarifuHolderCertificatesEnding
        expr: max(warifu_node_holder_certificates_ending{within="14d"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The certificates of {{ $value }} holders end within 14 days. They cannot sign after that."
          runbook: "deploy/runbooks/holder-certificates-ending.md"

      - alert: WarifuBindingPending
        expr: max(warifu_node_bindings_pending) > 0
        labels: { severity: ticket }
        annotations:
          summary: "A card will be bound without a signature from one of the holder's existing cards. Ask the holder; an operator can still cancel the binding."
          runbook: "deploy/runbooks/binding-pending.md"

      # The gauge is the time until the issuer's first CRL goes stale: at its nextUpdate, or at the policy's maximum age
      # (72 h by default) if that is earlier. The median ignores a node that lags or has a wrong clock.
      - record: warifu:crl_fresh_seconds
        expr: quantile by (issuer) (0.5, warifu_node_crl_fresh_seconds unless on (job, instance) warifu:node_cut_off)

      # A daily CRL that is fetched every six hours is renewed within 30 hours. Without a renewal, the gauge only falls.
      - alert: WarifuCrlOld
        expr: >-
          warifu:crl_fresh_seconds < 12 * 3600
          or warifu:crl_fresh_seconds < 48 * 3600 and warifu:crl_fresh_seconds offset 31h - warifu:crl_fresh_seconds > 30 * 3600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A CRL of {{ $labels.issuer }} is overdue for renewal, and goes stale in less than two days."
          runbook: "deploy/runbooks/crl-stale.md"

      - alert: WarifuCrlExpiring
        expr: warifu:crl_fresh_seconds < 12 * 3600
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "A CRL of {{ $labels.issuer }} goes stale in less than twelve hours. Logins and signatures that it covers will then be refused."
          runbook: "deploy/runbooks/crl-stale.md"

      - alert: WarifuCrlStale
        expr: warifu:crl_fresh_seconds <= 0
        for: 15s
        keep_firing_for: 2m
        labels: { severity: page }
        annotations:
          summary: "A CRL of {{ $labels.issuer }} is stale. Logins and signatures that it covers are refused."
          runbook: "deploy/runbooks/crl-stale.md"

      - alert: WarifuCrlMissing
        expr: max by (issuer) (warifu_node_crl_missing unless on (job, instance) warifu:node_cut_off) > 0
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "The pinned CA {{ $labels.issuer }} has no CRL in the cluster, so its certificates are refused."
          runbook: "deploy/runbooks/crl-stale.md"

      - alert: WarifuHoldOpen
        expr: warifu_node_holds_open > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} is obeying {{ $value }} stop orders that are not in the Raft log. Nodes that have not received them may still sign."
          runbook: "deploy/runbooks/end-a-key.md"

      - alert: WarifuLeaderReplaced
        expr: increase(warifu_node_leaders_replaced_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "The node at site {{ $labels.site }} forced a leader change because the leader did not log a stop order."
          runbook: "deploy/runbooks/end-a-key.md"

  - name: warifu-links
    rules:
      # Links are specified up to a round trip of 200 ms and 2 % loss. The link to a node that is down does not count.
      - record: warifu:link_degraded
        expr: >-
          group by (site, peer) (warifu_node_link_up == 0 or warifu_node_link_round_trip_seconds > 0.25
          or rate(warifu_node_link_packets_lost_total[2m]) / rate(warifu_node_link_packets_sent_total[2m]) > 0.05)
          unless on (peer) label_replace(up{job="warifu-node"} == 0 or warifu:member_missing{job="warifu-node"}, "peer", "$1", "site", "(.*)")

      - record: warifu:site_links_degraded
        expr: >-
          count by (site) (warifu:link_degraded) > count by (site) (warifu_node_link_up) / 2
          or max by (site) (label_replace(count by (peer) (warifu:link_degraded), "site", "$1", "peer", "(.*)"))
          > count by (site) (warifu_node_link_up) / 2

      # A site whose own line is bad is named once, not once for each of its peers.
      - alert: WarifuLinkDegraded
        expr: >-
          warifu:site_links_degraded or on (site)
          warifu:link_degraded unless on (peer) label_replace(warifu:site_links_degraded, "peer", "$1", "site", "(.*)")
        for: 3m
        labels: { severity: ticket }
        annotations:
          summary: "The link from site {{ $labels.site }} to {{ with $labels.peer }}site {{ . }}{{ else }}most other sites{{ end }} is slow, lossy or down."
          runbook: "deploy/runbooks/slow-link.md"

  - name: warifu-gateways
    rules:
      - alert: WarifuGatewayDown
        expr: up{job="warifu-gateway"} == 0 or warifu:member_missing{job="warifu-gateway"}
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Gateway {{ $labels.gateway }} is not responding. Applications that use no other gateway cannot sign."
          runbook: "deploy/runbooks/gateway-down.md"

      # An outage of the cluster has its own page, unless this Prometheus watches no coordinator.
      - alert: WarifuGatewayNotReady
        expr: >-
          warifu_gateway_ready == 0
          unless on () (max(warifu_coordinator_signing_possible) == 0 or max(up{job="warifu-coordinator"}) == 0)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Gateway {{ $labels.gateway }} cannot sign. Its /readyz gives the reason."
          runbook: "deploy/runbooks/gateway-down.md"

      - alert: WarifuGatewayFacilityNotReady
        expr: count by (gateway) (warifu_gateway_facility_ready == 0) and on (gateway) warifu_gateway_ready == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} facilities of gateway {{ $labels.gateway }} are refused or could not be checked. Its /readyz names them."
          runbook: "deploy/runbooks/gateway-down.md"

      - alert: WarifuGatewayCrlFailing
        expr: warifu_gateway_crl_problems > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Gateway {{ $labels.gateway }} lacks a CRL of another CA. Its /readyz names the source or the CA."
          runbook: "deploy/runbooks/gateway-down.md"

      - alert: WarifuGatewayRosterOutdated
        expr: warifu_gateway_roster_problems > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Gateway {{ $labels.gateway }} cannot follow the roster, so its CAs may be outdated. Its /readyz says why."
          runbook: "deploy/runbooks/gateway-down.md"

      - alert: WarifuGatewayReloadFailed
        expr: warifu_gateway_reload_failed == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The last reload of gateway {{ $labels.gateway }} failed. Its log gives the reason."
          runbook: "deploy/runbooks/gateway-down.md"

      - alert: WarifuGatewayCertificateExpiring
        expr: warifu_gateway_https_certificate_expiry_timestamp_seconds - time() < 21 * 86400
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The HTTPS certificate of gateway {{ $labels.gateway }} expires in less than three weeks."
          runbook: "deploy/runbooks/gateway-down.md"

      - alert: WarifuGatewayCertificateExpired
        expr: warifu_gateway_https_certificate_expiry_timestamp_seconds < time()
        labels: { severity: page }
        annotations:
          summary: "The HTTPS certificate of gateway {{ $labels.gateway }} has expired, so no application or browser can connect."
          runbook: "deploy/runbooks/gateway-down.md"

      - alert: WarifuGatewayLogoutsUnconfirmed
        expr: sum by (gateway) (warifu_gateway_unconfirmed_logouts) > 0 and on (gateway) warifu_gateway_ready == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The cluster has not confirmed {{ $value }} logouts at gateway {{ $labels.gateway }}."
          runbook: "deploy/runbooks/gateway-down.md"

  # Signing does not depend on the registrar, so these are tickets.
  - name: warifu-registrar
    rules:
      - alert: WarifuRegistrarDown
        expr: up{job="warifu-registrar"} == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The registrar is not responding. Nobody can apply, and accepted applications do not advance."
          runbook: "coordinator/ca/registrar/README.md"

      - alert: WarifuRegistrarNotReady
        expr: >-
          warifu_registrar_ready == 0
          unless on () (max(warifu_coordinator_signing_possible) == 0 or max(up{job="warifu-coordinator"}) == 0)
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The registrar cannot take some or all applications. Its /readyz gives the reason."
          runbook: "coordinator/ca/registrar/README.md"

      # The shipped timer runs daily, and ten minutes after a start.
      - alert: WarifuRegistrarBackupOld
        expr: warifu_registrar_backup_age_seconds < 0 or warifu_registrar_backup_age_seconds > 2 * 86400
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "The registrar has no backup from the last two days. A lost disk would lose applications and refusals."
          runbook: "coordinator/ca/registrar/README.md"
