//! Parses the settings file. An error names the line, the key and the expected form.

use super::input;
use super::options::Options;
use crate::yaml::{self, Node};
use serde_saphyr::{Error, Location};
use std::path::Path;

pub fn parse(path: &Path) -> Result<Options, String> {
    let (text, options) = (input::read_text(path)?, serde_saphyr::options! { with_snippet: false });
    serde_saphyr::from_str_with_options(&text, options).map_err(|error| {
        let (location, error) = (error.location(), error.original_error());
        let key = location
            .filter(|_| !matches!(error, Error::SerdeUnknownField { .. }))
            .and_then(|location| key_path_at(&yaml::parse(&text).ok()?, &location));
        let key = key.map(|key| format!("`{key}`: ")).unwrap_or_default();
        let line = location.map_or(1, |it| it.line());
        format!("{}:{line}: {key}{}", path.display(), describe_error(error))
    })
}

/// Returns the dotted path of the innermost key whose value is at `location`.
fn key_path_at(node: &Node, location: &Location) -> Option<String> {
    let precedes = |it: &Location| (it.line(), it.column()) <= (location.line(), location.column());
    match node {
        Node::List(items) => {
            key_path_at(&items.iter().rfind(|item| precedes(&item.referenced))?.value, location)
        }
        Node::Map(entries) => {
            let entries = entries.iter().filter(|(key, _)| precedes(&key.referenced));
            let (key, value) = entries.max_by_key(|(key, _)| key.referenced.span().offset())?;
            // A block mapping starts at its first key, so that position means the whole mapping.
            let inner =
                key_path_at(&value.value, location).filter(|_| value.referenced != *location);
            Some(inner.map_or(key.value.clone(), |inner| format!("{}.{inner}", key.value)))
        }
        _ => None,
    }
}

/// Rewords the YAML parser's errors, which refer to Rust types, parser events and its own API.
fn describe_error(error: &Error) -> String {
    let expected = match error {
        Error::Unexpected { expected: "sequence start", .. } => "a list, such as [a, b]",
        Error::Unexpected { expected: "mapping start", .. } => {
            "keys with values, as in `key: value`"
        }
        Error::Unexpected { expected: "string scalar", .. } => "a single value",
        Error::NullIntoString { .. } => "a value; write \"\" for an empty one",
        Error::TaggedScalarCannotDeserializeIntoString { .. } => "a value without a tag",
        Error::MultipleDocuments { .. } => "one document; remove ---",
        Error::SerdeInvalidType { expected, .. } | Error::SerdeInvalidLength { expected, .. } => {
            expected
        }
        Error::SerdeUnknownField { field, expected, .. } => {
            return format!("unknown key `{field}`; expected one of {}", expected.join(", "));
        }
        _ => {
            let text = error.to_string();
            let text = text.split(" at line ").next().unwrap_or_default();
            return text.split(", set DuplicateKeyPolicy").next().unwrap_or_default().to_owned();
        }
    };
    format!("expected {expected}")
}
