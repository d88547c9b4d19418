# Scrapes the daemons, and loads the rules next to this file. The addresses are examples. The endpoints are plain HTTP
# without authentication, so run Prometheus inside each site's network or reach them through a tunnel.
global:
  # The alerts use windows of one to ten minutes, so four samples a minute are enough.
  scrape_interval: 15s
  evaluation_interval: 15s
  # Alertmanager keeps clusters apart by this label.
  external_labels: { cluster: hpki }

rule_files:
  - alerts.yml
  - objectives.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:9093"]

scrape_configs:
  - job_name: warifu-node
    static_configs:
      - targets: ["site-1.example:7500"]
        labels: { site: "1" }
      - targets: ["site-2.example:7500"]
        labels: { site: "2" }
      - targets: ["site-3.example:7500"]
        labels: { site: "3" }
      - targets: ["site-4.example:7500"]
        labels: { site: "4" }
      - targets: ["site-5.example:7500"]
        labels: { site: "5" }

  - job_name: warifu-coordinator
    static_configs:
      - targets: ["coordinator-1.example:9400"]
        labels: { coordinator: "coordinator-1" }

  # Remove this job if you run no gateway.
  - job_name: warifu-gateway
    static_configs:
      - targets: ["gateway-1.example:9401"]
        labels: { gateway: "gateway-1" }

  # Remove this job if you run no registrar.
  - job_name: warifu-registrar
    static_configs:
      - targets: ["registrar.example:9402"]
