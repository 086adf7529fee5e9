//! Standard output and standard error. Everything is escaped, except redirected config content.

use crate::error::Error;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use nacre_messages::resource_status::ResourceStatus;
use nacre_runtime::escape;
use nacre_terminal::colour::{self, Tone};
use nacre_terminal::table::format_table;
use nacre_transport::http1::date::plain_date;
use serde_json::Value;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

static ARE_NOTES_SUPPRESSED: AtomicBool = AtomicBool::new(false);

#[derive(Debug, Clone, Copy)]
pub struct Output {
    pub json: bool,
}

impl Output {
    /// Prints `value` as one line of JSON with `--json`, and the result of `text` otherwise.
    pub fn print(self, value: &Value, text: impl FnOnce() -> String) -> Result<(), Error> {
        write_stdout(&colour::render(&if self.json { format!("{value}\n") } else { text() }))
    }

    /// Prints a list. If it is empty, `absence` says so on standard error, and only a script gets
    /// the headings of `table`.
    pub fn print_list(
        self,
        value: &Value,
        absence: Option<String>,
        table: impl FnOnce() -> String,
    ) -> Result<(), Error> {
        let Some(absence) = absence.filter(|_| !self.json) else { return self.print(value, table) };

        if !nacre_terminal::is_terminal() {
            self.print(value, table)?;
        }
        note(&absence);
        Ok(())
    }

    /// Prints `value` as JSON, or the content byte for byte unless the output is a terminal.
    pub fn print_content(self, value: &Value, content: &str) -> Result<(), Error> {
        match self.json || io::stdout().is_terminal() {
            true => self.print(value, || terminate_lines(content)),
            false => write_stdout(content),
        }
    }
}

fn write_stdout(text: &str) -> Result<(), Error> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(|error| match error.kind() {
        ErrorKind::BrokenPipe => Error::OutputClosed,
        _ => Error::Input(format!("failed to write to standard output: {error}")),
    })
}

/// Discards all later notes of this process, which would garble the line that a shell completes.
pub fn suppress_notes() {
    ARE_NOTES_SUPPRESSED.store(true, Ordering::Relaxed);
}

pub fn note(text: &str) {
    note_lines(&escape::one_line(text));
}

/// Like [`note`], but prints several lines to standard error. The caller must have escaped them.
pub fn note_lines(text: &str) {
    if ARE_NOTES_SUPPRESSED.load(Ordering::Relaxed) {
        return;
    }

    let mut message = format!("nacre: {text}");
    if text.starts_with("warning: ") {
        message = Tone::Warning.paint_message(&message);
    }
    let _ = writeln!(io::stderr(), "{message}");
}

pub fn terminate_lines(content: &str) -> String {
    content.lines().flat_map(|line| [line, "\n"]).collect()
}

pub fn to_cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Marks `text` if only a part of `total` instances is available, or none.
pub fn mark_shortage(text: String, available: u64, total: u64) -> String {
    let tone = if available == 0 { Tone::Bad } else { Tone::Warning };
    tone.mark_if(available < total, text)
}

/// Marks `text` if `status` needs attention.
pub fn mark_status(text: String, status: ResourceStatus) -> String {
    match status {
        ResourceStatus::Healthy | ResourceStatus::NoInstances => text,
        ResourceStatus::Down | ResourceStatus::Unavailable => Tone::Bad.mark(text),
        _ => Tone::Warning.mark(text),
    }
}

pub fn pluralize(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// The time in UTC, to the second. The caller names the zone.
pub fn format_time(unix_ms: u64) -> String {
    plain_date(unix_ms).split('.').next().unwrap_or_default().to_owned()
}

pub(crate) fn local_time(unix_ms: u64) -> ZonedDateTime {
    let time = Timestamp::from_millisecond(unix_ms as i64).unwrap_or_default();
    // A host without any zone, such as a container, uses UTC. An invalid `TZ` stays unknown.
    let zone = TimeZone::system();
    let is_unset = zone.is_unknown() && std::env::var_os("TZ").is_none();
    time.to_zoned_datetime(if is_unset { TimeZone::UTC } else { zone })
}

/// The time for a table, in UTC. It has its zone if `--since` would otherwise take it for another
/// time, because that flag assumes the local zone.
pub fn time_cell(unix_ms: u64) -> String {
    let is_local_utc = local_time(unix_ms).offset().is_zero();

    format_time(unix_ms) + if is_local_utc { "" } else { "Z" }
}

/// Like [`format_table`], but the compiler checks that each row has a cell for each heading.
pub fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    format_table(&header, rows.map(Vec::from))
}
