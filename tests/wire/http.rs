//! The HTTP port: health, state, metrics and 404 hints (`http-api.md` 4.3, 5, 7.1, 8).

use crate::wire::support::*;
use nacre_client::instance;
use nacre_client::raw::RawPeer;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{self, send, send_ok};
use nacre_testkit::server::Server;

#[test]
fn health_paths_return_200() {
    let server = shared_server();
    for path in [
        "/nacos/v1/console/health/liveness",
        "/nacos/v1/console/health/readiness",
        "/nacos/v2/console/health/liveness",
        "/nacos/v2/console/health/readiness",
        "/nacos/v3/admin/core/state/liveness",
        "/nacos/v3/admin/core/state/readiness",
        "/v3/console/health/liveness",
        "/v3/console/health/readiness",
    ] {
        let response = send_ok(&server, "GET", path);
        let body = response.text();
        let is_ok = match path.contains("v1") {
            true => body == "OK",
            false => response.code() == 0,
        };
        assert!(is_ok, "{path}: {body}");
    }
}

#[test]
fn state_endpoint_reports_mode_version_and_port() {
    let server = shared_server();
    let state = send(&server, "GET", "/nacos/v3/admin/core/state").json();
    assert_eq!(state["data"]["startup_mode"], "standalone");
    assert_eq!(state["data"]["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(state["data"]["server_port"], server.http_port().to_string());
}

#[test]
fn unknown_path_returns_404_with_a_hint() {
    let server = shared_server();
    for path in ["/x", "/nacos/x", "/nacos/v1/cs/nothing", "/v1/ns/instance/list?serviceName=x"] {
        let response = send(&server, "GET", path);
        assert_eq!(response.status, 404, "{path}: {response:?}");
        let body = response.json();
        let grpc = format!("gRPC on port {}", server.grpc_address().port());
        assert!(body["message"].as_str().unwrap().contains(&grpc), "{body}");
    }
}

#[test]
fn head_is_get_without_the_body() {
    let server = shared_server();
    // A body after the response to HEAD would corrupt the next response on this connection.
    let mut connection = RawConnection::connect(&server);
    let response = connection.request("HEAD", "/nacos/v1/console/health/liveness");
    assert_eq!((response.status, response.header("content-length")), (200, Some("2")));
    let response = connection.request("POST", "/nacos/metrics");
    assert_eq!((response.status, response.header("allow")), (405, Some("GET, HEAD, OPTIONS")));
    send_ok(&server, "OPTIONS", "/nacos/v1/ns/instance");
}

#[test]
fn metrics_parse_in_prometheus_and_openmetrics_formats() {
    let server = shared_server();
    client(&server).health_check().unwrap();
    let path = "/nacos/actuator/prometheus";
    let classic = send(&server, "GET", path);
    let open =
        http::request(&server, "GET", path).header("accept", "application/openmetrics-text").send();
    let (classic, open) = (classic.text(), open.text());
    assert!(open.ends_with("# EOF\n") && !classic.contains("# EOF"));
    for page in [classic, open] {
        for line in page.lines().filter(|line| !line.starts_with('#')) {
            let (series, value) = line.rsplit_once(' ').expect(line);
            value.parse::<f64>().expect(line);
            let name = series.split('{').next().unwrap();
            let legal = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
            assert!(name.bytes().all(legal) && series.len() > 1, "{line}");
            assert_eq!(series.contains('{'), series.ends_with('}'), "{line}");
            assert!(page.contains(&format!("# TYPE {}", metric_family(page, name))), "{line}");
        }
    }
}

/// Returns the metric family of a series: its name, without any type suffix such as `_bucket`.
fn metric_family<'a>(page: &str, name: &'a str) -> &'a str {
    let declared = |name: &str| page.contains(&format!("# TYPE {name} "));
    let suffixes = ["_bucket", "_sum", "_count", "_total"];
    let stripped = suffixes.iter().filter_map(|suffix| name.strip_suffix(suffix));
    stripped.chain([name]).find(|name| declared(name)).unwrap_or(name)
}

#[test]
fn metrics_count_client_activity() {
    let server = Server::start();
    let (publisher, subscriber) = (client(&server), client(&server));
    let service = service("counted");
    subscriber.subscribe(&service, "").unwrap();
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    let monitor = |name: &str| format!("nacos_monitor{{module=\"naming\",name=\"{name}\"}}");
    for (series, value) in [
        (monitor("serviceCount"), 1.0),
        (monitor("ipCount"), 1.0),
        (monitor("subscriberCount"), 1.0),
        (monitor("longConnection"), 2.0),
        (r#"nacos_naming_publisher{version="v2"}"#.to_owned(), 1.0),
        (r#"nacos_naming_subscriber{version="v2"}"#.to_owned(), 1.0),
    ] {
        until(&series, || metric(&server, &series) == value);
    }
    until_metric(&server, r#"nacre_pushes_total{outcome="acknowledged"}"#, 1.0);
    let timer = r#"nacre_request_duration_seconds_count{type="InstanceRequest"}"#;
    until_metric(&server, timer, 1.0);
}

#[test]
fn grpc_port_serves_a_plain_health_check() {
    use nacre_client::http2::frame::{flag, kind};
    use nacre_client::http2::hpack::{Indexing, put_field};
    let server = shared_server();
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
    let mut block = Vec::new();
    let fields =
        [(":method", "GET"), (":scheme", "http"), (":path", "/health"), (":authority", "x")];
    for (name, value) in fields {
        put_field(name, value, Indexing::Without, &mut block);
    }
    peer.send_frame(kind::HEADERS, flag::END_HEADERS | flag::END_STREAM, 1, &block).unwrap();
    let response = peer.read_response(1, WAIT).unwrap();
    assert_eq!(response.header(":status"), Some("200"));
    assert!(!response.data.is_empty());
}

#[test]
fn root_path_redirects_to_a_multi_segment_context_path() {
    let server = Server::start_with(&["-D", "server.servlet.contextPath=/infra/nacos"]);
    let redirect = send(&server, "GET", "/");
    assert_eq!((redirect.status, redirect.header("location")), (302, Some("infra/nacos/")));
    assert_eq!(send(&server, "GET", "/infra/nacos/").status, 200);
}
