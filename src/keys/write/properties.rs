//! Writes the lines of a properties file.

use super::render::needs_escape;
use super::{Layout, Writer};
use crate::flatten::Key;
use crate::name;
use crate::text::indentation;
use crate::tree::{Member, NodeId};
use crate::value::{Leaf, Value};
use std::collections::{HashMap, HashSet};

impl Writer<'_, '_> {
    /// Escapes what all texts must escape, and the characters in `special`.
    fn escape(&self, text: &str, special: &str) -> String {
        let mut escaped = String::new();
        for (at, character) in text.char_indices() {
            match character {
                '\n' => escaped += "\\n",
                '\r' => escaped += "\\r",
                '\t' => escaped += "\\t",
                it if it == '\\' || special.contains(it) || at == 0 && " =:".contains(it) => {
                    escaped.extend(['\\', it]);
                }
                it if needs_escape(it) || !it.is_ascii() && self.escapes_unicode => {
                    for unit in it.encode_utf16(&mut [0; 2]) {
                        escaped += &format!("\\u{unit:04X}");
                    }
                }
                it => escaped.push(it),
            }
        }
        escaped
    }

    pub(super) fn property_lines(&self, leaves: &[Leaf<'_>], separator: &str) -> String {
        let line = |leaf: &Leaf<'_>| {
            format!("{}{separator}{}", self.escape(&leaf.name, " =:#!"), self.escape(leaf.text, ""))
        };
        Vec::from_iter(leaves.iter().map(line)).join("\n")
    }

    pub(super) fn update_property(&mut self, node: NodeId, text: &str) {
        let node = &self.tree[node];
        let name_end = node.parent.map(|id| self.tree.member(id).name_span.end);
        let separator = if name_end == Some(node.span.start) { "=" } else { "" };
        let escaped = self.escape(text, if node.is_flow { "," } else { "" });
        self.splice(node.span.clone(), format!("{separator}{escaped}"));
    }

    /// Updates, removes and adds the lines of a key, of which a list has several.
    pub(super) fn update_properties(&mut self, key: &Key, value: &Value) {
        let tree = self.tree;
        let mut leaves = value.leaves(&key.name);
        let texts: HashMap<_, _> = leaves.iter().map(|it| (it.name.clone(), it.text)).collect();

        let mut kept = HashSet::new();
        let mut last_kept = None;
        for definition in &key.definitions {
            let member = tree.member(definition.member);
            match (tree.value(member.value), texts.get(&definition.name)) {
                (Value::Scalar(old), Some(new)) => {
                    if old.text != *new {
                        self.update_property(member.value, new);
                    }
                    kept.insert(&definition.name);
                    last_kept = Some(member);
                }
                _ => self.delete_lines(tree.member_span(member)),
            }
        }

        leaves.retain(|leaf| !kept.contains(&leaf.name));
        if !leaves.is_empty() {
            let first = tree.member(key.definitions[0].member);
            self.insert_beside(last_kept.unwrap_or(first), &leaves, last_kept.is_some());
        }
    }

    /// Adds a key below the last one that shares the most of its name.
    pub(super) fn insert_properties(&mut self, documents: &[NodeId], name: &str, value: &Value) {
        let shared = |member: &&Member<'_>| {
            let pairs = name::segments(&member.name).zip(name::segments(name));
            pairs.take_while(|(left, right)| name::is_same(left, right)).count()
        };

        let tree = self.tree;
        let members = documents.iter().flat_map(|root| tree.members(*root));
        if let Some(neighbour) = members.max_by_key(shared) {
            self.insert_beside(neighbour, &value.leaves(name), true);
        }
    }

    pub(super) fn insert_beside(
        &mut self,
        neighbour: &Member<'_>,
        leaves: &[Leaf<'_>],
        is_below: bool,
    ) {
        let value = &self.tree[neighbour.value].span;
        let separator = &self.text[neighbour.name_span.end..value.start];
        let is_usual = matches!(separator, " = " | ": " | ":");
        let lines = self.property_lines(leaves, if is_usual { separator } else { "=" });

        let start = neighbour.name_span.start;
        match is_below && self.layout == Layout::Natural {
            true => self.insert_below(value.end, &lines, indentation(self.text, start)),
            false => self.insert_above(start, &lines, indentation(self.text, start)),
        }
    }
}
