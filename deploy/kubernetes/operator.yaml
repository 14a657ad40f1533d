# An idle pod in which to run commands. Unlike a worker, it can read the archive:
#   kubectl -n seatwarden exec -i deployment/seatwarden-operator -- seatwarden doctor
apiVersion: apps/v1
kind: Deployment
metadata:
  name: seatwarden-operator
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden-operator}
spec:
  replicas: 1
  # During a rolling update, `kubectl exec` could run a migration in the old version's pod.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: seatwarden-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: seatwarden-operator}
    spec:
      serviceAccountName: seatwarden
      automountServiceAccountToken: false
      enableServiceLinks: false
      # As process 1, sleep ignores SIGTERM.
      terminationGracePeriodSeconds: 1
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: operator
          image: seatwarden
          imagePullPolicy: IfNotPresent
          command: [sleep, infinity]
          envFrom:
            - configMapRef: {name: seatwarden}
          env:
            - {name: SEATWARDEN_AMQP_USER, value: seatwarden}
            - {name: SEATWARDEN_AMQP_PASSWORD_FILE, value: /etc/seatwarden/secrets/seatwarden}
            - {name: SEATWARDEN_ARCHIVE_URL_FILE, value: /etc/seatwarden/secrets/archive_reader}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /etc/seatwarden/secrets, readOnly: true}
            - {name: policies, mountPath: /etc/seatwarden/policies, readOnly: true}
            - {name: tls, mountPath: /etc/seatwarden/tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: secrets
          secret:
            secretName: seatwarden
            defaultMode: 0440
            items:
              - {key: seatwarden, path: seatwarden}
              - {key: archive_reader, path: archive_reader}
        - name: policies
          configMap: {name: seatwarden-policies}
        - name: tls
          secret: {secretName: seatwarden-tls, defaultMode: 0440, optional: true}
        # For an export's waiting output.
        - name: tmp
          emptyDir: {}
