//! YAML, from the events of granit-parser.

use crate::error::Error;
use crate::scalar::{Kind, Style, resolve};
use crate::text::{bom_len, line_end};
use crate::tree::{Body, DEPTH_MAX, Format, Member, NodeId, Tree};
use granit_parser::{ErrorKind, Event, Parser, ScalarKind, StrInput, StructureStyle, Tag};
use std::collections::HashMap;
use std::ops::Range;

struct Token<'a> {
    event: Event<'a>,
    span: Range<usize>,
    line: usize,
}

/// Where a node is.
#[derive(Clone, Copy)]
struct Position {
    /// The end of the `:` or `-` before the node. An empty value is there.
    after: usize,
    depth: usize,
    is_flow: bool,
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    tree: Tree<'a>,
    anchors: HashMap<usize, NodeId>,
}

pub fn parse(text: &str) -> Result<Tree<'_>, Error> {
    let options = granit_parser::options! {
        block_scalar_eof_without_line_feed: true,
        emit_comments: false,
    };
    let parser = Parser::new_from_str_with_options(&text[bom_len(text)..], options);
    let mut reader =
        Reader { parser, tree: Tree::new(Format::Yaml, text), anchors: HashMap::new() };

    loop {
        let token = reader.next()?;
        if matches!(token.event, Event::StreamEnd { .. }) {
            return Ok(reader.tree);
        }
        if token.event.is_node() {
            let position = Position { after: token.span.start, depth: 0, is_flow: false };
            let root = reader.read_node(token, position)?;
            reader.tree.add_document(root)?;
        }
    }
}

/// Skips whitespace, comments, anchors and tags.
pub fn next_token(text: &str, mut at: usize) -> usize {
    loop {
        at = match text.as_bytes().get(at) {
            Some(b' ' | b'\t' | b'\r' | b'\n') => at + 1,
            Some(b'#') => line_end(text, at),
            Some(b'&' | b'!') => {
                let end = text[at..].find([' ', '\t', '\r', '\n', ',', ']', '}']);
                end.map_or(text.len(), |end| at + end)
            }
            _ => return at,
        };
    }
}

/// The end of `indicator` if that is the next token, and otherwise `at`.
pub fn skip_indicator(text: &str, at: usize, indicator: u8) -> usize {
    let next = next_token(text, at);
    if text.as_bytes().get(next) == Some(&indicator) { next + 1 } else { at }
}

fn is_string(style: ScalarKind, tag: Option<&Tag>) -> bool {
    tag.map_or(style != ScalarKind::Plain, |tag| tag.is_yaml_core_schema_tag("str"))
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<Token<'a>, Error> {
        let result = self.parser.next_event().ok_or(Error::Syntax(1))?;
        let (event, span) = result.map_err(|error| match error.kind() {
            ErrorKind::RecursionLimitExceeded => Error::TooDeep,
            _ => Error::Syntax(error.marker().line()),
        })?;

        let line = span.start.line();
        let base = bom_len(self.tree.text);
        match (span.start.byte_offset(), span.end.byte_offset()) {
            // Spring rejects the tags of applications.
            (Some(start), Some(end)) if event.tag().is_none_or(Tag::is_yaml_core_schema) => {
                Ok(Token { event, span: base + start..base + end, line })
            }
            _ => Err(Error::Syntax(line)),
        }
    }

    fn read_node(&mut self, token: Token<'a>, position: Position) -> Result<NodeId, Error> {
        if position.depth > DEPTH_MAX {
            return Err(Error::TooDeep);
        }

        let Token { event, span, line } = token;
        let source = self.tree.text;
        let anchor = event.anchor_id();
        let inside = |style| Position {
            after: next_token(source, position.after),
            depth: position.depth + 1,
            is_flow: style == StructureStyle::Flow,
        };

        let node = match event {
            Event::Scalar { value, style, tag, .. } => {
                let is_string = is_string(style.kind(), tag.as_deref());
                let is_omitted =
                    value.is_empty() || value == "~" && source.get(span.clone()) != Some("~");
                let (text, style, span) = match style.kind() {
                    ScalarKind::Plain if is_omitted => {
                        ("".into(), Style::Plain, position.after..position.after)
                    }
                    ScalarKind::Plain => (value, Style::Plain, span),
                    ScalarKind::SingleQuoted => (value, Style::SingleQuoted, span),
                    ScalarKind::DoubleQuoted => (value, Style::DoubleQuoted, span),
                    // The parser's span lacks the header, and includes the blank lines below.
                    _ => {
                        let end = line_end(source, source[..span.end].trim_ascii_end().len());
                        (value, Style::Block, next_token(source, position.after).min(end)..end)
                    }
                };
                self.tree.add(span, Body::Scalar { text, style, is_string }, position.is_flow)?
            }
            Event::Alias { anchor_id, .. } => {
                // An anchor that is not complete yet contains its own alias.
                let target = *self.anchors.get(&anchor_id).ok_or(Error::TooManyAliases)?;
                self.tree.add(span, Body::Alias(target), position.is_flow)?
            }
            Event::SequenceStart { style, .. } => self.read_list(inside(style))?,
            Event::MappingStart { style, .. } => self.read_map(inside(style))?,
            _ => return Err(Error::Syntax(line)),
        };

        if let Some(anchor) = anchor {
            self.anchors.insert(anchor, node);
        }
        Ok(node)
    }

    fn read_list(&mut self, position: Position) -> Result<NodeId, Error> {
        let mut items = Vec::new();
        let mut end = position.after;
        loop {
            let token = self.next()?;
            if matches!(token.event, Event::SequenceEnd { .. }) {
                return self.add_collection(Body::List(items), position, end, &token);
            }

            let after = match position.is_flow {
                true => token.span.start,
                false => skip_indicator(self.tree.text, end, b'-'),
            };
            let item = self.read_node(token, Position { after, ..position })?;
            end = self.tree[item].span.end;
            items.push(item);
        }
    }

    fn read_map(&mut self, position: Position) -> Result<NodeId, Error> {
        let mut members = Vec::new();
        let mut end = position.after;
        loop {
            let token = self.next()?;
            if matches!(token.event, Event::MappingEnd { .. }) {
                return self.add_collection(Body::Map(members), position, end, &token);
            }

            let member = self.read_member(token, position)?;
            end = self.tree[member.value].span.end;
            members.push(member);
        }
    }

    fn read_member(&mut self, key: Token<'a>, position: Position) -> Result<Member<'a>, Error> {
        let Token { event, span: name_span, line } = key;
        let Event::Scalar { value: name, style, tag, .. } = event else {
            return Err(Error::Syntax(line));
        };

        let is_string = is_string(style.kind(), tag.as_deref());
        let is_merge = !is_string && name == "<<";
        let name = match resolve(&name).filter(|_| !is_string) {
            None => name,
            Some((Kind::Null, _)) => return Err(Error::Syntax(line)),
            // Spring puts a name that is no string in brackets.
            Some((_, resolved)) => format!("[{resolved}]").into(),
        };

        let after = skip_indicator(self.tree.text, name_span.end, b':');
        let token = self.next()?;
        let value = self.read_node(token, Position { after, ..position })?;
        if is_merge && !self.tree.merged_maps(value).iter().all(|it| self.tree.is_map(*it)) {
            return Err(Error::Syntax(line));
        }
        Ok(Member { name, name_span, line, value, is_merge })
    }

    fn add_collection(
        &mut self,
        body: Body<'a>,
        position: Position,
        children_end: usize,
        last: &Token<'_>,
    ) -> Result<NodeId, Error> {
        // The map in `[a: 1]` has no braces.
        let has_brackets =
            position.is_flow && self.tree.text[position.after..].starts_with(['[', '{']);
        let end = if has_brackets { last.span.start + 1 } else { children_end };
        self.tree.add(position.after..end, body, position.is_flow)
    }
}
