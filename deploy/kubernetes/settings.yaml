# deploy/settings.md has all settings.  Pods read them when they start: after a change
#   kubectl -n seatwarden rollout restart deployment
apiVersion: v1
kind: ConfigMap
metadata:
  name: seatwarden
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
data:
  # Where your broker is.  With TLS amqps://, port 5671 and ?cafile=, see deploy/settings.md.
  SEATWARDEN_AMQP_URL: amqp://seatwarden@rabbitmq.rabbitmq.svc.cluster.local:5672/seatwarden
  SEATWARDEN_AMQP_PASSWORD_FILE: /etc/seatwarden/secrets/amqp-password
  # Only with `message_interceptors...` in the broker's configuration; see rabbitmq/rabbitmq.conf.
  SEATWARDEN_TRUST_BROKER_TIMESTAMPS: "true"
  SEATWARDEN_POLICY: adda52
  SEATWARDEN_HEALTH: 0.0.0.0:8641
  SEATWARDEN_LOG_FORMAT: json
