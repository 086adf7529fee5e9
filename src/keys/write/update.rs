//! Changes existing values. The parts of a list that stay equal keep their text and comments.

use super::Writer;
use crate::flatten::Key;
use crate::name;
use crate::read::yaml::{next_token, skip_indicator};
use crate::scalar::{Kind, Scalar, Style};
use crate::text::{BREAKS, indentation, line_end, starts_line};
use crate::tree::{Body, Format, MemberId, NodeId};
use crate::value::Value;
use std::collections::{HashMap, HashSet};

/// The part of a value that the rest of a name, such as `[0].id`, denotes.
fn part_at<'v>(value: &'v Value, rest: &str) -> Option<&'v Value> {
    name::segments(rest).try_fold(value, |value, segment| match value {
        Value::Scalar(_) => None,
        Value::List(items) => items.get(name::index(segment)?),
        Value::Map(members) => members.iter().find(|(name, _)| name == segment).map(|it| &it.1),
    })
}

impl Writer<'_, '_> {
    /// Writes a new value over the definitions of a key.
    pub fn update_key(&mut self, key: &Key, value: &Value) {
        if self.tree.format == Format::Properties {
            return self.update_properties(key, value);
        }
        for definition in &key.definitions {
            if let Some(part) = part_at(value, &definition.name[key.name.len()..]) {
                self.update(self.tree.member(definition.member).value, part);
            }
        }
    }

    pub fn update(&mut self, id: NodeId, value: &Value) {
        let tree = self.tree;
        let node = &tree[id];
        if tree.value(id).equals(value, true) {
            return;
        }

        match (&node.body, value) {
            (Body::Scalar { style, .. }, Value::Scalar(new)) => self.update_scalar(id, *style, new),
            (Body::List(old), Value::List(new)) if old.len() == new.len() => {
                old.iter().zip(new).for_each(|(old, new)| self.update(*old, new));
            }
            (Body::List(old), Value::List(new)) if !node.is_flow && !new.is_empty() => {
                self.resize_list(node.span.start, old, new);
            }
            (Body::Map(_), Value::Map(new)) => self.update_map(id, new),
            _ => self.rewrite(id, value),
        }
    }

    fn update_scalar(&mut self, id: NodeId, style: Style, new: &Scalar) {
        if self.tree.format == Format::Properties {
            return self.update_property(id, new.resolved());
        }

        let span = self.tree[id].span.clone();
        let mut new = new.clone();
        if new.kind == Kind::String && !span.is_empty() {
            new.style = style;
        }
        if style != Style::Block {
            return self.rewrite(id, &Value::Scalar(new));
        }

        // The header of a block scalar may have a comment.
        let header = &self.text[span.start..line_end(self.text, span.start)];
        let comment = header.find(' ').map_or("", |at| &header[at..]);
        let mut rendered = self.block(&Value::Scalar(new));
        rendered.insert_str(line_end(&rendered, 0), comment);
        self.splice(span, self.indented(&rendered, &self.owner_indentation(id)));
    }

    /// The indentation of the name or the dash before a node.
    fn owner_indentation(&self, id: NodeId) -> String {
        match self.tree[id].parent {
            Some(member) if !self.tree[member.map].is_flow => {
                self.spaces_to(self.tree.member(member).name_span.start)
            }
            _ => indentation(self.text, self.tree[id].span.start).to_owned(),
        }
    }

    fn update_map(&mut self, map: NodeId, new: &[(String, Value)]) {
        let tree = self.tree;
        let old = tree.members(map);
        let values: HashMap<_, _> = new.iter().map(|(name, value)| (&**name, value)).collect();
        let names: HashSet<_> = old.iter().map(|member| &*member.name).collect();
        let added =
            Vec::from_iter(new.iter().filter(|(name, _)| !names.contains(&**name)).cloned());

        // In block style, the first member shares its line with the dash.
        let fits = match tree[map].is_flow {
            true => added.is_empty() && old.len() == new.len(),
            false => values.contains_key(&*old[0].name),
        };
        if !fits {
            return self.rewrite(map, &Value::Map(new.to_vec()));
        }

        let mut kept_end = tree[map].span.start;
        for member in old {
            match values.get(&*member.name) {
                Some(value) => {
                    self.update(member.value, value);
                    kept_end = tree[member.value].span.end;
                }
                None => self.delete_lines(tree.member_span(member)),
            }
        }
        if !added.is_empty() {
            let indentation = self.spaces_to(tree[map].span.start);
            self.insert_below(kept_end, &self.block(&Value::Map(added)), &indentation);
        }
    }

    /// Adds or removes items of a block list, before the items that both lists end with.
    fn resize_list(&mut self, start: usize, old: &[NodeId], new: &[Value]) {
        let tree = self.tree;
        let from_end = old.iter().rev().zip(new.iter().rev());
        let equal = from_end.take_while(|(old, new)| tree.value(**old).equals(new, true)).count();
        let old = &old[..old.len() - equal];
        let new = &new[..new.len() - equal];

        let mut end = start;
        for (index, item) in old.iter().enumerate() {
            match new.get(index) {
                Some(value) => self.update(*item, value),
                None => self.delete_lines(next_token(self.text, end)..tree[*item].span.end),
            }
            end = tree[*item].span.end;
        }

        if let Some(added) = new.get(old.len()..) {
            let rendered = self.block(&Value::List(added.to_vec()));
            match old.is_empty() {
                true => self.insert_above(start, &rendered, &self.spaces_to(start)),
                false => self.insert_below(end, &rendered, &self.spaces_to(start)),
            }
        }
    }

    /// Replaces the whole text of a node.
    pub(super) fn rewrite(&mut self, id: NodeId, value: &Value) {
        let node = &self.tree[id];
        let span = node.span.clone();
        let is_block = !node.is_flow && matches!(node.body, Body::List(_) | Body::Map(_));

        if value.has_children() && is_block {
            let indentation = self.spaces_to(span.start);
            return self.splice(span, self.indented(&self.block(value), &indentation));
        }
        if value.has_children() && span.is_empty() && !node.is_flow {
            let indentation = self.owner_indentation(id) + self.step;
            return self.insert_below(span.end, &self.block(value), &indentation);
        }

        let mut rendered = match node.is_flow || value.has_children() {
            true => self.flow(value, node.is_flow && self.text[span.clone()].contains(BREAKS)),
            false => self.block(value),
        };
        if rendered.contains('\n') {
            rendered = self.indented(&rendered, &self.owner_indentation(id));
        }

        match node.parent {
            Some(member) if is_block && starts_line(self.text, span.start) => {
                self.insert_at(self.colon_end(member), format!(" {rendered}"));
                self.delete_lines(span);
            }
            _ if span.is_empty() => self.splice(span, format!(" {rendered}")),
            _ => self.splice(span, rendered),
        }
    }

    pub(super) fn colon_end(&self, member: MemberId) -> usize {
        skip_indicator(self.text, self.tree.member(member).name_span.end, b':')
    }
}
