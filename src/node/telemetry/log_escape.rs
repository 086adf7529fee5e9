//! Keeps every log event on one line and free of terminal escapes, whatever its fields contain.

use nacre_runtime::escape;
use std::fmt;
use std::io::{self, Write};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

pub struct EscapedTextFields;

impl<'writer> FormatFields<'writer> for EscapedTextFields {
    fn format_fields<R: RecordFields>(&self, mut out: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        out.write_str(&escape::one_line(&text))
    }
}

/// Writes JSON log events to standard error with extra escaping, because JSON escapes only ASCII
/// control characters. Relies on the subscriber writing each event with one call.
pub struct JsonStderr;

impl Write for JsonStderr {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(escape::multiline(&String::from_utf8_lossy(event)).as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}
