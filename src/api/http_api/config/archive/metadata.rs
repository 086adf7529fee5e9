//! The metadata of an archive's configs: `.metadata.yml`, and the older `.meta.yml`. Both are
//! written by servers and edited by people.

use super::{ArchiveError, ENTRIES_MAX, Item, METADATA, OLD_METADATA};
use nacre_proto::json;
use serde::{Deserialize, Deserializer};
use serde_saphyr::options::DuplicateKeyPolicy;
use serde_saphyr::{Error, Options};
use std::borrow::Cow;
use std::collections::HashMap;

/// Bytes of all strings in `.metadata.yml`, including those repeated by aliases: enough for ten
/// thousand configs with strings of maximum length.
const TEXTS_BYTES_MAX: usize = 16 * 1024 * 1024;

/// YAML nodes per config in `.metadata.yml`: twelve are needed, the others allow additional fields.
const NODES_EACH_MAX: usize = 32;

/// Maximum nesting of `.metadata.yml`; three levels are needed.
const DEPTH_MAX: usize = 16;

/// The document. `metadata` without a value is an empty list.
#[derive(Debug, Deserialize)]
struct Document {
    #[serde(default, deserialize_with = "list")]
    metadata: Option<Vec<Described>>,
}

/// One config. Strings that look like numbers or booleans are kept as written.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Described {
    app_name: Option<String>,
    config_tags: Option<String>,
    data_id: Option<String>,
    desc: Option<String>,
    group: Option<String>,
    r#type: Option<String>,
}

fn list<'de, D: Deserializer<'de>>(value: D) -> Result<Option<Vec<Described>>, D::Error> {
    Option::deserialize(value).map(|list| Some(list.unwrap_or_default()))
}

/// Parses `.metadata.yml`.
///
/// # Errors
/// What is wrong with it, and where.
pub fn listed(text: &str) -> Result<Vec<Item>, ArchiveError> {
    let wrong = |why: String| ArchiveError::Metadata(format!("{METADATA}: {why}"));
    let document: Document = serde_saphyr::from_str_with_options(&printable(text), options())
        .map_err(|error| wrong(why(&error)))?;
    let list =
        document.metadata.ok_or_else(|| wrong("the list 'metadata' is missing".to_owned()))?;
    let item = |(at, described): (usize, Described)| {
        let text = Option::unwrap_or_default;
        let data_id: String = text(described.data_id);
        let needed = |key: &str, text: Option<String>| {
            let missing = || wrong(format!("config {} {data_id:?} has no {key}", at + 1));
            text.filter(|text| !text.is_empty()).ok_or_else(missing)
        };
        Ok(Item {
            group: needed("group", described.group)?,
            config_type: meant(&needed("type", described.r#type)?).to_owned(),
            data_id: needed("dataId", Some(data_id.clone()))?,
            content: String::new(),
            app_name: text(described.app_name),
            description: text(described.desc),
            tags: text(described.config_tags),
        })
    };
    list.into_iter().enumerate().map(item).collect()
}

/// Servers may write duplicate keys: the last one wins.
fn options() -> Options {
    let nodes = ENTRIES_MAX * NODES_EACH_MAX;
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_total_scalar_bytes: TEXTS_BYTES_MAX,
            max_nodes: nodes,
            max_events: 2 * nodes,
            max_depth: DEPTH_MAX,
            flow_nesting_limit: DEPTH_MAX,
        },
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        with_snippet: false,
    }
}

fn why(error: &Error) -> String {
    let place = error.location().map(|place| format!("line {}: ", place.line()));
    let place = place.unwrap_or_default();
    match error {
        _ if error.budget_breach().is_some() => {
            format!("{place}the document exceeds the size or nesting limit")
        }
        Error::MultipleDocuments { .. } => format!("{place}multiple documents are not supported"),
        other => other.to_string(),
    }
}

/// Escapes characters that YAML allows only as escapes in quotes, while JSON has them unescaped.
fn printable(text: &str) -> Cow<'_, str> {
    let is_hidden = |character| {
        matches!(
            character,
            '\u{7F}'..='\u{84}' | '\u{86}'..='\u{9F}' | '\u{FFFE}' | '\u{FFFF}'
        )
    };
    if !text.contains(is_hidden) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match is_hidden(character) {
            true => out.push_str(&format!("\\u{:04X}", u32::from(character))),
            false => out.push(character),
        }
    }
    Cow::Owned(out)
}

/// Encodes one config for `.metadata.yml`. Strings are quoted as in JSON, which is valid YAML.
pub fn described(item: &Item) -> String {
    let mut out = Vec::new();
    for (at, (key, value)) in [
        ("appName", &item.app_name),
        ("configTags", &item.tags),
        ("dataId", &item.data_id),
        ("desc", &item.description),
        ("group", &item.group),
        ("type", &item.config_type),
    ]
    .into_iter()
    .enumerate()
    {
        out.extend_from_slice(if at == 0 { b"- " } else { b"  " });
        out.extend_from_slice(key.as_bytes());
        out.extend_from_slice(b": ");
        json::write_string(&mut out, value);
        out.push(b'\n');
    }
    printable(std::str::from_utf8(&out).expect("written from text")).into_owned()
}

/// One line of `.meta.yml`: `group.dataId.app=name`, with the last dot of the dataId replaced by a
/// tilde. Empty without an application name.
pub fn application(item: &Item) -> String {
    match &*item.app_name {
        "" => String::new(),
        name => {
            let line = format!("{}={name}", key(&item.group, &item.data_id));
            line.replace(['\r', '\n'], " ") + "\r\n"
        }
    }
}

/// Parses `.meta.yml`: application names by the [`key`] of their config.
///
/// # Errors
/// It lists more configs than an archive may have.
pub fn applications(text: &str) -> Result<HashMap<&str, &str>, ArchiveError> {
    let lines = || text.split(['\r', '\n']).filter_map(|line| line.split_once('='));
    if lines().nth(ENTRIES_MAX).is_some() {
        let reason = format!("{OLD_METADATA} lists more than {ENTRIES_MAX} configs");
        return Err(ArchiveError::Metadata(reason));
    }
    Ok(lines().map(|(key, name)| (key.trim(), name.trim())).collect())
}

/// The key of a config in `.meta.yml`.
pub fn key(group: &str, data_id: &str) -> String {
    match data_id.rsplit_once('.') {
        Some((before, after)) => format!("{group}.{before}~{after}.app"),
        None => format!("{group}.{data_id}.app"),
    }
}

/// The config type according to the extension of the dataId.
pub fn by_ending(data_id: &str) -> &'static str {
    data_id.rsplit_once('.').map_or("text", |(_, ending)| meant(ending))
}

/// The config type for a type name in any case, or a file extension.
fn meant(word: &str) -> &'static str {
    match &*word.trim().to_ascii_lowercase() {
        "yaml" | "yml" => "yaml",
        "properties" => "properties",
        "json" => "json",
        "xml" => "xml",
        "html" | "htm" => "html",
        "toml" => "toml",
        "unset" => "unset",
        _ => "text",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overlong_list_of_applications_is_rejected() {
        assert!(applications(&"g.d.app=a\n".repeat(ENTRIES_MAX)).is_ok());
        assert!(applications(&"g.d.app=a\n".repeat(ENTRIES_MAX + 1)).is_err());
    }
}
