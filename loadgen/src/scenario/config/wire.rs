//! Config requests and responses, as the Java SDK encodes them (`grpc-protocol.md` 11.3).

use crate::session::Shared;
use nacre_proto::client::{Map, NamedMessage};
use serde::{Deserialize, Serialize};

const GROUP: &str = "DEFAULT_GROUP";

/// The default namespace. Nacos 2 does not recognize its other name, `public`, in listen requests.
const TENANT: &str = "";

const NUMBER_DIGITS: usize = 7;

pub(in crate::scenario) fn data_id(run: &str, config: usize) -> String {
    format!("{run}-{config:0NUMBER_DIGITS$}")
}

pub(super) fn config_number(data_id: &str) -> Option<usize> {
    data_id.get(data_id.len().checked_sub(NUMBER_DIGITS)?..)?.parse().ok()
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(in crate::scenario) struct Key {
    pub(in crate::scenario) data_id: String,
    pub(super) group: String,
    pub(super) tenant: Option<String>,
}

impl Key {
    fn new(run: &str, config: usize) -> Self {
        let (data_id, group) = (data_id(run, config), GROUP.to_owned());
        Self { data_id, group, tenant: Some(TENANT.to_owned()) }
    }
}

/// Declares request types with the given fields, plus `headers` and `module`.
macro_rules! requests {
    ($($name:ident { $($(#[$attribute:meta])* $field:ident: $type:ty,)* })*) => {$(
        #[derive(Debug, Default, Serialize, Deserialize)]
        #[serde(default, rename_all = "camelCase")]
        struct $name {
            headers: Map,
            $($(#[$attribute])* $field: $type,)*
            module: String,
        }

        impl NamedMessage for $name {
            const NAME: &'static str = stringify!($name);
        }
    )*};
}

requests! {
    ConfigPublishRequest {
        #[serde(flatten)]
        key: Key,
        content: String,
        addition_map: Map,
    }
    ConfigQueryRequest {
        #[serde(flatten)]
        key: Key,
        notify: bool,
    }
    ConfigRemoveRequest {
        #[serde(flatten)]
        key: Key,
    }
    ConfigBatchListenRequest {
        listen: bool,
        config_listen_contexts: Vec<ListenContext>,
    }
}

/// One entry of a listen request: a config and the MD5 that the client has.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ListenContext {
    #[serde(flatten)]
    key: Key,
    md5: String,
}

fn config_module_name() -> String {
    "config".to_owned()
}

pub(in crate::scenario) fn publish(run: &str, config: usize, content: String) -> Vec<u8> {
    let pairs = [("encryptedDataKey", ""), ("type", "text")];
    Shared::encode(&ConfigPublishRequest {
        key: Key::new(run, config),
        content,
        addition_map: pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        module: config_module_name(),
        ..ConfigPublishRequest::default()
    })
}

/// Encodes a config query. `notify` is set if a change notification triggered it.
pub(in crate::scenario) fn encode_query(run: &str, config: usize, notify: bool) -> Vec<u8> {
    let key = Key::new(run, config);
    Shared::encode(&ConfigQueryRequest {
        key,
        notify,
        module: config_module_name(),
        ..Default::default()
    })
}

pub(super) fn encode_remove(run: &str, config: usize) -> Vec<u8> {
    let key = Key::new(run, config);
    Shared::encode(&ConfigRemoveRequest { key, module: config_module_name(), ..Default::default() })
}

pub(super) fn encode_listen(
    run: &str,
    configs: impl IntoIterator<Item = (usize, String)>,
) -> Vec<u8> {
    let contexts =
        configs.into_iter().map(|(at, md5)| ListenContext { key: Key::new(run, at), md5 });
    Shared::encode(&ConfigBatchListenRequest {
        listen: true,
        config_listen_contexts: contexts.collect(),
        module: config_module_name(),
        ..ConfigBatchListenRequest::default()
    })
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(in crate::scenario) struct ListenResponse {
    pub(in crate::scenario) changed_configs: Vec<Key>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(in crate::scenario) struct QueryResponse {
    pub(in crate::scenario) content: String,
    pub(in crate::scenario) md5: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_client::envelope;
    use serde_json::{Value, json};

    fn decode_body(message: &[u8], kind: &str) -> Value {
        let (message, _) = envelope::split_message(message).unwrap().unwrap();
        let payload = envelope::decode(message).unwrap();
        assert_eq!(payload.kind, kind);
        serde_json::from_slice(payload.body).unwrap()
    }

    /// The expected JSON is from wire-samples/java-nacos-client-3.1.1.jsonl, with configs renamed.
    #[test]
    fn requests_match_the_java_client() {
        let key = |value: &mut Value| {
            value["dataId"] = "r-0000007".into();
            value["group"] = "DEFAULT_GROUP".into();
            value["tenant"] = "".into();
        };
        let mut expected = json!({"headers": {}, "content": "x", "module": "config",
            "additionMap": {"encryptedDataKey": "", "type": "text"}});
        key(&mut expected);
        assert_eq!(decode_body(&publish("r", 7, "x".into()), "ConfigPublishRequest"), expected);
        let mut expected = json!({"headers": {}, "notify": false, "module": "config"});
        key(&mut expected);
        assert_eq!(decode_body(&encode_query("r", 7, false), "ConfigQueryRequest"), expected);
        let mut context = json!({"md5": "c32a"});
        key(&mut context);
        let expected = json!({"headers": {}, "listen": true, "module": "config",
            "configListenContexts": [context]});
        let listened = encode_listen("r", [(7, "c32a".to_owned())]);
        assert_eq!(decode_body(&listened, "ConfigBatchListenRequest"), expected);
        assert_eq!(config_number(&data_id("r", 7)), Some(7));
        assert_eq!(config_number("7"), None);
    }
}
