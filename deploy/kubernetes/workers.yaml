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
  # As many as you like; more than there are shards stand by.
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: seatwarden}
  strategy:
    type: RollingUpdate
    # One after the other, and none leaves before another is there: each change of hands moves shards.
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
      # A worker gives its shards away in 10 s, or gives up then.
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
          # Push it to a registry of yours, and name it by its digest.
          image: seatwarden:0.1.0
          imagePullPolicy: IfNotPresent
          args: [run]
          envFrom:
            - configMapRef: {name: seatwarden}
          ports:
            - {name: health, containerPort: 8641}
          # Reading the journals of all shards may take a while after an outage.
          startupProbe:
            httpGet: {path: /live, port: health}
            periodSeconds: 2
            failureThreshold: 30
          # 30 s without an answer: start it again.  A worker whose broker is away answers.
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
            # No limit of the processor: being throttled makes decisions late.
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /etc/seatwarden/secrets, readOnly: true}
      volumes:
        - name: secrets
          secret:
            secretName: seatwarden
            defaultMode: 0440
            items: [{key: amqp-password, path: amqp-password}]
---
# Nodes are drained one at a time.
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
