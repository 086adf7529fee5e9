# Three nacre nodes behind Envoy. See docs/load-balancers.md.
# If the nodes do not use TLS, delete the lines that end with "# TLS".
static_resources:
  listeners:
  - address: { socket_address: { address: 0.0.0.0, port_value: 8848 } }
    filter_chains:
    - filters:
      - name: tcp
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
          stat_prefix: http
          cluster: http
          max_connect_attempts: 3
  - address: { socket_address: { address: 0.0.0.0, port_value: 9848 } }
    filter_chains:
    - filters:
      - name: tcp
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
          stat_prefix: grpc
          cluster: grpc
          max_connect_attempts: 3
          # A subscription carries no traffic while nothing changes.
          idle_timeout: 86400s
  clusters:
  - name: http
    connect_timeout: 1s
    lb_policy: LEAST_REQUEST
    # The default is 1,024 connections.
    circuit_breakers: &limits
      thresholds: [{ max_connections: 100000, max_pending_requests: 100000 }]
    transport_socket: &with_proxy_header
      name: proxy_protocol
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.transport_sockets.proxy_protocol.v3.ProxyProtocolUpstreamTransport
        config: { version: V2 }
        transport_socket:
          name: raw_buffer
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.transport_sockets.raw_buffer.v3.RawBuffer
    transport_socket_matches: &for_health_checks # TLS
    - name: health_check # TLS
      match: { health_check: true } # TLS
      transport_socket: # TLS
        name: proxy_protocol # TLS
        typed_config: # TLS
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.proxy_protocol.v3.ProxyProtocolUpstreamTransport # TLS
          config: { version: V2 } # TLS
          transport_socket: # TLS
            name: tls # TLS
            typed_config: # TLS
              "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext # TLS
              common_tls_context: # TLS
                validation_context: { trusted_ca: { filename: /etc/nacre/tls/authority.pem } } # TLS
    health_checks: &readiness
    - http_health_check: { path: /nacos/actuator/health/readiness, host: localhost }
      transport_socket_match_criteria: { health_check: true } # TLS
      interval: 2s
      no_traffic_interval: 2s
      timeout: 2s
      unhealthy_threshold: 2
      healthy_threshold: 1
    load_assignment:
      cluster_name: http
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 10.0.0.1, port_value: 8848 } } }
        - endpoint: { address: { socket_address: { address: 10.0.0.2, port_value: 8848 } } }
        - endpoint: { address: { socket_address: { address: 10.0.0.3, port_value: 8848 } } }
  - name: grpc
    connect_timeout: 1s
    lb_policy: LEAST_REQUEST
    circuit_breakers: *limits
    transport_socket: *with_proxy_header
    transport_socket_matches: *for_health_checks # TLS
    health_checks: *readiness
    load_assignment:
      cluster_name: grpc
      endpoints:
      - lb_endpoints:
        - endpoint:
            address: { socket_address: { address: 10.0.0.1, port_value: 9848 } }
            health_check_config: { address: { socket_address: { address: 10.0.0.1, port_value: 8848 } } }
        - endpoint:
            address: { socket_address: { address: 10.0.0.2, port_value: 9848 } }
            health_check_config: { address: { socket_address: { address: 10.0.0.2, port_value: 8848 } } }
        - endpoint:
            address: { socket_address: { address: 10.0.0.3, port_value: 9848 } }
            health_check_config: { address: { socket_address: { address: 10.0.0.3, port_value: 8848 } } }
