//! Lines and byte ranges of a text, whose lines may end in LF, CRLF or CR.

use std::ops::Range;

pub const BOM: char = '\u{feff}';
pub const BREAKS: [char; 2] = ['\n', '\r'];

/// Replaces a range of the old text.
pub type Splice = (Range<usize>, String);

/// Applies splices in the order of their positions. Deletions may overlap.
pub fn apply(text: &str, mut splices: Vec<Splice>) -> String {
    splices.sort_by_key(|(range, _)| (range.start, range.end));

    let mut result = String::with_capacity(text.len());
    let mut copied = 0;
    for (range, new) in splices {
        result.push_str(&text[copied..range.start.max(copied)]);
        result.push_str(&new);
        copied = copied.max(range.end);
    }
    result + &text[copied..]
}

pub fn bom_len(text: &str) -> usize {
    if text.starts_with(BOM) { BOM.len_utf8() } else { 0 }
}

pub fn line_start(text: &str, at: usize) -> usize {
    let previous_end = memchr::memrchr2(b'\n', b'\r', &text.as_bytes()[..at]);
    previous_end.map_or(bom_len(text).min(at), |end| end + 1)
}

/// The position of the next line break, or the end of the text.
pub fn line_end(text: &str, at: usize) -> usize {
    memchr::memchr2(b'\n', b'\r', &text.as_bytes()[at..]).map_or(text.len(), |end| at + end)
}

pub fn next_line(text: &str, at: usize) -> usize {
    let end = line_end(text, at);
    text.len().min(end + if text[end..].starts_with("\r\n") { 2 } else { 1 })
}

/// The lines that a range touches, with their line breaks.
pub fn whole_lines(text: &str, range: Range<usize>) -> Range<usize> {
    line_start(text, range.start)..next_line(text, range.end)
}

pub fn column(text: &str, at: usize) -> usize {
    at - line_start(text, at)
}

pub fn indentation(text: &str, at: usize) -> &str {
    let line = &text[line_start(text, at)..at];
    &line[..line.len() - line.trim_start_matches([' ', '\t']).len()]
}

pub fn starts_line(text: &str, at: usize) -> bool {
    indentation(text, at).len() == column(text, at)
}

/// The line break that the text uses first.
pub fn line_break(text: &str) -> &str {
    Some(&text[line_end(text, 0)..next_line(text, 0)]).filter(|it| !it.is_empty()).unwrap_or("\n")
}

/// Finds the line numbers of ascending positions in one pass.
#[derive(Default)]
pub struct LineCounter {
    next_start: usize,
    line: usize,
}

impl LineCounter {
    pub fn line_at(&mut self, text: &str, at: usize) -> usize {
        while self.next_start <= at && self.next_start < text.len() {
            self.next_start = next_line(text, self.next_start);
            self.line += 1;
        }
        self.line
    }
}
