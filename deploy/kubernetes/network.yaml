# Workers accept connections only for health checks and metrics.
apiVersion: v1
kind: Service
metadata:
  name: seatwarden
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
spec:
  selector: {app.kubernetes.io/name: seatwarden}
  ports:
    - {name: health, port: 8641, targetPort: health}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: seatwarden
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
spec:
  podSelector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [seatwarden, seatwarden-archiver, seatwarden-console, seatwarden-operator]}
  policyTypes: [Ingress, Egress]
  ingress:
    # Prometheus. Kubelet probes come from the pod's node and need no rule.
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {protocol: TCP, port: 8641}
    # The console is reached with `kubectl port-forward`, which needs no rule.
  # The broker, DNS and the database may be outside the cluster, so egress is limited only by port.
  # To narrow a rule, add `to:` with a namespaceSelector or an ipBlock.
  egress:
    - ports:
        - {protocol: TCP, port: 5671}
        - {protocol: TCP, port: 5672}
    - ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
---
# Workers have no access to the database.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: seatwarden-archive
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
spec:
  podSelector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [seatwarden-archiver, seatwarden-console, seatwarden-operator]}
  policyTypes: [Egress]
  egress:
    - ports:
        - {protocol: TCP, port: 5432}
