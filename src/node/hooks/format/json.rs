//! Checks JSON syntax and detects duplicate keys.

use super::Problem;
use serde::de::{
    DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use std::collections::HashSet;
use std::fmt;

pub fn check(content: &str) -> Result<(), Problem> {
    let read = serde_json::from_str::<IgnoredAny>(content);
    read.map(drop).map_err(|error| {
        let (line, end) = locate_error(content, &error);
        error_to_problem(&error, line, line.floor_char_boundary(end.saturating_sub(1)))
    })
}

/// Finds duplicate keys in valid JSON. Parsers silently keep either the first or the last value.
pub fn check_duplicate_keys(content: &str) -> Result<(), Problem> {
    let mut reader = serde_json::Deserializer::from_str(content);
    UniqueKeysVisitor.deserialize(&mut reader).map_err(|error| {
        let (line, end) = locate_error(content, &error);
        // The parser has stopped just after the duplicate key.
        let key = line[..end].trim_end().strip_suffix('"').unwrap_or(&line[..end]);
        let is_escaped = |at: usize| {
            let slashes = key[..at].bytes().rev().take_while(|byte| *byte == b'\\').count();
            slashes % 2 == 1
        };
        let start = key.rmatch_indices('"').map(|(at, _)| at).find(|at| !is_escaped(*at));
        error_to_problem(&error, line, start.unwrap_or(end))
    })
}

/// Returns the line that contains an error, and the offset in that line where parsing stopped.
fn locate_error<'a>(content: &'a str, error: &serde_json::Error) -> (&'a str, usize) {
    let line = content.split('\n').nth(error.line().saturating_sub(1)).unwrap_or_default();
    (line, line.floor_char_boundary(error.column()))
}

fn error_to_problem(error: &serde_json::Error, line: &str, at: usize) -> Problem {
    let reason = error.to_string();
    let reason = reason.rsplit_once(" at line ").map_or(&*reason, |(reason, _)| reason).to_owned();
    let column = 1 + line[..at].chars().count();
    Problem { line: error.line().max(1), column, reason }
}

struct UniqueKeysVisitor;

impl<'de> DeserializeSeed<'de> for UniqueKeysVisitor {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, value: D) -> Result<(), D::Error> {
        value.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for UniqueKeysVisitor {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let mut seen = HashSet::new();
        while let Some(key) = map.next_key::<String>()? {
            if seen.contains(&key) {
                return Err(A::Error::custom(format_args!("duplicate key \"{key}\"")));
            }
            seen.insert(key);
            map.next_value_seed(UniqueKeysVisitor)?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list.next_element_seed(UniqueKeysVisitor)?.is_some() {}
        Ok(())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E>(self, _: &str) -> Result<(), E> {
        Ok(())
    }
}
