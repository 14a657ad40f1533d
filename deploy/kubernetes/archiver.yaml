# Copies the audit stream to PostgreSQL. Two archivers may overlap safely, as in a rolling update.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: seatwarden-archiver
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden-archiver}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: seatwarden-archiver}
  template:
    metadata:
      labels: {app.kubernetes.io/name: seatwarden-archiver}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8641"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: seatwarden
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: archiver
          image: seatwarden:0.1.0
          imagePullPolicy: IfNotPresent
          args: [archive, run]
          envFrom:
            - configMapRef: {name: seatwarden}
          env:
            - name: SEATWARDEN_AMQP_URL
              value: amqp://archiver@rabbitmq.rabbitmq.svc.cluster.local:5672/seatwarden
            - {name: SEATWARDEN_ARCHIVE_URL_FILE, value: /etc/seatwarden/secrets/archive-url}
          ports:
            - {name: health, containerPort: 8641}
          livenessProbe:
            httpGet: {path: /live, port: health}
            initialDelaySeconds: 20
            timeoutSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /etc/seatwarden/secrets, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: seatwarden-archiver, defaultMode: 0440}
