//! Splits a YAML text into tokens, and turns its indentation into the starts and ends of blocks.

use super::cursor::{self, Cursor, END, Error, Result, ends_line, is_break, is_separator};
use super::scalar;
use std::collections::VecDeque;

/// Maximum characters from the start of a key to its colon. This also bounds the lookahead.
const KEY_CHARS_MAX: usize = 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Directive,
    DocumentStart,
    DocumentEnd,
    StreamEnd,
    BlockList,
    BlockMapping,
    BlockEnd,
    ListStart,
    ListEnd,
    MappingStart,
    MappingEnd,
    Comma,
    /// The `-` that starts a list item.
    Item,
    /// An explicit `?` key indicator, or the implied start of a key that has none.
    Key,
    /// The `:` that starts a mapping value.
    Value,
    Alias,
    Anchor,
    Tag,
    Scalar,
}

#[derive(Debug, Clone, Copy)]
pub struct Token<'a> {
    pub kind: Kind,
    pub offset: usize,
    pub source: &'a str,
}

impl Token<'_> {
    pub fn is_plain(&self) -> bool {
        !self.source.starts_with(['"', '\'', '|', '>'])
    }
}

/// The start of a YAML node that becomes a mapping key if a colon follows on the same line.
struct KeyCandidate<'a> {
    start: Cursor<'a>,
    token_index: usize,
    flow_level: usize,
    /// True if the candidate is indented like the mapping's other keys, so it must be a key.
    is_required: bool,
}

impl KeyCandidate<'_> {
    fn discard_unless_required(self) -> Result<()> {
        match self.is_required {
            true => Err(self.start.error("expected a key, followed by a colon and a space")),
            false => Ok(()),
        }
    }
}

pub struct Tokenizer<'a> {
    cursor: Cursor<'a>,
    queue: VecDeque<Token<'a>>,
    /// The number of tokens already taken from the queue.
    consumed: usize,
    /// Nodes that may turn out to be mapping keys: at most one per bracket level, outermost first.
    candidates: VecDeque<KeyCandidate<'a>>,
    /// The indentation column of each open YAML block.
    indents: Vec<isize>,
    /// The number of open brackets. Indentation has no meaning inside them.
    flow_level: usize,
    may_start_key: bool,
}

impl<'a> Tokenizer<'a> {
    pub fn new(text: &'a str) -> Result<Self> {
        if let Some((offset, char)) = text.char_indices().find(|it| !cursor::is_printable(it.1)) {
            let reason = format!("the character U+{:04X} is not allowed", u32::from(char));
            return Err(Error::new(offset, reason));
        }
        let (cursor, (queue, candidates, indents)) = (Cursor::new(text), Default::default());
        Ok(Self {
            cursor,
            queue,
            consumed: 0,
            candidates,
            indents,
            flow_level: 0,
            may_start_key: true,
        })
    }

    fn peek(&mut self) -> Result<Token<'a>> {
        loop {
            let is_undecided =
                self.candidates.front().is_some_and(|it| it.token_index == self.consumed);
            match self.queue.front() {
                Some(token) if !is_undecided => return Ok(*token),
                _ => self.scan_token()?,
            }
        }
    }

    pub fn next(&mut self) -> Result<Token<'a>> {
        let token = self.peek()?;
        self.queue.pop_front();
        self.consumed += 1;
        Ok(token)
    }

    pub fn next_token_offset(&mut self) -> Result<usize> {
        Ok(self.peek()?.offset)
    }

    pub fn peek_source(&mut self) -> Result<(usize, &'a str)> {
        self.peek().map(|token| (token.offset, token.source))
    }

    pub fn next_is(&mut self, kinds: &[Kind]) -> Result<bool> {
        Ok(kinds.contains(&self.peek()?.kind))
    }

    pub fn next_if(&mut self, kind: Kind) -> Result<Option<Token<'a>>> {
        self.next_is(&[kind])?.then(|| self.next()).transpose()
    }

    pub fn skip_if(&mut self, kind: Kind) -> Result<bool> {
        Ok(self.next_if(kind)?.is_some())
    }

    pub fn expect(&mut self, kind: Kind, reason: &str) -> Result<()> {
        if self.skip_if(kind)? {
            Ok(())
        } else {
            Err(Error::new(self.next_token_offset()?, reason))
        }
    }

    /// Queues the next token, and any implied tokens such as the start or end of a block.
    fn scan_token(&mut self) -> Result<()> {
        self.cursor.skip_spaces_and_comment();
        while is_break(self.cursor.peek()) {
            self.cursor.advance();
            self.cursor.skip_spaces_and_comment();
            self.may_start_key |= self.flow_level == 0;
        }
        let start = self.cursor;
        while self.candidates.front().is_some_and(|KeyCandidate { start: key, .. }| {
            key.line != start.line || start.char_index - key.char_index > KEY_CHARS_MAX
        }) {
            self.candidates.pop_front().map_or(Ok(()), KeyCandidate::discard_unless_required)?;
        }
        self.close_blocks(start.column);
        let kind = self.next_token_kind()?;
        self.track_structure(kind)?;
        let source = self.read_token(kind)?;
        self.queue.push_back(Token { kind, offset: start.offset, source });
        Ok(())
    }

    fn next_token_kind(&self) -> Result<Kind> {
        let (cursor, is_in_flow) = (&self.cursor, self.flow_level > 0);
        let is_alone = is_separator(cursor.peek_at(1));
        Ok(match cursor.peek() {
            END => Kind::StreamEnd,
            '%' if cursor.column == 0 => Kind::Directive,
            '-' if cursor.is_at_marker("---") => Kind::DocumentStart,
            '.' if cursor.is_at_marker("...") => Kind::DocumentEnd,
            '-' if is_alone => Kind::Item,
            '?' if is_alone || is_in_flow => Kind::Key,
            ':' if is_alone || is_in_flow => Kind::Value,
            '[' => Kind::ListStart,
            ']' => Kind::ListEnd,
            '{' => Kind::MappingStart,
            '}' => Kind::MappingEnd,
            ',' => Kind::Comma,
            '*' => Kind::Alias,
            '&' => Kind::Anchor,
            '!' => Kind::Tag,
            '|' | '>' if !is_in_flow => Kind::Scalar,
            char @ ('\t' | '%' | '@' | '`' | '|' | '>') => {
                return Err(cursor.error(&format!("a value that starts with {char} needs quotes")));
            }
            _ => Kind::Scalar,
        })
    }

    /// Updates the key candidates, open blocks and bracket depth for the token at the cursor.
    fn track_structure(&mut self, kind: Kind) -> Result<()> {
        let is_in_block = self.flow_level == 0;
        self.may_start_key = match kind {
            Kind::Directive | Kind::DocumentStart | Kind::DocumentEnd | Kind::StreamEnd => {
                self.close_blocks(-1);
                self.candidates.drain(..).try_for_each(KeyCandidate::discard_unless_required)?;
                false
            }
            Kind::ListStart | Kind::MappingStart => {
                self.add_key_candidate()?;
                self.flow_level += 1;
                true
            }
            Kind::ListEnd | Kind::MappingEnd => {
                self.discard_key_candidate()?;
                self.flow_level = self.flow_level.saturating_sub(1);
                false
            }
            Kind::Item => {
                self.start_entry(Kind::BlockList, "list items are not allowed here")?;
                true
            }
            Kind::Key => {
                self.start_entry(Kind::BlockMapping, "mapping keys are not allowed here")?;
                is_in_block
            }
            Kind::Value => {
                if let Some(KeyCandidate { start, token_index: number, .. }) =
                    self.take_key_candidate()
                {
                    let key = Token { kind: Kind::Key, offset: start.offset, source: "" };
                    self.queue.insert(number - self.consumed, key);
                    self.open_block(Kind::BlockMapping, start, number - self.consumed);
                    false
                } else {
                    self.start_entry(Kind::BlockMapping, "mapping values are not allowed here")?;
                    is_in_block
                }
            }
            _ if matches!(self.cursor.peek(), ',' | '|' | '>') => {
                self.discard_key_candidate()?;
                true
            }
            _ => {
                self.add_key_candidate()?;
                false
            }
        };
        Ok(())
    }

    /// Advances the cursor past a token, and returns the token's source text.
    fn read_token(&mut self, kind: Kind) -> Result<&'a str> {
        let (indent, start) = (self.current_indent(), self.cursor);
        let cursor = &mut self.cursor;
        match (kind, cursor.peek()) {
            (Kind::Directive, _) => _ = cursor.skip_while(|char| !is_break(char)),
            (Kind::DocumentStart | Kind::DocumentEnd, _) => {
                _ = cursor.skip_while(|it| !is_separator(it))
            }
            (Kind::Alias | Kind::Anchor, sign) => {
                cursor.advance();
                let name = cursor.skip_while(|it| !is_separator(it) && !":,[]{}/.*&".contains(it));
                let next = cursor.peek();
                if name.is_empty() || !(is_separator(next) || ":,]}".contains(next)) {
                    let reason =
                        format!("invalid anchor name; quote a value that starts with {sign}");
                    return Err(start.error(&reason));
                }
            }
            (Kind::Tag, _) => {
                let tag = cursor.skip_while(|char| !is_separator(char));
                if tag != "!" && !ends_line(cursor.peek()) && cursor.peek() != ' ' {
                    return Err(cursor.error("expected a space"));
                }
            }
            (Kind::Scalar, '"' | '\'') => scalar::scan_quoted(cursor)?,
            (Kind::Scalar, '|' | '>') => scalar::scan_block(cursor, indent)?,
            (Kind::Scalar, _) => {
                let source = scalar::scan_plain(cursor, indent, self.flow_level > 0);
                self.may_start_key =
                    cursor.text_since(start.offset + source.len()).contains(is_break);
                return Ok(source);
            }
            _ => _ = cursor.advance(),
        }
        Ok(cursor.text_since(start.offset))
    }

    fn current_indent(&self) -> isize {
        self.indents.last().copied().unwrap_or(-1)
    }

    /// Opens a block if `start` is indented past the current one, queueing its token at `index`.
    fn open_block(&mut self, kind: Kind, start: Cursor<'a>, index: usize) {
        if self.flow_level == 0 && start.column > self.current_indent() {
            self.indents.push(start.column);
            self.queue.insert(index, Token { kind, offset: start.offset, source: "" });
        }
    }

    fn close_blocks(&mut self, column: isize) {
        while self.flow_level == 0 && self.current_indent() > column {
            self.indents.pop();
            let offset = self.cursor.offset;
            self.queue.push_back(Token { kind: Kind::BlockEnd, offset, source: "" });
        }
    }

    /// Handles a `-`, `?` or `:` that starts an entry, opening a `block` if needed.
    fn start_entry(&mut self, block: Kind, reason: &str) -> Result<()> {
        if self.flow_level == 0 && !self.may_start_key {
            return Err(self.cursor.error(reason));
        }
        self.open_block(block, self.cursor, self.queue.len());
        self.discard_key_candidate()
    }

    fn add_key_candidate(&mut self) -> Result<()> {
        let (start, brackets) = (self.cursor, self.flow_level);
        let is_required = brackets == 0 && start.column == self.current_indent();
        if self.may_start_key {
            self.discard_key_candidate()?;
            let number = self.consumed + self.queue.len();
            self.candidates.push_back(KeyCandidate {
                start,
                token_index: number,
                flow_level: brackets,
                is_required,
            });
        } else if is_required {
            return Err(start.error("a key must start on a new line"));
        }
        Ok(())
    }

    fn take_key_candidate(&mut self) -> Option<KeyCandidate<'a>> {
        let is_current = self.candidates.back()?.flow_level == self.flow_level;
        if is_current { self.candidates.pop_back() } else { None }
    }

    fn discard_key_candidate(&mut self) -> Result<()> {
        self.take_key_candidate().map_or(Ok(()), KeyCandidate::discard_unless_required)
    }
}
