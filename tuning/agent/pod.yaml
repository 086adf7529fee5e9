# An unmodified application image with `nacre agent` as its sidecar (docs/agent.md).
#   kubectl create secret generic orders-nacre --from-literal=password=...
apiVersion: v1
kind: Pod
metadata:
  name: orders
spec:
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    fsGroup: 65532
  terminationGracePeriodSeconds: 40
  volumes:
    - {name: config, emptyDir: {}}
  initContainers:
    - name: config
      image: nacre:0.7.0
      args: [agent, --file, orders.yaml=/config/app.yaml, --once]
      env: &connection
        - {name: NACRE_SERVER, value: "nacre:8848"}
        - {name: NACRE_USER, value: orders}
        - name: NACRE_PASSWORD
          valueFrom:
            secretKeyRef: {name: orders-nacre, key: password}
      volumeMounts:
        - {name: config, mountPath: /config}
  containers:
    - name: orders
      image: orders:1.0.0
      volumeMounts:
        - {name: config, mountPath: /config, readOnly: true}
      # Keeps serving while the agent deregisters it and its clients notice.
      lifecycle:
        preStop:
          exec:
            command: [sleep, "10"]
    # A regular container: a native sidecar would get SIGTERM only after the application has exited.
    - name: agent
      image: nacre:0.7.0
      args:
        - agent
        - --service=orders
        - --port=8080
        - --check=http://127.0.0.1:8080/health
        - --file=orders.yaml=/config/app.yaml
        - --status=0.0.0.0:8851
      env: *connection
      volumeMounts:
        - {name: config, mountPath: /config}
      readinessProbe:
        httpGet: {path: /ready, port: 8851}
      resources:
        requests: {cpu: 10m, memory: 16Mi}
