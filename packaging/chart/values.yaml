# Nodes of the cluster: 1, 3, 5 or 7. To scale, change only this value (docs/chart.md).
replicas: 3
# Not needed for scaling. Lists this many members if it exceeds `replicas`.
members: 0

# The name of all objects; derived from the release's name if empty. Do not change it after the
# installation: the volumes are found by it.
fullnameOverride: ""
# Labels of all objects and pods, except the volume claims.
commonLabels: {}

image:
  # To use your own registry, build the image with packaging/image, and push it there.
  repository: nacre
  # The chart's appVersion if empty.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The Secret whose key `secret` all nodes share, at least 16 characters. Make it before the first
# start:
#   kubectl create secret generic nacre-cluster \
#     --from-literal=secret="$(head -c 32 /dev/urandom | base64)"
clusterSecret: nacre-cluster

# How sockets are served. epoll needs nothing. io_uring needs tuning/seccomp/nacre.json as
# /var/lib/kubelet/seccomp/nacre.json on each machine, and Linux 6.13 or newer.
engine: epoll

# Lines of application.properties. `nacre settings` lists the keys. They are stored in a ConfigMap,
# so pass secrets with `env` or `envFrom`.
settings: {}
#  nacos.config.retention.days: 90

# Variables of the nodes and the maintenance Jobs. A key in upper case, with underscores, sets it.
env: []
#  - name: NACRE_AUTH_ADMIN_PASSWORD
#    valueFrom: {secretKeyRef: {name: nacre-admin, key: password}}
envFrom: []
#  - secretRef: {name: nacre-database}

# The Kubernetes sync (docs/kubernetes.md). nacre gets a service account with the permissions it needs.
kubernetes:
  # Import Services into nacre.
  import: false
  # The namespaces to import; all if empty. `shop=prod` imports `shop` into the nacre namespace `prod`,
  # and `*=public` imports all others into `public`.
  namespaces: []
  # Publish nacre services: `prod=shop` publishes the nacre namespace `prod` into `shop`.
  publish: []
  # Where the ServiceDiscovery and DynamicConfiguration resources of nacos-controller apply, such as
  # `shop=prod`. Grants access to the ConfigMaps and Secrets of these namespaces.
  resources: []

# DNS on port 53 of the Service (docs/dns.md). It has no authentication, so both lists are required.
dns:
  enabled: false
  # The networks that may query, such as the pod network.
  networks: []
  # The nacre namespaces that they may read.
  namespaces: []

storage:
  size: 10Gi
  # The cluster's default class if empty.
  className: ""

# Scheduled backups (docs/disaster-recovery.md).
backup:
  # An existing ReadWriteMany PersistentVolumeClaim that all nodes write to. Off if empty.
  claimName: ""
  intervalSeconds: 3600
  # Per node.
  keep: 24

# Runs a command on the volumes of stopped nodes (docs/disaster-recovery.md).
maintenance:
  # Arguments of nacre, such as `cluster recover`, or `stop` to run nothing. ALL NODES ARE STOPPED
  # unless this is empty.
  command: ""
  # The nodes to run it on, by the number at the end of their pod's name.
  nodes: []

# The hook that adds and removes members before an upgrade or a rollback.
scaling:
  # Without it, change the members with `nacre cluster` before you change `replicas`.
  enabled: true
  # 100m of CPU and 128Mi of memory if empty.
  resources: {}
  podLabels: {}
  podAnnotations: {}

# A node gets one shard per requested CPU, unless it has a CPU limit or `settings` has nacre.shards.
resources:
  requests:
    cpu: "1"
    memory: 512Mi

service:
  type: ClusterIP
  annotations: {}
  # The node port for HTTP, such as 30848. gRPC gets this + 1000, as SDKs expect, so the usual
  # range allows 30000 to 31767. Random if 0.
  nodePort: 0
  # Of all Services.
  ipFamilyPolicy: PreferDualStack
  externalTrafficPolicy: ""
  loadBalancerSourceRanges: []

# An Ingress for the console. SDKs cannot use it.
ingress:
  enabled: false
  host: ""
  className: ""
  annotations: {}
  # The Secret with the host's certificate; plain HTTP if empty.
  tlsSecret: ""

# For the Prometheus Operator.
podMonitor:
  enabled: false
  # Also create a PrometheusRule with nacre's alerts.
  rules: true
  # The labels by which your Prometheus selects both.
  labels: {}
  interval: 15s
  # Needed with `probeScheme: HTTPS`.
  tlsConfig: {}
  # A Secret whose key `token` has an API token. Needed with nacre.auth.metrics.enabled.
  tokenSecret: ""

# Restricts incoming connections. Only the release's own pods can then reach the peer port.
networkPolicy:
  enabled: false
  # The peers that may use the other ports; all if empty. Include Prometheus and the ingress controller.
  clients: []
  # Further ingress rules.
  extraIngress: []

# HTTPS if `settings` have a certificate for the HTTP port.
probeScheme: HTTP

# Certificates and the like, for keys in `settings` that name files.
volumes: []
volumeMounts: []

# These fields replace the chart's, and "" removes one. By default, pods run as user and group 65532,
# and meet the Pod Security Standard `restricted`.
podSecurityContext: {}
securityContext: {}

podLabels: {}
podAnnotations: {}
priorityClassName: ""
# A constraint without a labelSelector selects the nodes.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
# Nodes are spread over machines where possible if empty.
affinity: {}
