# Routes pages and tickets, and inhibits the consequences of a cause, so that one outage is one page. Replace the two
# webhooks with your pager and your ticket system.
route:
  receiver: tickets
  # The same alert at several sites is one notification.
  group_by: [cluster, alertname]
  # The wait lets a cause that is scraped later overtake its consequences.
  group_wait: 1m
  group_interval: 2m
  repeat_interval: 24h
  routes:
    - receiver: pager
      matchers: ['severity = "page"']
      group_wait: 30s
      repeat_interval: 4h

receivers:
  - name: pager
    webhook_configs: [{ url: "http://127.0.0.1:9095/pager" }]
  - name: tickets
    webhook_configs: [{ url: "http://127.0.0.1:9095/tickets" }]

# An inhibited alert still inhibits others. No rule inhibits a sign of an attack, or a failed disk or key-encryption key.
inhibit_rules:
  # Causes of an outage.
  - source_matchers: ['alertname = "WarifuLogAhead"']
    target_matchers: ['alertname =~ "Warifu(SignersTooFew|SignersNoReserve|SigningImpossible|LoginsImpossible|NoLeader|ProbeFailing)"']
    equal: [cluster]
  - source_matchers: ['alertname = "WarifuSignersTooFew"']
    target_matchers: ['alertname =~ "Warifu(SigningImpossible|LoginsImpossible|NoLeader|SignersNoReserve|KeysNoReserve|NodeDown|NodeUnconfirmed|NodeUnreachable|NodeLagging|ClockWrong|ClockDoubted|LinkDegraded|ProbeFailing|CoordinatorCutOff)"']
    equal: [cluster]
  - source_matchers: ['alertname = "WarifuCrlStale"']
    target_matchers: ['alertname =~ "Warifu(SigningImpossible|LoginsImpossible)"']
    equal: [cluster]
  - source_matchers: ['alertname = "WarifuNoLeader"']
    target_matchers: ['alertname =~ "Warifu(LoginsImpossible|NodeUnconfirmed|HoldOpen)"']
    equal: [cluster]
  - source_matchers: ['alertname = "WarifuHttpsCertificateExpired"']
    target_matchers: ['alertname =~ "Warifu(SigningImpossible|LoginsImpossible)"']
    equal: [cluster, instance]
  - source_matchers: ['alertname = "WarifuCoordinatorCutOff"']
    target_matchers: ['alertname =~ "Warifu(SigningImpossible|LoginsImpossible|NodeUnreachable)"']
    equal: [cluster, instance]
  - source_matchers: ['alertname = "WarifuSigningImpossible"']
    target_matchers: ['alertname =~ "Warifu(LoginsImpossible|NodeUnreachable)"']
    equal: [cluster, instance]
  # A missing CRL is reported late, because officers load it by hand after they pin a CA.
  - source_matchers: ['alertname = "WarifuSigningImpossible"']
    target_matchers: ['alertname = "WarifuCrlMissing"']
    equal: [cluster]

  # The loss of the reserve speaks for the sites that are lost.
  - source_matchers: ['alertname = "WarifuSignersNoReserve"']
    target_matchers: ['alertname =~ "Warifu(KeysNoReserve|NodeDown|NodeUnconfirmed|ClockWrong|ProbeFailing)"']
    equal: [cluster]
  - source_matchers: ['alertname = "WarifuKeysNoReserve"']
    target_matchers: ['alertname =~ "Warifu(NodeDown|NodeUnconfirmed|ClockWrong|ProbeFailing)"']
    equal: [cluster]

  # Causes at one site.
  - source_matchers: ['alertname =~ "Warifu(NodeDown|NodeAlarm|StoreFailed|DiskStalled|KekAway|ClockWrong|ClockDoubted)"']
    target_matchers: ['alertname =~ "Warifu(NodeUnconfirmed|NodeCutOff|ProbeFailing)"']
    equal: [cluster, site]
  - source_matchers: ['alertname =~ "Warifu(NodeDown|NodeAlarm|StoreFailed|DiskStalled|KekAway|ClockWrong|ClockDoubted|NodeUnconfirmed|NodeCutOff)"']
    target_matchers: ['alertname =~ "Warifu(NodeUnreachable|NodeLagging|NodeBehind|LinkDegraded|AuditLogUnwitnessed|RsaRefreshStalled|KeyGenerationWaiting|SharesMissing)"']
    equal: [cluster, site]
  - source_matchers: ['alertname = "WarifuLinkDegraded"']
    target_matchers: ['alertname =~ "Warifu(NodeLagging|NodeBehind)"']
    equal: [cluster, site]
  - source_matchers: ['alertname = "WarifuStoreFailed"']
    target_matchers: ['alertname =~ "Warifu(AuditUnwritable|AuditSlow|ArchiveFailing|DiskFilling)"']
    equal: [cluster, site]
  - source_matchers: ['alertname = "WarifuDiskStalled"']
    target_matchers: ['alertname =~ "Warifu(AuditUnwritable|AuditSlow|HoldOpen)"']
    equal: [cluster, site]
  - source_matchers: ['alertname = "WarifuJournalStalled"']
    target_matchers: ['alertname = "WarifuJournalFailing"']
    equal: [cluster, site]
  - source_matchers: ['alertname = "WarifuClockDoubted"']
    target_matchers: ['alertname =~ "Warifu(ClockWrong|ClockOffset|HoldOpen)"']
    equal: [cluster, site]
  - source_matchers: ['alertname = "WarifuClockWrong"']
    target_matchers: ['alertname =~ "Warifu(ClockOffset|HoldOpen)"']
    equal: [cluster, site]
  - source_matchers: ['alertname = "WarifuProofMissing"']
    target_matchers: ['alertname = "WarifuCulpritNamed"']
    equal: [cluster, site]
  - source_matchers: ['alertname = "WarifuBackupMissing"']
    target_matchers: ['alertname = "WarifuBackupOld"']
    equal: [cluster, site]
  - source_matchers: ['alertname =~ "Warifu(BackupMissing|BackupOld|JournalFailing|SharesMissing)"']
    target_matchers: ['alertname = "WarifuRecoveryPointLacking"']
    equal: [cluster, site]

  # What has happened replaces the warning of it.
  - source_matchers: ['alertname = "WarifuConnectionsFull"']
    target_matchers: ['alertname = "WarifuConnectionsNearLimit"']
    equal: [cluster, instance, port]
  - source_matchers: ['alertname = "WarifuCrlStale"']
    target_matchers: ['alertname =~ "Warifu(CrlOld|CrlExpiring)"']
    equal: [cluster, issuer]
  - source_matchers: ['alertname = "WarifuCrlExpiring"']
    target_matchers: ['alertname = "WarifuCrlOld"']
    equal: [cluster, issuer]
  - source_matchers: ['alertname = "WarifuHttpsCertificateExpired"']
    target_matchers: ['alertname = "WarifuCertificateExpiring"', 'kind = "https"']
    equal: [cluster]
  - source_matchers: ['alertname = "WarifuGatewayCertificateExpired"']
    target_matchers: ['alertname =~ "Warifu(GatewayCertificateExpiring|GatewayNotReady)"']
    equal: [cluster, gateway]
