//! Converts a config to environment variables.

use crate::limits::{ENVIRONMENT_BYTES_MAX, ENVIRONMENT_DOCUMENT_BYTES_MAX};
use crate::store::Config;
use crate::yaml::{self, Node, ParseError};
use nacre_proto::properties;
use serde_saphyr::Spanned;
use std::collections::BTreeMap;

pub type Environment = BTreeMap<String, String>;

#[derive(Debug, thiserror::Error)]
pub enum EnvironmentError {
    #[error("no server has sent it yet")]
    Unknown,
    #[error("the config does not exist")]
    Deleted,
    #[error("the config's type is {0}; expected properties, yaml or json")]
    Type(String),
    #[error("the content is YAML or JSON, not properties; set the config's type")]
    NotProperties,
    #[error("invalid properties: {0}")]
    Properties(properties::PropertiesError),
    #[error("failed to read the config as {0}: {1}")]
    Syntax(String, ParseError),
    #[error("expected keys with values at the top level, as in properties")]
    NoKeys,
    #[error("the variables exceed 128 KiB, or their YAML or JSON document 1 MiB")]
    TooLarge,
    #[error("a key is empty, or a value contains a NUL character")]
    InvalidVariable,
    #[error("several keys with different values become the variable {0}; rename or remove one")]
    Conflict(String),
}

/// Converts a config to variables. `prefix` stops config authors from setting, say, `LD_PRELOAD`.
pub fn config_to_variables(
    data_id: &str,
    config: &Config,
    prefix: &str,
) -> Result<Environment, EnvironmentError> {
    let text = config.content.trim_start_matches('\u{feff}');
    let mut builder = EnvironmentBuilder { prefix, variables: Environment::new(), bytes: 0 };
    let format = detect_format(data_id, &config.r#type);
    match &*format {
        "properties" if is_json_or_nested_yaml(text) => {
            return Err(EnvironmentError::NotProperties);
        }
        "properties" => {
            let entries = properties::parse_map(text).map_err(EnvironmentError::Properties)?;
            entries.iter().try_for_each(|(key, value)| builder.add_variable(key, value))?;
        }
        "yaml" | "yml" | "json" if text.len() > ENVIRONMENT_DOCUMENT_BYTES_MAX => {
            return Err(EnvironmentError::TooLarge);
        }
        "yaml" | "yml" | "json" => match yaml::parse(text) {
            Ok(Node::Map(entries)) => {
                entries.iter().try_for_each(|(key, it)| builder.flatten(&key.value, it, text))?;
            }
            Ok(Node::Null) => {}
            Ok(_) => return Err(EnvironmentError::NoKeys),
            Err(error) => return Err(EnvironmentError::Syntax(format, error)),
        },
        _ => return Err(EnvironmentError::Type(format)),
    }
    Ok(builder.variables)
}

/// Returns a config's format. For the default type `text`, the data ID's extension decides.
fn detect_format(data_id: &str, r#type: &str) -> String {
    let extension = data_id.rsplit_once('.').map_or("", |it| it.1).to_ascii_lowercase();
    match (&*r#type.to_ascii_lowercase(), &*extension) {
        ("" | "text", "yaml" | "yml" | "json" | "xml" | "html" | "toml") => extension,
        ("" | "text", _) => "properties".to_owned(),
        (other, _) => other.to_owned(),
    }
}

/// Detects a JSON object or nested YAML, which the properties parser would wrongly accept.
fn is_json_or_nested_yaml(text: &str) -> bool {
    let has_nested_node = || match yaml::parse(text) {
        Ok(Node::Map(entries)) => {
            entries.iter().any(|(_, node)| matches!(node.value, Node::Map(_) | Node::List(_)))
        }
        _ => false,
    };
    let has_blocks = text.lines().any(|line| line.starts_with([' ', '-']));
    text.trim_start().starts_with('{')
        || has_blocks && text.len() <= ENVIRONMENT_DOCUMENT_BYTES_MAX && has_nested_node()
}

struct EnvironmentBuilder<'a> {
    prefix: &'a str,
    variables: Environment,
    bytes: usize,
}

impl EnvironmentBuilder<'_> {
    fn add_variable(&mut self, key: &str, value: &str) -> Result<(), EnvironmentError> {
        let upper =
            |it: char| if it.is_ascii_alphanumeric() { it.to_ascii_uppercase() } else { '_' };
        // Drop `]`, so that Spring's `hosts[0]` gets the same name as a YAML list's first item.
        let key = key.chars().filter(|it| *it != ']').map(upper);
        let name: String = self.prefix.chars().chain(key).collect();
        // Check the size now, or a restart would stop the old child and fail to spawn a new one.
        self.bytes += name.len() + value.len() + 2;
        if self.bytes > ENVIRONMENT_BYTES_MAX {
            return Err(EnvironmentError::TooLarge);
        }
        if name.is_empty() || value.contains('\0') {
            return Err(EnvironmentError::InvalidVariable);
        }
        match self.variables.insert(name.clone(), value.to_owned()) {
            Some(other) if other != value => Err(EnvironmentError::Conflict(name)),
            _ => Ok(()),
        }
    }

    fn flatten(
        &mut self,
        key: &str,
        node: &Spanned<Node>,
        document: &str,
    ) -> Result<(), EnvironmentError> {
        let mut nested = |name: &str, node| self.flatten(&format!("{key}.{name}"), node, document);
        match &node.value {
            Node::Map(entries) if !entries.is_empty() => {
                entries.iter().try_for_each(|(name, node)| nested(&name.value, node))
            }
            Node::List(items) if !items.is_empty() => {
                items.iter().enumerate().try_for_each(|(at, node)| nested(&at.to_string(), node))
            }
            _ => self.add_variable(key, yaml::scalar_text(node, document)),
        }
    }
}
