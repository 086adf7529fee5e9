//! Edits of a published instance: health changes, and changes by administrators.

use super::text::Text;
use super::{
    DEFAULT_CLUSTER, EscapedName, HeartbeatTimes, Host, Publication, write_custom_json_fields,
    write_metadata_json,
};
use crate::naming::digits::Decimal;
use nacre_proto::json;
use nacre_proto::open_api::parse_json_object;
use nacre_proto::text::Pairs;
use std::borrow::Cow;

/// An administrator's changes of an instance; `None` leaves a value as it is.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Edit {
    pub weight: Option<f64>,
    pub enabled: Option<bool>,
    pub metadata: Option<Pairs<'static>>,
}

impl Publication {
    /// Sets the health of all instances. Returns true if any changed.
    pub fn set_healthy(&mut self, healthy: bool) -> bool {
        let hosts = self.hosts_mut().iter_mut();
        hosts.fold(false, |changed, host| changed | host.set_healthy(healthy))
    }
}

impl Host {
    pub fn has_addr(&self, ip: &str, port: i32) -> bool {
        self.port == port && self.ip() == ip
    }

    /// Returns true if the health changed.
    pub fn set_healthy(&mut self, healthy: bool) -> bool {
        let before = std::mem::replace(&mut self.healthy, healthy);
        self.is_common = self.has_default_values();
        before != healthy
    }

    fn has_default_values(&self) -> bool {
        self.weight() == 1.0
            && self.healthy
            && self.enabled
            && self.ephemeral
            && self.cluster_bytes == 0
            && self.has_ip
    }

    pub fn into_persistent(mut self) -> Self {
        self.ephemeral = false;
        self.is_common = false;
        self
    }

    /// Parses the metadata. This module wrote the stored JSON, so it always parses.
    pub fn metadata_pairs(&self) -> Pairs<'_> {
        match self.metadata() {
            Cow::Borrowed(json) => parse_json_object(json).unwrap_or_default(),
            Cow::Owned(json) => parse_json_object(&json).unwrap_or_default().into_owned(),
        }
    }

    pub fn heartbeat_times(&self) -> HeartbeatTimes {
        if self.custom_json_fields().is_empty() {
            HeartbeatTimes::DEFAULT
        } else {
            HeartbeatTimes::from_metadata(&self.metadata_pairs())
        }
    }

    /// Returns a copy with the edit applied. The edit's metadata replaces all existing entries.
    pub fn with_edit(&self, edit: &Edit) -> Self {
        let mut host = self.clone();
        if let Some(weight) = edit.weight {
            host.weight_bits = weight.to_bits();
        }
        host.enabled = edit.enabled.unwrap_or(host.enabled);
        if let Some(metadata) = &edit.metadata {
            let mut text = self.address_and_id().as_bytes().to_vec();
            write_metadata_json(&mut text, metadata);
            host.metadata_bytes = (text.len() - self.id_end_offset()) as u32;
            write_custom_json_fields(&mut text, metadata);
            let text = String::from_utf8(text).expect("joined from text");
            host.text = Text::Whole(text.into());
        }
        host.is_common = host.has_default_values();
        host
    }

    /// Appends the response of `GET /ns/instance` (`http-api.md` 3.1, 5). `service_key` is the JSON
    /// key of the service's name, which depends on the API version.
    pub fn write_detail_json(&self, service_key: &str, grouped: &EscapedName, out: &mut Vec<u8>) {
        out.extend_from_slice(b"{\"");
        out.extend_from_slice(service_key.as_bytes());
        out.extend_from_slice(b"\":\"");
        out.extend_from_slice(&grouped.0);
        out.extend_from_slice(b"\",\"ip\":");
        json::write_string(out, self.ip());
        out.extend_from_slice(b",\"port\":");
        out.extend_from_slice(
            Decimal::new(u64::from(self.port.unsigned_abs())).as_str().as_bytes(),
        );
        out.extend_from_slice(b",\"clusterName\":");
        json::write_string(out, self.cluster());
        out.extend_from_slice(b",\"weight\":");
        json::write_f64(out, self.weight());
        out.extend_from_slice(b",\"healthy\":");
        json::write_bool(out, self.healthy);
        out.extend_from_slice(b",\"instanceId\":\"");
        self.write_id(grouped, out);
        out.extend_from_slice(b"\",\"metadata\":");
        match &*self.metadata() {
            "" => out.extend_from_slice(b"{}"),
            metadata => out.extend_from_slice(metadata.as_bytes()),
        }
        out.push(b'}');
    }
}

pub fn cluster_or_default(cluster: &str) -> &str {
    if cluster.trim().is_empty() { DEFAULT_CLUSTER } else { cluster }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{Core, ServiceKey};
    use crate::naming::host::IdGenerator;
    use crate::time::Now;
    use nacre_proto::naming::Instance;
    use serde_json::Value;

    fn key() -> ServiceKey {
        ServiceKey::from_valid("n", "g", "s")
    }

    fn host(instance: &Instance<'_>) -> Host {
        Host::new(instance, &key(), &mut IdGenerator::new(Core(0)), Now { tick_ms: 0, unix_ms: 0 })
    }

    fn host_json(host: &Host) -> Value {
        let mut out = Vec::new();
        host.write_json(&EscapedName::new(&key()), &mut out);
        serde_json::from_slice(&out).unwrap()
    }

    fn base_instance() -> Instance<'static> {
        Instance {
            ip: Some("10.0.0.1".into()),
            port: 80,
            cluster_name: Some("DEFAULT".into()),
            ..Instance::default()
        }
    }

    #[test]
    fn edited_host_equals_newly_registered_one() {
        let pairs = |pairs: &[(&'static str, &'static str)]| -> Pairs<'static> {
            pairs.iter().copied().collect()
        };
        let table = [
            Edit::default(),
            Edit { weight: Some(0.5), ..Edit::default() },
            Edit { enabled: Some(false), ..Edit::default() },
            Edit { metadata: Some(pairs(&[("a", "\"b\"")])), ..Edit::default() },
            Edit {
                weight: Some(1.0),
                enabled: Some(true),
                metadata: Some(pairs(&[("preserved.heart.beat.interval", "7000")])),
            },
        ];
        let custom = Instance {
            metadata: pairs(&[("old", "1"), ("preserved.ip.delete.timeout", "9")]),
            weight: 3.0,
            ..base_instance()
        };
        for before in [base_instance(), custom] {
            for edit in &table {
                let mut after = before.clone();
                after.weight = edit.weight.unwrap_or(after.weight);
                after.enabled = edit.enabled.unwrap_or(after.enabled);
                if let Some(metadata) = &edit.metadata {
                    after.metadata = metadata.clone();
                }
                assert_eq!(host(&before).with_edit(edit), host(&after), "{edit:?}");
            }
        }
    }

    #[test]
    fn health_change_is_reflected_in_json() {
        let mut one = Publication::One(host(&base_instance()));
        assert!(!one.set_healthy(true));
        assert!(one.set_healthy(false) && !one.set_healthy(false));
        assert_eq!(host_json(&one.hosts()[0])["healthy"], false);
        assert!(one.set_healthy(true));
        assert_eq!(one, Publication::One(host(&base_instance())));
    }

    #[test]
    fn instance_detail_json_matches_nacos() {
        let instance = Instance { metadata: [("a", "b")].into_iter().collect(), ..base_instance() };
        let mut out = Vec::new();
        host(&instance).write_detail_json("service", &EscapedName::new(&key()), &mut out);
        let expected = r#"{"service":"g@@s","ip":"10.0.0.1","port":80,"clusterName":"DEFAULT",
            "weight":1.0,"healthy":true,"instanceId":"10.0.0.1#80#DEFAULT#g@@s",
            "metadata":{"a":"b"}}"#;
        let expected: Value = serde_json::from_str(expected).unwrap();
        assert_eq!(serde_json::from_slice::<Value>(&out).unwrap(), expected);
    }
}
