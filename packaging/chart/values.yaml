# Nodes of the cluster: 1, 3 or 5. Members are added and removed with `nacre cluster` first
# (docs/installing.md).
replicas: 3
# Nodes in the list of members; 0: as many as replicas. One node gets a longer list before others join
# it (docs/installing.md).
members: 0

image:
  # No registry holds it: packaging/image makes it, push it to yours.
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

# Lines of application.properties. `nacre settings` lists the keys.
settings: {}
#  nacos.config.retention.days: 90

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

# Scheduled backups (docs/backup.md).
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

# A node gets one shard per requested CPU, unless it has a CPU limit or `settings` has nacre.shards.
resources:
  requests:
    cpu: "1"
    memory: 512Mi

service:
  type: ClusterIP
  annotations: {}

# HTTPS if `settings` have a certificate for the HTTP port.
probeScheme: HTTP

# Certificates and the like, for keys in `settings` that name files.
volumes: []
volumeMounts: []

podAnnotations: {}
nodeSelector: {}
tolerations: []
# Nodes are spread over machines where possible if empty.
affinity: {}
