//! Mock servers that replay the responses of real Nacos versions to an import. The tests show that
//! each version can be imported, and which requests a Nacos server receives.
//!
//! All recordings hold a config with history and a beta in the namespace `dev`, three configs in
//! the default namespace, a service with two persistent instances, and a user with one permission.

use crate::moving::support::{create_administrator, get, get_data, import, post, request};
use nacre_testkit::http::mock::{MockRequest, MockServer};
use nacre_testkit::server::Server;
use serde_json::Value;
use std::sync::mpsc;

struct RecordedResponse {
    method: &'static str,
    path: &'static str,
    /// The parameters that distinguish this response from others for the same path.
    pairs: Vec<&'static str>,
    status: u16,
    body: String,
}

fn parse_recording(recording: &'static str) -> Vec<RecordedResponse> {
    let parse_line = |line: &'static str| {
        let line: Value = serde_json::from_str(line).expect("JSON");
        let request: &'static str = line["ask"].as_str().expect("a request").to_owned().leak();
        let (method, target) = request.split_once(' ').expect("a method");
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let pairs = query.split('&').filter(|pair| !pair.is_empty()).collect();
        let response = &line["answer"];
        let body = response.as_str().map_or_else(|| response.to_string(), str::to_owned);
        let status = line["status"].as_u64().expect("a status") as u16;
        RecordedResponse { method, path, pairs, status, body }
    };
    recording.lines().map(parse_line).collect()
}

/// The maximum number of unmatched requests to record; the first is enough to fail a test.
const UNMATCHED_MAX: usize = 16;

pub struct MockNacos {
    pub address: String,
    /// Receives the requests for which the recording has no response.
    pub unmatched: mpsc::Receiver<String>,
}

impl MockNacos {
    /// Serves the recorded Nacos responses on a free port until the test ends.
    pub fn start(recording: &'static str) -> Self {
        let recorded = parse_recording(recording);
        let (sender, unmatched) = mpsc::sync_channel(UNMATCHED_MAX);
        let server = MockServer::start(move |request| {
            let (status, body) = find_response(&recorded, request).unwrap_or_else(|| {
                let _ = sender.try_send(format!("{} {}", request.method, request.target));
                (404, "{}".to_owned())
            });
            request.respond(status, &body);
        });
        Self { address: format!("127.0.0.1:{}", server.port()), unmatched }
    }
}

fn find_response(recorded: &[RecordedResponse], request: &MockRequest) -> Option<(u16, String)> {
    let authorized = request.header("authorization") == Some("Bearer token-1");
    let target = request.target.strip_prefix("/nacos")?.replace("%40", "@");
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    let params: Vec<&str> = query.split('&').collect();
    let is_open = path.ends_with("/state") || path.ends_with("/login");
    if path.ends_with("/login") && request.body != b"username=nacos&password=secret"
        || !is_open && !authorized
    {
        return Some((403, r#"{"status":403,"message":"unknown user!"}"#.to_owned()));
    }
    // Simulates a page whose contents exceed the response size limit.
    if path == "/v1/cs/configs" && params.contains(&"pageSize=200") {
        return Some((400, "the contents of this page are too large".to_owned()));
    }
    // The import must work without the service name list, which Nacos 3.x does not have.
    if path == "/v1/ns/service/names" {
        return Some((410, "gone".to_owned()));
    }
    let is_match = |response: &&RecordedResponse| {
        response.method == request.method
            && response.path == path
            && response.pairs.iter().all(|pair| params.contains(pair))
    };
    let best = recorded.iter().filter(is_match).max_by_key(|response| response.pairs.len())?;
    Some((best.status, best.body.clone()))
}

fn check_full_import(version: &str, recording: &'static str) {
    let old = MockNacos::start(recording);
    let new = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    let password_file = new.home().join("password");
    // Write the password with a BOM and CRLF, as Windows editors do.
    std::fs::write(&password_file, "\u{FEFF}secret\r\n").expect("a password");
    let (text, exit) = import(&old.address, &new, &[]);
    let expected = format!("{}/nacos: authentication is required", old.address);
    assert!(exit == 2 && text.contains(&expected), "{text}");

    let (old_file, new_file) =
        (password_file.to_str().expect("a path"), create_administrator(&new));
    let logins = ["--user", "nacos", "--password-file", old_file, "--to-user", "nacos"];
    let (text, exit) = import(
        &old.address,
        &new,
        &[&logins[..], &["--to-password-file", new_file.as_str()]].concat(),
    );
    assert_eq!(old.unmatched.try_iter().next(), None, "no recorded response: {text}");
    assert!(exit == 0 && text.contains(&format!("(Nacos {version})")), "{text}");
    assert!(text.contains("4 configs equal, 0 differ, 0 missing"), "{text}");
    assert!(text.contains("copied: 4 configs, 1 beta releases"), "{text}");
    assert!(text.contains("settings: 1 equal, 0 differ, 0 missing"), "{text}");

    // The user keeps the password and the permission, and gains no others.
    let user = [("username", "shop"), ("password", "shop1")];
    post(&new, "/v1/auth/users/login", &user);
    let config = [("dataId", "limits"), ("groupName", "G"), ("namespaceId", "dev")];
    let read = [&config[..], &user].concat();
    assert_eq!(get_data(&new, "/v3/client/cs/config", &read)["content"], "a: 3");
    let written = [("dataId", "limits"), ("group", "G"), ("tenant", "dev"), ("content", "mine")];
    let written = [&written[..], &user].concat();
    let response = request(&new, "POST", "/v1/cs/configs").form(&written).send();
    assert_eq!(response.status, 403, "only reading is allowed");
    assert!(get(&new, "/v1/cs/configs", &[("dataId", "c-1"), ("group", "G")]).is_none());
}

#[test]
fn recorded_nacos_3_0_server_is_imported() {
    check_full_import("3.0.3", include_str!("recorded/nacos-3.0.3.jsonl"));
}

#[test]
fn recorded_nacos_1_4_server_is_imported() {
    check_full_import("1.4.8", include_str!("recorded/nacos-1.4.8.jsonl"));
}

#[test]
fn recorded_nacos_2_5_server_is_imported() {
    check_full_import("2.5.1", include_str!("recorded/nacos-2.5.1.jsonl"));
}
