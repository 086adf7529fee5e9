//! Properties as Spring Boot reads them. Unlike `java.util.Properties`, it separates documents at
//! `#---`, and reads `name[]=a,b` as a list.

use crate::error::Error;
use crate::scalar::Style;
use crate::text::{BOM, LineCounter, bom_len, line_end, next_line};
use crate::tree::{Body, Format, Member, NodeId, Tree};
use std::borrow::Cow;
use std::ops::Range;

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

struct Reader<'a> {
    tree: Tree<'a>,
    at: usize,
    line: usize,
}

pub fn parse(text: &str) -> Result<Tree<'_>, Error> {
    // Spring reads a byte order mark as part of the first key, whose relaxed name then ignores it.
    // Before a blank, the mark is a key of its own, and the rest of the line is lost as its value.
    let loses_line = text.strip_prefix(BOM).is_some_and(|rest| rest.starts_with(BLANKS));
    let at = if loses_line { next_line(text, 0) } else { bom_len(text) };

    let mut reader = Reader { tree: Tree::new(Format::Properties, text), at, line: 0 };
    let mut lines = LineCounter::default();
    let mut members = Vec::new();
    let mut previous_comment = None;
    let mut follows_separator = false;

    while reader.at < text.len() {
        let line = &text[reader.at..line_end(text, reader.at)];
        reader.line = lines.line_at(text, reader.at);
        reader.skip_blanks();

        if let prefix @ Some(b'#' | b'!') = reader.peek() {
            // Next to another comment, a separator is only a comment.
            follows_separator = matches!(line.trim_end_matches(BLANKS), "#---" | "!---")
                && previous_comment != prefix;
            if !follows_separator {
                previous_comment = prefix;
            }
        } else {
            previous_comment = None;
            if let Some(member) = reader.read_member()? {
                if std::mem::take(&mut follows_separator) {
                    reader.add_document(std::mem::take(&mut members))?;
                }
                members.push(member);
            }
        }
        reader.at = next_line(text, reader.at);
    }

    reader.add_document(members)?;
    Ok(reader.tree)
}

impl<'a> Reader<'a> {
    /// The next byte of the line.
    fn peek(&self) -> Option<u8> {
        self.tree.text.as_bytes().get(self.at).copied().filter(|it| !matches!(it, b'\n' | b'\r'))
    }

    fn skip_continuation(&mut self) -> bool {
        let text = self.tree.text;
        let continues = matches!(text.as_bytes()[self.at..], [b'\\', b'\n' | b'\r', ..]);
        if continues {
            self.at =
                text.len() - text[next_line(text, self.at)..].trim_start_matches(BLANKS).len();
        }
        continues
    }

    fn skip_blanks(&mut self) {
        loop {
            if self.peek().is_some_and(|it| BLANKS.contains(&it.into())) {
                self.at += 1;
            } else if !self.skip_continuation() {
                return;
            }
        }
    }

    fn read_until(
        &mut self,
        is_end: impl Fn(u8) -> bool,
    ) -> Result<(Cow<'a, str>, Range<usize>), Error> {
        let start = self.at;
        let mut has_escapes = false;
        while let Some(byte) = self.peek().filter(|it| !is_end(*it)) {
            has_escapes |= byte == b'\\';
            if byte != b'\\' {
                self.at += 1;
            } else if !self.skip_continuation() {
                self.at = self.tree.text.len().min(self.at + 2);
            }
        }

        let raw = &self.tree.text[start..self.at];
        let text = match has_escapes {
            true => unescape(raw).ok_or(Error::Syntax(self.line))?.into(),
            false => raw.into(),
        };
        Ok((text, start..self.at))
    }

    fn read_member(&mut self) -> Result<Option<Member<'a>>, Error> {
        let (mut name, name_span) =
            self.read_until(|it| matches!(it, b'=' | b':' | b' ' | b'\t' | b'\x0c'))?;
        if let Cow::Owned(escaped) = &name {
            name = escaped.trim_matches(|it| it <= ' ').to_owned().into();
        }
        if name.is_empty() {
            return self.read_until(|_| false).map(|_| None);
        }

        self.skip_blanks();
        if matches!(self.peek(), Some(b'=' | b':')) {
            self.at += 1;
        }

        let (name, value) = match name.strip_suffix("[]") {
            Some(list) => (list.to_owned().into(), self.read_list()?),
            None => (name, self.read_scalar(false)?),
        };
        Ok(Some(Member { name, name_span, line: self.line, value, is_merge: false }))
    }

    fn read_scalar(&mut self, is_item: bool) -> Result<NodeId, Error> {
        self.skip_blanks();
        let (text, span) = self.read_until(|it| is_item && it == b',')?;
        self.tree.add(span, Body::Scalar { text, style: Style::Plain, is_string: true }, is_item)
    }

    fn read_list(&mut self) -> Result<NodeId, Error> {
        let start = self.at;
        let mut items = Vec::new();
        while items.is_empty() || self.peek().is_some() {
            items.push(self.read_scalar(true)?);
            self.at += usize::from(self.peek() == Some(b','));
        }
        self.tree.add(start..self.at, Body::List(items), true)
    }

    fn add_document(&mut self, members: Vec<Member<'a>>) -> Result<(), Error> {
        let Some((first, last)) = members.first().zip(members.last()) else { return Ok(()) };
        let span = first.name_span.start..self.tree[last.value].span.end;
        let root = self.tree.add(span, Body::Map(members), false)?;
        self.tree.add_document(root)
    }
}

/// Returns `None` for a malformed `\u`.
fn unescape(mut raw: &str) -> Option<String> {
    let mut units = Vec::new();
    while let Some((before, escape)) = raw.split_once('\\') {
        units.extend(before.encode_utf16());
        let (first, rest) = escape.split_at(escape.chars().next().map_or(0, char::len_utf8));
        raw = rest;
        match first {
            "\n" | "\r" => raw = escape[next_line(escape, 0)..].trim_start_matches(BLANKS),
            "t" => units.push(b'\t'.into()),
            "n" => units.push(b'\n'.into()),
            "r" => units.push(b'\r'.into()),
            "f" => units.push(0x0c),
            "u" => {
                let digits = rest.get(..4).filter(|it| !it.starts_with('+'))?;
                units.push(u16::from_str_radix(digits, 16).ok()?);
                raw = &rest[4..];
            }
            other => units.extend(other.encode_utf16()),
        }
    }
    Some(String::from_utf16_lossy(&units) + raw)
}
