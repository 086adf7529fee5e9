//! Untrusted text cannot inject scripts into pages, lines into logs, or paths into archives.

use crate::wire::config_files::{
    ADMIN, CONFIGS, code_and_data, create_namespace, import, publish_ok,
};
use crate::wire::support::*;
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::server::Server;
use std::io::Cursor;

#[test]
fn no_api_response_runs_scripts_in_a_browser() {
    let server = shared_server();
    publish_ok(&server, "", "page.html", "%3Cscript%3E1%3C/script%3E", "type=html");
    let page = send_ok(&server, "GET", &format!("{CONFIGS}?dataId=page.html&group=G"));
    assert_eq!(page.text(), "<script>1</script>");
    assert_eq!(page.header("content-type"), Some("text/html;charset=UTF-8"));
    for response in [page, send(&server, "GET", "/nacos/v1/ns/unknown")] {
        let policy = "default-src 'none'; frame-ancestors 'none'; sandbox allow-downloads";
        assert_eq!(response.header("content-security-policy"), Some(policy));
        assert_eq!(response.header("x-content-type-options"), Some("nosniff"));
    }
}

#[test]
fn untrusted_text_is_logged_on_one_line_without_control_characters() {
    for format in ["nacre.log.format=text", "nacre.log.format=json"] {
        let server = Server::start_with(&["-D", "nacre.log=info", "-D", format]);
        let hostile = "config-%0AFORGED%0D%1B%5B2J%C2%9B%7F%E2%80%AEx";
        let path = format!("/nacos/v3/admin/core/ops/log?logName={hostile}&logLevel=INFO");
        send_ok(&server, "PUT", &path);
        let log = server.log();
        assert!(log.contains("FORGED") && !log.contains("\nFORGED"), "{log}");
        assert!(!log.contains(['\r', '\u{1b}', '\u{9b}', '\u{7f}', '\u{202e}']), "{log}");
    }
}

#[test]
fn export_escapes_path_traversal_and_can_be_reimported() {
    let server = Server::start();
    send_ok(&server, "POST", &format!("{CONFIGS}?dataId=.profile&group=..&content=x"));
    for (form, namespace) in [("export", "old"), ("exportV2", "new")] {
        create_namespace(&server, namespace);
        let file = send_ok(&server, "GET", &format!("{CONFIGS}?{form}=true")).body;
        let mut archive = zip::ZipArchive::new(Cursor::new(&file)).expect("a zip file");
        assert!(archive.by_name("%2E%2E/.profile").is_ok());
        let path = format!("{CONFIGS}?import=true&namespace={namespace}");
        assert_eq!(code_and_data(&import(&server, &path, &file)).1["succCount"], 1);
        send_ok(
            &server,
            "GET",
            &format!("{ADMIN}?dataId=.profile&groupName=..&namespaceId={namespace}"),
        );
    }
}
