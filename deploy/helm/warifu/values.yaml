# The image that deploy/compose/build makes, in your registry. Required.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The text of the signed genesis.toml (--set-file). Required.
genesis: ""
# The text of roster.json, for a member that was added or replaced by order.
roster: ""
# The text of roster.consents.json, which releases before 0.6.0 exported beside a legacy cluster's roster file.
rosterConsents: ""

# The members of this release, by name. The name is also that of the member's Service.
#
#   nodes:
#     site-3:
#       # The text of the configuration file (--set-file). The chart replaces its paths and listen addresses.
#       config: ""
#       # The Secret with the member's keys and certificates. Default: the member's name.
#       secret: site-3
#       # `annotations`, and any fields of the Service's spec. Its port is the one in the configuration file.
#       service: { type: LoadBalancer, externalTrafficPolicy: Local }
#
# Several nodes in one release are for trials. They need consecutive ids, and can read each other's keys.
nodes: {}
coordinators: {}
gateways: {}

node:
  # If true, the pod mounts the volumes but does not run the node, so that you can found, check or replace its store.
  maintenance: false
  # The number of nodes that a drain may evict. Default: 1 for several nodes. A single node cannot know whether the
  # other sites are up, so its default is 0: check that they are, then delete the pod.
  maxUnavailable: null
  # The specs of the volume claims. Kubernetes does not let a release change them; to grow a volume, edit its claim.
  # The stores and the audit archive need a disk that honours fsync. Never restore a snapshot of it.
  dataVolume:
    accessModes: [ReadWriteOnce]
    resources: { requests: { storage: 20Gi } }
  # The key-encryption key, unless it is in a token. `found` refuses a volume on the device of the stores.
  kekVolume:
    accessModes: [ReadWriteOnce]
    resources: { requests: { storage: 1Gi } }
  # The journal, and a sidecar that backs up daily and at the node's request. Switch them off only while a volume is
  # unavailable: no store is founded then, and the status and an alert name the site.
  backup:
    enabled: true
    # Required: the class of the three claims below, unless one names its own. Its volumes must outlive the machine and
    # this Kubernetes cluster, so only a trial with several nodes falls back to the default class.
    storageClassName: ""
    journalClaim:
      accessModes: [ReadWriteOnce]
      resources: { requests: { storage: 5Gi } }
    # The backups of the shares, the registry and the audit archive.
    dataClaim:
      accessModes: [ReadWriteOnce]
      resources: { requests: { storage: 20Gi } }
    # The keys that open the backups. Whoever reads this volume can act as the site.
    keysClaim:
      accessModes: [ReadWriteOnce]
      resources: { requests: { storage: 1Gi } }
    # A volume source in place of each claim, such as `persistentVolumeClaim: { claimName: journal }`. Several nodes in
    # one release share it. They need these sources if the release was installed without the claims.
    journalVolume: {}
    dataVolume: {}
    keysVolume: {}
    resources: { requests: { cpu: 10m, memory: 128Mi } }
  # Further fields of the container: `resources`, `env` and `volumeMounts`.
  container:
    resources: { requests: { cpu: 100m, memory: 1Gi } }
  # Further fields of the pod's spec, such as `volumes`, `nodeSelector`, `tolerations` and `priorityClassName`.
  pod: {}
  # Peers of the network policy. An empty list allows any address.
  # The other nodes and the coordinators.
  ingressFrom: []
  # The other nodes.
  egressTo: []
  # Further egress rules, for example to a token on the network.
  extraEgress: []

# These settings mean the same as the node's.
coordinator:
  maxUnavailable: 1
  container:
    resources: { requests: { cpu: 100m, memory: 128Mi } }
  pod: {}
  # The clients.
  ingressFrom: []
  # The nodes.
  egressTo: []
  # An OCSP responder or its proxy needs a rule here, such as `{ ports: [{ port: 443, protocol: TCP }] }`.
  extraEgress: []

gateway:
  # Sessions, their signed documents, and tokens.
  stateVolume:
    accessModes: [ReadWriteOnce]
    resources: { requests: { storage: 10Gi } }
  container:
    resources: { requests: { cpu: 100m, memory: 256Mi } }
  pod: {}
  # Applications, browsers and agents.
  ingressFrom: []
  # The coordinators, or the proxy.
  egressTo: []
  extraEgress: []

networkPolicy:
  enabled: true
  # The peers that may read /metrics, besides the pods of this namespace.
  metricsFrom: []

# These two need the Prometheus Operator. `labels` are those by which your Prometheus selects them.
# The ServiceMonitor comes with a PrometheusRule that lists this release's members, so set `prometheusRule.labels` too.
serviceMonitor:
  enabled: false
  labels: {}
# Enable the alert rules once, for the Prometheus that scrapes all nodes and coordinators.
prometheusRule:
  enabled: false
  labels: {}
