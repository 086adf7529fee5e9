//! Converts between a struct and the parameters of a query or form, with Nacos' conventions: the
//! first value of a name counts, a blank one is absent, and unknown names are ignored.
//!
//! | Field | Parameter |
//! |---|---|
//! | `String`, a number | required |
//! | `Option<T>` | optional |
//! | `bool` | optional, false by default |
//! | [`Upload`] | a file |
//! | a struct | the parameters of that struct |
//!
//! `#[serde(deserialize_with = "form::NAME")]` selects one of this module's exceptions.

#[cfg(test)]
mod tests;

use serde::de::value::MapDeserializer;
use serde::de::{self, DeserializeOwned, Deserializer, IntoDeserializer, Visitor};
use serde::{Deserialize, Serialize, forward_to_deserialize_any};
use serde_json::Value;
use std::cell::RefCell;
use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

/// The names that Nacos also accepts for a parameter. They apply to the fields that are `aliased`.
pub const ALIASES: [(&str, &str); 6] = [
    ("namespaceId", "tenant"),
    ("groupName", "group"),
    ("clusterName", "cluster"),
    ("configDetail", "config_detail"),
    ("configTags", "config_tags"),
    ("type", "types"),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParamType {
    Text,
    Integer,
    /// An integer that may exceed 32 bits.
    Long,
    Number,
    Flag,
    File,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParamLocation {
    /// Documented as a query parameter, but also accepted in a form.
    Query,
    Path,
    Header,
    /// Documented as a form field, but also accepted in the query.
    Form,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parameter {
    pub name: &'static str,
    pub location: ParamLocation,
    pub kind: ParamType,
    pub required: bool,
}

/// Declares a file of a multipart body. The content stays in the HTTP request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Upload;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParameterError {
    Missing(&'static str),
    /// Holds the whole message.
    Invalid(String),
}

impl fmt::Display for ParameterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(name) => write!(f, "the parameter '{name}' is missing"),
            Self::Invalid(text) => f.write_str(text),
        }
    }
}

impl std::error::Error for ParameterError {}

impl de::Error for ParameterError {
    fn custom<T: fmt::Display>(text: T) -> Self {
        Self::Invalid(text.to_string())
    }
}

/// Parses a boolean in any spelling that clients use, such as `True`, `on` or `1`.
// Inlined, because SDKs' requests use it, and `release` does not optimize this crate.
#[inline]
pub fn parse_flag(text: &str) -> Result<bool, ParameterError> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "1" | "t" | "y" => Ok(true),
        "false" | "off" | "no" | "0" | "f" | "n" => Ok(false),
        _ => Err(ParameterError::Invalid(format!("Invalid boolean value [{text}]"))),
    }
}

pub(super) fn parse<'a, T: DeserializeOwned>(
    first_value: &dyn Fn(&str) -> Option<&'a str>,
) -> Result<T, ParameterError> {
    T::deserialize(Field::new(Source::Form(first_value), ""))
}

/// Lists the parameters of `T`, by parsing it from sample values and recording what it requests.
pub(super) fn describe<T: DeserializeOwned>() -> Vec<Parameter> {
    let parameters = RefCell::default();
    let parsed = T::deserialize(Field::new(Source::Samples(&parameters), ""));
    parsed.expect("every field has a type of this module's table");
    parameters.into_inner()
}

pub(super) fn encode(
    parameters: &[Parameter],
    values: &Value,
    defaults: &Value,
) -> Vec<(&'static str, String)> {
    let pair = |&Parameter { name, required, .. }: &Parameter| {
        let value = find_field(values, name)?;
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        (required || Some(value) != find_field(defaults, name)).then_some((name, text))
    };
    parameters.iter().filter_map(pair).collect()
}

/// Finds a parameter in the JSON of a struct, or of the structs in it.
fn find_field<'a>(fields: &'a Value, name: &str) -> Option<&'a Value> {
    let own = fields.get(name).filter(|value| !value.is_object());
    own.or_else(|| fields.as_object()?.values().find_map(|group| find_field(group, name)))
}

/// Defines functions for `deserialize_with`. Each passes its name to [`Field`], as that of a
/// newtype, which is serde's only way to give a deserializer information about a field.
macro_rules! exceptions {
    ($($(#[$doc:meta])* $name:ident => $($option:ident),+;)+) => {
        $($(#[$doc])*
        pub(super) fn $name<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
            field: D,
        ) -> Result<T, D::Error> {
            field.deserialize_newtype_struct(stringify!($name), Inner(PhantomData))
        })+

        impl Field<'_, '_> {
            fn with_exception(self, name: &str) -> Self {
                match name {
                    $(stringify!($name) => Self { $($option: true,)+ ..self },)+
                    _ => self,
                }
            }
        }
    };
}

exceptions! {
    /// If the parameter is absent, its name in [`ALIASES`] is read.
    aliased => has_alias;
    /// A `bool` that has no default.
    required => is_required_flag;
    /// A blank value is not absent. A number is not trimmed, and a boolean is `true` or `false`.
    verbatim => is_verbatim;
    /// The value is secret, so it is documented as a form field.
    secret => is_in_form;
    /// The value is `verbatim`, and documented as a form field.
    content => is_verbatim, is_in_form;
}

struct Inner<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for Inner<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a parameter")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, field: D) -> Result<T, D::Error> {
        T::deserialize(field)
    }
}

#[derive(Clone, Copy)]
enum Source<'s, 'a> {
    Form(&'s dyn Fn(&str) -> Option<&'a str>),
    /// Has a valid value for every parameter, and records each one that is read.
    Samples(&'s RefCell<Vec<Parameter>>),
}

/// Deserializes one field of a struct, or the whole struct.
#[derive(Clone, Copy)]
struct Field<'s, 'a> {
    source: Source<'s, 'a>,
    name: &'static str,
    is_optional: bool,
    is_required_flag: bool,
    has_alias: bool,
    is_verbatim: bool,
    is_in_form: bool,
}

impl<'s, 'a> Field<'s, 'a> {
    fn new(source: Source<'s, 'a>, name: &'static str) -> Self {
        Self {
            source,
            name,
            is_optional: false,
            is_required_flag: false,
            has_alias: false,
            is_verbatim: false,
            is_in_form: false,
        }
    }

    fn sent_value(&self, first_value: &dyn Fn(&str) -> Option<&'a str>) -> Option<&'a str> {
        let get = |name| first_value(name).filter(|it| self.is_verbatim || !it.trim().is_empty());
        let alias = ALIASES.iter().find(|(name, _)| self.has_alias && *name == self.name);
        get(self.name).or_else(|| get(alias?.1))
    }

    fn is_present(&self) -> bool {
        match self.source {
            Source::Form(first_value) => self.sent_value(first_value).is_some(),
            Source::Samples(_) => true,
        }
    }

    fn text(&self, kind: ParamType) -> Result<&'a str, ParameterError> {
        let name = self.name;
        match self.source {
            Source::Form(form) => self.sent_value(form).ok_or(ParameterError::Missing(name)),
            Source::Samples(parameters) => {
                let location =
                    if self.is_in_form { ParamLocation::Form } else { ParamLocation::Query };
                let required = !self.is_optional;
                parameters.borrow_mut().push(Parameter { name, location, kind, required });
                Ok(if kind == ParamType::Flag { "true" } else { "1" })
            }
        }
    }

    fn number<T: FromStr>(&self, kind: ParamType) -> Result<T, ParameterError> {
        let text = self.text(kind)?;
        let text = if self.is_verbatim { text } else { text.trim() };
        let expected = if kind == ParamType::Number { "a number" } else { "a whole number" };
        text.parse().map_err(|_| self.invalid(&format!("expected {expected}")))
    }

    fn invalid(&self, reason: &str) -> ParameterError {
        ParameterError::Invalid(format!("invalid {}: {reason}", self.name))
    }

    /// The errors name no range, because a route may accept less than the type holds.
    fn unsigned<T: TryFrom<u64>>(&self, kind: ParamType) -> Result<T, ParameterError> {
        match self.number::<u64>(kind) {
            Ok(number) => T::try_from(number).map_err(|_| self.invalid("the number is too large")),
            Err(ParameterError::Invalid(_)) => Err(self.invalid("expected digits only")),
            Err(missing) => Err(missing),
        }
    }
}

impl<'de> IntoDeserializer<'de, ParameterError> for Field<'_, '_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

type Parsed<'de, V> = Result<<V as Visitor<'de>>::Value, ParameterError>;

impl<'de> Deserializer<'de> for Field<'_, '_> {
    type Error = ParameterError;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Parsed<'de, V> {
        let fields = fields.iter().map(|&name| (name, Field::new(self.source, name)));
        visitor.visit_map(MapDeserializer::new(fields))
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        exception: &'static str,
        visitor: V,
    ) -> Parsed<'de, V> {
        visitor.visit_newtype_struct(self.with_exception(exception))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Parsed<'de, V> {
        match self.is_present() {
            true => visitor.visit_some(Self { is_optional: true, ..self }),
            false => visitor.visit_none(),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Parsed<'de, V> {
        let field = Self { is_optional: !self.is_required_flag, ..self };
        if field.is_optional && !field.is_present() {
            return visitor.visit_bool(false);
        }

        let text = field.text(ParamType::Flag)?;
        visitor.visit_bool(match self.is_verbatim {
            true => text.parse().map_err(|_| self.invalid("expected true or false"))?,
            false => parse_flag(text)?,
        })
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Parsed<'de, V> {
        if let Source::Samples(_) = self.source {
            Self { is_optional: true, is_in_form: true, ..self }.text(ParamType::File)?;
        }
        visitor.visit_unit()
    }

    fn deserialize_i32<V: Visitor<'de>>(self, visitor: V) -> Parsed<'de, V> {
        visitor.visit_i32(self.number(ParamType::Integer)?)
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Parsed<'de, V> {
        visitor.visit_i64(self.number(ParamType::Long)?)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Parsed<'de, V> {
        visitor.visit_f64(self.number(ParamType::Number)?)
    }

    fn deserialize_u16<V: Visitor<'de>>(self, visitor: V) -> Parsed<'de, V> {
        visitor.visit_u16(self.unsigned(ParamType::Integer)?)
    }

    fn deserialize_u32<V: Visitor<'de>>(self, visitor: V) -> Parsed<'de, V> {
        visitor.visit_u32(self.unsigned(ParamType::Integer)?)
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Parsed<'de, V> {
        visitor.visit_u64(self.unsigned(ParamType::Long)?)
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Parsed<'de, V> {
        visitor.visit_str(self.text(ParamType::Text)?)
    }

    forward_to_deserialize_any! {
        i8 i16 u8 f32 char str string bytes byte_buf unit seq tuple tuple_struct map enum
        identifier ignored_any
    }
}
