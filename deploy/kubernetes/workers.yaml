apiVersion: v1
kind: ServiceAccount
metadata:
  name: seatwarden
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: seatwarden
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
spec:
  # Workers in excess of the number of shards are standbys.
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: seatwarden}
  strategy:
    type: RollingUpdate
    # Start each replacement before stopping an old worker.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  minReadySeconds: 10
  template:
    metadata:
      labels: {app.kubernetes.io/name: seatwarden}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8641"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: seatwarden
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A worker needs up to 28 seconds to shut down during a broker alarm.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: seatwarden}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: seatwarden}
      containers:
        - name: seatwarden
          image: seatwarden
          imagePullPolicy: IfNotPresent
          args: [run]
          envFrom:
            - configMapRef: {name: seatwarden}
          env:
            - {name: SEATWARDEN_AMQP_USER, value: seatwarden}
            - {name: SEATWARDEN_AMQP_PASSWORD_FILE, value: /etc/seatwarden/secrets/seatwarden}
          ports:
            - {name: health, containerPort: 8641}
          # Restoring shards from their journals can slow start-up.
          startupProbe:
            httpGet: {path: /live, port: health}
            periodSeconds: 2
            failureThreshold: 30
          # Restart after 30 seconds without a response. /live does not depend on the broker.
          livenessProbe:
            httpGet: {path: /live, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /ready, port: health}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          resources:
            requests: {cpu: 500m, memory: 256Mi}
            # No CPU limit, because throttling delays decisions.
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /etc/seatwarden/secrets, readOnly: true}
            - {name: policies, mountPath: /etc/seatwarden/policies, readOnly: true}
            - {name: tls, mountPath: /etc/seatwarden/tls, readOnly: true}
      volumes:
        - name: secrets
          secret:
            secretName: seatwarden
            defaultMode: 0440
            items:
              - {key: seatwarden, path: seatwarden}
        - name: policies
          configMap: {name: seatwarden-policies}
        - name: tls
          secret: {secretName: seatwarden-tls, defaultMode: 0440, optional: true}
---
# Evict at most one worker at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: seatwarden
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: seatwarden}
