# Copies the audit stream to PostgreSQL.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: seatwarden-archiver
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden-archiver}
spec:
  replicas: 1
  # A new version is not ready before the migration. A rolling update would keep the old one until
  # then, which would set aside any records of the new workers that it cannot read.
  strategy: {type: Recreate}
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
          image: seatwarden
          imagePullPolicy: IfNotPresent
          args: [archive, run]
          envFrom:
            - configMapRef: {name: seatwarden}
          env:
            - {name: SEATWARDEN_AMQP_USER, value: archiver}
            - {name: SEATWARDEN_AMQP_PASSWORD_FILE, value: /etc/seatwarden/secrets/archiver}
            - {name: SEATWARDEN_ARCHIVE_URL_FILE, value: /etc/seatwarden/secrets/archive_writer}
          ports:
            - {name: health, containerPort: 8641}
          livenessProbe:
            httpGet: {path: /live, port: health}
            initialDelaySeconds: 20
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /ready, port: health}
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
            - {name: policies, mountPath: /etc/seatwarden/policies, readOnly: true}
            - {name: tls, mountPath: /etc/seatwarden/tls, readOnly: true}
      volumes:
        - name: secrets
          secret:
            secretName: seatwarden
            defaultMode: 0440
            items:
              - {key: archiver, path: archiver}
              - {key: archive_writer, path: archive_writer}
        - name: policies
          configMap: {name: seatwarden-policies}
        - name: tls
          secret: {secretName: seatwarden-tls, defaultMode: 0440, optional: true}
