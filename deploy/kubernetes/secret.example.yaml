# Templates: nothing starts with these empty values. Create the real secrets as described under
# "On Kubernetes" in deploy/README.md, and do not commit them.
apiVersion: v1
kind: Secret
metadata:
  name: seatwarden
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
type: Opaque
stringData:
  amqp-password: ""
---
apiVersion: v1
kind: Secret
metadata:
  name: seatwarden-console
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden-console}
type: Opaque
stringData:
  amqp-password: ""
  console-token: ""
  archive-url: "" # read-only
---
apiVersion: v1
kind: Secret
metadata:
  name: seatwarden-archiver
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden-archiver}
type: Opaque
stringData:
  amqp-password: ""
  archive-url: ""
