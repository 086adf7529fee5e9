//! Whether a text is YAML, within limits of depth, size and time.

use super::Problem;
use crate::jobs::Deadline;
use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::cell::Cell;
use std::fmt;
use std::io::{self, Read};

/// Nesting of a YAML content.
const DEPTH_MAX: usize = 128;

/// YAML nodes of a content: one for each two characters of the longest.
const NODES_MAX: usize = 5 * 1024 * 1024;

/// Bytes of a YAML content's texts, aliases included.
const TEXTS_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Parser events that aliases may repeat in one document: of a published content, and of a review,
/// which has less time.
pub const REPLAYED_MAX: usize = 1_000_000;
pub const REVIEW_REPLAYED_MAX: usize = 100_000;

/// Bytes that are always parsed, so that a busy host does not fail the check of a short content.
const UNTIMED_BYTES: usize = 256 * 1024;

/// Bytes that are parsed between two checks of the deadline.
const STEP_BYTES: usize = 16 * 1024;

/// The parser's input, which fails after the deadline: the parser has no other way to stop.
struct TimedInput<'a> {
    content: &'a [u8],
    offset: &'a Cell<usize>,
    has_timed_out: &'a Cell<bool>,
    deadline: Deadline,
}

impl Read for TimedInput<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let offset = self.offset.get();
        let rest = &self.content[offset..];
        if offset >= UNTIMED_BYTES && !rest.is_empty() && self.deadline.has_passed() {
            self.has_timed_out.set(true);
            return Err(io::ErrorKind::TimedOut.into());
        }
        let count = (&rest[..rest.len().min(STEP_BYTES)]).read(buffer)?;
        self.offset.set(offset + count);
        Ok(count)
    }
}

/// The top of a YAML document: anything but a text, which nearly every file would be.
struct Top;

impl<'de> Deserialize<'de> for Top {
    fn deserialize<D: Deserializer<'de>>(document: D) -> Result<Self, D::Error> {
        document.deserialize_any(TopVisitor)
    }
}

struct TopVisitor;

impl<'de> Visitor<'de> for TopVisitor {
    type Value = Top;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a mapping or a list")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Top, A::Error> {
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(Top)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Top, A::Error> {
        while list.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Top)
    }

    fn visit_unit<E>(self) -> Result<Top, E> {
        Ok(Top)
    }
}

/// Whether the content may have aliases, which multiply the parser's work.
pub fn may_have_aliases(content: &str) -> bool {
    content.contains('&') && content.contains('*')
}

/// # Errors
/// The first problem, or the position at which the check timed out.
pub fn check(content: &str, deadline: Deadline, replayed_max: usize) -> Result<(), Problem> {
    let mut options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_total_scalar_bytes: TEXTS_BYTES_MAX,
            max_nodes: NODES_MAX,
            max_events: 2 * NODES_MAX,
            max_depth: DEPTH_MAX,
            flow_nesting_limit: DEPTH_MAX,
        },
        with_snippet: false,
    };
    // `.inf` and `.nan` are valid YAML.
    options.non_finite_float_policy = serde_saphyr::NonFiniteFloatPolicy::AsString;
    options.alias_limits.max_total_replayed_events = replayed_max;
    let (offset, has_timed_out) = (&Cell::new(0), &Cell::new(false));
    let mut input = TimedInput { content: content.as_bytes(), offset, has_timed_out, deadline };
    // The budget applies to each document, so aliases also need the deadline between documents.
    let has_aliases = may_have_aliases(content);
    let read = serde_saphyr::read_with_options::<_, Top>(&mut input, options)
        .enumerate()
        .take_while(|(index, _)| {
            let is_late = has_aliases && *index > 0 && deadline.has_passed();
            has_timed_out.set(has_timed_out.get() || is_late);
            !is_late
        })
        .try_for_each(|(_, document)| document.map(drop));
    if has_timed_out.get() {
        let reason = "the format check timed out; the rest of the content was not checked";
        return Err(Problem::at(content, offset.get(), reason));
    }
    read.map_err(|error| {
        let place = error.location();
        let (line, column) = place.map_or((1, 1), |place| (place.line(), place.column()));
        let why = match &error {
            serde_saphyr::Error::DuplicateMappingKey { key: Some(key), .. } => {
                format!("duplicate key \"{key}\"")
            }
            _ => error.to_string(),
        };
        let why = why.split(" at line ").next().unwrap_or_default().to_owned();
        Problem { line: line as usize, column: column as usize, why }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn non_finite_floats_are_valid() {
        let deadline = Deadline::after(Duration::from_secs(60));
        assert!(check("a: .inf\nb: [-.inf, .nan]\n", deadline, REPLAYED_MAX).is_ok());
    }
}
