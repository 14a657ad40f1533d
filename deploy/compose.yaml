# seatwarden on one machine: RabbitMQ, two workers, the console, Prometheus and Grafana.
# From the repository root:
#
#   python3 deploy/rabbitmq/passwords.py deploy/secrets
#   docker compose -f deploy/compose.yaml up --build --detach
#
# All ports are on loopback: 5672 the broker, 8642 the console, 9090 Prometheus,
# 3000 Grafana.  One machine is one broker: what that means for a power cut stands in deploy/README.md.
name: seatwarden

x-confined: &confined
  read_only: true
  security_opt: ["no-new-privileges:true"]
  cap_drop: [ALL]
  restart: unless-stopped
  logging:
    driver: json-file
    options: {max-size: 50m, max-file: "5"}

x-worker: &worker
  <<: *confined
  image: seatwarden:0.1.0
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  environment: &settings
    SEATWARDEN_AMQP_URL: amqp://seatwarden@broker:5672/seatwarden
    SEATWARDEN_AMQP_PASSWORD_FILE: /run/secrets/seatwarden
    SEATWARDEN_TRUST_BROKER_TIMESTAMPS: "true"
    SEATWARDEN_POLICY: adda52
    SEATWARDEN_HEALTH: 0.0.0.0:8641
    SEATWARDEN_LOG_FORMAT: json
  secrets: [seatwarden]
  depends_on:
    broker: {condition: service_healthy}
  # A worker gives its shards away in 10 s, or gives up then.
  stop_grace_period: 30s
  networks: [inside, outside]
  mem_limit: 512m
  pids_limit: 100

services:
  broker:
    <<: *confined
    image: rabbitmq:4.2.5
    # Messages are kept under the node's name, and that is made of this one.
    hostname: broker
    user: "999:999"
    volumes:
      - broker:/var/lib/rabbitmq
      - ./rabbitmq/rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro
      - ./rabbitmq/enabled_plugins:/etc/rabbitmq/enabled_plugins:ro
    secrets:
      - source: definitions
        target: /etc/rabbitmq/definitions.json
    tmpfs: [/tmp, /var/log/rabbitmq]
    ports: ["127.0.0.1:5672:5672"]
    networks: [inside, outside]
    healthcheck:
      test: [CMD, rabbitmq-diagnostics, --quiet, check_port_connectivity]
      interval: 15s
      timeout: 15s
      retries: 4
      start_period: 60s
    stop_grace_period: 90s
    mem_limit: 4g
    ulimits:
      nofile: 65536

  worker-1:
    <<: *worker

  worker-2:
    <<: *worker

  console:
    <<: *worker
    command: [console]
    environment:
      <<: *settings
      SEATWARDEN_CONSOLE: 0.0.0.0:8642
      SEATWARDEN_CONSOLE_TOKEN_FILE: /run/secrets/console
    secrets: [seatwarden, console]
    ports: ["127.0.0.1:8642:8642"]
    # The image's own health check queries a worker's health port.
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as web; web.urlopen('http://127.0.0.1:8642/sign-in', timeout=5)"]
      interval: 30s
      timeout: 6s

  prometheus:
    <<: *confined
    image: prom/prometheus:v3.5.0
    command:
      - --config.file=/etc/prometheus/prometheus.yaml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=30d
    volumes:
      - prometheus:/prometheus
      - ./prometheus:/etc/prometheus:ro
    ports: ["127.0.0.1:9090:9090"]
    networks: [inside, outside]
    healthcheck:
      test: [CMD, wget, --quiet, --spider, "http://127.0.0.1:9090/-/healthy"]
      interval: 30s
      timeout: 5s
    mem_limit: 1g

  grafana:
    <<: *confined
    image: grafana/grafana:12.0.2
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/grafana
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
      GF_USERS_ALLOW_SIGN_UP: "false"
    secrets: [grafana]
    volumes:
      - grafana:/var/lib/grafana
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/etc/grafana/dashboards:ro
    tmpfs: [/tmp]
    ports: ["127.0.0.1:3000:3000"]
    networks: [inside, outside]
    depends_on: [prometheus]
    healthcheck:
      test: [CMD, wget, --quiet, --spider, "http://127.0.0.1:3000/api/health"]
      interval: 30s
      timeout: 5s
    mem_limit: 512m

networks:
  # Between the services; no way out.
  inside: {internal: true}
  # For the ports on loopback.
  outside: {}

volumes:
  broker: {}
  prometheus: {}
  grafana: {}

# Made by rabbitmq/passwords.py, none of them is in the repository.
secrets:
  definitions: {file: ./secrets/definitions.json}
  seatwarden: {file: ./secrets/seatwarden}
  console: {file: ./secrets/console}
  grafana: {file: ./secrets/grafana}
