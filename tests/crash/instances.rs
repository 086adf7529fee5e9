//! Uses persistent instances as a key-value store for the crash tests. A key is a service name, and
//! its value is a number in the (registered or administrator-set) metadata of its only instance.

use crate::crash::configs::{FAILED, FULL, STOPPING, UNKNOWN, WriteResult};
use nacre_client::{Client, ClientError};
use nacre_testkit::http;
use serde_json::json;
use std::net::SocketAddr;

/// Prefix of the test keys whose value is written by registering the instance.
pub const INSTANCE: &str = "instance";
/// Prefix of the test keys whose value is written as administrator-set metadata, over HTTP.
pub const METADATA: &str = "metadata";

const GROUP: &str = "CRASH";
const IP: &str = "127.0.0.1";

const GRPC_PORT_OFFSET: u16 = 1000;

pub fn register(client: &Client, key: &str, number: u64) -> WriteResult {
    let body = json!({
        "namespace": "public", "serviceName": key, "groupName": GROUP, "type": "registerInstance",
        "instance": {"ip": IP, "port": 80, "weight": 1.0, "healthy": true, "enabled": true,
            "ephemeral": false, "metadata": {"registered": number.to_string()}},
    });
    let body = body.to_string();
    match client.call_raw("PersistentInstanceRequest", body.as_bytes(), &[]) {
        Ok(response) => {
            let response = response.json().expect("a JSON response");
            let message = response["message"].as_str().unwrap_or_default();
            classify_write_response(response["resultCode"] == 200, message)
        }
        Err(error) => WriteResult::Unknown(error.to_string()),
    }
}

pub fn set_metadata(address: SocketAddr, key: &str, number: u64) -> WriteResult {
    let http = SocketAddr::new(address.ip(), address.port() - GRPC_PORT_OFFSET);
    let target = format!(
        "/nacos/v1/ns/instance?serviceName={key}&groupName={GROUP}&ip={IP}&port=80&ephemeral=false\
         &metadata=laid={number}"
    );
    match http::request(http, "PUT", &target).try_send() {
        Ok(response) => classify_write_response(response.status == 200, response.text().trim()),
        Err(error) => WriteResult::Unknown(error.to_string()),
    }
}

fn classify_write_response(done: bool, message: &str) -> WriteResult {
    match message {
        _ if done => WriteResult::Done,
        UNKNOWN => WriteResult::Unknown(message.to_owned()),
        FULL | FAILED | STOPPING => WriteResult::Rejected(message.to_owned()),
        _ => panic!("unexpected write response: {message}"),
    }
}

/// Returns the number stored in the instance metadata of service `key`; `Err` if the call fails.
///
/// # Panics
/// If there is more than one instance, or one without a number.
pub fn read_stored_number(client: &Client, key: &str) -> Result<Option<u64>, ClientError> {
    let body = json!({"namespace": "public", "serviceName": key, "groupName": GROUP,
        "cluster": "", "healthyOnly": false, "udpPort": 0});
    let body = body.to_string();
    let response = client.call_raw("ServiceQueryRequest", body.as_bytes(), &[])?.json()?;
    let hosts = response["serviceInfo"]["hosts"].as_array();
    let hosts = hosts.unwrap_or_else(|| panic!("{key}: {response}"));
    let member = if key.starts_with(METADATA) { "laid" } else { "registered" };
    match &hosts[..] {
        [] => Ok(None),
        [host] => {
            let number = host["metadata"][member].as_str().and_then(|text| text.parse().ok());
            Ok(Some(number.unwrap_or_else(|| panic!("{key} has no number: {host}"))))
        }
        _ => panic!("{key} has several instances: {response}"),
    }
}
