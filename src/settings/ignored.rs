//! Warnings about settings that have no effect, or a different one than expected.

use super::{Reader, Settings, Sources, auth, plugins};
use crate::settings::inventory::{IgnoreReason, IgnoredSetting};
use crate::settings::keys::KeyLookup;
use crate::settings::text::escape_invisible;
use crate::settings::{image, keys};
use std::collections::BTreeMap;

const LISTED_MAX: usize = 20;

pub(super) fn collect_warnings(
    reader: &mut Reader<'_>,
    sources: &Sources,
    settings: &Settings,
) -> Vec<String> {
    let layers = reader.layers;
    let unknown =
        layers.unknown_names().into_iter().map(|(name, value)| match keys::nearest_key(name) {
            Some(near) => {
                format!("{} (nearest: {near})", escape_invisible(&value.redacted_name(name)))
            }
            None => escape_invisible(&value.redacted_name(name)),
        });
    let causes = [
        ("unknown keys are ignored:", unknown.collect()),
        (
            "invalid values of keys that have no effect:",
            layers.invalid_unused.iter().cloned().collect(),
        ),
        (
            "unsupported features are ignored:",
            layers.enabled_unsupported_keys().into_iter().map(str::to_owned).collect(),
        ),
        (
            "values contain invisible characters, such as no-break spaces:",
            layers.keys_with_invisible_chars().into_iter().map(str::to_owned).collect(),
        ),
        ("JVM options are ignored (pass -D to nacre itself):", java_option_keys(sources)),
        (
            "a trailing backslash makes a setting part of the previous value: line",
            layers.continuation_lines.iter().map(usize::to_string).collect(),
        ),
    ];
    let mut warnings: Vec<String> = causes
        .into_iter()
        .filter(|(_, names)| !names.is_empty())
        .map(|(cause, names)| format!("{cause} {}", format_list(names)))
        .collect();
    warnings
        .extend(settings.inventory.ignored.iter().filter_map(overridden_or_unread_file_warning));
    warnings.extend(standalone_warning(reader, settings));
    warnings.extend(ignored_mode_variable_warning(sources, settings));
    warnings.extend(auth::ignored_key_warning(reader));
    warnings.extend(super::ldap::ignored_template_warning(reader, settings));
    warnings.extend(plugins::unknown_control_plugin_warning(reader));
    warnings
}

/// Returns a warning for each disabled feature that has keys set, unless already reported.
pub(super) fn inactive_key_warnings(settings: &Settings) -> Vec<String> {
    let mut by_feature = BTreeMap::<_, Vec<_>>::new();
    for IgnoredSetting { name, reason, .. } in &settings.inventory.ignored {
        if let IgnoreReason::Inactive { requires, is_default: false } = reason
            && let KeyLookup::Used { key, .. } = keys::lookup(name)
        {
            let reported = format!("{} is ignored", key.name);
            if !settings.warnings.iter().any(|warning| warning.starts_with(&reported)) {
                by_feature.entry(*requires).or_default().push(escape_invisible(name));
            }
        }
    }
    let warning = |(requires, names)| {
        format!("inactive settings are ignored: {} (requires {requires})", format_list(names))
    };
    by_feature.into_iter().map(warning).collect()
}

fn overridden_or_unread_file_warning(
    IgnoredSetting { name, origin, reason }: &IgnoredSetting,
) -> Option<String> {
    match reason {
        IgnoreReason::Overridden { by, conflicts: true } => Some(format!(
            "{} is set more than once: {by} overrides {origin}",
            escape_invisible(name)
        )),
        IgnoreReason::UnreadFile(_) => Some(format!("{origin} is ignored: {reason}")),
        _ => None,
    }
}

fn ignored_mode_variable_warning(sources: &Sources, settings: &Settings) -> Option<String> {
    let (_, mode) = sources.environment.iter().find(|(name, _)| name == image::MODE)?;
    let opposite = if settings.cluster.is_some() { "standalone" } else { "cluster" };
    (mode == opposite && image::conf_directory(&sources.environment).is_none()).then(|| {
        let (variable, home, key) = (image::MODE, image::HOME, keys::STANDALONE.name);
        format!("{variable}={mode} is ignored: it applies only if {home} is set; use {key}")
    })
}

fn format_list(mut names: Vec<String>) -> String {
    let more = names.len().saturating_sub(LISTED_MAX);
    names.truncate(LISTED_MAX);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    names.join(", ") + &more
}

/// Finds setting names in JVM option variables such as `JAVA_OPT`. Their values are omitted.
fn java_option_keys(sources: &Sources) -> Vec<String> {
    let mut names = Vec::new();
    for (variable, value) in &sources.environment {
        let is_java = variable.contains("JAVA") || variable.contains("JVM");
        for word in value.split_whitespace().map(|word| word.trim_start_matches(['"', '\''])) {
            let Some(option) = word.strip_prefix("-D").or(word.strip_prefix("--")) else {
                continue;
            };
            let name = option.split('=').next().unwrap_or_default();
            if word.starts_with("-Dnacos.") || (is_java && keys::lookup(name) != KeyLookup::Unknown)
            {
                names.push(format!("{} in {}", escape_invisible(name), escape_invisible(variable)));
            }
        }
    }
    names
}

/// Warns if the settings request a cluster but the node runs standalone, so that a wrong member
/// list does not silently start independent nodes.
fn standalone_warning(reader: &mut Reader<'_>, settings: &Settings) -> Option<String> {
    if settings.cluster.is_some() || reader.flag(&keys::STANDALONE) {
        return None;
    }
    let (_, origin) =
        reader.valid_value(&keys::MEMBERS).or_else(|| reader.valid_value(&keys::STANDALONE))?;
    let list = keys::MEMBERS.name;
    Some(format!(
        "running standalone: {origin} requests a cluster, but {list} has fewer than two members"
    ))
}
