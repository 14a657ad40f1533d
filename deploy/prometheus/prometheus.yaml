# The targets match compose.yaml. Change them for other deployments.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

# Alerts notify nobody until they are sent to your Alertmanager:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["alertmanager.example.org:9093"]

scrape_configs:
  - job_name: seatwarden
    static_configs:
      - targets: ["worker-1:8641", "worker-2:8641"]

  - job_name: seatwarden-archiver
    static_configs:
      - targets: ["archiver:8641"]

  # Node metrics from the rabbitmq_prometheus plugin.
  - job_name: rabbitmq
    static_configs:
      - targets: ["broker:15692"]
