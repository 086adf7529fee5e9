//! Checks whether SnakeYAML, with Spring Boot's options, can load a text.
//!
//! SnakeYAML reads a dialect of YAML 1.1. Rust libraries implement YAML 1.2 or libyaml's dialect,
//! which differ in tabs, indentation, escapes and anchors, so this module has its own recognizer.
//! It builds no tree and expands no aliases, so time and memory are linear in the input.

mod cursor;
mod scalar;
mod tokens;
mod types;

use super::Problem;
use crate::jobs::Deadline;
use cursor::{Error, Result};
use std::collections::{HashMap, HashSet};
use tokens::{Kind, Tokenizer};
use types::{Node, NodeKind};

/// Maximum nesting depth: SnakeYAML's limit. It also bounds the recursion.
const DEPTH_MAX: usize = 50;

/// Maximum nodes that aliases may repeat. Spring Boot expands them all.
const ALIASED_NODES_MAX: u64 = 10_000_000;

/// Number of nodes parsed between deadline checks. Content with fewer nodes never times out.
const DEADLINE_CHECK_NODES: u64 = 65_536;

const CORE_PREFIX: &str = "tag:yaml.org,2002:";

/// Checks YAML content. Returns the first problem, or the position at which the check timed out.
pub fn check(content: &str, deadline: Deadline) -> Result<(), Problem> {
    let checked = Tokenizer::new(content).and_then(|tokens| {
        let (anchors, prefixes) = Default::default();
        Parser { tokens, anchors, prefixes, depth: 0, nodes: 0, aliased_nodes: 0, deadline }
            .parse_stream()
    });
    checked.map_err(|error| Problem::at_offset(content, error.offset, error.reason))
}

/// The syntactic context of a node, which decides the tokens that may start it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Context {
    Flow,
    Block,
    /// The node is inside a block mapping, where a list needs no indentation.
    Mapping,
}

struct Parser<'a> {
    tokens: Tokenizer<'a>,
    /// The anchored nodes by name; `None` while a node is still being parsed.
    anchors: HashMap<&'a str, Option<Node>>,
    /// The prefixes that `%TAG` directives define, by tag handle.
    prefixes: HashMap<&'a str, &'a str>,
    depth: usize,
    nodes: u64,
    aliased_nodes: u64,
    deadline: Deadline,
}

struct MappingBuilder {
    node: Node,
    keys: HashSet<u64>,
}

impl MappingBuilder {
    fn new() -> Self {
        Self { node: Node::collection(NodeKind::Mapping { entries: 0 }), keys: HashSet::new() }
    }
}

impl<'a> Parser<'a> {
    fn parse_stream(&mut self) -> Result<()> {
        use Kind::{Directive, DocumentEnd, DocumentStart, StreamEnd};
        if !self.tokens.next_is(&[Directive, DocumentStart, StreamEnd])? {
            self.parse_document()?;
        }
        loop {
            while self.tokens.skip_if(DocumentEnd)? {}
            self.parse_directives()?;
            if self.tokens.next_is(&[StreamEnd])? {
                return Ok(());
            }
            self.tokens.expect(DocumentStart, "expected --- or the end; check the indentation")?;
            if !self.tokens.next_is(&[Directive, DocumentStart, DocumentEnd, StreamEnd])? {
                self.parse_document()?;
            }
        }
    }

    fn parse_directives(&mut self) -> Result<()> {
        let mut has_version = false;
        while self.tokens.next_is(&[Kind::Directive])? {
            let token = self.tokens.next()?;
            let mut words = token.source[1..].split(' ').filter(|word| !word.is_empty());
            let [name, first, second] = [(); 3].map(|()| words.next().unwrap_or_default());
            let is_minor = |minor: &str| minor.len() <= 3 && minor.parse::<u16>().is_ok();
            let is_valid = match name {
                "YAML" => {
                    first.strip_prefix("1.").is_some_and(is_minor)
                        && (second.is_empty() || second.starts_with('#'))
                        && !std::mem::replace(&mut has_version, true)
                }
                "TAG" => {
                    let is_handle = first.starts_with('!') && first.ends_with('!');
                    self.prefixes.insert(first, second);
                    is_handle && !second.is_empty()
                }
                _ => {
                    token.source[1..].starts_with(cursor::is_word_char)
                        && name.chars().all(cursor::is_word_char)
                }
            };
            if !is_valid {
                return Err(Error::new(token.offset, "invalid directive"));
            }
        }
        Ok(())
    }

    /// Parses a document. Unlike SnakeYAML, rejects a lone scalar, as almost any text is one.
    fn parse_document(&mut self) -> Result<()> {
        let offset = self.tokens.next_token_offset()?;
        let node = self.parse_value(Context::Block)?;
        self.anchors = HashMap::new();
        match node.kind {
            NodeKind::Scalar => Err(Error::new(offset, "expected a mapping or a list")),
            _ => Ok(()),
        }
    }

    fn parse_value(&mut self, context: Context) -> Result<Node> {
        let offset = self.tokens.next_token_offset()?;
        let node = self.parse_node(context)?;
        match node.kind {
            NodeKind::MergeKey => Err(Error::new(offset, "<< is only allowed as a key; quote it")),
            _ => Ok(node),
        }
    }

    fn parse_optional_value(&mut self, context: Context, ends: &[Kind]) -> Result<Node> {
        if self.tokens.next_is(ends)? { Ok(Node::NULL) } else { self.parse_value(context) }
    }

    fn parse_node(&mut self, context: Context) -> Result<Node> {
        let offset = self.tokens.next_token_offset()?;
        self.nodes += 1;
        if self.nodes.is_multiple_of(DEADLINE_CHECK_NODES) && self.deadline.has_passed() {
            let reason = "the format check timed out; the rest of the content was not checked";
            return Err(Error::new(offset, reason));
        }
        if self.tokens.next_is(&[Kind::Alias])? {
            return self.parse_alias();
        }
        if self.depth > DEPTH_MAX {
            return Err(Error::new(offset, format!("nested more than {DEPTH_MAX} levels deep")));
        }
        let mut anchor = self.tokens.next_if(Kind::Anchor)?;
        let tag = self.tokens.next_if(Kind::Tag)?;
        if anchor.is_none() {
            anchor = self.tokens.next_if(Kind::Anchor)?;
        }
        let anchor = anchor.map(|anchor| &anchor.source[1..]);
        self.anchors.extend(anchor.map(|name| (name, None)));
        let type_name = tag.as_ref().map(|tag| self.resolve_tag(tag.source));
        self.depth += 1;
        let collection = self.parse_collection(context)?;
        self.depth -= 1;
        let node = match collection {
            Some(node) => node.check_tag(type_name),
            None => match self.tokens.next_if(Kind::Scalar)? {
                Some(token) => {
                    Node::scalar(&scalar::unquote(token.source), token.is_plain(), type_name)
                }
                None if anchor.is_some() || tag.is_some() => Node::scalar("", true, type_name),
                None => return Err(Error::new(offset, "expected a value")),
            },
        };
        let node = node.map_err(|reason| Error::new(offset, reason))?;
        // Do not overwrite a nested anchor of the same name, which takes precedence.
        if let Some(slot) = anchor.and_then(|name| self.anchors.get_mut(name)) {
            slot.get_or_insert(node);
        }
        Ok(node)
    }

    fn parse_alias(&mut self) -> Result<Node> {
        let token = self.tokens.next()?;
        let reason = match self.anchors.get(&token.source[1..]) {
            None => "undefined alias; quote a value that starts with *".to_owned(),
            Some(None) => "the alias refers to a node that contains it".to_owned(),
            Some(Some(node)) if self.aliased_nodes + node.size > ALIASED_NODES_MAX => {
                format!("aliases repeat more than {ALIASED_NODES_MAX} nodes")
            }
            Some(Some(node)) => {
                self.aliased_nodes += node.size;
                return Ok(*node);
            }
        };
        Err(Error::new(token.offset, reason))
    }

    /// The standard type that a tag names: `!` for the non-specific tag, empty for an unknown one.
    fn resolve_tag(&self, tag: &'a str) -> &'static str {
        let (handle, suffix) = match tag.strip_prefix("!<").and_then(|it| it.strip_suffix('>')) {
            Some(verbatim) => ("", verbatim),
            None if tag == "!" => return "!",
            None => tag.split_at(tag[1..].find('!').map_or(1, |end| end + 2)),
        };
        let default = match handle {
            "" => "",
            "!!" => CORE_PREFIX,
            _ => "!",
        };
        let prefix = self.prefixes.get(handle).unwrap_or(&default);
        let is_named = |name: &&str| {
            prefix.bytes().chain(suffix.bytes()).eq(CORE_PREFIX.bytes().chain(name.bytes()))
        };
        types::STANDARD_TAGS.into_iter().find(is_named).unwrap_or_default()
    }

    fn parse_collection(&mut self, context: Context) -> Result<Option<Node>> {
        Ok(Some(if context == Context::Mapping && self.tokens.next_is(&[Kind::Item])? {
            self.parse_block_list(&[Kind::Item, Kind::Key, Kind::Value, Kind::BlockEnd])?
        } else if context != Context::Flow && self.tokens.skip_if(Kind::BlockList)? {
            let list = self.parse_block_list(&[Kind::Item, Kind::BlockEnd])?;
            self.tokens.expect(Kind::BlockEnd, "expected a list item; check the indentation")?;
            list
        } else if context != Context::Flow && self.tokens.skip_if(Kind::BlockMapping)? {
            self.parse_block_mapping()?
        } else if self.tokens.skip_if(Kind::ListStart)? {
            self.parse_flow_list()?
        } else if self.tokens.skip_if(Kind::MappingStart)? {
            self.parse_flow_mapping()?
        } else {
            return Ok(None);
        }))
    }

    fn parse_block_list(&mut self, ends: &[Kind]) -> Result<Node> {
        let mut list = Node::collection(NodeKind::EMPTY_LIST);
        while self.tokens.skip_if(Kind::Item)? {
            list.add_item(self.parse_optional_value(Context::Block, ends)?);
        }
        Ok(list)
    }

    fn parse_block_mapping(&mut self) -> Result<Node> {
        let mut mapping = MappingBuilder::new();
        while self.tokens.skip_if(Kind::Key)? {
            self.entry(&mut mapping, Context::Mapping, &[Kind::Key, Kind::Value, Kind::BlockEnd])?;
        }
        self.tokens.expect(Kind::BlockEnd, "expected a key; check the indentation and quotes")?;
        Ok(mapping.node)
    }

    fn parse_flow_list(&mut self) -> Result<Node> {
        let mut list = Node::collection(NodeKind::EMPTY_LIST);
        while !self.tokens.next_is(&[Kind::ListEnd])? {
            if self.tokens.skip_if(Kind::Key)? {
                let mut pair = MappingBuilder::new();
                self.depth += 1;
                self.entry(&mut pair, Context::Flow, &[Kind::Value, Kind::Comma, Kind::ListEnd])?;
                self.depth -= 1;
                list.add_item(pair.node);
            } else {
                list.add_item(self.parse_value(Context::Flow)?);
            }
            if !self.tokens.skip_if(Kind::Comma)? {
                break;
            }
        }
        self.tokens.expect(Kind::ListEnd, "expected , or ]")?;
        Ok(list)
    }

    fn parse_flow_mapping(&mut self) -> Result<Node> {
        let mut mapping = MappingBuilder::new();
        while !self.tokens.next_is(&[Kind::MappingEnd])? {
            if self.tokens.skip_if(Kind::Key)? {
                let ends = [Kind::Value, Kind::Comma, Kind::MappingEnd];
                self.entry(&mut mapping, Context::Flow, &ends)?;
            } else {
                let (position, key) = (self.tokens.peek_source()?, self.parse_node(Context::Flow)?);
                mapping.add_entry(position, key, Node::NULL)?;
            }
            if !self.tokens.skip_if(Kind::Comma)? {
                break;
            }
        }
        self.tokens.expect(Kind::MappingEnd, "expected , or }")?;
        Ok(mapping.node)
    }

    /// Parses a key and its value. Each is null if one of the `ends` tokens comes in its place.
    fn entry(
        &mut self,
        mapping: &mut MappingBuilder,
        context: Context,
        ends: &[Kind],
    ) -> Result<()> {
        let position = self.tokens.peek_source()?;
        let key = if self.tokens.next_is(ends)? { Node::NULL } else { self.parse_node(context)? };
        // In a block, SnakeYAML accepts a scalar without the colon after an explicit key.
        let has_value = self.tokens.skip_if(Kind::Value)?
            || (context == Context::Mapping && self.tokens.next_is(&[Kind::Scalar])?);
        let value = if has_value { self.parse_optional_value(context, ends)? } else { Node::NULL };
        mapping.add_entry(position, key, value)
    }
}

impl MappingBuilder {
    /// Adds an entry. `offset` and `source` describe the key's first token.
    fn add_entry(&mut self, (offset, source): (usize, &str), key: Node, value: Node) -> Result<()> {
        if key.kind == NodeKind::MergeKey && !value.is_mergeable() {
            return Err(Error::new(offset, "expected a mapping or a list of mappings after <<"));
        }
        if key.kind != NodeKind::MergeKey && !self.keys.insert(key.fingerprint) {
            let name = source.trim_matches(['"', '\'']);
            return Err(Error::new(offset, format!("duplicate key \"{name:.256}\"")));
        }
        self.node.add_entry(key, value);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
