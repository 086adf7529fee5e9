//! A position in a YAML text, and the classes of its characters.

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug)]
pub struct Error {
    pub offset: usize,
    pub reason: String,
}

impl Error {
    pub fn new(offset: usize, reason: impl Into<String>) -> Self {
        Self { offset, reason: reason.into() }
    }
}

/// The value that [`Cursor::peek`] returns at the end of the input. Valid YAML never contains it.
pub const END: char = '\0';

pub fn is_break(char: char) -> bool {
    matches!(char, '\n' | '\r' | '\u{85}' | '\u{2028}' | '\u{2029}')
}

pub fn ends_line(char: char) -> bool {
    char == END || is_break(char)
}

pub fn is_separator(char: char) -> bool {
    matches!(char, ' ' | '\t') || ends_line(char)
}

pub fn is_word_char(char: char) -> bool {
    char.is_ascii_alphanumeric() || matches!(char, '-' | '_')
}

pub fn is_printable(char: char) -> bool {
    char == '\t'
        || is_break(char)
        || matches!(char, ' '..='~' | '\u{a0}'..='\u{fffd}' | '\u{10000}'..)
}

#[derive(Debug, Clone, Copy)]
pub struct Cursor<'a> {
    text: &'a str,
    pub offset: usize,
    pub char_index: usize,
    pub line: usize,
    /// The zero-based column.
    pub column: isize,
}

impl<'a> Cursor<'a> {
    pub fn new(text: &'a str) -> Self {
        let offset = text.len() - text.strip_prefix('\u{feff}').unwrap_or(text).len();
        Self { text, offset, char_index: 0, line: 0, column: 0 }
    }

    pub fn rest(&self) -> &'a str {
        &self.text[self.offset..]
    }

    pub fn text_since(&self, offset: usize) -> &'a str {
        &self.text[offset..self.offset]
    }

    pub fn peek(&self) -> char {
        self.rest().chars().next().unwrap_or(END)
    }

    pub fn peek_at(&self, distance: usize) -> char {
        self.rest().chars().nth(distance).unwrap_or(END)
    }

    pub fn advance(&mut self) -> char {
        let Some(char) = self.rest().chars().next() else { return END };
        (self.offset, self.char_index) = (self.offset + char.len_utf8(), self.char_index + 1);
        if is_break(char) && (char != '\r' || self.peek() != '\n') {
            (self.line, self.column) = (self.line + 1, 0);
        } else if char != '\u{feff}' {
            self.column += 1;
        }
        char
    }

    pub fn skip_while(&mut self, matches: impl Fn(char) -> bool) -> &'a str {
        let start = self.offset;
        while self.peek() != END && matches(self.peek()) {
            self.advance();
        }
        self.text_since(start)
    }

    /// Moves past spaces and a comment, to the end of the line if nothing else is on it.
    pub fn skip_spaces_and_comment(&mut self) {
        self.skip_while(|char| char == ' ');
        if self.peek() == '#' {
            self.skip_while(|char| !is_break(char));
        }
    }

    pub fn is_at_marker(&self, marker: &str) -> bool {
        self.column == 0 && self.rest().starts_with(marker) && is_separator(self.peek_at(3))
    }

    /// Creates an error at this position. A tab there is reported instead, as the likelier cause.
    pub fn error(&self, reason: &str) -> Error {
        let is_tab = self.peek() == '\t';
        Error::new(
            self.offset,
            if is_tab { "a tab is not allowed here; use spaces" } else { reason },
        )
    }
}
