//! Bad HTTP requests are rejected with a reason, change nothing and do not stop the server.

use crate::wire::support::*;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{FORM, send, send_ok};
use nacre_testkit::server::Server;
use serde_json::json;

const ENDPOINTS: [(&str, &str); 16] = [
    ("POST", "/nacos/v1/ns/instance"),
    ("PUT", "/nacos/v1/ns/instance"),
    ("PATCH", "/nacos/v1/ns/instance"),
    ("GET", "/nacos/v1/ns/instance"),
    ("DELETE", "/nacos/v1/ns/instance"),
    ("GET", "/nacos/v1/ns/instance/list"),
    ("PUT", "/nacos/v1/ns/instance/beat"),
    ("POST", "/nacos/v1/ns/service"),
    ("PUT", "/nacos/v1/ns/service"),
    ("GET", "/nacos/v1/ns/service/list"),
    ("POST", "/nacos/v2/ns/instance"),
    ("GET", "/nacos/v2/ns/instance/list"),
    ("POST", "/nacos/v2/ns/service"),
    ("POST", "/nacos/v3/client/ns/instance"),
    ("DELETE", "/nacos/v3/client/ns/instance"),
    ("GET", "/nacos/v3/client/ns/instance/list"),
];

fn bad_queries() -> Vec<String> {
    let long = "x".repeat(2_000);
    vec![
        "serviceName=%".into(),
        "serviceName=%ff".into(),
        "serviceName=a%00b&ip=1&port=1".into(),
        "serviceName=a&ip=%zz".into(),
        "namespaceId=a.b&serviceName=s&ip=1&port=1&pageNo=1&pageSize=1&protectThreshold=0".into(),
        format!(
            "namespaceId={long}&serviceName=s&ip=1&port=1&pageNo=1&pageSize=1&protectThreshold=0"
        ),
        format!(
            "groupName={long}&serviceName=s&ip=1&port=1&pageNo=1&pageSize=1&protectThreshold=0"
        ),
        format!("{}=1", "a&".repeat(1_100)),
    ]
}

#[test]
fn bad_parameters_are_rejected_with_a_reason() {
    let server = Server::start();
    let mut http = RawConnection::connect(&server);
    for (method, path) in ENDPOINTS {
        for query in bad_queries() {
            let response = http.request(method, &format!("{path}?{query}"));
            assert!((400..500).contains(&response.status), "{method} {path}?{query}: {response:?}");
            assert!(!response.body.is_empty(), "{method} {path}?{query}");
        }
        if !path.ends_with("service/list") {
            let response = http.request(method, path);
            assert_eq!(response.status, 400, "{method} {path}: {response:?}");
            assert!(response.text().contains("serviceName"), "{response:?}");
        }
    }
    let metrics = send_ok(&server, "GET", "/nacos/v1/ns/operator/metrics?onlyStatus=false").json();
    assert_eq!((&metrics["serviceCount"], &metrics["instanceCount"]), (&json!(0), &json!(0)));
}

#[test]
fn invalid_values_are_rejected_with_nacos_messages() {
    let server = Server::start();
    let base = "/nacos/v1/ns/instance?serviceName=s&ip=10.0.0.1";
    let port = "Param 'port' is illegal, the value should be between 0 and 65535.\r\n";
    let table = [
        ("port=x", "For input string: \"x\""),
        ("port=1e3", "For input string: \"1e3\""),
        ("port=99999999999", "For input string: \"99999999999\""),
        ("port=-1", port),
        ("port=65536", port),
        ("", "Param 'port' is required."),
        ("port=", "Param 'port' is required."),
        ("port=1&weight=x", "For input string: \"x\""),
        ("port=1&weight=-1", "instance format invalid: The weights range from 0.0 to 10000.0"),
        ("port=1&weight=NaN", "instance format invalid: The weights range from 0.0 to 10000.0"),
        ("port=1&ephemeral=maybe", "Invalid boolean value [maybe]"),
        ("port=1&metadata=x", "metadata format incorrect:x"),
        (
            "port=1&clusterName=a.b",
            "Param 'cluster' is illegal, illegal characters should not appear in the param.\r\n",
        ),
        (
            "port=1&clusterName=a_b",
            "Instance 'clusterName' should be characters with only 0-9a-zA-Z-. (current: a_b)",
        ),
    ];
    for (query, text) in table {
        let response = send(&server, "POST", &format!("{base}&{query}"));
        assert_eq!((response.status, response.text()), (400, text), "{query}");
    }
    let heartbeat = send(&server, "PUT", "/nacos/v1/ns/instance/beat?serviceName=s&beat=%7B");
    assert_eq!(heartbeat.status, 400);
    let grouped = send(&server, "POST", "/nacos/v1/ns/instance?serviceName=@@s&ip=1&port=1");
    assert!(grouped.status == 400 && grouped.text().contains("groupName can't be empty"));
}

#[test]
fn oversized_bodies_and_malformed_forms_are_rejected() {
    let server = shared_server();
    let path = "/nacos/v1/ns/instance?serviceName=s&ip=1&port=1";
    let large = vec![b'a'; 10 * 1024 * 1024 + 1];
    let response = RawConnection::connect(&server).request_with("POST", path, FORM, &large);
    assert_eq!(response.status, 413, "{response:?}");
    for (kind, body) in [
        ("application/x-www-form-urlencoded", &b"weight=%"[..]),
        ("application/x-www-form-urlencoded;charset=GBK", b"metadata=\xff"),
        ("multipart/form-data; boundary=x", b"no parts"),
        ("multipart/form-data; boundary=x", b"--x\r\n\r\n\r\n--x--"),
    ] {
        let lines = format!("content-type: {kind}\r\n");
        let response = RawConnection::connect(&server).request_with("POST", path, &lines, body);
        assert_eq!(response.status, 400, "{kind}: {response:?}");
    }
}

#[test]
fn chunked_bodies_and_100_continue_work() {
    let server = shared_server();
    let name = "http_chunked";
    let mut http = RawConnection::connect(&server);
    let head = "POST /nacos/v1/ns/instance HTTP/1.1\r\nhost: x\r\n\
                content-type: application/x-www-form-urlencoded\r\n";
    http.send(format!("{head}transfer-encoding: chunked\r\n\r\n").as_bytes());
    let body = format!("serviceName={name}&ip=10.0.0.1&port=80");
    for chunk in body.as_bytes().chunks(7) {
        http.send(format!("{:x}\r\n", chunk.len()).as_bytes());
        http.send(chunk);
        http.send(b"\r\n");
    }
    http.send(b"0\r\n\r\n");
    assert_eq!(http.response().expect("an answer").text(), "ok");
    let length = body.len();
    http.send(format!("{head}expect: 100-continue\r\ncontent-length: {length}\r\n\r\n").as_bytes());
    assert_eq!(http.response().expect("100 Continue").status, 100);
    http.send(body.as_bytes());
    assert_eq!(http.response().expect("an answer").text(), "ok");
}

#[test]
fn pipelined_requests_get_responses_in_order() {
    let server = shared_server();
    let mut http = RawConnection::connect(&server);
    let path = "/nacos/v1/ns/instance/list?serviceName=http_pipelined_";
    let requests: String =
        (0..20).map(|at| format!("GET {path}{at} HTTP/1.1\r\nhost: x\r\n\r\n")).collect();
    http.send(requests.as_bytes());
    for at in 0..20 {
        let response = http.response().expect("an answer");
        let name = format!("DEFAULT_GROUP@@http_pipelined_{at}");
        assert_eq!(response.json()["name"], name);
    }
}

#[test]
fn long_list_is_compressed_if_the_client_accepts_gzip() {
    let server = shared_server();
    let name = "http_long";
    let mut http = RawConnection::connect(&server);
    for last in 0..60 {
        let query = format!("serviceName={name}&ip=10.0.0.{last}&port=80");
        assert_eq!(http.request("POST", &format!("/nacos/v1/ns/instance?{query}")).status, 200);
    }
    let path = format!("/nacos/v1/ns/instance/list?serviceName={name}");
    let plain = http.request("GET", &path);
    let small = http.request_with("GET", &path, "accept-encoding: gzip,deflate\r\n", b"");
    assert_eq!(small.header("content-encoding"), Some("gzip"));
    assert!(small.body.len() * 4 < plain.body.len());
    let mut text = Vec::new();
    std::io::Read::read_to_end(&mut flate2::read::GzDecoder::new(&*small.body), &mut text).unwrap();
    assert_eq!(text, plain.body);
}

#[test]
fn compatibility_switches_disable_old_apis() {
    let off = |label: &str| format!("nacos.core.api.compatibility.{label}.enabled=false");
    let (admin, console) = (off("admin"), off("console"));
    let server = Server::start_with(&["-D", &admin, "-D", &console]);
    for (path, status) in [
        ("/nacos/v1/ns/instance/list?serviceName=s", 200),
        ("/nacos/v1/ns/operator/metrics", 200),
        ("/nacos/v3/client/ns/instance/list?serviceName=s", 200),
        ("/nacos/v3/admin/core/state/readiness", 200),
        ("/nacos/v1/ns/instance?serviceName=s&ip=1&port=1", 410),
        ("/nacos/v2/ns/instance/list?serviceName=s", 410),
        ("/nacos/v1/console/health/liveness", 410),
        ("/nacos/v1/console/namespaces", 410),
    ] {
        let response = send(&server, "GET", path);
        assert_eq!(response.status, status, "{path}: {response:?}");
        if status == 410 {
            let message = response.json()["message"].as_str().expect("text").to_owned();
            let inner: serde_json::Value = serde_json::from_str(&message).expect("JSON in JSON");
            assert_eq!(inner["code"], 40_000);
        }
    }
    let server = Server::start_with(&["-D", &off("client")]);
    assert_eq!(send(&server, "GET", "/nacos/v1/ns/instance/list?serviceName=s").status, 410);
    assert_eq!(send(&server, "GET", "/nacos/v1/console/namespaces").status, 200);
}

#[test]
fn context_path_is_configurable() {
    let server = Server::start_with(&["-D", "server.servlet.contextPath=/registry/x"]);
    let path = "/registry/x/v1/ns/instance/list?serviceName=s";
    assert_eq!(send(&server, "GET", path).status, 200);
    assert_eq!(send(&server, "GET", "/registry/x/v1/ns/instance/list/?serviceName=s").status, 200);
    for path in ["/nacos/v1/ns/instance/list?serviceName=s", "/v1/ns/instance/list?serviceName=s"] {
        assert_eq!(send(&server, "GET", path).status, 404, "{path}");
    }
}

#[test]
fn disabled_and_missing_routes_report_the_reason() {
    let server = Server::start_with(&["-D", "nacos.extension.ai.enabled=false"]);
    for (method, path, feature) in [
        ("GET", "/v3/admin/ai/mcp/list", "the AI registry"),
        ("GET", "/v3/admin/ai/a2a/list?pageNo=1", "the AI registry"),
        ("POST", "/v3/admin/ai/a2a", "the AI registry"),
        ("PUT", "/v3/admin/ai/prompt/labels/", "the AI registry"),
        ("DELETE", "/v3/admin/ai/skills", "the AI registry"),
        ("GET", "/v3/client/ai/prompt?promptKey=p", "the AI registry"),
        ("POST", "/v3/client/ai/agents/endpoints", "the AI registry"),
        ("GET", "/v3/console/ai/skills/list", "the AI registry"),
    ] {
        let response = send(&server, method, &format!("/nacos{path}"));
        assert_eq!(response.status, 501, "{path}: {response:?}");
        assert!(
            response.text().contains(&format!("{feature} is disabled")),
            "{path}: {response:?}"
        );
    }
    for path in ["/v3/admin/ai", "/v3/admin/ai/", "/v3/client/ai", "/v3/admin/core/plugin"] {
        assert_eq!(send(&server, "GET", &format!("/nacos{path}")).status, 404, "{path}");
    }
    let response = send(&server, "GET", "/nacos/v1/ns/raft/state");
    assert_eq!(
        (response.status, response.text()),
        (501, "no such api:GET:/nacos/v1/ns/raft/state")
    );
    let response = send(&server, "PUT", "/nacos/v1/ns/instance/list");
    assert_eq!(
        (response.status, response.text()),
        (501, "no such api:PUT:/nacos/v1/ns/instance/list")
    );
}
