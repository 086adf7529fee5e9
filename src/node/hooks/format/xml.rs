//! Checks that XML is well-formed: one root element, and all elements closed in order.

use super::Problem;
use quick_xml::Reader;
use quick_xml::events::attributes::AttrError;
use quick_xml::events::{BytesStart, Event};
use std::error::Error;

/// Checks that `content` is well-formed XML. External entities are never loaded.
pub fn check(content: &str) -> Result<(), Problem> {
    let mut reader = Reader::from_str(content);
    // `open` holds the start offsets of the unclosed elements.
    let (mut open, mut roots) = (Vec::new(), 0_usize);
    let byte = |position: u64| usize::try_from(position).unwrap_or_default();
    loop {
        let at = byte(reader.buffer_position());
        let fail = |at: usize, reason: String| Err(Problem::at_offset(content, at, reason));
        match reader.read_event() {
            Err(error) => {
                // The error itself names only the kind of problem.
                let reason = error.source().unwrap_or(&error).to_string();
                return fail(byte(reader.error_position()), reason);
            }
            Ok(Event::Eof) => {
                return match open.last() {
                    Some(at) => fail(*at, "this element is not closed".to_owned()),
                    None if roots == 0 => fail(0, "no root element".to_owned()),
                    None => Ok(()),
                };
            }
            Ok(Event::Start(element) | Event::Empty(element)) if open.is_empty() && roots > 0 => {
                let name = element.name();
                return fail(at, format!("<{}> is a second root element", name.as_ref()));
            }
            Ok(Event::Start(element)) => {
                check_attributes(content, at, &element)?;
                roots += usize::from(open.is_empty());
                open.push(at);
            }
            Ok(Event::Empty(element)) => {
                check_attributes(content, at, &element)?;
                roots += usize::from(open.is_empty());
            }
            Ok(Event::End(_)) => _ = open.pop(),
            Ok(Event::Text(text)) if open.is_empty() && !text.trim_ascii().is_empty() => {
                let blanks = text.len() - text.trim_ascii_start().len();
                return fail(at + blanks, "text outside the root element".to_owned());
            }
            Ok(_) => {}
        }
    }
}

fn check_attributes(content: &str, at: usize, element: &BytesStart<'_>) -> Result<(), Problem> {
    let Some(error) = element.attributes().find_map(Result::err) else { return Ok(()) };
    // Offsets are relative to the byte after the `<`.
    let (offset, reason) = match error {
        AttrError::ExpectedName(offset) => (offset, "missing attribute name"),
        AttrError::ExpectedEq(offset) => (offset, "expected `=` after the attribute name"),
        AttrError::ExpectedValue(offset) => (offset, "missing attribute value"),
        AttrError::UnquotedValue(offset) => (offset, "attribute value must be quoted"),
        AttrError::ExpectedQuote(offset, _) => (offset, "missing closing quote"),
        AttrError::Duplicated(offset, _) => (offset, "duplicate attribute"),
    };
    Err(Problem::at_offset(content, at + 1 + offset, reason))
}
