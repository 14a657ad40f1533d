# A template: workers do not start with these empty values. Create the real secret from the files
# that rabbitmq/passwords.py generates, and do not commit it:
#
#   kubectl -n seatwarden create secret generic seatwarden \
#     --from-file=amqp-password=deploy/secrets/seatwarden --from-file=console-token=deploy/secrets/console
apiVersion: v1
kind: Secret
metadata:
  name: seatwarden
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
type: Opaque
stringData:
  amqp-password: ""
  console-token: ""
