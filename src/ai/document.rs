//! Helpers for user-supplied JSON documents. They are kept as trees to preserve unknown fields. The
//! fields that typed clients parse are validated, because one bad document would break their lists.

use crate::{Context, Error, Result, work};
use jiff::Timestamp;
use serde_json::Value;

/// The expected type of a JSON field. Null counts as absent.
#[derive(Debug, Clone, Copy)]
pub enum JsonType {
    Str,
    Bool,
    Object(&'static [(&'static str, JsonType)]),
    List(&'static JsonType),
    Map(&'static JsonType),
}

impl JsonType {
    pub const OBJECT: Self = Self::Object(&[]);
    pub const OBJECTS: Self = Self::List(&Self::OBJECT);
    pub const STRINGS: Self = Self::List(&Self::Str);

    /// Checks that `value` has this type. Removes null members from objects with declared fields.
    pub fn validate(self, path: &str, value: &mut Value) -> Result<()> {
        match (self, value) {
            (Self::Str, Value::String(_)) | (Self::Bool, Value::Bool(_)) => Ok(()),
            // Keep the nulls in an object without a declared type, such as a JSON schema.
            (Self::Object([]), Value::Object(_)) => Ok(()),
            (Self::Object(members), Value::Object(object)) => {
                object.retain(|_, member| !member.is_null());
                members.iter().try_for_each(|(name, expected_type)| match object.get_mut(*name) {
                    Some(member) => expected_type.validate(&format!("{path}.{name}"), member),
                    None => Ok(()),
                })
            }
            (Self::List(expected_type), Value::Array(items)) => {
                let path = format!("{path}[]");
                items.iter_mut().try_for_each(|item| expected_type.validate(&path, item))
            }
            (Self::Map(expected_type), Value::Object(object)) => {
                let path = format!("{path}.*");
                object.values_mut().try_for_each(|item| expected_type.validate(&path, item))
            }
            (expected_type, _) => {
                let expected = match expected_type {
                    Self::Str => "a string",
                    Self::Bool => "a boolean",
                    Self::Object(_) | Self::Map(_) => "an object",
                    Self::List(_) => "an array",
                };
                Err(Error::invalid(format!("`{path}` must be {expected}")))
            }
        }
    }

    pub async fn parse_param(self, cx: &Context, name: &'static str) -> Result<Option<Value>> {
        let Some(mut value) = cx.json_param::<Value>(name).await? else { return Ok(None) };
        let conform = move || self.validate(name, &mut value).map(|()| Some(value));
        work::offload(cx.has_large_params(), conform).await?
    }
}

pub fn text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.trim().is_empty())
}

pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub fn take_field(object: &mut Value, name: &str) -> Value {
    object.as_object_mut().and_then(|object| object.remove(name)).unwrap_or_default()
}

/// Copies the non-null fields of `members` into `object`.
pub fn merge_non_null(object: &mut Value, members: Value) {
    if let (Value::Object(object), Value::Object(members)) = (object, members) {
        object.extend(members.into_iter().filter(|(_, value)| !value.is_null()));
    }
}

pub fn without_nulls(members: Value) -> Value {
    let mut object = Value::Object(serde_json::Map::new());
    merge_non_null(&mut object, members);
    object
}

pub fn pick_fields(object: &Value, names: &[&str]) -> Value {
    without_nulls(names.iter().map(|name| (*name, object[name].clone())).collect())
}

pub fn set_if_empty(object: &mut Value, name: &str, value: Value) {
    if object.is_object() && !value.is_null() && (object[name].is_null() || object[name] == "") {
        object[name] = value;
    }
}

pub fn items_mut<'a>(object: &'a mut Value, name: &str) -> &'a mut [Value] {
    object.get_mut(name).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}

/// Truncates a text to `chars_max` characters, ending with an ellipsis if it was longer.
pub fn truncate(text: &str, chars_max: usize) -> String {
    match text.chars().nth(chars_max) {
        Some(_) => text.chars().take(chars_max - 1).chain(['…']).collect(),
        None => text.to_owned(),
    }
}

pub fn parse_port(path: &str, value: &Value) -> Result<u16> {
    let number = value.as_u64().or_else(|| value.as_str()?.trim().parse().ok());
    let port = number.and_then(|number| u16::try_from(number).ok()).filter(|port| *port != 0);
    port.ok_or_else(|| Error::invalid(format!("`{path}` must be a port from 1 to 65535")))
}

/// Parses a host name or an IP address, and strips the brackets of an IPv6 address.
pub fn parse_host(path: &str, value: &Value) -> Result<String> {
    let host = text(value).ok_or_else(|| Error::required(path))?.trim_matches(['[', ']']);
    let is_name = (1..=253).contains(&host.len())
        && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    match is_name || host.parse::<std::net::IpAddr>().is_ok() {
        true => Ok(host.to_owned()),
        false => Err(Error::invalid(format!("`{path}` must be a host name or an IP address"))),
    }
}

/// Checks a version that becomes part of a data ID and of the service name `name::version`.
pub fn check_version(version: &str) -> Result<()> {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    match (1..=64).contains(&version.len()) && version.bytes().all(is_valid) {
        true => Ok(()),
        false => {
            Err(Error::invalid("a version must have 1 to 64 letters, digits, `-`, `.` or `_`"))
        }
    }
}

/// Formats milliseconds since the epoch as `2025-01-31T12:00:00Z`.
pub fn format_date(ms: u64) -> String {
    format!("{:.0}", Timestamp::from_millisecond(ms as i64).unwrap_or_default())
}

pub fn parse_date(value: &Value) -> Option<u64> {
    value.as_str()?.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok()
}
