# A three-node cluster on one host. See docs/installing.md.
#
#     docker compose -f compose.cluster.yaml up --build --wait
#     docker compose -f compose.cluster.yaml exec nacre1 nacre user admin --generate
name: nacre-cluster

x-environment: &environment
  NACOS_SERVERS: nacre1:8848,nacre2:8848,nacre3:8848
  NACRE_CLUSTER_SECRET_FILE: /etc/nacre/cluster/secret
  # Rebalancing redirects clients to member addresses, which the host cannot resolve.
  NACRE_CLUSTER_BALANCE: "false"
  # The default seccomp profile denies io_uring.
  NACRE_ENGINE: epoll

x-node: &node
  build:
    context: .
    args:
      BUILD_PROFILE: ${BUILD_PROFILE:-release}
  depends_on:
    secret: {condition: service_completed_successfully}
  healthcheck:
    test: [CMD, /usr/bin/nacre, status, --ready]
    interval: 10s
    timeout: 5s
    start_period: 60s
  restart: unless-stopped
  # Docker's default of 10 s can interrupt the graceful shutdown.
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  # Generates the cluster secret at the first start, and exits.
  secret:
    image: busybox:1
    network_mode: none
    working_dir: /cluster
    volumes:
      - secret:/cluster
    command:
      - sh
      - -euc
      - |
        test ! -e secret || exit 0
        umask 077
        head -c 32 /dev/urandom | base64 >secret.new
        chown 65532:65532 secret.new
        sync
        mv secret.new secret

  # SDKs connect to the HTTP port + 1000 for gRPC, so change both host ports of a node together.
  nacre1:
    <<: *node
    environment:
      <<: *environment
      NACOS_SERVER_IP: nacre1
    ports:
      - ${PUBLISH_ADDRESS:-127.0.0.1}:8848:8848
      - ${PUBLISH_ADDRESS:-127.0.0.1}:9848:9848
    volumes:
      - data1:/home/nacos/data
      - secret:/etc/nacre/cluster:ro

  nacre2:
    <<: *node
    environment:
      <<: *environment
      NACOS_SERVER_IP: nacre2
    ports:
      - ${PUBLISH_ADDRESS:-127.0.0.1}:8849:8848
      - ${PUBLISH_ADDRESS:-127.0.0.1}:9849:9848
    volumes:
      - data2:/home/nacos/data
      - secret:/etc/nacre/cluster:ro

  nacre3:
    <<: *node
    environment:
      <<: *environment
      NACOS_SERVER_IP: nacre3
    ports:
      - ${PUBLISH_ADDRESS:-127.0.0.1}:8850:8848
      - ${PUBLISH_ADDRESS:-127.0.0.1}:9850:9848
    volumes:
      - data3:/home/nacos/data
      - secret:/etc/nacre/cluster:ro

volumes:
  data1:
  data2:
  data3:
  secret:
