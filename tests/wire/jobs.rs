//! Tests that background jobs such as exports and format checks are bounded and isolate panics.

use crate::wire::auth::send;
use crate::wire::config_files::{ADMIN, code_and_data, import, publish_ok};
use crate::wire::support::*;
use nacre_testkit::http::{self, Response, send_ok};
use nacre_testkit::server::{Directory, Server};
use std::io::{Cursor, Write};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

const FORMAT_CHECK: [&str; 2] = ["-D", "nacos.core.config.plugin.fileformatcheck.enabled=true"];
const REVIEW: &str = "/nacos/v3/console/nacre/review";

/// Starts a server in which the first operation of `component` panics.
pub fn server_with_failpoint(component: &str, arguments: &[&str]) -> Server {
    let failpoint = [("NACRE_FAILPOINT_PANIC", component)];
    Server::start_in(Directory::new("failpoint"), arguments, &failpoint)
}

fn submit(server: &Server, path: &str, config_type: &str, content: &str) -> Response {
    let form = format!("dataId=d&groupName=G&type={config_type}&content={content}");
    send(server, "POST", path, &form, "")
}

pub fn zip(entries: &[(&str, &[u8])]) -> Vec<u8> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in entries {
        writer.start_file(*name, SimpleFileOptions::default()).expect("start an entry");
        writer.write_all(content).expect("write an entry");
    }
    writer.finish().expect("finish the archive").into_inner()
}

#[test]
fn panic_in_a_background_job_fails_only_its_request() {
    let archive = zip(&[("G/a", b"x")]);
    for component in ["review", "format", "search", "export", "import"] {
        let server = server_with_failpoint(component, &FORMAT_CHECK);
        let request = || match component {
            "review" => submit(&server, REVIEW, "json", "{}"),
            "format" => submit(&server, ADMIN, "json", "{}"),
            "search" => http::send(&server, "GET", &format!("{ADMIN}/list?configDetail=x")),
            "export" => http::send(&server, "GET", &format!("{ADMIN}/export")),
            _ => import(&server, "/nacos/v1/cs/configs?import=true", &archive),
        };
        assert_eq!([request().status, request().status], [500, 200], "{component}");
    }
}

#[test]
fn a_review_of_a_long_toml_text_reports_its_first_problem() {
    let server = shared_server();
    let content: String = (0..60_000).map(|line| format!("key{line}: value\n")).collect();
    let review = submit(&server, REVIEW, "toml", &content).json();
    assert_eq!(review["data"]["problems"].as_array().map(Vec::len), Some(1));
    assert_eq!(review["data"]["problems"][0]["column"], 7, "{}", review["data"]["problems"]);
}

#[test]
fn deep_nesting_is_reported_without_a_stack_overflow() {
    let server = Server::start_with(&FORMAT_CHECK);
    for (config_type, start, level, end) in [
        ("json", "", "[", ""),
        ("json", "", "{\"a\":", ""),
        ("yaml", "", "[", ""),
        ("yaml", "", "- ", "a"),
        ("yaml", "", "? ", "a"),
        ("xml", "", "<a>", ""),
        ("toml", "a=", "[", ""),
        ("toml", "a=", "{a=", ""),
        ("toml", "", "a.", "a=1"),
        ("toml", "[", "a.", "a]"),
    ] {
        // The shorter content is checked on the core's own thread.
        for depth in [3_000, 100_000] {
            let content = format!("{start}{}{end}", level.repeat(depth));
            let review = submit(&server, REVIEW, config_type, &content).json();
            assert!(review["data"]["problems"][0].is_object(), "{config_type} {level} {depth}");
            let expected = if config_type == "toml" { 200 } else { 400 };
            assert_eq!(submit(&server, ADMIN, config_type, &content).status, expected, "{level}");
        }
    }
}

#[test]
fn zip_bombs_are_rejected_without_being_unpacked() {
    const SIZE_OFFSET: usize = 24;
    let server = Server::start();
    publish_ok(&server, "", "a", "x", "");
    send_ok(&server, "GET", &format!("{ADMIN}/export"));
    let peak_before = server.peak_rss_bytes();
    let honest = zip(&[("G/a", &vec![b'a'; 65 << 20])]);
    let mut understated = honest.clone();
    let header = honest.windows(4).rposition(|part| part == b"PK\x01\x02").expect("a header");
    understated[header + SIZE_OFFSET..][..4].copy_from_slice(&9_u32.to_le_bytes());
    for bomb in [honest, understated] {
        let (code, data) =
            code_and_data(&import(&server, "/nacos/v1/cs/configs?import=true", &bomb));
        assert!(code != 200 && data["succCount"] == 0, "{code} {data}");
    }
    assert!(server.peak_rss_bytes() < peak_before + (32 << 20));
}
