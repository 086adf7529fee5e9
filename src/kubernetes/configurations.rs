//! `DynamicConfiguration` of `nacos-controller`: validation, and the objects that it covers.

use super::objects::{DynamicConfig, Kind};
use nacre_shards::config::md5::Md5;
use serde::{Deserialize, Serialize};

pub const SUCCEED: &str = "succeed";
pub const FAILED: &str = "failed";

/// The sync status of one config, in the format of `nacos-controller`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SyncStatus {
    pub data_id: String,
    pub last_sync_time: Option<String>,
    pub last_sync_from: String,
    pub md5: String,
    pub ready: bool,
    pub message: String,
}

pub fn md5(content: &str) -> String {
    Md5::digest(content).to_hex()
}

pub fn mirror_group_name(kind: Kind, name: &str) -> String {
    match kind {
        Kind::Secret => format!("secret.{name}"),
        _ => format!("configmap.{name}"),
    }
}

pub fn parse_mirror_group(group: &str) -> Option<(Kind, &str)> {
    let (kind, name) = group.split_once('.')?;
    match kind {
        "configmap" => Some((Kind::ConfigMap, name)),
        "secret" => Some((Kind::Secret, name)),
        _ => None,
    }
}

impl DynamicConfig {
    /// Validates the resource. The error is the message to show in its status.
    pub fn validate(&self, namespace: &str) -> Result<(), String> {
        if let Some(error) = &self.parse_error {
            return Err(error.clone());
        }
        let spec = &self.spec;
        if spec.nacos_server.namespace != namespace {
            let requested = &spec.nacos_server.namespace;
            return Err(format!(
                "nacosServer.namespace is '{requested}', but configs of this namespace belong to \
                 '{namespace}' (nacre.kubernetes.resources)"
            ));
        }
        let policies = ["", "preferCluster", "preferServer"];
        if !policies.contains(&spec.strategy.conflict_policy.as_str()) {
            let policy = &spec.strategy.conflict_policy;
            return Err(format!("unsupported conflictPolicy: {policy}"));
        }
        let is_known = |kind: &str| ["ConfigMap", "Secret"].contains(&kind);
        if let Some(other) = spec.object_refs.iter().find(|reference| !is_known(&reference.kind)) {
            return Err(format!("unsupported object reference type: {}", other.kind));
        }
        match spec.strategy.scope.as_str() {
            "full" if !spec.object_refs.is_empty() => {
                Err("objectRefs should be empty when the scope is full".to_owned())
            }
            "partial" if spec.object_refs.is_empty() => {
                Err("objectRefs should be set when the scope is partial".to_owned())
            }
            "" | "full" | "partial" => Ok(()),
            other => Err(format!("unsupported sync scope: {other}")),
        }
    }

    pub fn covers(&self, kind: Kind, name: &str) -> bool {
        let refs = &self.spec.object_refs;
        let is_kind = |kind_name: &str| match kind {
            Kind::Secret => kind_name == "Secret",
            _ => kind_name == "ConfigMap",
        };
        refs.is_empty()
            || refs.iter().any(|reference| reference.name == name && is_kind(&reference.kind))
    }

    /// Returns true if this resource takes precedence over `other` for objects that both cover:
    /// explicit references win, then the lower name.
    pub fn takes_precedence_over(&self, other: &Self) -> bool {
        let rank = |it: &Self| (it.spec.object_refs.is_empty(), it.metadata.name.clone());
        !self.metadata.is_terminating()
            && self.validate(&other.spec.nacos_server.namespace).is_ok()
            && rank(self) < rank(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_name_round_trips_to_kind_and_object_name() {
        for (kind, name, text) in
            [(Kind::ConfigMap, "a.b", "configmap.a.b"), (Kind::Secret, "c", "secret.c")]
        {
            assert_eq!(mirror_group_name(kind, name), text);
            assert_eq!(parse_mirror_group(text), Some((kind, name)));
        }
        assert_eq!(parse_mirror_group("DEFAULT_GROUP"), None);
    }
}
