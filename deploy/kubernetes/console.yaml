# The web console. Workers do not depend on it. To open it:
#   kubectl -n seatwarden port-forward deployment/seatwarden-console 8642
apiVersion: apps/v1
kind: Deployment
metadata:
  name: seatwarden-console
  namespace: seatwarden
  labels: {app.kubernetes.io/name: seatwarden-console}
spec:
  replicas: 1 # Sessions are kept in memory.
  selector:
    matchLabels: {app.kubernetes.io/name: seatwarden-console}
  template:
    metadata:
      labels: {app.kubernetes.io/name: seatwarden-console}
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
        - name: console
          image: seatwarden
          imagePullPolicy: IfNotPresent
          args: [console]
          envFrom:
            - configMapRef: {name: seatwarden}
          env:
            - {name: SEATWARDEN_AMQP_USER, value: console}
            - {name: SEATWARDEN_AMQP_PASSWORD_FILE, value: /etc/seatwarden/secrets/console}
            - {name: SEATWARDEN_CONSOLE, value: "0.0.0.0:8642"}
            - {name: SEATWARDEN_CONSOLE_TOKEN_FILE, value: /etc/seatwarden/secrets/console_token}
            - {name: SEATWARDEN_ARCHIVE_URL_FILE, value: /etc/seatwarden/secrets/archive_reader}
          ports:
            - {name: console, containerPort: 8642}
          livenessProbe:
            httpGet: {path: /sign-in, port: console}
            initialDelaySeconds: 20
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /sign-in, port: console}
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
              - {key: console, path: console}
              - {key: console_token, path: console_token}
              - {key: archive_reader, path: archive_reader}
        - name: policies
          configMap: {name: seatwarden-policies}
        - name: tls
          secret: {secretName: seatwarden-tls, defaultMode: 0440, optional: true}
