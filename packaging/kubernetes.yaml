# Three nodes of nacre on Kubernetes, for those who do without Helm. Rendered from the chart beside it:
#   helm template nacre packaging/chart --no-hooks
# First make the secret that the nodes share:
#   kubectl create secret generic nacre-cluster --from-literal=secret="$(head -c 32 /dev/urandom | base64)"
---
# Source: nacre/templates/disruptions.yaml
# Machines are emptied one node at a time: the others stay a majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: nacre
  labels:
    app.kubernetes.io/instance: nacre
    app.kubernetes.io/name: nacre
    app.kubernetes.io/version: 0.7.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: nacre
      app.kubernetes.io/instance: nacre

---
# Source: nacre/templates/settings.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: nacre
  labels:
    app.kubernetes.io/instance: nacre
    app.kubernetes.io/name: nacre
    app.kubernetes.io/version: 0.7.0
data:
  # For the scaling hook of the next upgrade.
  replicas: "3"
  storage: "10Gi"
  application.properties: |
    nacre.cluster.secret.file=/etc/nacre/cluster/secret
    nacre.cluster.bootstrap=all
    nacre.engine=epoll
    nacre.shards=1

---
# Source: nacre/templates/services.yaml
# For clients. They compute the gRPC port from the HTTP port, so both stay as they are.
apiVersion: v1
kind: Service
metadata:
  name: nacre
  labels:
    app.kubernetes.io/instance: nacre
    app.kubernetes.io/name: nacre
    app.kubernetes.io/version: 0.7.0
spec:
  type: ClusterIP
  ipFamilyPolicy: PreferDualStack
  selector:
    app.kubernetes.io/name: nacre
    app.kubernetes.io/instance: nacre
  ports:
    - {name: http, port: 8848, targetPort: http}
    # All requests of an SDK's connection must reach one node, so a mesh must not treat it as gRPC.
    - {name: grpc, port: 9848, targetPort: grpc, appProtocol: tcp}
---
# Source: nacre/templates/services.yaml
# A name for each node. Nodes find each other by it before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: nacre-nodes
  labels:
    app.kubernetes.io/instance: nacre
    app.kubernetes.io/name: nacre
    app.kubernetes.io/version: 0.7.0
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: nacre
    app.kubernetes.io/instance: nacre
  ports:
    - {name: http, port: 8848, targetPort: http}
    - {name: grpc, port: 9848, targetPort: grpc, appProtocol: tcp}
    - {name: nodes, port: 9849, targetPort: nodes, appProtocol: tcp}

---
# Source: nacre/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: nacre
  labels:
    app.kubernetes.io/instance: nacre
    app.kubernetes.io/name: nacre
    app.kubernetes.io/version: 0.7.0
spec:
  replicas: 3
  serviceName: nacre-nodes
  # Bootstrap needs every node, and a restarted node needs its peers: no pod becomes ready alone.
  podManagementPolicy: Parallel
  # Time for the clients of a restarted node to register again before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: nacre
      app.kubernetes.io/instance: nacre
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: nacre
        app.kubernetes.io/name: nacre
        app.kubernetes.io/version: 0.7.0
      annotations:
        checksum/settings: 7a0af967b686133f0a3ba4027021034b66d7e811f10a189b336b819ab9be7387
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A stopping node serves for nacre.stop.delay-ms, then drains for nacre.stop.drain-ms.
      terminationGracePeriodSeconds: 60
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: nacre
          image: "nacre:0.7.0"
          imagePullPolicy: IfNotPresent
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: NACOS_SERVER_IP
              value: $(POD_NAME).nacre-nodes.$(POD_NAMESPACE).svc
            - name: NACOS_SERVERS
              value: nacre-0.nacre-nodes.$(POD_NAMESPACE).svc:8848 nacre-1.nacre-nodes.$(POD_NAMESPACE).svc:8848 nacre-2.nacre-nodes.$(POD_NAMESPACE).svc:8848
          ports:
            - {name: http, containerPort: 8848}
            - {name: grpc, containerPort: 9848}
            - {name: nodes, containerPort: 9849}
          # Three failures fit into nacre.stop.delay-ms, so a node that leaves gets no new clients.
          readinessProbe:
            httpGet: {path: /v3/console/health/readiness, port: http, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 5
          # The node opens its ports when it has verified its store, which reads the whole file.
          startupProbe:
            httpGet: {path: /v3/console/health/liveness, port: http, scheme: HTTP}
            periodSeconds: 2
            failureThreshold: 300
          # Succeeds while the node waits for its peers or catches up, so neither causes a restart.
          livenessProbe:
            httpGet: {path: /v3/console/health/liveness, port: http, scheme: HTTP}
            periodSeconds: 10
            # An overloaded node responds late, and a restart would add to the load.
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests:
              cpu: "1"
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: data, mountPath: /home/nacos/data}
            - {name: settings, mountPath: /home/nacos/conf, readOnly: true}
            - {name: cluster-secret, mountPath: /etc/nacre/cluster, readOnly: true}
      volumes:
        - name: settings
          configMap: {name: nacre}
        - name: cluster-secret
          secret: {secretName: nacre-cluster, defaultMode: 0440}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: nacre
                    app.kubernetes.io/instance: nacre
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
