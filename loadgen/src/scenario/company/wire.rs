//! The gRPC requests of the processes, with the fields that the Java SDK sends.

use super::contents::Config;
use super::metadata::Instance;
use crate::auth::AccessToken;
use nacre_client::envelope::{self, Envelope};
use nacre_proto::client::response::Response;
use serde_json::{Value, json};

const GROUP: &str = "DEFAULT_GROUP";

/// Length of the start of a response that an error message quotes.
const QUOTED_BYTES_MAX: usize = 300;

pub(super) struct Request {
    kind: &'static str,
    body: String,
}

impl Request {
    /// Written as text, which keeps the order of the metadata and is several times faster.
    pub(super) fn register(namespace: &str, service: &str, instance: &Instance<'_>) -> Self {
        let mut metadata = String::with_capacity(1_280);
        for (key, value) in &instance.metadata {
            metadata.extend(["\"", key, "\":\"", value, "\","]);
        }
        metadata.pop();

        let cluster = if instance.names_cluster { r#""clusterName":"DEFAULT","# } else { "" };
        let body = format!(
            concat!(
                r#"{{"headers":{{}},"namespace":"{}","serviceName":"{}","groupName":"{}","#,
                r#""type":"registerInstance","instance":{{"ip":"{}","port":{},"weight":1.0,"#,
                r#""healthy":true,"enabled":true,"ephemeral":true,{}"#,
                r#""metadata":{{{}}},"instanceHeartBeatInterval":5000,"#,
                r#""instanceHeartBeatTimeOut":15000,"ipDeleteTimeout":30000}},"module":"naming"}}"#,
            ),
            namespace, service, GROUP, instance.ip, instance.port, cluster, metadata,
        );
        Self { kind: "InstanceRequest", body }
    }

    pub(super) fn subscribe(namespace: &str, service: &str, clusters: &str) -> Self {
        let body = json!({
            "namespace": namespace,
            "serviceName": service,
            "groupName": GROUP,
            "subscribe": true,
            "clusters": clusters,
        });
        Self::new("SubscribeServiceRequest", "naming", body)
    }

    pub(super) fn publish(config: &Config, revision: u32) -> Self {
        let mut body = config_key(config);
        body["content"] = config.content(revision).into();
        body["additionMap"] = json!({"type": config.format, "appName": config.application});
        Self::new("ConfigPublishRequest", "config", body)
    }

    pub(super) fn query(config: &Config) -> Self {
        Self::new("ConfigQueryRequest", "config", config_key(config))
    }

    /// Listens to configs, each with the MD5 of the content that the process has.
    pub(super) fn listen<'a>(configs: impl Iterator<Item = (&'a Config, &'a str)>) -> Self {
        let contexts = configs.map(|(config, md5)| {
            let mut context = config_key(config);
            context["md5"] = md5.into();
            context
        });

        let mut body = json!({"listen": true});
        body["configListenContexts"] = contexts.collect();
        Self::new("ConfigBatchListenRequest", "config", body)
    }

    fn new(kind: &'static str, module: &str, mut body: Value) -> Self {
        body["headers"] = json!({});
        body["module"] = module.into();
        Self { kind, body: body.to_string() }
    }

    pub(super) fn encode(&self, application: &str, token: Option<&AccessToken>) -> Vec<u8> {
        let mut headers = vec![("app", application)];
        headers.extend(token.map(|token| ("accessToken", token.as_str())));

        let mut message = Vec::with_capacity(self.body.len() + 512);
        envelope::encode_message(
            self.kind,
            "127.0.0.1",
            &headers,
            self.body.as_bytes(),
            &mut message,
        );
        message
    }
}

fn config_key(config: &Config) -> Value {
    json!({"dataId": config.data_id, "group": GROUP, "tenant": config.namespace})
}

/// A response, or the reason why a call has none.
pub(super) type Outcome<'a> = Result<Envelope<'a>, String>;

pub(super) fn decode(message: &[u8]) -> Outcome<'_> {
    envelope::decode(message).map_err(|error| error.to_string())
}

/// Checks that a response is successful and has the type `kind`.
pub(super) fn expect_success(response: &Envelope<'_>, kind: &str) -> Result<(), String> {
    match serde_json::from_slice::<Response>(response.body) {
        Ok(status) if status.result_code == 200 && response.kind == kind => Ok(()),
        _ => Err(format!("expected a successful {kind}, got {}", quote(response))),
    }
}

pub(super) fn quote(message: &Envelope<'_>) -> String {
    let start = &message.body[..message.body.len().min(QUOTED_BYTES_MAX)];
    format!("{} {}", message.kind, String::from_utf8_lossy(start))
}
