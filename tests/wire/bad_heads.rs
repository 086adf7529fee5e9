//! Sends malformed bodies to every route, and malformed request heads.

use crate::wire::support::*;
use flate2::Compression;
use flate2::write::GzEncoder;
use nacre_testkit::catalog::{CompatibilityLabel, Route, all_routes, routes_with_ai};
use nacre_testkit::http::Response;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::server::Server;
use std::io::Write;

/// One byte over the largest body limit of routes that carry no config content.
const LARGE_BYTES: usize = 10 * 1024 * 1024 + 1;

/// Parameters that are valid for every route, so that only the bad body can cause a failure.
const VALID_PARAMS: &str = "serviceName=new&groupName=DEFAULT_GROUP&ip=192.0.2.9&port=9&weight=2\
                     &ephemeral=true&metadata=a%3Db&protectThreshold=0.5&clusterName=DEFAULT\
                     &healthy=true&checkPort=80&useInstancePort4Check=true\
                     &healthChecker=%7B%22type%22%3A%22TCP%22%7D&dataId=seeded\
                     &group=DEFAULT_GROUP&content=changed&namespaceId=kept&namespaceName=changed\
                     &namespace=kept&namespaceShowName=changed&customNamespaceId=new\
                     &username=kept&newPassword=changed&password=changed&role=new&resource=x:*:*\
                     &action=r&entry=pushEnabled&value=false&ids=1&pageNo=1&pageSize=9&quota=7\
                     &passwordHash=";

pub struct RawRequest;

impl RawRequest {
    fn connect_and_send(server: &Server, bytes: &[u8]) -> RawConnection {
        let mut http = RawConnection::connect(server);
        http.try_send(bytes);
        http.shutdown_write();
        http
    }

    pub fn send(server: &Server, bytes: &[u8]) -> Option<Response> {
        Self::connect_and_send(server, bytes).response()
    }
}

fn body_case(name: &str, bytes: &[u8]) -> (String, Vec<u8>) {
    (name.to_owned(), bytes.to_vec())
}

fn malformed_bodies() -> Vec<(String, Vec<u8>)> {
    const FORM: &str = "application/x-www-form-urlencoded";
    const PARTS: &str = "multipart/form-data; boundary=x";
    let part = |at: usize| format!("--x\r\ncontent-disposition: form-data; name=p{at}\r\n\r\n\r\n");
    let many: String = (0..65).map(part).collect::<String>() + "--x--";
    vec![
        body_case(FORM, b"x=%"),
        body_case(FORM, b"x=%g0"),
        body_case(FORM, b"x=\xff\xfe"),
        body_case(FORM, b"x=\0"),
        body_case("application/x-www-form-urlencoded;charset=GBK", b"\xc4\xe3=\xba\xc3"),
        body_case(FORM, "&x=1".repeat(1_100).as_bytes()),
        body_case(PARTS, b"no parts"),
        body_case(PARTS, b""),
        body_case(PARTS, b"--x\r\n\r\n\r\n--x--"),
        body_case(PARTS, b"--x\r\ncontent-disposition: form-data; name=a\r\n\r\nunfinished"),
        body_case(PARTS, b"--y\r\ncontent-disposition: form-data; name=a\r\n\r\n1\r\n--y--"),
        body_case(PARTS, b"--x\r\ncontent-disposition: form-data; name=a\r\n\r\n\xff\r\n--x--"),
        body_case(PARTS, b"--x\r\ncontent-disposition: form-data; name=a\r\n\r\n\0\r\n--x--"),
        body_case(PARTS, many.as_bytes()),
    ]
}

/// Request bodies with invalid framing, each as (header lines, bytes sent after the head).
fn badly_framed_bodies() -> Vec<(&'static str, Vec<u8>)> {
    const CHUNKED: &str = "transfer-encoding: chunked\r\n";
    vec![
        ("content-length: 10\r\n", b"abc".to_vec()),
        (CHUNKED, b"zz\r\nabc\r\n0\r\n\r\n".to_vec()),
        (CHUNKED, b"-1\r\nabc\r\n0\r\n\r\n".to_vec()),
        (CHUNKED, b"FFFFFFFFFFFFFFFFF\r\nabc\r\n0\r\n\r\n".to_vec()),
        (CHUNKED, b"3\r\nabcXX0\r\n\r\n".to_vec()),
        (CHUNKED, b"5\r\nabc".to_vec()),
        (CHUNKED, b"3\r\nabc\r\n".to_vec()),
        ("content-length: 3\r\ncontent-length: 4\r\n", b"abcd".to_vec()),
        ("content-length: -1\r\n", b"abc".to_vec()),
        ("content-length: +3\r\n", b"abc".to_vec()),
        ("content-length: 0x3\r\n", b"abc".to_vec()),
        ("content-length: 99999999999999999999\r\n", b"abc".to_vec()),
        ("transfer-encoding: gzip\r\n", b"abc".to_vec()),
        ("transfer-encoding: chunked, gzip\r\n", b"3\r\nabc\r\n0\r\n\r\n".to_vec()),
        ("transfer-encoding: identity\r\n", b"abc".to_vec()),
    ]
}

/// Whether a body of [`LARGE_BYTES`] may be valid: configs can be that long.
fn accepts_config_content(row: &Route, method: &str) -> bool {
    if row.path.contains("/ai/") {
        return row.body_bytes_max >= LARGE_BYTES;
    }
    let paths = [
        "/cs/configs",
        "/cs/config",
        "/cs/config/batch",
        "/cs/config/gray",
        "/cs/config/import",
        "/nacre/review",
        "/nacre/keys/list",
        "/nacre/keys/diff",
        "/nacre/keys/edit",
        "/nacre/preview/import",
    ];
    let is_config = paths.iter().any(|path| row.path.ends_with(path));
    let is_draft = row.path.ends_with("/cs/change") || row.path.ends_with("/cs/change/check");
    method == "POST" && is_config || method != "GET" && is_draft
}

/// Sends each malformed body to each route with a valid query. Returns the accepted requests.
pub fn send_bad_bodies(server: &Server) -> Vec<String> {
    let mut accepted = Vec::new();
    let mut http = RawConnection::connect(server);
    let (bodies, frames) = (malformed_bodies(), badly_framed_bodies());
    for row in routes_with_ai().iter().filter(|row| row.label != CompatibilityLabel::Inner) {
        for method in row.methods() {
            let target = format!("{}?{VALID_PARAMS}", row.full_path());
            for (kind, body) in &bodies {
                http.send_request(method, &target, &format!("content-type: {kind}\r\n"), body);
            }
            let head =
                |lines: &str| format!("{method} {target} HTTP/1.1\r\nhost: x\r\n{lines}\r\n");
            let framed = frames.iter().map(|(lines, body)| {
                RawRequest::connect_and_send(server, &[head(lines).as_bytes(), body].concat())
            });
            let framed: Vec<RawConnection> = framed.collect();
            for at in 0..bodies.len() {
                let response = http.response().expect("a response to each request");
                if response.status != 400 || response.body.is_empty() {
                    accepted.push(format!("{method} {} body {at}: {response:?}", row.path));
                }
            }
            for (at, mut framed) in framed.into_iter().enumerate() {
                let response = framed.response();
                // The server may also close the connection on broken framing, without a response.
                if response
                    .as_ref()
                    .is_some_and(|response| !matches!(response.status, 400 | 413 | 501))
                {
                    accepted.push(format!("{method} {} frame {at}: {response:?}", row.path));
                }
            }
            if !accepts_config_content(row, method) {
                let announced = head(&format!("content-length: {LARGE_BYTES}\r\n"));
                let response = RawRequest::send(server, announced.as_bytes());
                if response.as_ref().is_none_or(|response| response.status != 413) {
                    accepted.push(format!("{method} {} announced: {response:?}", row.path));
                }
            }
        }
    }
    accepted
}

/// Covers a complete body that exceeds the config size limit, and an endless chunked body.
#[test]
fn oversized_and_endless_bodies_are_rejected() {
    let server = shared_server();
    let query = "dataId=bad_heads_long&group=G&groupName=G&namespaceId=\
                 &grayName=n&grayVersion=1.0.0&grayRuleExp=a%3Db";
    let target = |path: &str| format!("/nacos{path}?{query}");
    let form = "content-type: application/x-www-form-urlencoded\r\n";
    let mut content = b"content=".to_vec();
    content.resize(content.len() + LARGE_BYTES, b'x');
    for row in all_routes().iter().filter(|row| accepts_config_content(row, row.methods()[0])) {
        // Skip the routes that have no `content` form field.
        let endings = ["/import", "/batch", "/change", "/change/check"];
        if endings.iter().any(|end| row.path.ends_with(end)) || row.path.contains("/nacre/keys/") {
            continue;
        }
        // The review route computes a diff, so it has a lower body size limit than other routes.
        let limit = if row.path.ends_with("/review") { "is 1048576" } else { "10485760" };
        let mut http = RawConnection::connect(&server);
        let response = http.request_with("POST", &target(row.path), form, &content);
        assert_eq!(response.status, 400, "{}: {response:?}", row.path);
        assert!(response.text_lossy().contains(limit), "{}: {}", row.path, response.text_lossy());
    }
    let endless = "POST /nacos/v1/ns/instance?serviceName=s&ip=192.0.2.1&port=1 HTTP/1.1\r\n\
                   host: x\r\ntransfer-encoding: chunked\r\n\r\n";
    let mut http = RawConnection::connect(&server);
    http.send(endless.as_bytes());
    let chunk = [b"10000\r\n".as_slice(), &[b'x'; 0x1_0000], b"\r\n"].concat();
    // The server may respond and close the connection while these chunks are being sent.
    (0..64).for_each(|_| http.try_send(&chunk));
    assert!(http.response().is_none_or(|response| response.status == 413));
    let list =
        nacre_testkit::http::send(&server, "GET", "/nacos/v1/ns/instance/list?serviceName=s");
    assert_eq!(list.json()["hosts"], serde_json::json!([]), "nothing was registered");
}

/// As in Nacos, a compressed body is not decompressed, so its parameters count as missing.
#[test]
fn compressed_body_is_not_parsed_as_a_form() {
    let server = shared_server();
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(b"serviceName=hidden&ip=192.0.2.1&port=1").unwrap();
    let body = gzip.finish().unwrap();
    let lines = "content-type: application/x-www-form-urlencoded\r\ncontent-encoding: gzip\r\n";
    for body in [&body[..], &body[..body.len() / 2], b"no gzip"] {
        let mut http = RawConnection::connect(&server);
        let response = http.request_with("POST", "/nacos/v1/ns/instance", lines, body);
        assert_eq!(response.status, 400, "{response:?}");
        assert!(!response.body.is_empty());
    }
}

/// A request with a malformed head is not executed: it gets 400, 414 or 431 and a disconnect.
#[test]
fn malformed_heads_are_rejected_with_the_reason() {
    let server = Server::start();
    let put = "POST /nacos/v1/ns/instance?serviceName=s&ip=192.0.2.1&port=1";
    let long = "x".repeat(600 * 1024);
    let target = "x".repeat(70_000);
    let many: String = (0..200).map(|at| format!("h{at}: x\r\n")).collect();
    let head = |rest: &str| format!("{put}{rest}\r\n\r\n");
    for (reason, head) in [
        ("expected METHOD /path HTTP/1.1", head("\r\nhost: x")),
        ("serves HTTP/1.1, not HTTP/'3.0'", head(" HTTP/3.0\r\nhost: x")),
        ("has no URI", "POST  HTTP/1.1\r\nhost: x\r\n\r\n".to_owned()),
        ("query parameter 'a' contains a space", head("&a=b c HTTP/1.1\r\nhost: x")),
        ("query parameter 'a' has a control", head("&a=\x01 HTTP/1.1\r\nhost: x")),
        ("query parameter 'a' has a control", head("&a=\0 HTTP/1.1\r\nhost: x")),
        ("query parameter 'a' contains the character \"", head("&a={\"b\":1} HTTP/1.1\r\nhost: x")),
        ("header 'a' has a control character", head(" HTTP/1.1\r\nhost: x\r\na: b\0c")),
        ("invalid header name 'a\\0b'", head(" HTTP/1.1\r\nhost: x\r\na\0b: c")),
        ("invalid header name 'host '", head(" HTTP/1.1\r\nhost : x")),
        ("folded header lines", head(" HTTP/1.1\r\nhost: x\r\na: b\r\n c")),
        ("header line 'abc' has no colon", head(" HTTP/1.1\r\nhost: x\r\nabc")),
        ("exactly one Host header", head(" HTTP/1.1")),
        ("exactly one Host header", head(" HTTP/1.1\r\nhost: x\r\nhost: y")),
        ("exceed 524288 bytes", head(&format!(" HTTP/1.1\r\nhost: x\r\na: {long}"))),
        ("too long; send the parameters as a form", head(&format!("&{target} HTTP/1.1"))),
        ("or 100 lines", head(&format!(" HTTP/1.1\r\nhost: x\r\n{many}"))),
        ("invalid request method", "P\x7fST / HTTP/1.1\r\nhost: x\r\n\r\n".to_owned()),
        ("not HTTP/2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_owned()),
    ] {
        let response =
            RawRequest::send(&server, head.as_bytes()).unwrap_or_else(|| panic!("{reason}"));
        assert!(matches!(response.status, 400 | 414 | 431), "{reason}: {response:?}");
        assert!(response.text().contains(reason), "{reason}: {}", response.text());
    }
    let half = RawRequest::send(&server, format!("{put} HTTP/1.1\r\nhost: x\r\n").as_bytes());
    assert!(half.is_none(), "{half:?}");
    let services = metric(&server, "nacre_services");
    assert_eq!(services, 0.0, "nothing was registered");
    until("connections", || metric(&server, "nacre_http_connections") <= 1.0);
}
