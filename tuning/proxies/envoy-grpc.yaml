# Envoy as an HTTP/2 proxy for generated gRPC clients. Nacos SDKs need envoy.yaml instead.
static_resources:
  listeners:
  - address: { socket_address: { address: 0.0.0.0, port_value: 9080 } }
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: typed
          # A subscription carries no traffic while nothing changes, and has no end.
          stream_idle_timeout: 0s
          route_config:
            virtual_hosts:
            - name: nacre
              domains: ["*"]
              routes: [{ match: { prefix: / }, route: { cluster: typed, timeout: 0s } }]
          http_filters:
          - name: router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
  - name: typed
    # The default is 1,024 concurrent calls.
    circuit_breakers: { thresholds: [{ max_requests: 100000, max_pending_requests: 100000 }] }
    health_checks:
    - { grpc_health_check: {}, interval: 2s, no_traffic_interval: 2s, timeout: 2s, unhealthy_threshold: 2, healthy_threshold: 1 }
    load_assignment:
      cluster_name: typed
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 10.0.0.1, port_value: 9848 } } }
        - endpoint: { address: { socket_address: { address: 10.0.0.2, port_value: 9848 } } }
        - endpoint: { address: { socket_address: { address: 10.0.0.3, port_value: 9848 } } }
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: { http2_protocol_options: {} }
