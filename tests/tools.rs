//! Runs third-party tools against the real server as independent checks. Versions are pinned in
//! tests/tools; see the README.md there.

mod ai;
mod alerts;
mod console;
mod consul;
mod dapr;
mod dns;
mod envoy;
mod frameworks;
mod health;
mod oidc;
pub mod prometheus;
mod proxyless;
mod spring_cloud;
mod squid;
mod traefik_files;
mod typed;

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use nacre_testkit::certificates::{Certificates, as_strs};
use nacre_testkit::http::send_ok;
use nacre_testkit::prepared::{TOOL_SECONDS_MAX, has_tool, run, tool_command};
use nacre_testkit::server::{Directory, Server};
use serde_json::Value;

/// Requests per load run: few enough to take only seconds. Every response is checked.
const REQUESTS: u64 = 5_000;
/// Number of test cases in h2spec 2.2.1 with `--strict` (one fewer without).
const H2SPEC_CASES: u64 = 146;

fn proto_path() -> &'static str {
    concat!(env!("CARGO_MANIFEST_DIR"), "/../proto/nacos_grpc_service.proto")
}

/// Encodes a length-delimited protobuf field. `content` must be shorter than 128 bytes.
fn protobuf_field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2, u8::try_from(content.len()).expect("a short field")];
    bytes.extend_from_slice(content);
    bytes
}

/// `Payload { metadata: Metadata { type }, body: Any { value } }`, encoded by hand, so that the
/// test does not use the server's own encoder.
fn encode_payload(kind: &str, body: &str) -> Vec<u8> {
    let mut bytes = protobuf_field(2, &protobuf_field(3, kind.as_bytes()));
    bytes.extend(protobuf_field(3, &protobuf_field(2, body.as_bytes())));
    bytes
}

/// Parses h2spec's summary line: `N tests, N passed, N skipped, N failed`.
fn h2spec_counts(output: &str) -> Option<(u64, u64, u64, u64)> {
    let line = output.lines().rev().find(|line| line.contains(" tests, "))?;
    let mut numbers = line.split(|c: char| !c.is_ascii_digit()).filter_map(|n| n.parse().ok());
    Some((numbers.next()?, numbers.next()?, numbers.next()?, numbers.next()?))
}

fn run_h2spec(server: &Server, more: &[&str]) -> (u64, u64, u64, u64) {
    let port = server.grpc_address().port().to_string();
    let mut arguments = vec!["-h", "127.0.0.1", "-p", &port, "-P", "/health", "-o", "5"];
    arguments.extend(more);
    let (_, output) = run("h2spec", &arguments);
    let counts = h2spec_counts(&output).unwrap_or_else(|| panic!("no h2spec summary:\n{output}"));
    assert_eq!(counts.3, 0, "h2spec {more:?} found failures:\n{output}");
    counts
}

#[test]
fn h2spec_finds_no_failure() {
    if !has_tool("h2spec") {
        return;
    }
    let server = Server::start();
    let (tests, passed, skipped, _) = run_h2spec(&server, &[]);
    assert_eq!(tests, passed + skipped);
    let (tests, passed, skipped, _) = run_h2spec(&server, &["--strict"]);
    assert_eq!((tests, passed, skipped), (H2SPEC_CASES, H2SPEC_CASES, 0));
}

#[test]
fn h2spec_finds_no_failure_over_tls() {
    if !has_tool("h2spec") {
        return;
    }
    let server = Server::start_with(&as_strs(&Certificates::generate().grpc_arguments()));
    let (tests, passed, skipped, _) = run_h2spec(&server, &["--strict", "--tls", "--insecure"]);
    assert_eq!((tests, passed, skipped), (H2SPEC_CASES, H2SPEC_CASES, 0));
}

#[test]
fn grpcurl_uses_tls_and_is_rejected_without_a_certificate() {
    if !has_tool("grpcurl") {
        return;
    }
    let certificates = Certificates::generate();
    let server = Server::start_with(&as_strs(&certificates.mutual_grpc_arguments()));
    let address = format!("localhost:{}", server.grpc_address().port());
    let file = |name| certificates.path(name);
    let [ca, cert, key] = [file("authority"), file("client"), file("client-key")];
    let trust = ["-max-time", "5", "-cacert", &ca];
    let identity = ["-cert", &cert, "-key", &key];
    let target = [&address, "grpc.health.v1.Health/Check"];
    let (is_ok, output) = run("grpcurl", &[&trust[..], &identity, &target].concat());
    assert!(is_ok && output.contains(r#""status": "SERVING""#), "{output}");
    // grpcurl retries until it times out; the server's log has the reason.
    for invalid in [&trust[..], &["-max-time", "5", "-plaintext"]] {
        let (is_ok, output) = run("grpcurl", &[invalid, &target].concat());
        assert!(!is_ok, "{output}");
    }
    let log = server.log_tail();
    assert!(log.contains("port=grpc error=peer sent no certificates"), "{log}");
}

fn assert_h2load_succeeds(arguments: &[&str]) {
    let (is_ok, output) = run("h2load", arguments);
    let all = format!("{REQUESTS} succeeded, 0 failed, 0 errored, 0 timeout");
    assert!(is_ok && output.contains(&all), "h2load {arguments:?}:\n{output}");
    let statuses = format!("status codes: {REQUESTS} 2xx, 0 3xx, 0 4xx, 0 5xx");
    assert!(output.contains(&statuses), "h2load {arguments:?}:\n{output}");
}

#[test]
fn h2load_health_and_grpc_requests_all_succeed() {
    if !has_tool("h2load") {
        return;
    }
    let server = Server::start();
    let requests = REQUESTS.to_string();
    let load = ["-n", &requests, "-c", "8", "-m", "32"];
    let health = format!("http://{}/health", server.grpc_address());
    assert_h2load_succeeds(&[&load[..], &[&health]].concat());

    let directory = Directory::new("h2load");
    let file = directory.path().join("call");
    let message = encode_payload("ServerCheckRequest", "{}");
    let mut call = vec![0, 0, 0, 0, u8::try_from(message.len()).expect("a short message")];
    call.extend(message);
    fs::write(&file, call).expect("write the call");
    let file = file.to_string_lossy();
    let call = format!("http://{}/Request/request", server.grpc_address());
    let grpc = ["-d", &file, "-H", "content-type: application/grpc", "-H", "te: trailers", &call];
    assert_h2load_succeeds(&[&load[..], &grpc].concat());
}

/// Makes one call with grpcurl in protobuf's text format, the only format that can express an `Any`
/// without a type URL.
fn grpcurl_call(server: &Server, method: &str, request: &str) -> (bool, String) {
    let address = server.grpc_address().to_string();
    let proto = proto_path();
    let (dir, file) = proto.rsplit_once('/').expect("a path with a folder");
    let schema = ["-plaintext", "-max-time", "20", "-import-path", dir, "-proto", file];
    let call = ["-format", "text", "-d", request, &address, method];
    run("grpcurl", &[&schema[..], &call].concat())
}

#[test]
fn grpcurl_calls_succeed_with_the_proto_file() {
    if !has_tool("grpcurl") {
        return;
    }
    let server = Server::start();
    let check = r#"metadata { type: "ServerCheckRequest" } body { value: "{}" }"#;
    let (is_ok, output) = grpcurl_call(&server, "Request/request", check);
    assert!(is_ok, "{output}");
    assert!(output.contains(r#"type: "ServerCheckResponse""#), "{output}");
    assert!(output.contains(r#"\"resultCode\":200"#), "{output}");
    assert!(output.contains("connectionId"), "{output}");

    // A call with an unknown request type succeeds in gRPC; the error is in the Nacos payload.
    let unknown = r#"metadata { type: "NoSuchRequest" } body { value: "{}" }"#;
    let (is_ok, output) = grpcurl_call(&server, "Request/request", unknown);
    assert!(is_ok, "{output}");
    assert!(output.contains(r#"type: "ErrorResponse""#), "{output}");
    assert!(output.contains(r#"\"errorCode\":302"#), "{output}");
}

#[test]
fn grpcurl_finds_the_services_by_reflection() {
    if !has_tool("grpcurl") {
        return;
    }
    let server = Server::start();
    let address = server.grpc_address().to_string();
    let query = |more: &[&str]| {
        let (is_ok, output) = run("grpcurl", &[&["-plaintext", "-max-time", "20"], more].concat());
        assert!(is_ok, "{more:?}: {output}");
        output
    };
    let services = query(&[&address, "list"]);
    for service in ["BiRequestStream", "Request", "grpc.health.v1.Health"] {
        assert!(services.lines().any(|line| line == service), "{services}");
    }
    assert!(query(&[&address, "describe", "Payload"]).contains(".google.protobuf.Any body = 3;"));
    let health = query(&[&address, "grpc.health.v1.Health/Check"]);
    assert!(health.contains(r#""status": "SERVING""#), "{health}");
    let request = ["-d", r#"{"service": "no.Such"}"#, &address, "grpc.health.v1.Health/Check"];
    let (is_ok, output) = run("grpcurl", &[&["-plaintext"], &request[..]].concat());
    assert!(!is_ok && output.contains("NotFound"), "{output}");

    let no_reflection = Server::start_with(&["-D", "nacre.grpc.reflection=false"]);
    let address = no_reflection.grpc_address().to_string();
    let (is_ok, output) = run("grpcurl", &["-plaintext", &address, "list"]);
    assert!(!is_ok && output.contains("does not support the reflection API"), "{output}");
}

#[test]
fn health_watcher_is_notified_of_shutdown() {
    if !has_tool("grpcurl") {
        return;
    }
    let mut server = Server::start();
    let address = server.grpc_address().to_string();
    let mut watcher = tool_command("grpcurl")
        .args(["-plaintext", "-max-time", TOOL_SECONDS_MAX, &address])
        .arg("grpc.health.v1.Health/Watch")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("run grpcurl");
    let mut lines = BufReader::new(watcher.stdout.take().expect("a pipe")).lines();
    let mut next_status = || {
        let found = lines.find(|line| line.as_ref().is_ok_and(|line| line.contains("status")));
        found.and_then(Result::ok)
    };
    assert!(next_status().is_some_and(|line| line.contains(r#""SERVING""#)));
    server.send_sigterm();
    assert!(next_status().is_some_and(|line| line.contains(r#""NOT_SERVING""#)));
    let exit = server.wait_exit(Duration::from_secs(60));
    assert!(exit.is_some_and(|status| status.success()));
    watcher.wait().expect("grpcurl exits");
}

#[test]
#[ignore = "slow: tests/run --all"]
fn ghz_load_run_has_no_errors() {
    if !has_tool("ghz") {
        return;
    }
    let server = Server::start();
    let directory = Directory::new("ghz");
    let file = directory.path().join("payload");
    fs::write(&file, encode_payload("ServerCheckRequest", "{}")).expect("write the payload");
    let (requests, address) = (REQUESTS.to_string(), server.grpc_address().to_string());
    let file = file.to_string_lossy();
    let load = ["--insecure", "-n", &requests, "-c", "32", "--connections", "4", "-O", "json"];
    let call = ["--proto", proto_path(), "--call", "Request.request", "-B", &file, &address];
    let (is_ok, output) = run("ghz", &[&load[..], &call].concat());
    let report: Value = serde_json::from_str(&output).unwrap_or_else(|_| panic!("{output}"));
    assert!(is_ok, "{report}");
    assert_eq!(report["statusCodeDistribution"]["OK"], REQUESTS, "{report}");
    assert_eq!(report["errorDistribution"].as_object().map_or(0, |errors| errors.len()), 0);
}

#[test]
fn openapi_document_is_valid_and_its_generated_client_works() {
    if !has_tool("openapi") {
        return;
    }
    let server = Server::start();
    let port = server.http_port();
    let document = send_ok(port, "GET", "/nacos/openapi.json").body;
    let directory = Directory::new("openapi");
    let file = directory.path().join("openapi.json");
    fs::write(&file, document).expect("write the document");
    // Use a persistent instance: generating the client may take a minute, without heartbeats.
    let instance = "serviceName=generated&ip=127.1.0.1&port=8080&ephemeral=false";
    send_ok(port, "POST", &format!("/nacos/v1/ns/instance?{instance}"));
    let base = format!("http://127.0.0.1:{port}/nacos");
    let (file, work) = (file.to_string_lossy(), directory.path().to_string_lossy());
    let (is_ok, output) = run("openapi", &[&file, &base, &work]);
    assert!(is_ok && output.contains("3 calls"), "{output}");
}
