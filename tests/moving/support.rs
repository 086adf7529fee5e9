//! HTTP request and CLI helpers for the migration tests.

use nacre_testkit::http::{self, Request};
use nacre_testkit::server::{Server, binary};
use nacre_testkit::tool;
pub use nacre_testkit::wait::{WAIT, until};
use serde_json::Value;
use std::process::{Command, Stdio};

pub fn request(server: &Server, method: &str, path: &str) -> Request {
    http::request(server, method, &format!("/nacos{path}"))
}

/// Sends a GET and returns the body if the status is 200.
pub fn get(server: &Server, path: &str, pairs: &[(&str, &str)]) -> Option<String> {
    request(server, "GET", path).query(pairs).try_send().ok()?.ok_text()
}

pub fn get_data(server: &Server, path: &str, pairs: &[(&str, &str)]) -> Value {
    let text = get(server, path, pairs).unwrap_or_default();
    let mut value: Value = serde_json::from_str(&text).unwrap_or_default();
    value["data"].take()
}

pub fn post(server: &Server, path: &str, pairs: &[(&str, &str)]) {
    post_with(server, path, pairs, &[]);
}

pub fn post_with(server: &Server, path: &str, pairs: &[(&str, &str)], headers: &[(&str, &str)]) {
    request(server, "POST", path).headers(headers).form(pairs).send_ok();
}

pub fn put(server: &Server, path: &str, pairs: &[(&str, &str)]) {
    request(server, "PUT", path).query(pairs).send_ok();
}

pub fn delete(server: &Server, path: &str, pairs: &[(&str, &str)]) {
    request(server, "DELETE", path).query(pairs).send_ok();
}

pub fn publish(server: &Server, data_id: &str, text: &str) {
    let pairs = [("dataId", data_id), ("groupName", "G"), ("content", text)];
    post(server, "/v3/admin/cs/config", &pairs);
}

pub fn get_content(server: &Server, data_id: &str) -> Option<String> {
    get(server, "/v1/cs/configs", &[("dataId", data_id), ("group", "G")])
}

pub fn remove_config(server: &Server, data_id: &str) {
    delete(server, "/v3/admin/cs/config", &[("dataId", data_id), ("groupName", "G")]);
}

pub fn config_count(server: &Server, namespace: &str) -> u64 {
    let pairs = [("namespaceId", namespace), ("pageNo", "1"), ("pageSize", "1")];
    get_data(server, "/v3/admin/cs/config/list", &pairs)["totalCount"].as_u64().unwrap_or(0)
}

pub fn import_command(source: &str, target: &Server) -> Command {
    let mut command = Command::new(binary());
    command.args(["import", source, "--to", &target.address(), "--data"]);
    command.arg(target.home().join("data")).stdin(Stdio::null());
    command.env("XDG_STATE_HOME", target.home().join("state"));
    command
}

/// Runs an import. Returns its stdout and stderr combined, and its exit code.
pub fn import(source: &str, target: &Server, more: &[&str]) -> (String, i32) {
    run_command(import_command(source, target).args(more))
}

/// Runs a command. Returns its stdout and stderr combined, and its exit code.
pub fn run_command(command: &mut Command) -> (String, i32) {
    let output = tool::run(command);
    (output.text, output.exit)
}

/// Creates a node's administrator. Returns the path of a file with the password.
pub fn create_administrator(server: &Server) -> String {
    let printed = server.run_command(&["user", "admin", "--generate"]).stdout;
    let password = printed.lines().find_map(|line| line.strip_prefix("password: "));
    let file = server.home().join("theirs");
    std::fs::write(&file, password.expect("a password")).expect("write it");
    file.to_str().expect("a path").to_owned()
}
