//! The gRPC conformance checklist (`grpc-protocol.md` 14), plus request handling, setup and errors.

use crate::wire::support::*;
use nacre_client::envelope;
use nacre_client::http2::frame::{flag, kind};
use nacre_client::raw::{RawPeer, header_block, header_block_with};
use nacre_client::{Client, ClientError, Profile, instance};
use nacre_testkit::server::Server;
use serde_json::json;
use std::time::{Duration, Instant};

/// Nacos' limit for a message, 10 MiB.
const MESSAGE_BYTES_MAX: usize = 10 << 20;
/// The time within which the server must acknowledge a connection setup.
const SETUP_ACK_MAX: Duration = Duration::from_millis(100);

#[test]
fn server_check_works_before_setup_and_returns_the_peer_address() {
    let server = shared_server();
    let client = unary_client(&server);
    let id = client.connection_id().unwrap();
    let (millis, peer) = id.split_once('_').unwrap();
    assert!(millis.parse::<u64>().unwrap() > 1_600_000_000_000, "{id}");
    assert_eq!(peer, format!("127.0.0.1_{}", client.local_addr().port()));
    assert!(client.server_check_response().unwrap().support_ability_negotiation);
    // The body of a `ServerCheckRequest` is not parsed, so invalid JSON is accepted.
    let response = client.call_raw("ServerCheckRequest", b"no json", &[]).unwrap();
    assert_eq!(response.json().unwrap()["connectionId"], id);
}

#[test]
fn connection_id_is_stable_and_unique() {
    let server = shared_server();
    let (first, second) = (client(&server), client(&server));
    assert_ne!(first.connection_id(), second.connection_id());
    let again = call(&first, "ServerCheckRequest", &json!({}));
    assert_eq!(again.json().unwrap()["connectionId"], first.connection_id().unwrap());
    // A second setup is ignored (`grpc-protocol.md` 1.4): no acknowledgement, no disconnect.
    first.send_on_stream("ConnectionSetupRequest", br#"{"labels":{"module":"config"}}"#).unwrap();
    first.health_check().unwrap();
    first.register(&service("conformance-second-setup"), &instance("10.0.0.1", 1, &[])).unwrap();
}

#[test]
fn health_check_gets_code_301_before_connection_setup_and_succeeds_after() {
    let server = shared_server();
    let response = call(&unary_client(&server), "HealthCheckRequest", &json!({}));
    assert_eq!(
        summary(&response),
        expected_outcome("ErrorResponse", 500, 301, "Connection is unregistered.")
    );
    assert_eq!(response.json().unwrap()["success"], false);
    let response = call(&client(&server), "HealthCheckRequest", &json!({}));
    assert_eq!(summary(&response), expected_outcome("HealthCheckResponse", 200, 0, ""));
    assert_eq!(response.json().unwrap()["success"], true);
}

#[test]
fn unknown_request_types_get_302_even_before_setup() {
    let server = shared_server();
    for client in [unary_client(&server), client(&server)] {
        for kind in [
            "NoSuchRequest",
            "",
            "instancerequest",
            "InstanceResponse",
            "NotifySubscriberRequest",
            "PushAckRequest",
            "ConnectionSetupRequest",
            "ErrorResponse",
        ] {
            let response = call(&client, kind, &json!({}));
            let expected = expected_outcome("ErrorResponse", 500, 302, "RequestHandler Not Found");
            assert_eq!(summary(&response), expected, "{kind:?}");
        }
    }
}

#[test]
fn unhandled_request_gets_code_302_and_server_lists_only_implemented_abilities() {
    let server = shared_server();
    let client = client(&server);
    for kind in ["LockNotificationRequest", "PushAckRequest"] {
        assert_eq!(summary(&call(&client, kind, &json!({}))).2, 302, "{kind}");
    }
    let abilities = client.server_abilities().unwrap();
    let named = |is_enabled: bool| {
        let named = abilities.iter().filter(|(_, on)| **on == is_enabled);
        named.map(|(key, _)| key.as_str()).collect::<Vec<_>>()
    };
    let implemented = [
        "agent",
        "agentCardV1",
        "fuzzyWatch",
        "lock",
        "mcp",
        "mcpDraftRelease",
        "supportPersistentInstanceByGrpc",
    ];
    assert_eq!(named(true), implemented, "only implemented abilities (7.2)");
    assert!(named(false).is_empty());
}

#[test]
fn cluster_requests_on_the_sdk_port_get_502() {
    let server = shared_server();
    for client in [unary_client(&server), client(&server)] {
        for kind in [
            "ServerLoaderInfoRequest",
            "ServerReloadRequest",
            "MemberReportRequest",
            "DistroDataRequest",
            "ConfigChangeClusterSyncRequest",
        ] {
            let response = call(&client, kind, &json!({}));
            let text = format!(" invoke {kind} from sdk is forbidden");
            assert_eq!(summary(&response), expected_outcome("ErrorResponse", 500, 502, &text));
        }
    }
    until_metric(&server, r#"nacre_refusals_total{class="cluster_only"}"#, 10.0);
}

#[test]
fn malformed_json_gets_error_502() {
    let server = shared_server();
    let client = client(&server);
    let deep = format!(r#"{{"serviceName":{}1{}}}"#, "[".repeat(50_000), "]".repeat(50_000));
    for body in ["", "{", "[]x", "{\"instance\":7}", "\u{fffd}", "{\"serviceName\":\"\\x\"}", &deep]
    {
        let response = client.call_raw("InstanceRequest", body.as_bytes(), &[]).unwrap();
        let (kind, result, error, _) = summary(&response);
        let prefix = &body[..body.len().min(40)];
        assert_eq!((kind.as_str(), result, error), ("ErrorResponse", 500, 502), "{prefix:?}");
    }
    let response = client.call_raw("InstanceRequest", b"null", &[]).unwrap();
    assert_eq!(summary(&response), expected_outcome("ErrorResponse", 500, 502, "Invalid request"));
    until_metric(&server, r#"nacre_refusals_total{class="malformed"}"#, 8.0);
}

#[test]
fn request_json_may_have_unknown_keys_numeric_strings_and_derived_keys() {
    let server = shared_server();
    let client = client(&server);
    let body = json!({
        "headers": {}, "module": "config", "success": false, "unknown": [{"deeper": null}],
        "namespace": null, "serviceName": "conformance-lenient", "groupName": "DEFAULT_GROUP",
        "type": "registerInstance",
        "instance": {
            "ip": "10.0.0.1", "port": "80", "weight": "2.5", "enabled": "true", "healthy": true,
            "instanceHeartBeatInterval": 1, "metadata": null, "clusterName": "", "instanceId": "",
        },
    });
    let (kind, result, ..) = summary(&call(&client, "InstanceRequest", &body));
    assert_eq!((kind.as_str(), result), ("InstanceResponse", 200));
    let found = client.query(&service("conformance-lenient"), "", false).unwrap();
    let host = &found.hosts[0];
    assert_eq!((host.port, host.weight, host.enabled), (80, 2.5, true));
    assert_eq!(host.cluster_name.as_deref(), Some("DEFAULT"));
}

#[test]
fn setup_with_an_empty_ability_table_is_acknowledged_within_100_ms() {
    let server = shared_server();
    // Take the fastest of ten attempts, because a busy machine may delay any of them.
    let best = (0..10).map(|_| measure_setup_ack_latency(&server)).min().unwrap();
    assert!(best <= SETUP_ACK_MAX, "{best:?}");
}

fn measure_setup_ack_latency(server: &Server) -> Duration {
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
    let sent = Instant::now();
    peer.send_setup(1, br#"{"labels":{"module":"naming"},"abilityTable":{}}"#).unwrap();
    let frame = peer.wait_for(WAIT, |frame| frame.is(kind::DATA, 1)).unwrap();
    let after = sent.elapsed();
    let (message, _) = envelope::split_message(&frame.payload).unwrap().unwrap();
    let push = envelope::decode(message).unwrap();
    assert_eq!(push.kind, "SetupAckRequest");
    let body: serde_json::Value = serde_json::from_slice(push.body).unwrap();
    assert!(body["requestId"].is_null() && body["abilityTable"].is_object(), "{body}");
    after
}

/// The Rust SDK notices a killed server only if its stream has received response headers.
#[test]
fn stream_gets_response_headers_when_it_opens() {
    let server = shared_server();
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
    let block = header_block("/BiRequestStream/requestBiStream");
    peer.send_frame(kind::HEADERS, flag::END_HEADERS, 1, &block).unwrap();
    let frame = peer.wait_for(WAIT, |frame| frame.head.stream == 1).unwrap();
    assert!(frame.is(kind::HEADERS, 1) && !frame.head.has(flag::END_STREAM), "{frame:?}");
}

#[test]
fn a_setup_without_an_ability_table_gets_no_acknowledgement() {
    let server = shared_server();
    let client = client_as(&server, Profile::default().without_abilities());
    let error = client.next_push(QUIET).unwrap_err();
    assert!(matches!(error, ClientError::Timeout { .. }), "{error}");
    client.health_check().unwrap();
}

#[test]
fn only_naming_and_ai_connections_can_register_instances() {
    let server = shared_server();
    for (module, is_allowed) in [("naming", true), ("ai", true), ("config", false), ("lock", false)]
    {
        let client = client_as(&server, Profile::for_module(module));
        let service = service(&format!("conformance-module-{module}"));
        let result = client.register(&service, &instance("10.0.0.1", 1, &[]));
        match result {
            Ok(()) => assert!(is_allowed, "{module}"),
            Err(error) => {
                assert!(!is_allowed && error.error_code() == Some(-401), "{module}: {error}");
                let id = client.connection_id().unwrap();
                let text = format!("Client [{id}] connection already disconnect");
                assert!(error.to_string().contains(&text), "{error}");
            }
        }
        assert!(client.query(&service, "", false).is_ok(), "any module may query: {module}");
    }
}

#[test]
fn unexpected_stream_messages_are_ignored() {
    let server = shared_server();
    let client = client(&server);
    for (kind, body) in [
        ("NoSuchType", &b"{}"[..]),
        ("InstanceRequest", b"{}"),
        ("HealthCheckRequest", b"{}"),
        ("ConnectionSetupRequest", b"no json"),
        ("NotifySubscriberResponse", b"{\"requestId\":\"no number\"}"),
        ("NotifySubscriberResponse", b"{\"requestId\":\"987654321\",\"resultCode\":200}"),
        ("", b""),
    ] {
        client.send_on_stream(kind, body).unwrap();
    }
    assert!(client.next_push(QUIET).is_err(), "no response is sent on the stream");
    let service = service("conformance-odd-stream");
    client.subscribe(&service, "").unwrap();
    client.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    client.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
}

#[test]
fn oversized_message_is_rejected_and_the_connection_stays_usable() {
    let server = shared_server();
    let client = client(&server);
    let body = vec![b' '; 11 << 20];
    let error = client.call_raw("InstanceRequest", &body, &[]).unwrap_err();
    let ClientError::Grpc { status: 8, message } = error else { panic!("{error}") };
    let text = format!("gRPC message exceeds maximum size {MESSAGE_BYTES_MAX}: ");
    assert!(message.starts_with(&text), "{message}");
    client.health_check().unwrap();
    until_metric(&server, r#"nacre_limit_reached_total{limit="message_bytes"}"#, 1.0);
}

#[test]
fn message_just_under_ten_mib_is_accepted() {
    let server = shared_server();
    let client = client(&server);
    let mut body = br#"{"serviceName":"conformance-large","groupName":"DEFAULT_GROUP"}"#.to_vec();
    body.resize(MESSAGE_BYTES_MAX - 256, b' ');
    let response = client.call_raw("ServiceQueryRequest", &body, &[]).unwrap();
    assert_eq!(summary(&response), expected_outcome("QueryServiceResponse", 200, 0, ""));
}

#[test]
fn invalid_parameters_get_400_with_nacos_messages() {
    let server = shared_server();
    let client = client(&server);
    let base = json!({
        "namespace": "public", "serviceName": "conformance-params", "groupName": "DEFAULT_GROUP",
        "type": "registerInstance", "instance": {"ip": "10.0.0.1", "port": 80},
    });
    let long = |len: usize| "a".repeat(len);
    let length = |name: &str, len: u32| {
        format!("Param '{name}' is illegal, the param length should not exceed {len}.")
    };
    let characters = |name: &str| {
        format!("Param '{name}' is illegal, illegal characters should not appear in the param.")
    };
    let port = "Param 'port' is illegal, the value should be between 0 and 65535.".to_owned();
    for (path, value, reason) in [
        ("/namespace", json!(long(65)), length("namespaceId/tenant", 64)),
        ("/namespace", json!("a b"), characters("namespaceId/tenant")),
        ("/serviceName", json!(long(513)), length("serviceName", 512)),
        ("/serviceName", json!("g@@s"), characters("serviceName")),
        ("/groupName", json!(long(129)), length("group", 128)),
        ("/groupName", json!("a/b"), characters("group")),
        ("/instance/ip", json!(long(129)), length("ip", 128)),
        ("/instance/ip", json!("10.0 .0.1"), characters("ip")),
        ("/instance/port", json!(65_536), port.clone()),
        ("/instance/port", json!(-1), port),
        ("/instance/clusterName", json!(long(65)), length("cluster", 64)),
        ("/instance/clusterName", json!("a#b"), characters("cluster")),
        ("/instance/metadata", json!({"k": long(1_024)}), length("Metadata", 1_024)),
    ] {
        let mut body = base.clone();
        body["instance"]["clusterName"] = json!("");
        body["instance"]["metadata"] = json!({});
        *body.pointer_mut(path).unwrap() = value;
        let text = format!("Param check invalid:{reason}");
        let expected = expected_outcome("InstanceResponse", 500, 400, &text);
        assert_eq!(summary(&call(&client, "InstanceRequest", &body)), expected, "{path}");
    }
    until_metric(&server, r#"nacre_refusals_total{class="parameter"}"#, 13.0);
}

#[test]
fn parameter_error_has_the_response_type_of_its_request() {
    let server = shared_server();
    let client = client(&server);
    for (request, response, body) in [
        (
            "BatchInstanceRequest",
            "BatchInstanceResponse",
            json!({"type": "batchRegisterInstance", "instances": []}),
        ),
        ("ServiceQueryRequest", "QueryServiceResponse", json!({})),
        ("SubscribeServiceRequest", "SubscribeServiceResponse", json!({"subscribe": true})),
        ("ServiceListRequest", "ServiceListResponse", json!({"pageNo": 1, "pageSize": 1})),
    ] {
        let mut body = body;
        body["groupName"] = json!("not a group");
        body["serviceName"] = json!("conformance-typed");
        let (kind, result, error, _) = summary(&call(&client, request, &body));
        assert_eq!((kind.as_str(), result, error), (response, 500, 400), "{request}");
    }
}

#[test]
fn unknown_operation_type_in_a_naming_request_gets_400() {
    let server = shared_server();
    let client = client(&server);
    let body = json!({
        "serviceName": "conformance-op", "groupName": "DEFAULT_GROUP", "type": "updateInstance",
        "instance": {"ip": "10.0.0.1", "port": 80}, "instances": [], "watchType": "LOOK",
        "groupKeyPattern": "public>>*>>*",
    });
    for (request, operation) in [
        ("InstanceRequest", "updateInstance"),
        ("BatchInstanceRequest", "updateInstance"),
        ("NamingFuzzyWatchRequest", "LOOK"),
    ] {
        let response = call(&client, request, &body);
        let (_, result, error, text) = summary(&response);
        assert!(result != 200 && error == 400, "{request}: {result} {error}");
        assert!(text.contains(&format!("Unsupported request type {operation}")), "{text}");
    }
}

#[test]
fn unknown_methods_are_unimplemented() {
    let server = shared_server();
    let client = unary_client(&server);
    for path in ["/Request/other", "/grpc.health.v1.Health/check", "/RequestStream/requestStream"] {
        let error = client.call_bytes(path, vec![0, 0, 0, 0, 0]).unwrap_err();
        assert!(matches!(error, ClientError::Grpc { status: 12, .. }), "{path}: {error}");
    }
    call(&client, "ServerCheckRequest", &json!({}));
    until_metric(&server, r#"nacre_refusals_total{class="unknown_method"}"#, 3.0);
}

#[test]
fn connection_ids_are_unique_among_concurrent_clients() {
    let server = shared_server();
    let clients: Vec<Client> = (0..64).map(|_| unary_client(&server)).collect();
    let mut ids: Vec<_> = clients.iter().map(|client| client.connection_id().unwrap()).collect();
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(ids.len(), clients.len());
}

#[test]
fn ipv4_and_ipv6_clients_are_served() {
    let server = Server::start_with(&["-D", "nacos.remote.grpc.listen.ip=127.0.0.1,::1"]);
    let address =
        std::net::SocketAddr::from((std::net::Ipv6Addr::LOCALHOST, server.grpc_address().port()));
    let ipv6_client = Client::connect(address, Profile::default()).unwrap();
    let id = ipv6_client.connection_id().unwrap();
    assert!(id.ends_with(&format!("_{}", ipv6_client.local_addr().port())), "{id}");
    let service = service("families");
    ipv6_client.register(&service, &instance("fe80::1", 80, &[])).unwrap();
    let found = client(&server).query(&service, "", false).unwrap();
    assert_eq!(found.hosts[0].ip, "fe80::1");
}

#[test]
fn gzip_requests_get_uncompressed_responses() {
    use std::io::Write;
    let server = shared_server();
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
    let mut plain = Vec::new();
    envelope::encode("ServerCheckRequest", "", &[], b"{}", &mut plain);
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&plain).unwrap();
    let packed = gzip.finish().unwrap();
    let mut message = vec![1];
    message.extend((packed.len() as u32).to_be_bytes());
    message.extend(packed);
    let block = header_block_with("/Request/request", &[("grpc-encoding", "gzip")]);
    peer.send_frame(kind::HEADERS, flag::END_HEADERS, 1, &block).unwrap();
    peer.send_frame(kind::DATA, flag::END_STREAM, 1, &message).unwrap();
    let response = peer.read_response(1, WAIT).unwrap();
    assert_eq!(response.header("grpc-status"), Some("0"));
    let (message, _) = envelope::split_message(&response.data).unwrap().unwrap();
    assert_eq!(envelope::decode(message).unwrap().kind, "ServerCheckResponse");
}

#[test]
fn expired_deadline_returns_deadline_exceeded() {
    let server = shared_server();
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
    let block = header_block_with("/Request/request", &[("grpc-timeout", "200m")]);
    peer.send_frame(kind::HEADERS, flag::END_HEADERS, 1, &block).unwrap();
    // The request message is never sent, so the deadline expires.
    assert_eq!(peer.read_response(1, WAIT).unwrap().header("grpc-status"), Some("4"));
    until_metric(&server, r#"nacre_refusals_total{class="deadline"}"#, 1.0);
}

/// Number of calls made with Nagle's algorithm enabled. Only the last `NAGLE_MEASURED` are
/// measured, because the kernel acknowledges a connection's first segments immediately anyway.
const NAGLE_CALLS: u32 = 200;
const NAGLE_MEASURED: usize = 100;
/// The highest acceptable median latency: half of the kernel's minimum delayed-ACK timeout.
const NAGLE_MEDIAN_MAX: Duration = Duration::from_millis(20);

#[test]
fn a_client_without_nodelay_does_not_wait_for_delayed_acknowledgements() {
    let server = shared_server();
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
    peer.socket().set_nodelay(false).unwrap();
    let block = nacre_client::raw::header_block("/Request/request");
    let mut message = Vec::new();
    envelope::encode_message("ServerCheckRequest", "", &[], b"{}", &mut message);
    let mut latencies: Vec<Duration> = (0..NAGLE_CALLS)
        .map(|number| {
            let stream = 2 * number + 1;
            let started_at = Instant::now();
            peer.send_frame(kind::HEADERS, flag::END_HEADERS, stream, &block).unwrap();
            peer.send_frame(kind::DATA, flag::END_STREAM, stream, &message).unwrap();
            assert_eq!(peer.read_response(stream, WAIT).unwrap().header("grpc-status"), Some("0"));
            started_at.elapsed()
        })
        .collect();
    let measured = &mut latencies[NAGLE_CALLS as usize - NAGLE_MEASURED..];
    measured.sort_unstable();
    let median = measured[NAGLE_MEASURED / 2];
    assert!(median <= NAGLE_MEDIAN_MAX, "{median:?}");
}
