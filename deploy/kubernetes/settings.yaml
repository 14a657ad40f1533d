# See deploy/settings.md. Pods read settings at start-up, so after a change run:
#   kubectl -n seatwarden rollout restart deployment
apiVersion: v1
kind: ConfigMap
metadata:
  name: seatwarden
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
data:
  # Each broker node needs 80 GiB with the default retention, but the RabbitMQ Cluster Operator
  # requests only 10 GiB: see "Broker requirements" in deploy/README.md. For a cluster, list the URL
  # of each broker pod: see "Losing a broker node" in deploy/README.md.
  SEATWARDEN_AMQP_URL: amqp://rabbitmq.rabbitmq.svc.cluster.local:5672/seatwarden
  # For TLS, use amqps:// and port 5671, and put the files in the Secret seatwarden-tls.
  # SEATWARDEN_AMQP_CA_FILE: /etc/seatwarden/tls/ca.pem
  # The files of the ConfigMap seatwarden-policies, if it exists.
  SEATWARDEN_POLICIES: /etc/seatwarden/policies
  SEATWARDEN_POLICY: adda52
  SEATWARDEN_HEALTH: 0.0.0.0:8641
  SEATWARDEN_LOG_FORMAT: json
