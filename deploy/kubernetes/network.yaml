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
      - {key: app.kubernetes.io/name, operator: In, values: [seatwarden, seatwarden-archiver, seatwarden-console]}
  policyTypes: [Ingress, Egress]
  ingress:
    # Prometheus. Kubelet probes come from the pod's node and need no rule.
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {protocol: TCP, port: 8641}
    # The console is reached with `kubectl port-forward`, which needs no rule.
  egress:
    - to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: rabbitmq}
      ports:
        - {protocol: TCP, port: 5671}
        - {protocol: TCP, port: 5672}
    - to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: kube-system}
      ports:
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
      - {key: app.kubernetes.io/name, operator: In, values: [seatwarden-archiver, seatwarden-console]}
  policyTypes: [Egress]
  egress:
    - to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: postgresql}
      ports:
        - {protocol: TCP, port: 5432}
