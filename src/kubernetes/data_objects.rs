//! ConfigMaps and Secrets: which of them are synced, and conditional reads and writes.

use super::api::Api;
use super::api_error::ApiError;
use super::baseline;
use super::objects::{ConfigMapOrSecret, Kind, decode_base64, encode_base64};
use serde::Deserialize;
use serde_json::{Value, json};

/// Types of Secret that hold no configuration. A field selector filters them out on the server.
const EXCLUDED_TYPES: [&str; 3] =
    ["kubernetes.io/service-account-token", "helm.sh/release.v1", baseline::SECRET_TYPE];

/// Name prefixes that are never synced, even if no such object exists yet. They apply to ConfigMaps
/// too, because Helm can store releases in those.
const RESERVED_PREFIXES: [&str; 2] = ["sh.helm.release.v1.", baseline::SECRET_PREFIX];

const NAME_BYTES_MAX: usize = 253;

pub fn field_selector(kind: Kind) -> String {
    match kind {
        Kind::Secret => EXCLUDED_TYPES.map(|excluded| format!("type!={excluded}")).join(","),
        _ => String::new(),
    }
}

/// Returns the reason why an object with this name cannot be synced, or `None` if it can.
pub fn unsyncable_name_reason(name: &str) -> Option<&'static str> {
    let is_label = |label: &str| {
        let is_allowed =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        !label.is_empty()
            && label.bytes().all(is_allowed)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    if name.len() > NAME_BYTES_MAX || !name.split('.').all(is_label) {
        return Some("invalid object name: expected lowercase letters, digits, '-' and '.'");
    }
    let is_reserved = RESERVED_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    is_reserved.then_some("Helm releases and baseline Secrets are not synced")
}

pub fn is_valid_key(key: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    key.len() <= NAME_BYTES_MAX
        && key.bytes().all(is_allowed)
        && key != "."
        && !key.starts_with("..")
}

impl ConfigMapOrSecret {
    pub fn is_syncable(&self) -> bool {
        !EXCLUDED_TYPES.contains(&self.kind.as_str())
            && unsyncable_name_reason(&self.metadata.name).is_none()
    }

    /// The value of a key as config content: text, or Base64 for a Secret. A config cannot be
    /// empty, so an empty value counts as absent, as do the keys of a terminating object.
    ///
    /// # Errors
    /// The value is binary.
    pub fn content(&self, key: &str) -> Result<Option<String>, &'static str> {
        let content = match (self.data.get(key), self.binary_data.get(key)) {
            _ if self.metadata.is_terminating() => None,
            (Some(text), _) => Some(text.clone()),
            (None, Some(binary)) => {
                Some(decode_base64(binary).ok_or("the value is not UTF-8 text")?)
            }
            (None, None) => None,
        };
        Ok(content.filter(|text| !text.is_empty()))
    }

    pub fn keys(&self) -> impl Iterator<Item = &String> {
        self.data.keys().chain(self.binary_data.keys())
    }
}

/// A ConfigMap or Secret, either as read from the API server or still to be created.
pub struct DataObject {
    kind: Kind,
    namespace: String,
    manifest: Value,
    /// The parsed object, or `None` if it does not exist.
    pub data: Option<ConfigMapOrSecret>,
}

impl DataObject {
    /// Reads the object with a list request, since only lists accept the selector that excludes
    /// some Secret types. An excluded Secret therefore appears absent, and creating it fails.
    pub fn read(api: &Api, kind: Kind, namespace: &str, name: &str) -> Result<Self, ApiError> {
        let fields = format!("metadata.name={name},{}", field_selector(kind));
        let list = api.list(kind, namespace, fields.trim_end_matches(','))?;
        let mut items = list["items"].as_array().into_iter().flatten();
        let found = items.find(|item| item["metadata"]["name"] == name);
        let data = found.map(ConfigMapOrSecret::deserialize).transpose();
        let data = data.map_err(|error| ApiError::other(format!("{namespace}/{name}: {error}")))?;
        let (mut manifest, data) = match found.zip(data.filter(ConfigMapOrSecret::is_syncable)) {
            Some((manifest, data)) => (manifest.clone(), Some(data)),
            None => (json!({"metadata": {"namespace": namespace, "name": name}}), None),
        };
        manifest["apiVersion"] = json!("v1");
        manifest["kind"] = json!(kind.name());
        Ok(Self { kind, namespace: namespace.to_owned(), manifest, data })
    }

    /// Sets a key, or removes it if `content` is `None`. A key in `binaryData` stays in that field.
    pub fn set_key(&mut self, key: &str, content: Option<&str>) {
        let is_binary = self.data.as_ref().is_some_and(|data| data.binary_data.contains_key(key));
        let field = &mut self.manifest[if is_binary { "binaryData" } else { "data" }];
        match content {
            Some(text) if is_binary => field[key] = json!(encode_base64(text)),
            Some(text) => field[key] = json!(text),
            None => _ = field.as_object_mut().and_then(|values| values.remove(key)),
        }
    }

    /// Creates the object, or replaces it if its UID and resource version are still as read.
    ///
    /// # Errors
    /// The request failed; 409 if the object has changed.
    pub fn write(&self, api: &Api) -> Result<(), ApiError> {
        if self.data.is_some() {
            return api.replace(self.kind, &self.namespace, &self.manifest).map(drop);
        }
        api.create(self.kind, &self.namespace, &self.manifest).map(drop).map_err(|mut error| {
            if error.status == 409 && self.kind == Kind::Secret {
                error.text.push_str("; Helm releases and service account tokens are not synced");
            }
            error
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubernetes_object_names_and_data_keys_are_validated() {
        assert_eq!(unsyncable_name_reason("app.v1-2"), None);
        for name in ["", "My_App", "a..b", "-a", "..", "sh.helm.release.v1.shop.v1"] {
            assert!(unsyncable_name_reason(name).is_some(), "{name}");
        }
        assert!(is_valid_key(".App_1.yaml"));
        assert!([".", "..a", "a:b"].iter().all(|key| !is_valid_key(key)));
    }
}
