//! Parses YAML into a tree with source positions, so that scalars keep their original text.

use crate::limits::{YAML_DEPTH_MAX, YAML_NODES_MAX};
use serde::de::{self, Deserialize, DeserializeOwned, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::{Error, NonFiniteFloatPolicy, Spanned};
use std::fmt;

/// A YAML parse error. Never quotes the input, which may contain secrets.
#[derive(Debug, thiserror::Error)]
#[error("{reason} at line {line}")]
pub struct ParseError {
    reason: &'static str,
    line: u64,
}

/// Parses one document, with the booleans of YAML 1.2.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T, ParseError> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: YAML_DEPTH_MAX,
            max_nodes: YAML_NODES_MAX,
            enforce_alias_anchor_ratio: false,
        },
        strict_booleans: true,
        leading_zero_numbers_as_strings: true,
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        with_snippet: false,
    };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        let reason = match error.original_error() {
            Error::MultipleDocuments { .. } => "expected one document, but another begins",
            Error::DuplicateMappingKey { .. } => "duplicate key",
            Error::Budget { .. } => "the document is too large or too deeply nested",
            _ => "invalid syntax",
        };
        ParseError { reason, line: error.location().map_or(1, |it| it.line()) }
    })
}

pub enum Node {
    Null,
    String(String),
    /// A number or a boolean. Its text is read from the document, at the node's span.
    Literal,
    List(Vec<Spanned<Node>>),
    Map(Vec<(Spanned<String>, Spanned<Node>)>),
}

/// A scalar's text as written, so `1.10` does not become `1.1`. Empty for any other node.
pub fn scalar_text<'a>(node: &'a Spanned<Node>, document: &'a str) -> &'a str {
    let span = node.defined.span();
    match (&node.value, span.byte_offset(), span.byte_len()) {
        (Node::String(text), ..) => text,
        (Node::Literal, Some(start), Some(length)) => {
            let text = document.get(start as usize..(start + length) as usize);
            // A literal with a tag such as `!!int` may be quoted.
            text.unwrap_or_default().trim_matches(['"', '\''])
        }
        _ => "",
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NodeVisitor)
    }
}

struct NodeVisitor;

macro_rules! literals {
    ($($method:ident: $type:ty),*) => {
        $(fn $method<E: de::Error>(self, _: $type) -> Result<Node, E> {
            Ok(Node::Literal)
        })*
    };
}

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    literals!(visit_bool: bool, visit_f64: f64, visit_i64: i64, visit_u64: u64);
    literals!(visit_i128: i128, visit_u128: u128);

    fn visit_unit<E: de::Error>(self) -> Result<Node, E> {
        Ok(Node::Null)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Node, E> {
        Ok(Node::String(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Node, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element()? {
            items.push(item);
        }
        Ok(Node::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Node, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = access.next_entry()? {
            entries.push(entry);
        }
        Ok(Node::Map(entries))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_with_too_many_nodes_is_rejected() {
        let parse_list = |scalars: usize| parse::<Vec<u8>>(&"- 1\n".repeat(scalars));

        assert!(parse_list(YAML_NODES_MAX - 1).is_ok());
        assert!(parse_list(YAML_NODES_MAX).unwrap_err().reason.contains("too large"));
    }
}
