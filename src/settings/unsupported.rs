//! Rejects settings of unsupported features if ignoring them could hide data or weaken security.

use super::{Reader, file_error};
use crate::settings::keys::{self, Key};
use crate::settings::source::{NOT_SHOWN, Origin, SettingError};
use std::path::Path;

pub(super) fn reject_unsupported(reader: &mut Reader<'_>) {
    reject_console_only(reader);
    reject_features_not_compiled_in(reader);
    reject_profile_sections(reader);
}

/// Rejects YAML files, whose `key: value` lines would be silently misread as properties.
pub(super) fn reject_yaml(path: &Path) -> Result<(), Vec<SettingError>> {
    let is_yaml =
        |extension: &str| ["yml", "yaml"].iter().any(|yaml| extension.eq_ignore_ascii_case(yaml));
    if !path.extension().and_then(|extension| extension.to_str()).is_some_and(is_yaml) {
        return Ok(());
    }
    let reason = "YAML is not supported; convert it to properties, such as server.port=8848";
    Err(vec![file_error(path, reason)])
}

/// Rejects near misses of protective keys, so that a typo cannot disable a protection.
pub(super) fn reject_misspelt_protective_keys(reader: &mut Reader<'_>) {
    let layers = reader.layers;
    for (name, raw_value) in layers.unknown_names() {
        let Some(topic) = keys::intended_protection(name) else { continue };
        let near = match keys::nearest_key(name) {
            Some(near) => format!("the nearest is {near}"),
            None => "see nacre settings for valid keys".to_owned(),
        };
        let is_plain = keys::parse_bool(raw_value.raw.trim()).is_some();
        reader.push_error(SettingError {
            key: raw_value.redacted_name(name),
            value: if is_plain { raw_value.raw.clone() } else { NOT_SHOWN.to_owned() },
            origin: raw_value.origin.clone(),
            reason: format!("unknown {topic} key; {near}"),
        });
    }
}

fn reject_features_not_compiled_in(reader: &mut Reader<'_>) {
    let kubernetes = [
        &keys::KUBERNETES,
        &keys::KUBERNETES_AS_NACOS,
        &keys::KUBERNETES_PUBLISH,
        &keys::KUBERNETES_RESOURCES,
    ];
    let features: [(&str, bool, &[&Key]); 5] = [
        ("ai", cfg!(feature = "ai"), &[&keys::AI_MCP_REGISTRY, &keys::AI_SKILL_REGISTRY]),
        ("dns", cfg!(feature = "dns"), &[&keys::DNS_PORT, &keys::DNS_AS_NACOS]),
        ("kubernetes", cfg!(feature = "kubernetes"), &kubernetes),
        ("sql", cfg!(feature = "sql"), &[&keys::DB_URL]),
        ("xds", cfg!(feature = "xds"), &[&keys::XDS_SERVER]),
    ];
    for (feature, _, switches) in features.into_iter().filter(|(_, is_built, _)| !is_built) {
        for key in switches {
            let configured = reader.valid_value(key).filter(|(value, _)| !value.is_empty());
            if let Some((value, origin)) =
                configured.filter(|(it, _)| keys::parse_bool(it) != Some(false))
            {
                let reason = format!("this build lacks the Cargo feature '{feature}'");
                reader.reject(key, &value, origin, reason);
            }
        }
    }
}

fn reject_console_only(reader: &mut Reader<'_>) {
    let configured = reader.valid_value(&keys::DEPLOYMENT);
    if configured.as_ref().is_some_and(|(value, _)| value.eq_ignore_ascii_case("console")) {
        let reason = "a console-only deployment is not supported; allowed: merged, which serves the \
                   console on every node";
        reject_setting_if_present(reader, &keys::DEPLOYMENT, configured, reason);
    }
}

fn reject_profile_sections(reader: &mut Reader<'_>) {
    let configured = reader.valid_value(&keys::PROFILE);
    if matches!(configured, Some((_, Origin::File { .. }))) {
        let reason = "profile-specific sections are not supported, all lines of the file would \
                   apply; allowed: a file without such sections";
        reject_setting_if_present(reader, &keys::PROFILE, configured, reason);
    }
}

fn reject_setting_if_present(
    reader: &mut Reader<'_>,
    key: &Key,
    configured: Option<(String, Origin)>,
    reason: &str,
) {
    if let Some((value, origin)) = configured {
        reader.reject(key, &value, origin, reason.to_owned());
    }
}
