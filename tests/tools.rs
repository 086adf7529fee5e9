//! Public tools against the real server's gRPC port, as independent checks. Versions are pinned in
//! tests/tools; see README.md beside this file.

// Tests may wait and read the time; code on a core may not.
mod ai;
mod alerts;
mod console;
mod consul;
mod dapr;
mod dns;
mod envoy;
mod health;
mod oidc;
mod prometheus;
mod proxyless;
mod traefik_files;
mod typed;

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use nacre_testkit::certificates::{Certificates, borrowed};
use nacre_testkit::http::send_ok;
use nacre_testkit::prepared::{TOOL_SECONDS_MAX, is_here, run};
use nacre_testkit::server::{Directory, Server};
use serde_json::Value;

/// Requests in one load run: it takes seconds even with a slow server, and every response is
/// checked.
const REQUESTS: u64 = 5_000;
/// The cases of h2spec 2.2.1 with `--strict`; without it one case less is run.
const H2SPEC_CASES: u64 = 146;

fn proto() -> &'static str {
    concat!(env!("CARGO_MANIFEST_DIR"), "/proto/nacos_grpc_service.proto")
}

/// A protobuf field of wire type 2; everything here is shorter than 128 bytes.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2, u8::try_from(content.len()).expect("a short field")];
    bytes.extend_from_slice(content);
    bytes
}

/// `Payload { metadata: Metadata { type }, body: Any { value } }`, encoded by hand, so that the
/// test does not use the server's own encoder.
fn payload(kind: &str, body: &str) -> Vec<u8> {
    let mut bytes = field(2, &field(3, kind.as_bytes()));
    bytes.extend(field(3, &field(2, body.as_bytes())));
    bytes
}

/// The last line of h2spec: `N tests, N passed, N skipped, N failed`.
fn h2spec_counts(said: &str) -> Option<(u64, u64, u64, u64)> {
    let line = said.lines().rev().find(|line| line.contains(" tests, "))?;
    let mut numbers = line.split(|c: char| !c.is_ascii_digit()).filter_map(|n| n.parse().ok());
    Some((numbers.next()?, numbers.next()?, numbers.next()?, numbers.next()?))
}

fn h2spec(server: &Server, more: &[&str]) -> (u64, u64, u64, u64) {
    let port = server.grpc_address().port().to_string();
    let mut arguments = vec!["-h", "127.0.0.1", "-p", &port, "-P", "/health", "-o", "5"];
    arguments.extend(more);
    let (_, said) = run("h2spec", &arguments);
    let counts = h2spec_counts(&said).unwrap_or_else(|| panic!("h2spec did not end:\n{said}"));
    assert_eq!(counts.3, 0, "h2spec {more:?} found failures:\n{said}");
    counts
}

#[test]
fn h2spec_finds_no_failure() {
    if !is_here("h2spec") {
        return;
    }
    let server = Server::start();
    let (tests, passed, skipped, _) = h2spec(&server, &[]);
    assert_eq!(tests, passed + skipped);
    let (tests, passed, skipped, _) = h2spec(&server, &["--strict"]);
    assert_eq!((tests, passed, skipped), (H2SPEC_CASES, H2SPEC_CASES, 0));
}

#[test]
fn h2spec_finds_no_failure_over_tls() {
    if !is_here("h2spec") {
        return;
    }
    let server = Server::start_with(&borrowed(&Certificates::make().grpc()));
    let (tests, passed, skipped, _) = h2spec(&server, &["--strict", "--tls", "--insecure"]);
    assert_eq!((tests, passed, skipped), (H2SPEC_CASES, H2SPEC_CASES, 0));
}

#[test]
fn grpcurl_speaks_tls_and_is_refused_without_a_certificate() {
    if !is_here("grpcurl") {
        return;
    }
    let certificates = Certificates::make();
    let server = Server::start_with(&borrowed(&certificates.mutual_grpc()));
    let address = format!("localhost:{}", server.grpc_address().port());
    let file = |name| certificates.path(name);
    let [authority, own, key] = [file("authority"), file("client"), file("client-key")];
    let known = ["-max-time", "5", "-cacert", &authority];
    let shown = ["-cert", &own, "-key", &key];
    let asked = [&address, "grpc.health.v1.Health/Check"];
    let (content, said) = run("grpcurl", &[&known[..], &shown, &asked].concat());
    assert!(content && said.contains(r#""status": "SERVING""#), "{said}");
    // grpcurl retries until it times out; the server's log has the reason.
    for strange in [&known[..], &["-max-time", "5", "-plaintext"]] {
        let (content, said) = run("grpcurl", &[strange, &asked].concat());
        assert!(!content, "{said}");
    }
    let log = server.log_tail();
    assert!(log.contains("port=grpc error=peer sent no certificates"), "{log}");
}

/// Asserts from the summary of `h2load` that every request got a 2xx response.
fn h2load_succeeds(arguments: &[&str]) {
    let (content, said) = run("h2load", arguments);
    let all = format!("{REQUESTS} succeeded, 0 failed, 0 errored, 0 timeout");
    assert!(content && said.contains(&all), "h2load {arguments:?}:\n{said}");
    let answered = format!("status codes: {REQUESTS} 2xx, 0 3xx, 0 4xx, 0 5xx");
    assert!(said.contains(&answered), "h2load {arguments:?}:\n{said}");
}

#[test]
fn h2load_loads_health_and_calls() {
    if !is_here("h2load") {
        return;
    }
    let server = Server::start();
    let requests = REQUESTS.to_string();
    let load = ["-n", &requests, "-c", "8", "-m", "32"];
    let health = format!("http://{}/health", server.grpc_address());
    h2load_succeeds(&[&load[..], &[&health]].concat());

    let directory = Directory::new("h2load");
    let file = directory.path().join("call");
    let message = payload("ServerCheckRequest", "{}");
    let mut call = vec![0, 0, 0, 0, u8::try_from(message.len()).expect("a short message")];
    call.extend(message);
    fs::write(&file, call).expect("write the call");
    let file = file.to_string_lossy();
    let call = format!("http://{}/Request/request", server.grpc_address());
    let grpc = ["-d", &file, "-H", "content-type: application/grpc", "-H", "te: trailers", &call];
    h2load_succeeds(&[&load[..], &grpc].concat());
}

/// One call in protobuf's text format, the only one that can write an `Any` without a type.
fn grpcurl(server: &Server, method: &str, request: &str) -> (bool, String) {
    let address = server.grpc_address().to_string();
    let proto = proto();
    let (folder, file) = proto.rsplit_once('/').expect("a path with a folder");
    let schema = ["-plaintext", "-max-time", "20", "-import-path", folder, "-proto", file];
    let call = ["-format", "text", "-d", request, &address, method];
    run("grpcurl", &[&schema[..], &call].concat())
}

#[test]
fn grpcurl_calls_with_the_schema() {
    if !is_here("grpcurl") {
        return;
    }
    let server = Server::start();
    let check = r#"metadata { type: "ServerCheckRequest" } body { value: "{}" }"#;
    let (content, said) = grpcurl(&server, "Request/request", check);
    assert!(content, "{said}");
    assert!(said.contains(r#"type: "ServerCheckResponse""#), "{said}");
    assert!(said.contains(r#"\"resultCode\":200"#), "{said}");
    assert!(said.contains("connectionId"), "{said}");

    // For an unknown type the call succeeds, and the error is inside the envelope.
    let unknown = r#"metadata { type: "NoSuchRequest" } body { value: "{}" }"#;
    let (content, said) = grpcurl(&server, "Request/request", unknown);
    assert!(content, "{said}");
    assert!(said.contains(r#"type: "ErrorResponse""#), "{said}");
    assert!(said.contains(r#"\"errorCode\":302"#), "{said}");
}

/// No schema file is given: grpcurl gets it by reflection.
#[test]
fn grpcurl_finds_the_services_by_reflection() {
    if !is_here("grpcurl") {
        return;
    }
    let server = Server::start();
    let address = server.grpc_address().to_string();
    let ask = |more: &[&str]| {
        let (content, said) = run("grpcurl", &[&["-plaintext", "-max-time", "20"], more].concat());
        assert!(content, "{more:?}: {said}");
        said
    };
    let services = ask(&[&address, "list"]);
    for service in ["BiRequestStream", "Request", "grpc.health.v1.Health"] {
        assert!(services.lines().any(|line| line == service), "{services}");
    }
    assert!(ask(&[&address, "describe", "Payload"]).contains(".google.protobuf.Any body = 3;"));
    let health = ask(&[&address, "grpc.health.v1.Health/Check"]);
    assert!(health.contains(r#""status": "SERVING""#), "{health}");
    let request = ["-d", r#"{"service": "no.Such"}"#, &address, "grpc.health.v1.Health/Check"];
    let (content, said) = run("grpcurl", &[&["-plaintext"], &request[..]].concat());
    assert!(!content && said.contains("NotFound"), "{said}");

    let silent = Server::start_with(&["-D", "nacre.grpc.reflection=false"]);
    let address = silent.grpc_address().to_string();
    let (content, said) = run("grpcurl", &["-plaintext", &address, "list"]);
    assert!(!content && said.contains("does not support the reflection API"), "{said}");
}

#[test]
fn a_health_watcher_hears_that_the_server_stops() {
    if !is_here("grpcurl") {
        return;
    }
    let mut server = Server::start();
    let address = server.grpc_address().to_string();
    let program = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("target/tools/grpcurl");
    let mut watcher = Command::new(program)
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
    server.ask_to_stop();
    assert!(next_status().is_some_and(|line| line.contains(r#""NOT_SERVING""#)));
    let ended = server.wait_ended(Duration::from_secs(60));
    assert!(ended.is_some_and(|status| status.success()));
    watcher.wait().expect("its stream has ended");
}

#[test]
#[ignore = "slow: tests/run --all"]
fn ghz_measures_calls() {
    if !is_here("ghz") {
        return;
    }
    let server = Server::start();
    let directory = Directory::new("ghz");
    let file = directory.path().join("payload");
    fs::write(&file, payload("ServerCheckRequest", "{}")).expect("write the payload");
    let (requests, address) = (REQUESTS.to_string(), server.grpc_address().to_string());
    let file = file.to_string_lossy();
    let load = ["--insecure", "-n", &requests, "-c", "32", "--connections", "4", "-O", "json"];
    let call = ["--proto", proto(), "--call", "Request.request", "-B", &file, &address];
    let (content, said) = run("ghz", &[&load[..], &call].concat());
    let report: Value = serde_json::from_str(&said).unwrap_or_else(|_| panic!("{said}"));
    assert!(content, "{report}");
    assert_eq!(report["statusCodeDistribution"]["OK"], REQUESTS, "{report}");
    assert_eq!(report["errorDistribution"].as_object().map_or(0, |errors| errors.len()), 0);
}

#[test]
fn the_openapi_document_is_valid_and_a_client_made_of_it_works() {
    if !is_here("openapi") {
        return;
    }
    let server = Server::start();
    let port = server.http_port();
    let document = send_ok(port, "GET", "/nacos/openapi.json").body;
    let directory = Directory::new("openapi");
    let file = directory.path().join("openapi.json");
    fs::write(&file, document).expect("write the document");
    // Persistent: no heartbeats are sent while the client is generated, which may take a minute.
    let instance = "serviceName=generated&ip=10.0.0.1&port=8080&ephemeral=false";
    send_ok(port, "POST", &format!("/nacos/v1/ns/instance?{instance}"));
    let base = format!("http://127.0.0.1:{port}/nacos");
    let (file, work) = (file.to_string_lossy(), directory.path().to_string_lossy());
    let (content, said) = run("openapi", &[&file, &base, &work]);
    assert!(content && said.contains("3 calls"), "{said}");
}
