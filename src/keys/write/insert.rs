//! Adds keys and documents.

use super::{Layout, Writer};
use crate::error::Error;
use crate::name;
use crate::scalar::Kind;
use crate::text::{BREAKS, bom_len, indentation, line_end, starts_line};
use crate::tree::{Body, DEPTH_MAX, Format, NodeId};
use crate::value::Value;

pub struct NewKey<'k> {
    pub name: &'k str,
    pub value: &'k Value,
    /// The segments that continue the name of a member, instead of opening a section.
    pub joined: Vec<usize>,
}

/// The names of loggers have dots, and one may be the prefix of another.
pub fn is_logger(name: &str) -> bool {
    name.starts_with("logging.level.")
}

impl NewKey<'_> {
    /// The member that defines this key in the section of its first `depth` segments.
    fn member(&self, depth: usize, is_flat: bool) -> (String, Value) {
        let mut names: Vec<String> = Vec::new();
        for (index, segment) in name::segments(self.name).enumerate().skip(depth) {
            let is_joined = is_flat || index >= DEPTH_MAX || self.joined.contains(&index);
            match names.last_mut().filter(|_| is_joined) {
                Some(name) => name::push(name, segment),
                None => names.push(segment.to_owned()),
            }
        }

        let innermost = (names.pop().unwrap_or_default(), self.value.clone());
        names.into_iter().rfold(innermost, |member, name| (name, Value::Map(vec![member])))
    }
}

impl Writer<'_, '_> {
    /// Adds a key to the section of `documents` that matches the most of its name.
    pub fn insert(&mut self, documents: &[NodeId], key: &NewKey<'_>) -> Result<(), Error> {
        let segments = Vec::from_iter(name::segments(key.name));
        let sections = documents.iter().map(|root| self.deepest_section(*root, &segments, 0));
        let Some((depth, section)) = sections.max_by_key(|(depth, _)| *depth) else {
            self.append_document(&[key]);
            return Ok(());
        };
        if self.tree.format == Format::Properties {
            self.insert_properties(documents, key.name, key.value);
            return Ok(());
        }

        // A sibling such as `pool.min` shows that the author writes this section with dots.
        let is_flat = self.tree.members(section).iter().any(|member| {
            segments
                .get(depth)
                .is_some_and(|it| name::is_same(name::split_first(&member.name).0, it))
        });
        let (name, value) = key.member(depth, is_flat);

        // A member whose value is `{}` defines no key, but takes the name.
        let mut members = self.tree.members(section).iter();
        let empty = members.find(|it| it.name == name).map(|it| it.value);

        match (&self.tree[section].body, empty) {
            (Body::Alias(_), _) => return Err(Error::Alias),
            (_, Some(empty)) => self.rewrite(empty, &value),
            (Body::Map(_), None) => self.add_member(section, &name, &value),
            _ => self.rewrite(section, &Value::Map(vec![(name, value)])),
        }
        Ok(())
    }

    /// Returns a map, an alias of one, or a name without a value, and its number of segments.
    fn deepest_section(&self, node: NodeId, segments: &[&str], depth: usize) -> (usize, NodeId) {
        let tree = self.tree;
        let candidates = tree.members(node).iter().filter_map(|member| {
            let end = depth + name::segments(&member.name).count();
            let path = name::join(segments.get(depth..end).filter(|_| end < segments.len())?);
            let is_section = name::is_same(&member.name, &path)
                && (tree.is_map(tree.resolve(member.value))
                    || tree.value(member.value).kind() == Kind::Null);
            is_section
                .then(|| (self.deepest_section(member.value, segments, end), member.name == path))
        });
        let best = candidates.max_by_key(|((depth, _), is_exact)| (*depth, *is_exact));
        best.map_or((depth, node), |(section, _)| section)
    }

    fn add_member(&mut self, map: NodeId, name: &str, value: &Value) {
        let tree = self.tree;
        let braces = &tree[map].span;
        let Some(last) = tree.members(map).last().map(|it| tree.member_span(it)) else {
            let member = self.flow_member(name, value, false);
            return self.insert_at(braces.start + 1, member);
        };

        let indentation = indentation(self.text, last.start);
        if !tree[map].is_flow {
            let member = self.block_member(name, value);
            // The first member of an element follows a dash.
            let indentation = &self.spaces_to(last.start);
            return match self.layout {
                Layout::Natural => self.insert_below(last.end, &member, indentation),
                Layout::Cautious => self.insert_above(last.start, &member, indentation),
            };
        }

        let is_multiline = self.layout == Layout::Natural
            && starts_line(self.text, last.start)
            && line_end(self.text, last.end) < braces.end;
        let member = self.flow_member(name, value, is_multiline);
        if !is_multiline {
            return self.insert_at(last.end, format!(", {member}"));
        }

        if self.comma_after(last.end).is_none() {
            self.insert_at(last.end, ",".to_owned());
        }
        self.insert_below(last.end, &member, indentation);
    }

    pub fn append_document(&mut self, keys: &[&NewKey<'_>]) {
        let members = Value::Map(keys.iter().map(|key| key.member(0, keys.len() > 1)).collect());
        let (separator, body) = match self.tree.format {
            Format::Yaml => ("---\n", self.block(&members)),
            Format::Json => ("", self.flow(&members, true)),
            // The blank line keeps the separator apart from a comment.
            Format::Properties => ("\n#---\n", self.property_lines(&members.leaves(""), "=")),
        };

        let is_open = self.text.len() > bom_len(self.text) && !self.text.ends_with(BREAKS);
        let line_break = if is_open { "\n" } else { "" };
        let separator = if self.tree.documents.is_empty() { "" } else { separator };
        let document = self.indented(&format!("{line_break}{separator}{body}\n"), "");
        self.insert_at(self.text.len(), document);
    }
}
