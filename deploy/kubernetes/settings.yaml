# See deploy/settings.md. Pods read settings at start-up, so after a change run:
#   kubectl -n seatwarden rollout restart deployment
apiVersion: v1
kind: ConfigMap
metadata:
  name: seatwarden
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
data:
  # For TLS, use amqps:// and port 5671. For a cluster, give each broker pod rabbitmq/advanced.config,
  # and list their URLs here and in archiver.yaml: see "Losing a broker node" in deploy/README.md.
  SEATWARDEN_AMQP_URL: amqp://seatwarden@rabbitmq.rabbitmq.svc.cluster.local:5672/seatwarden
  SEATWARDEN_AMQP_PASSWORD_FILE: /etc/seatwarden/secrets/amqp-password
  SEATWARDEN_POLICY: adda52
  SEATWARDEN_HEALTH: 0.0.0.0:8641
  SEATWARDEN_LOG_FORMAT: json
