//! The parameters of a request, as text. Handlers parse those that are JSON.

use crate::{Error, Result, metrics, work};
use nacre_transport::http1::form::{MultipartPart, PARAMETERS_MAX};
use nacre_transport::http1::header::HeaderMap;
use serde::Deserializer;
use serde::de::{Error as _, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::fmt;
use std::sync::Arc;

#[derive(Debug, Default)]
pub struct Parameters {
    /// The form fields of an HTTP request, or the string-valued fields of a gRPC request.
    pub values: Vec<(String, Arc<str>)>,
    /// The non-string members of a gRPC request, as JSON.
    pub structured: Vec<(String, Arc<str>)>,
    pub files: Vec<MultipartPart>,
    pub headers: HeaderMap,
    /// The workarounds that the client needs.
    pub quirks: nacre_proto::quirks::Quirks,
}

impl Parameters {
    /// Splits a gRPC request into its members, without parsing their values.
    pub fn from_json(body: &[u8]) -> Result<Self> {
        let _reservation = work::reserve(2 * body.len())?;
        let mut parser = serde_json::Deserializer::from_slice(body);
        let members =
            parser.deserialize_map(MembersVisitor).and_then(|it| parser.end().map(|()| it));
        members.map_err(|error| {
            Error::invalid(format!(
                "the request is not a valid JSON object: {}",
                truncated_message(&error)
            ))
        })
    }

    pub fn get(&self, name: &str) -> Option<&Arc<str>> {
        let (_, value) = self.values.iter().find(|(key, _)| key == name)?;
        (!value.trim().is_empty()).then_some(value)
    }

    /// Returns a parameter of any type. A value that is not a string is returned as JSON text.
    pub fn get_any(&self, name: &str) -> Option<&Arc<str>> {
        let structured = self.structured.iter().find(|(key, _)| key == name);
        structured.map(|(_, value)| value).or_else(|| self.get(name))
    }

    pub fn total_bytes(&self) -> usize {
        self.values.iter().chain(&self.structured).map(|(_, value)| value.len()).sum()
    }
}

/// The parser's error message, truncated because it may quote a value of any length.
pub fn truncated_message(error: &serde_json::Error) -> String {
    error.to_string().chars().take(256).collect()
}

struct MembersVisitor;

impl<'de> Visitor<'de> for MembersVisitor {
    type Value = Parameters;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let (mut parameters, mut count) = (Parameters::default(), 0);
        while let Some((name, value)) = map.next_entry::<String, &RawValue>()? {
            count += 1;
            if count > PARAMETERS_MAX {
                metrics::count_limit_reached("members");
                return Err(A::Error::custom(format!("more than {PARAMETERS_MAX} members")));
            }
            match value.get() {
                "null" => {}
                json if json.starts_with('"') => {
                    let text: String = serde_json::from_str(json).map_err(A::Error::custom)?;
                    parameters.values.push((name, text.into()));
                }
                json => parameters.structured.push((name, json.into())),
            }
        }
        // Reverse the lists so that the last value of a repeated field wins, as in Jackson.
        parameters.values.reverse();
        parameters.structured.reverse();
        Ok(parameters)
    }
}
