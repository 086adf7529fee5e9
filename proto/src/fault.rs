//! The error type for request bodies that cannot be parsed.

use std::fmt;

/// Error for a JSON body that does not match its declared type. Boxed to keep results small.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseError(Box<ErrorDetail>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct ErrorDetail {
    /// Description of the error, without a trailing period.
    reason: &'static str,
    /// The JSON field being parsed, as spelled on the wire; `None` outside of any known field.
    field_name: Option<&'static str>,
    /// Byte offset from the start of the body.
    offset: usize,
}

impl ParseError {
    pub(crate) fn new(reason: &'static str, offset: usize) -> Self {
        Self(Box::new(ErrorDetail { reason, field_name: None, offset }))
    }

    /// Sets the name of the JSON field that failed, unless a nested field has set it already.
    #[cold]
    pub(crate) fn with_field_name(mut self, field_name: &'static str) -> Self {
        self.0.field_name.get_or_insert(field_name);
        self
    }

    pub fn reason(&self) -> &'static str {
        self.0.reason
    }

    pub fn offset(&self) -> usize {
        self.0.offset
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.field_name {
            Some(member) => write!(f, "{} in '{member}', byte {}", self.0.reason, self.0.offset),
            None => write!(f, "{}, byte {}", self.0.reason, self.0.offset),
        }
    }
}

impl std::error::Error for ParseError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_has_reason_field_name_and_offset() {
        let error = ParseError::new("an integer was expected", 17);
        assert_eq!(error.to_string(), "an integer was expected, byte 17");
        let error = error.with_field_name("port").with_field_name("instance");
        assert_eq!(error.to_string(), "an integer was expected in 'port', byte 17");
    }
}
