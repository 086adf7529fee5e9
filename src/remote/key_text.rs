//! Keys and their changes as lines of text.

use crate::output::note;
use nacre_keys::report::{self, Masking};
use nacre_keys::{Config, Format};
use nacre_messages::changes::ItemVersion;
use nacre_messages::keys::{KeyChange, KeyFile, KeyValue};
use nacre_runtime::escape;

pub fn file_name(file: &KeyFile) -> String {
    let name = format!("{}/{}/{}", file.namespace_id, file.group_name, file.data_id);
    escape::one_line(&name).into_owned()
}

pub fn key_name(profile: &str, key: &str) -> String {
    if profile.is_empty() { key.to_owned() } else { format!("{key} (profile {profile})") }
}

/// Quotes a value whose ends would be invisible.
pub fn value_text(KeyValue { text, .. }: &KeyValue) -> String {
    if text.is_empty() || text.trim() != text { format!("\"{text}\"") } else { text.clone() }
}

pub fn change_line(change: &KeyChange) -> String {
    let key = key_name(&change.profile, &change.key);
    let line = match (&change.before, &change.after) {
        (Some(old), Some(new)) => {
            let remark = match old.text == new.text {
                true if old.masked.is_some() => " (the secret differs)",
                true => " (the type differs)",
                false => "",
            };
            format!("~ {key}: {} -> {}{remark}", value_text(old), value_text(new))
        }
        (None, Some(new)) => format!("+ {key} = {}", value_text(new)),
        (Some(old), None) => format!("- {key} = {}", value_text(old)),
        (None, None) => key,
    };
    format!("  {}\n", escape::one_line(&line))
}

pub fn note_skipped(files: &[KeyFile]) {
    for file in files {
        let reason = file.problem.as_ref().map_or("", |problem| &problem.text);
        note(&format!("skipped {}: {reason}", file_name(file)));
    }
}

/// The masked changes of the keys between two versions of a config, of which one may be absent.
pub fn review(
    data_id: &str,
    versions: [Option<&ItemVersion>; 2],
) -> Result<Vec<KeyChange>, nacre_keys::Error> {
    let [before, after] = versions.map(|version| match version {
        None => Config::parse(Format::Yaml, ""),
        Some(it) if !it.encrypted_data_key.is_empty() && !data_id.starts_with("cipher-aes-") => {
            Err(nacre_keys::Error::ClientEncrypted)
        }
        Some(it) => {
            let format = Format::detect(data_id, &it.r#type).ok_or(nacre_keys::Error::Format)?;
            Config::parse(format, &it.content)
        }
    });

    let masking = Masking { shows_secrets: false, is_encrypted: report::is_encrypted(data_id) };
    Ok(report::changes(&before?, &after?, masking))
}
