use super::{Module, Reader, Settings, Sources};
use crate::settings::keys::{self, Key};
use nacre_kubernetes::{
    ApiAccess, ExportSettings, ImportRules, ImportSettings, NamespaceMap, SETTINGS_MARK,
};
use nacre_shards::key::DEFAULT_GROUP;
use nacre_shards::naming::labels::LABEL_BYTES_MAX;
use std::path::Path;

/// Reads the Kubernetes settings; `None` if no import, export or resource sync is enabled.
pub(super) fn read(
    reader: &mut Reader<'_>,
    sources: &Sources,
    settings: &Settings,
) -> Option<nacre_kubernetes::SyncSettings> {
    let (import, export) = match settings.serves(Module::Naming) {
        true => (read_import(reader, settings), read_export(reader)),
        false => (None, None),
    };
    let resources = read_explicit_namespaces(reader, &keys::KUBERNETES_RESOURCES);
    let enabling_key = match (&import, &export, &resources) {
        (None, None, None) => return None,
        (Some(_), ..) if !reader.flag(&keys::KUBERNETES) => &keys::KUBERNETES_AS_NACOS,
        (Some(_), ..) => &keys::KUBERNETES,
        (None, Some(_), _) => &keys::KUBERNETES_PUBLISH,
        (None, None, Some(_)) => &keys::KUBERNETES_RESOURCES,
    };
    let access = read_api_access(reader, sources, enabling_key)?;
    let metadata_units_max = settings.shard.naming.metadata_units_max;
    Some(nacre_kubernetes::SyncSettings { access, import, export, resources, metadata_units_max })
}

fn read_import(reader: &mut Reader<'_>, settings: &Settings) -> Option<ImportSettings> {
    let as_nacos = reader.flag(&keys::KUBERNETES_AS_NACOS);
    if !reader.flag(&keys::KUBERNETES) && !as_nacos {
        return None;
    }
    let group = match reader.valid_value(&keys::KUBERNETES_GROUP) {
        Some((group, _)) => group,
        None if as_nacos => DEFAULT_GROUP.to_owned(),
        None => keys::KUBERNETES_GROUP.default.to_string(),
    };
    let metadata_units_max = settings.shard.naming.metadata_units_max;
    let namespaces = read_namespace_map(reader, &keys::KUBERNETES_NAMESPACES, Ok)?;
    let selector = reader.text(&keys::KUBERNETES_SELECTOR).0;
    Some(ImportSettings {
        rules: ImportRules { mark: SETTINGS_MARK, namespaces, group, metadata_units_max },
        selector,
    })
}

fn read_export(reader: &mut Reader<'_>) -> Option<ExportSettings> {
    let namespaces =
        read_explicit_namespaces(reader, &keys::KUBERNETES_PUBLISH)?.explicit_mappings().clone();
    let (owner, origin) = reader.text(&keys::KUBERNETES_OWNER);
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    let has_valid_ends = !owner.starts_with('-') && !owner.ends_with('-');
    if !(1..=LABEL_BYTES_MAX).contains(&owner.len()) || !owner.bytes().all(fits) || !has_valid_ends
    {
        let reason = keys::KUBERNETES_OWNER.value_type.error_message();
        reader.reject(&keys::KUBERNETES_OWNER, &owner, origin, reason);
    }
    Some(ExportSettings { namespaces, owner })
}

/// Reads a namespace list in which wildcards are not allowed; `None` if it is unset.
fn read_explicit_namespaces(reader: &mut Reader<'_>, key: &Key) -> Option<NamespaceMap> {
    reader.valid_value(key).filter(|(value, _)| !value.is_empty())?;
    let only = |all: NamespaceMap| match all.has_wildcard() {
        true => Err("* is not supported here: list each namespace".to_owned()),
        false => Ok(all),
    };
    read_namespace_map(reader, key, only)
}

fn read_namespace_map<T>(
    reader: &mut Reader<'_>,
    key: &Key,
    validate: impl FnOnce(NamespaceMap) -> Result<T, String>,
) -> Option<T> {
    let (text, origin) = reader.text(key);
    let read = NamespaceMap::parse(&text).map_err(|error| error.to_string()).and_then(validate);
    let reject = |reason| {
        let reason = format!("{reason}; allowed: {}", key.value_type.describe());
        reader.reject(key, &text, origin, reason);
    };
    read.map_err(reject).ok()
}

/// Loads Kubernetes API credentials from a kubeconfig or the pod's service account. An error in the
/// latter is reported for the setting `enabling_key`.
fn read_api_access(
    reader: &mut Reader<'_>,
    sources: &Sources,
    enabling_key: &Key,
) -> Option<ApiAccess> {
    let file = reader.valid_value(&keys::KUBERNETES_FILE).filter(|(path, _)| !path.is_empty());
    if let Some((path, origin)) = file {
        let access = ApiAccess::from_kubeconfig(Path::new(&path));
        return access
            .map_err(|error| {
                reader.reject(&keys::KUBERNETES_FILE, &path, origin, error.to_string())
            })
            .ok();
    }
    let (value, origin) = reader.text(enabling_key);
    let reject = |error| {
        let reason = format!("{error}; outside a pod, set {}", keys::KUBERNETES_FILE.name);
        reader.reject(enabling_key, &value, origin, reason);
    };
    ApiAccess::from_pod(&sources.environment).map_err(reject).ok()
}
