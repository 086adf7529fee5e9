//! How clients decode messages: with serde_json, which shares no code with the server's encoder.

use crate::message::body::Body;
use serde_json::Value;
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct List {
    /// `group@@service`. The message does not contain the namespace.
    pub grouped: String,
    pub revision: u64,
    /// `ip:port:cluster` of each instance.
    pub hosts: BTreeSet<String>,
    pub unhealthy: BTreeSet<String>,
}

#[derive(Debug, Clone)]
pub struct DecodedMessage {
    pub kind: &'static str,
    pub json: Value,
}

impl DecodedMessage {
    pub fn new(body: &Body) -> Self {
        let bytes = body.json.chunks().concat();
        let json = serde_json::from_slice(&bytes)
            .unwrap_or_else(|error| panic!("{} is no JSON: {error}", body.kind));
        Self { kind: body.kind, json }
    }

    pub fn is_success(&self) -> bool {
        self.json["resultCode"] == 200
    }

    pub fn error_code(&self) -> i64 {
        self.json["errorCode"].as_i64().unwrap_or(0)
    }

    pub fn request_id(&self) -> Option<u64> {
        self.json["requestId"].as_str()?.parse().ok()
    }

    pub fn string_field(&self, member: &str) -> String {
        self.json[member].as_str().unwrap_or_default().to_owned()
    }

    pub fn instance_list(&self) -> Option<List> {
        let info = self.json.get("serviceInfo")?;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let host = |host: &Value| {
            format!("{}:{}:{}", text(&host["ip"]), host["port"], text(&host["clusterName"]))
        };
        let is_unhealthy = |host: &&Value| host["healthy"] == false;
        Some(List {
            grouped: format!("{}@@{}", text(&info["groupName"]), text(&info["name"])),
            revision: info["lastRefTime"].as_u64()?,
            hosts: info["hosts"].as_array()?.iter().map(host).collect(),
            unhealthy: info["hosts"].as_array()?.iter().filter(is_unhealthy).map(host).collect(),
        })
    }

    pub fn service_names(&self) -> BTreeSet<String> {
        let names = self.json["serviceNames"].as_array();
        let name = |name: &Value| name.as_str().unwrap_or_default().to_owned();
        names.into_iter().flatten().map(name).collect()
    }

    /// Returns each name in a fuzzy watch message, and whether that resource now exists.
    pub fn fuzzy_changes(&self) -> Vec<(String, bool)> {
        let context = |value: &Value| {
            let name = value["serviceKey"].as_str().unwrap_or_default().to_owned();
            (name, value["changedType"] == "ADD_SERVICE")
        };
        match self.json["contexts"].as_array() {
            Some(contexts) => contexts.iter().map(context).collect(),
            None => vec![context(&self.json)],
        }
    }
}
