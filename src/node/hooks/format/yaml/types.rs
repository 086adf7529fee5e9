//! The types of YAML 1.1: which nodes a tag accepts, and which keys are equal.

use std::hash::{DefaultHasher, Hash, Hasher};

pub const STANDARD_TAGS: [&str; 13] = [
    "str",
    "int",
    "float",
    "bool",
    "null",
    "binary",
    "timestamp",
    "merge",
    "map",
    "set",
    "seq",
    "omap",
    "pairs",
];

/// The error for an unknown tag. It omits the tag, which is usually an unquoted password.
const UNKNOWN_TAG: &str = "unknown tag; quote a value that starts with !";
const WRONG_TYPE: &str = "the value does not have the type of its tag";

/// Maximum length of a number. Longer plain scalars are always strings.
const NUMBER_BYTES_MAX: usize = 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeKind {
    Null,
    MergeKey,
    Scalar,
    Mapping {
        entries: u32,
    },
    /// `has_mappings`: all items are mappings. `has_pairs`: all are mappings of exactly one entry.
    List {
        has_mappings: bool,
        has_pairs: bool,
    },
}

impl NodeKind {
    pub const EMPTY_LIST: Self = Self::List { has_mappings: true, has_pairs: true };
}

/// What validation needs to know about a parsed YAML node. No tree is built.
#[derive(Debug, Clone, Copy)]
pub struct Node {
    pub kind: NodeKind,
    /// A hash of the node's type and value.
    pub fingerprint: u64,
    /// The number of nodes in this subtree, with aliases expanded.
    pub size: u64,
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Node {
    pub const NULL: Self = Self { kind: NodeKind::Null, fingerprint: 0, size: 1 };

    pub fn collection(kind: NodeKind) -> Self {
        Self { kind, fingerprint: hash(kind == NodeKind::EMPTY_LIST), size: 1 }
    }

    /// Creates a scalar node. `tag` is one of [`STANDARD_TAGS`], `!`, or empty if unknown.
    pub fn scalar(text: &str, is_plain: bool, tag: Option<&str>) -> Result<Self, &'static str> {
        let name = match tag {
            None if !is_plain => "str",
            None | Some("!") => resolve_scalar_type(text),
            Some(name) => name,
        };
        let value = match name {
            "null" => return Ok(Self::NULL),
            "merge" => return Ok(Self { kind: NodeKind::MergeKey, ..Self::NULL }),
            "" => return Err(UNKNOWN_TAG),
            "str" => Some(hash(text)),
            "bool" => Some(hash(["yes", "true", "on"].contains(&&*text.to_lowercase()))),
            "int" => hash_integer(&text.replace('_', "")),
            "float" => hash_float(&text.replace('_', "")),
            "binary" => is_base64(text).then(|| hash(text)),
            "timestamp" => is_date(text).then(|| hash(text)),
            _ => None,
        };
        let reason = if tag.is_some() { WRONG_TYPE } else { "invalid number; quote it" };
        Ok(Self {
            kind: NodeKind::Scalar,
            fingerprint: hash((name, value.ok_or(reason)?)),
            size: 1,
        })
    }

    pub fn check_tag(self, tag: Option<&str>) -> Result<Self, &'static str> {
        match (tag, self.kind) {
            (None | Some("!"), _)
            | (Some("map" | "set"), NodeKind::Mapping { .. })
            | (Some("seq"), NodeKind::List { .. })
            | (Some("omap" | "pairs"), NodeKind::List { has_pairs: true, .. }) => Ok(self),
            (Some(""), _) => Err(UNKNOWN_TAG),
            _ => Err(WRONG_TYPE),
        }
    }

    pub fn add_item(&mut self, item: Self) {
        if let NodeKind::List { has_mappings, has_pairs } = &mut self.kind {
            *has_mappings &= matches!(item.kind, NodeKind::Mapping { .. });
            *has_pairs &= item.kind == NodeKind::Mapping { entries: 1 };
        }
        self.fingerprint = hash((self.fingerprint, item.fingerprint));
        self.size += item.size;
    }

    pub fn add_entry(&mut self, key: Self, value: Self) {
        if let NodeKind::Mapping { entries } = &mut self.kind {
            *entries += 1;
        }
        self.fingerprint ^= hash((key.fingerprint, value.fingerprint));
        self.size += key.size + value.size;
    }

    pub fn is_mergeable(&self) -> bool {
        matches!(self.kind, NodeKind::Mapping { .. } | NodeKind::List { has_mappings: true, .. })
    }
}

/// The type of a plain scalar. Spring Boot reads dates as strings.
fn resolve_scalar_type(text: &str) -> &'static str {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => "null",
        "<<" => "merge",
        "yes" | "Yes" | "YES" | "no" | "No" | "NO" | "true" | "True" | "TRUE" | "false"
        | "False" | "FALSE" | "on" | "On" | "ON" | "off" | "Off" | "OFF" => "bool",
        ".nan" | ".NaN" | ".NAN" => "float",
        _ if text.len() > NUMBER_BYTES_MAX => "str",
        _ => resolve_number_type(text.strip_prefix(['+', '-']).unwrap_or(text)),
    }
}

fn resolve_number_type(text: &str) -> &'static str {
    let has_only = |text: &str, radix| text.chars().all(|char| char == '_' || char.is_digit(radix));
    let is_number = |text: &str, radix| has_only(text, radix) && text.contains(|it| it != '_');
    let is_decimal = |text: &str| has_only(text, 10) && text.starts_with(|it| it != '_');
    let is_digits = |text: &str| is_decimal(text) && !text.contains('_');
    // The integer part is decimal, or in base 60 like 1:30.
    let is_integer_part = |text: &str| {
        let mut parts = text.split(':');
        parts.next().is_some_and(is_decimal)
            && parts
                .all(|part| is_digits(part) && (part.len() == 1 || part.len() == 2 && part < "60"))
    };
    let is_integer = match text.as_bytes() {
        [b'0', b'b', ..] => is_number(&text[2..], 2),
        [b'0', b'x', ..] => is_number(&text[2..], 16),
        [b'0', _, ..] => is_number(&text[1..], 8),
        _ => is_integer_part(text),
    };
    let (mantissa, exponent) =
        text.split_once(['e', 'E']).map_or((text, None), |it| (it.0, Some(it.1)));
    let is_exponent = |it: &str| is_digits(it.strip_prefix(['+', '-']).unwrap_or(it));
    let is_float = exponent.is_none_or(|it| is_exponent(it) && !mantissa.contains(':'))
        && match mantissa.split_once('.') {
            Some(("", fraction)) => !fraction.is_empty() && has_only(fraction, 10),
            Some((whole, fraction)) => is_integer_part(whole) && has_only(fraction, 10),
            None => exponent.is_some() && is_decimal(mantissa),
        };
    match text {
        _ if is_integer => "int",
        ".inf" | ".Inf" | ".INF" => "float",
        _ if is_float => "float",
        _ => "str",
    }
}

fn split_sign(text: &str) -> (bool, &str) {
    (text.starts_with('-'), text.strip_prefix(['+', '-']).unwrap_or(text))
}

fn hash_integer(text: &str) -> Option<u64> {
    let (is_negative, text) = split_sign(text);
    let (radix, digits) = match text.as_bytes() {
        [b'0', b'b', ..] => (2, &text[2..]),
        [b'0', b'x', ..] => (16, &text[2..]),
        [b'0', ..] => (8, text),
        _ => (10, text),
    };
    // Reduce modulo a prime, so that numbers of any length can be hashed.
    let append = |number: u128, base: u32, digit: u128| {
        (number * u128::from(base) + digit) % ((1 << 89) - 1)
    };
    let value = digits.split(':').try_fold(0, |value, part| {
        let digit = |number, char: char| Some(append(number, radix, char.to_digit(radix)?.into()));
        let part = part.chars().try_fold(0, digit).filter(|_| !part.is_empty())?;
        Some(append(value, 60, part))
    })?;
    Some(hash((is_negative && value != 0, value)))
}

fn hash_float(text: &str) -> Option<u64> {
    let (is_negative, text) = split_sign(text.trim());
    let value = match &*text.to_ascii_lowercase() {
        ".inf" => f64::INFINITY,
        ".nan" => f64::NAN,
        "inf" | "nan" => return None,
        text => {
            text.split(':').try_fold(0.0, |sum, it| Some(sum * 60.0 + it.parse::<f64>().ok()?))?
        }
    };
    Some(hash((is_negative, value.to_bits())))
}

fn is_base64(text: &str) -> bool {
    let data = text.trim_end_matches(|char: char| char == '=' || char.is_ascii_whitespace());
    let padding = text[data.len()..].matches('=').count();
    let mut digits = data.bytes().filter(|byte| !byte.is_ascii_whitespace());
    matches!((digits.clone().count() % 4, padding), (0 | 2 | 3, 0) | (2, 2) | (3, 1))
        && digits.all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(&byte))
}

/// Whether a text starts with a date. The time after it is not checked.
fn is_date(text: &str) -> bool {
    let mut parts = text.split(['T', 't', ' ', '\t']).next().unwrap_or_default().split('-');
    let is_part = |part: &str, lengths: [usize; 2]| {
        lengths.contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit())
    };
    [[4, 4], [1, 2], [1, 2]]
        .into_iter()
        .all(|it| parts.next().is_some_and(|part| is_part(part, it)))
        && parts.next().is_none()
}
