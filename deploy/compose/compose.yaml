# A trial cluster. Start it with ./up, which builds the images and fills the volumes.

x-confined: &confined
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits: { core: 0 }

x-backup-script: &backup-script ../helm/warifu/backup.sh:/etc/warifu/backup.sh:ro

x-node: &node
  <<: *confined
  image: warifu:local
  command: ["sh", "-c", "sh /etc/warifu/backup.sh node.toml data trial-backup trial-backup-keys & exec warifu-node --config /var/lib/warifu/node.toml"]
  restart: unless-stopped
  stop_grace_period: 20s
  healthcheck:
    test: ["CMD", "warifu-node", "probe", "--config", "/var/lib/warifu/node.toml"]
    interval: 10s
    start_period: 2m

x-coordinator: &coordinator
  <<: *confined
  image: warifu:local
  command: ["warifu-coordinator", "--config", "/var/lib/warifu/coordinator.toml"]
  restart: unless-stopped
  stop_grace_period: 20s
  healthcheck:
    test: ["CMD", "warifu-coordinator", "probe", "--config", "/var/lib/warifu/coordinator.toml"]
    interval: 10s
    start_period: 2m

# No service waits for another's health: none is healthy before the desk has loaded the CRLs through them.
services:
  site-1: { <<: *node, volumes: ["site-1:/var/lib/warifu", *backup-script] }
  site-2: { <<: *node, volumes: ["site-2:/var/lib/warifu", *backup-script] }
  site-3: { <<: *node, volumes: ["site-3:/var/lib/warifu", *backup-script] }
  site-4: { <<: *node, volumes: ["site-4:/var/lib/warifu", *backup-script] }
  site-5: { <<: *node, volumes: ["site-5:/var/lib/warifu", *backup-script] }

  coordinator-1:
    <<: *coordinator
    volumes: ["coordinator-1:/var/lib/warifu:ro"]
    ports: ["127.0.0.1:${COORDINATOR_1_PORT:-8443}:8443"]
  coordinator-2:
    <<: *coordinator
    volumes: ["coordinator-2:/var/lib/warifu:ro"]
    ports: ["127.0.0.1:${COORDINATOR_2_PORT:-8444}:8443"]

  prometheus:
    <<: *confined
    image: warifu-prometheus:local
    entrypoint: ["/bin/prometheus"]
    command: ["--config.file=/etc/warifu/prometheus.yml", "--storage.tsdb.path=/prometheus"]
    restart: unless-stopped
    volumes:
      - ./prometheus.yml:/etc/warifu/prometheus.yml:ro
      - ../observability:/observability:ro
      # Prometheus runs as another user, who can read the targets but no keys.
      - desk:/desk:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"]

  alertmanager:
    <<: *confined
    image: warifu-alertmanager:local
    entrypoint: ["/bin/alertmanager"]
    command: ["--config.file=/observability/alertmanager.yml", "--storage.path=/alertmanager", "--cluster.listen-address="]
    restart: unless-stopped
    volumes: ["../observability:/observability:ro", "alertmanager:/alertmanager"]
    ports: ["127.0.0.1:${ALERTMANAGER_PORT:-9093}:9093"]

  # The `warifu` command, with the files of the officers, the clients and the trial CAs.
  desk:
    <<: *confined
    image: warifu:local
    profiles: [tools]
    environment:
      WARIFU_API: https://coordinator-1:8443,https://coordinator-2:8443
      WARIFU_CA: https-ca.pem
      WARIFU_CERT: ca-desk/ca-desk.pem
      WARIFU_KEY: ca-desk/ca-desk.key
      WARIFU_GENESIS: genesis.toml
    volumes: ["desk:/var/lib/warifu"]
    tmpfs: [/tmp]

  setup:
    <<: *confined
    image: warifu:local
    profiles: [tools]
    command: ["sh", "/etc/warifu/setup.sh"]
    volumes:
      - ./setup.sh:/etc/warifu/setup.sh:ro
      - ./setup.toml:/etc/warifu/setup.toml:ro
      - desk:/var/lib/warifu
      - site-1:/members/site-1
      - site-2:/members/site-2
      - site-3:/members/site-3
      - site-4:/members/site-4
      - site-5:/members/site-5
      - coordinator-1:/members/coordinator-1
      - coordinator-2:/members/coordinator-2

volumes:
  site-1:
  site-2:
  site-3:
  site-4:
  site-5:
  coordinator-1:
  coordinator-2:
  desk:
  prometheus:
  alertmanager:
