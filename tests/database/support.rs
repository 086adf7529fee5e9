//! Shared helpers for calling a node's HTTP API.

use nacre_testkit::certificates::as_strs;
use nacre_testkit::database::DatabaseServer;
pub use nacre_testkit::http::metric;
use nacre_testkit::http::{FORM, Response, send_with};
use nacre_testkit::server::{Directory, Server, setting_args};
pub use nacre_testkit::wait::{WAIT, until};
use std::time::Duration;

pub fn start_node(engine: &DatabaseServer, more: &[&str]) -> Server {
    Server::start_with(&[as_strs(&engine.settings()), setting_args(more)].concat())
}

pub fn start_node_with_env(engine: &DatabaseServer, variable: (&str, &str)) -> Server {
    Server::start_in(Directory::new("node"), &as_strs(&engine.settings()), &[variable])
}

pub fn call(node: &Server, method: &str, target: &str, form: &str) -> Response {
    send_with(node, method, target, FORM, form.as_bytes())
}

const CONFIGS: &str = "/nacos/v1/cs/configs";

/// Publishes a config in group `g`; `more` holds extra parameters. Returns the response.
pub fn publish(node: &Server, data_id: &str, content: &str, more: &str) -> Response {
    call(node, "POST", CONFIGS, &format!("dataId={data_id}&group=g&content={content}{more}"))
}

pub fn publish_ok(node: &Server, data_id: &str, content: &str) {
    let response = publish(node, data_id, content, "");
    assert_eq!((response.status, response.text()), (200, "true"), "{data_id}");
}

pub fn read_config(node: &Server, data_id: &str) -> Option<String> {
    let response = call(node, "GET", &format!("{CONFIGS}?dataId={data_id}&group=g"), "");
    match response.status {
        200 => Some(response.text().to_owned()),
        404 => None,
        _ => panic!("{response:?}"),
    }
}

pub fn remove_config(node: &Server, data_id: &str) {
    let response = call(node, "DELETE", &format!("{CONFIGS}?dataId={data_id}&group=g"), "");
    assert_eq!((response.status, response.text()), (200, "true"), "{data_id}");
}

/// Waits until the node serves this content, or reports the config missing if it is `None`.
pub fn wait_for_content(node: &Server, data_id: &str, expected: Option<&str>) -> Duration {
    until(&format!("{data_id} is {expected:?}"), || {
        read_config(node, data_id).as_deref() == expected
    })
}

/// Publishes a config of group `g`, with extra HTTP header lines.
pub fn publish_with(node: &Server, header: &str, form: &str) -> Response {
    let lines = format!("content-type: application/x-www-form-urlencoded\r\n{header}\r\n");
    send_with(node, "POST", CONFIGS, &lines, format!("group=g&{form}").as_bytes())
}

pub fn status(node: &Server) -> String {
    node.run_command(&["status"]).stdout
}

/// Waits until the node has polled all database tables again. No config is changed.
pub fn wait_for_database_poll(engine: &DatabaseServer, node: &Server) {
    let is_listed =
        || call(node, "GET", "/nacos/v1/console/namespaces", "").text().contains("probe");
    engine.sql(
        "INSERT INTO tenant_info (kp, tenant_id, tenant_name, gmt_create, gmt_modified) \
         VALUES ('1', 'probe', 'probe', 1, 1)",
    );
    until("the namespace appears", is_listed);
    engine.sql("DELETE FROM tenant_info WHERE tenant_id = 'probe'");
    until("the namespace disappears", || !is_listed());
}
