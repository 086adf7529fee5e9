//! Edits one item or field inside a list. The other items keep their text.

use super::{Layout, NewKey, Writer};
use crate::error::Error;
use crate::flatten::Key;
use crate::name;
use crate::part::Part;
use crate::read::yaml::next_token;
use crate::text::{BREAKS, bom_len, indentation, line_start, starts_line};
use crate::tree::{Body, Format, NodeId};
use crate::value::Value;

#[derive(Clone, Copy)]
pub enum PartEdit<'v> {
    Set(&'v Value),
    /// Adds a field to a map.
    Add(&'v str, &'v Value),
    /// Adds an item to a list, at this position.
    Insert(usize, &'v Value),
    Remove,
}

impl Writer<'_, '_> {
    /// `whole` is the value that the key has afterwards.
    pub fn edit_part(
        &mut self,
        part: &Part<'_>,
        edit: PartEdit<'_>,
        whole: &Value,
    ) -> Result<(), Error> {
        if self.tree.format == Format::Properties {
            self.edit_property_part(part, edit, whole);
            return Ok(());
        }

        let tree = self.tree;
        let node = self.node_at(part.key, &part.steps)?;
        match (edit, &tree[node].body) {
            (PartEdit::Set(value), _) => self.update(node, value),
            (PartEdit::Remove, _) => match (tree[node].parent, part.steps.split_last()) {
                (None, Some((at, list))) => self.remove_item(self.node_at(part.key, list)?, *at),
                (member, _) => self.remove(Vec::from_iter(member)),
            },
            (_, Body::Alias(_)) => return Err(Error::Alias),
            (PartEdit::Add(name, value), _) => {
                self.insert(&[node], &NewKey { name, value, joined: Vec::new() })?;
            }
            (PartEdit::Insert(at, value), _) => self.insert_item(node, at, value),
        }
        Ok(())
    }

    fn node_at(&self, key: &Key, steps: &[usize]) -> Result<NodeId, Error> {
        let tree = self.tree;
        let root = tree.member(key.definitions[0].member).value;
        steps.iter().try_fold(root, |node, at| {
            let member = tree.effective_members(node).get(*at).copied().filter(|it| it.map == node);
            let item = tree.items(node).get(*at).copied();
            member.map(|it| tree.member(it).value).or(item).ok_or(Error::Alias)
        })
    }

    fn insert_item(&mut self, list: NodeId, at: usize, value: &Value) {
        let tree = self.tree;
        let alone = Value::List(vec![value.clone()]);
        let Some(neighbour) = tree.items(list).get(at.saturating_sub(1)) else {
            return self.rewrite(list, &alone);
        };
        let neighbour = tree[*neighbour].span.clone();

        if !tree[list].is_flow {
            let start = tree[list].span.start;
            let rendered = self.block(&alone);
            return match at {
                0 => {
                    self.insert_above(self.comments_start(start), &rendered, &self.spaces_to(start))
                }
                _ => self.insert_below(neighbour.end, &rendered, &self.spaces_to(start)),
            };
        }

        let indentation = indentation(self.text, neighbour.start);
        let rendered = self.flow(value, self.text[neighbour.clone()].contains(BREAKS));
        let has_own_lines = self.layout == Layout::Natural
            && starts_line(self.text, neighbour.start)
            && self.ends_line(neighbour.end);

        match (at, has_own_lines) {
            (0, true) => self.insert_above(neighbour.start, &format!("{rendered},"), indentation),
            (0, false) => {
                self.insert_at(
                    neighbour.start,
                    self.indented(&format!("{rendered}, "), indentation),
                );
            }
            (_, false) => {
                self.insert_at(neighbour.end, self.indented(&format!(", {rendered}"), indentation));
            }
            _ if self.comma_after(neighbour.end).is_some() => {
                self.insert_below(neighbour.end, &format!("{rendered},"), indentation);
            }
            _ => {
                self.insert_at(neighbour.end, ",".to_owned());
                self.insert_below(neighbour.end, &rendered, indentation);
            }
        }
    }

    /// The start of the comment lines directly above the line of `at`, which describe it.
    fn comments_start(&self, at: usize) -> usize {
        let mut start = line_start(self.text, at);
        while start > bom_len(self.text) {
            let above = line_start(self.text, self.text[..start].trim_end_matches(BREAKS).len());
            if !self.text[above..start].trim_start().starts_with('#') {
                break;
            }
            start = above;
        }
        start
    }

    fn remove_item(&mut self, list: NodeId, at: usize) {
        let tree = self.tree;
        let items = tree.items(list);
        let span = tree[items[at]].span.clone();
        let previous_end = items[..at].last().map(|it| tree[*it].span.end);

        if tree[list].is_flow {
            self.remove_from_flow(span, previous_end, at + 1 == items.len());
        } else if items.len() == 1 {
            self.rewrite(list, &Value::List(Vec::new()));
        } else {
            let dash = next_token(self.text, previous_end.unwrap_or(tree[list].span.start));
            self.delete_lines(dash..span.end);
        }
    }

    fn edit_property_part(&mut self, part: &Part<'_>, edit: PartEdit<'_>, whole: &Value) {
        let key = part.key;
        let is_written = match edit {
            _ if self.layout == Layout::Cautious => false,
            PartEdit::Insert(at, value) => self.shift_properties(key, &part.path, at, Some(value)),
            PartEdit::Remove => part.steps.last().is_some_and(|at| {
                let list = part.path.strip_suffix(&format!("[{at}]"));
                list.is_some_and(|list| self.shift_properties(key, list, *at, None))
            }),
            PartEdit::Add(field, value) => {
                let name = name::join(&[&part.path, field]);
                self.insert_properties(&[key.definitions[0].document], &name, value);
                true
            }
            PartEdit::Set(_) => false,
        };

        if !is_written {
            self.update_properties(key, whole);
        }
    }

    /// Inserts `new` or removes an item, and renumbers the later ones, because Spring rejects a
    /// gap. Returns false if the items have no lines of their own.
    fn shift_properties(&mut self, key: &Key, list: &str, at: usize, new: Option<&Value>) -> bool {
        let tree = self.tree;
        let lines = Vec::from_iter(key.definitions.iter().filter_map(|definition| {
            let member = tree.member(definition.member);
            let rest = tree.text[member.name_span.clone()].strip_prefix(list)?;
            let segment = name::split_first(rest).0;
            Some((name::index(segment)?, segment.len(), member))
        }));
        let Some((.., first)) = lines.first() else { return false };

        for &(index, length, member) in lines.iter().filter(|it| it.0 >= at) {
            let start = member.name_span.start + list.len();
            match new {
                Some(_) => self.splice(start..start + length, format!("[{}]", index + 1)),
                None if index == at => self.delete_lines(tree.member_span(member)),
                None => self.splice(start..start + length, format!("[{}]", index - 1)),
            }
        }

        if let Some(value) = new {
            let previous = lines.iter().rfind(|it| it.0 < at).map(|it| it.2);
            let leaves = value.leaves(&format!("{list}[{at}]"));
            self.insert_beside(previous.unwrap_or(first), &leaves, previous.is_some());
        }
        true
    }
}
