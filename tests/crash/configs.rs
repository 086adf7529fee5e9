//! Test configs whose content, type and data key are derived from their key and a write number. A
//! query therefore shows whether a value was ever written, and whether it mixes different writes.

use nacre_client::{Client, ClientError, Profile};
use nacre_testkit::values::md5_hex;

use nacre_testkit::random::mix;
use nacre_testkit::server::Server;
use serde_json::{Value, json};
use std::net::SocketAddr;

pub use nacre_testkit::wait::{WAIT, until};

const GROUP: &str = "CRASH";
/// Prefix of keys with large values, so that kills interrupt checkpoints and log purges.
pub const LARGE_PREFIX: &str = "new";
const TYPES: [&str; 4] = ["text", "yaml", "properties", "xml"];

/// Error messages that guarantee that nothing was written.
pub const FULL: &str = "The server's disk is full, nothing can be written.";
pub const FAILED: &str = "The server's disk failed, nothing can be written.";
pub const STOPPING: &str = "The server is stopping, please try another server.";
const CAS_FAILED: &str = "Cas publish fail, server md5 may have changed.";
/// The message for a write that was in progress when the store stopped.
pub const UNKNOWN: &str = "The write was interrupted, its outcome is unknown.";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteResult {
    Done,
    CasFailed,
    /// The server rejected the write with this reason, and wrote nothing.
    Rejected(String),
    /// There was no response, or the server reported that the outcome is unknown.
    Unknown(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredConfig {
    pub number: u64,
    pub md5: String,
}

pub fn connect(address: SocketAddr) -> Result<Client, ClientError> {
    let mut client = Client::connect(address, Profile::for_module("config"))?;
    client.set_call_timeout(WAIT);
    Ok(client)
}

/// Generates a write's content. It is small, except for the rarely read [`LARGE_PREFIX`] keys.
fn generate_content(key: &str, number: u64) -> String {
    let hash = mix(number ^ mix(key.len() as u64));
    let bytes = match hash % 32 {
        0 if key.starts_with(LARGE_PREFIX) => 800_000,
        1..=7 if key.starts_with(LARGE_PREFIX) => 250_000,
        0 => 60_000,
        1..=4 => 9_000,
        _ => 40 + hash as usize % 400,
    };
    sized_content(key, number, bytes)
}

fn sized_content(key: &str, number: u64, bytes: usize) -> String {
    let line = format!("{key}#{number}\n");
    line.repeat(bytes.div_ceil(line.len()))
}

fn config_type(number: u64) -> &'static str {
    TYPES[(number % 4) as usize]
}

fn data_key(number: u64) -> String {
    format!("key of {number}")
}

/// Publishes write `number` of `key`. A `condition` is the expected MD5 for compare-and-swap.
pub fn publish(client: &Client, key: &str, number: u64, condition: Option<&str>) -> WriteResult {
    publish_content(client, key, number, &generate_content(key, number), condition)
}

pub fn publish_sized(client: &Client, key: &str, number: u64, bytes: usize) -> WriteResult {
    publish_content(client, key, number, &sized_content(key, number, bytes), None)
}

fn publish_content(
    client: &Client,
    key: &str,
    number: u64,
    content: &str,
    condition: Option<&str>,
) -> WriteResult {
    let more = json!({"type": config_type(number), "encryptedDataKey": data_key(number)});
    let mut body = json!({"dataId": key, "group": GROUP, "tenant": "", "content": content,
        "additionMap": more});
    if let Some(md5) = condition {
        body["casMd5"] = md5.into();
    }
    send_write(client, "ConfigPublishRequest", &body)
}

pub fn remove(client: &Client, key: &str) -> WriteResult {
    let body = json!({"dataId": key, "group": GROUP, "tenant": "", "tag": null});
    send_write(client, "ConfigRemoveRequest", &body)
}

fn send_write(client: &Client, kind: &str, body: &Value) -> WriteResult {
    let response = match client.call_raw(kind, body.to_string().as_bytes(), &[]) {
        Ok(response) => response.json().expect("a JSON response"),
        Err(error) => return WriteResult::Unknown(error.to_string()),
    };
    let message = response["message"].as_str().unwrap_or_default();
    match (response["resultCode"].as_i64(), message) {
        (Some(200), _) => WriteResult::Done,
        (_, CAS_FAILED) => WriteResult::CasFailed,
        (_, UNKNOWN) => WriteResult::Unknown(message.to_owned()),
        (_, FULL | FAILED | STOPPING) => {
            assert_eq!(response["errorCode"], 503, "{response}");
            WriteResult::Rejected(message.to_owned())
        }
        _ => panic!("unexpected write response: {response}"),
    }
}

/// The current value of a key, or `Err` if there is no response.
///
/// # Panics
/// If the parts of the response come from different writes.
pub fn query(client: &Client, key: &str) -> Result<Option<StoredConfig>, ClientError> {
    let body = json!({"dataId": key, "group": GROUP, "tenant": ""});
    let body = body.to_string();
    let response = client.call_raw("ConfigQueryRequest", body.as_bytes(), &[])?.json()?;
    if response["errorCode"] == 300 && response["message"] == "config data not exist" {
        return Ok(None);
    }
    Ok(Some(
        parse_consistent_value(key, &response)
            .unwrap_or_else(|| panic!("{key} has a torn value: {response}")),
    ))
}

/// Identifies the write that produced a response; `None` if its fields mix different writes.
fn parse_consistent_value(key: &str, response: &Value) -> Option<StoredConfig> {
    let content = response["content"].as_str()?;
    let number = content.lines().next()?.strip_prefix(key)?.strip_prefix('#')?.parse().ok()?;
    let md5 = md5_hex(content);
    let same = sized_content(key, number, content.len()) == content
        && response["md5"] == md5.as_str()
        && response["contentType"] == config_type(number)
        && response["encryptedDataKey"] == data_key(number).as_str();
    same.then_some(StoredConfig { number, md5 })
}

pub fn metric(server: &Server, name: &str) -> f64 {
    nacre_testkit::http::metric(server, name).unwrap_or_else(|| panic!("no series {name}"))
}

#[test]
fn value_mixed_from_two_writes_is_detected() {
    let md5 = |text: &str| md5_hex(text);
    let response = |content: &str, number: u64| {
        json!({"content": content, "md5": md5(content), "contentType": config_type(number),
            "encryptedDataKey": data_key(number)})
    };
    let (old, new) = (generate_content("k", 1), generate_content("k", 2));
    let found = parse_consistent_value("k", &response(&old, 1)).map(|found| found.number);
    assert_eq!(found, Some(1));
    assert_eq!(parse_consistent_value("k", &response(&old, 2)), None, "the type of another write");
    assert_eq!(parse_consistent_value("other", &response(&old, 1)), None);
    let torn = format!("{}{}", &old[..12], &new[12..]);
    assert_eq!(parse_consistent_value("k", &response(&torn, 1)), None);
    let mut sum = response(&old, 1);
    sum["md5"] = md5(&new).into();
    assert_eq!(parse_consistent_value("k", &sum), None);
}
