//! Removes members, with their lines or their commas.

use super::Writer;
use crate::text::{line_end, starts_line};
use crate::tree::{Format, MemberId};
use std::collections::{BTreeSet, HashMap};

impl Writer<'_, '_> {
    pub fn remove(&mut self, mut pending: Vec<MemberId>) {
        let tree = self.tree;
        let mut removed = BTreeSet::new();
        let mut counts = HashMap::new();
        while let Some(id) = pending.pop() {
            let count = counts.entry(id.map).or_insert(0);
            *count += usize::from(removed.insert(id));
            // Spring would read an empty section as a new key.
            if *count == tree.members(id.map).len() && tree.format == Format::Yaml {
                pending.extend(tree[id.map].parent);
            }
        }

        // The members at the end of their map, after which none remains.
        let mut trailing = BTreeSet::new();
        for &id in removed.iter().rev() {
            let next = MemberId { index: id.index + 1, ..id };
            if next.index == tree.members(id.map).len() || trailing.contains(&next) {
                trailing.insert(id);
            }

            let member = tree.member(id);
            if tree[id.map].is_flow {
                self.remove_from_flow(id, trailing.contains(&id));
            } else if tree.is_map(member.value) && !tree[member.value].is_flow {
                // The comments inside the section stay.
                self.delete_lines(member.name_span.start..self.colon_end(id));
            } else {
                self.delete_lines(tree.member_span(member));
            }
        }
    }

    fn remove_from_flow(&mut self, id: MemberId, is_trailing: bool) {
        let text = self.text;
        let members = self.tree.members(id.map);
        let mut span = self.tree.member_span(&members[id.index]);

        let own_comma = self.comma_after(span.end);
        let previous = members[..id.index].last().filter(|_| is_trailing);
        let previous_comma = previous.and_then(|it| self.comma_after(self.tree[it.value].span.end));
        for comma in own_comma.into_iter().chain(previous_comma) {
            self.splice(comma..comma + 1, String::new());
        }

        let rest = text[span.end..line_end(text, span.end)].trim_start_matches([' ', '\t', ',']);
        let ends_line = rest.is_empty() || rest.starts_with('#') || rest.starts_with("//");
        if ends_line && starts_line(text, span.start) {
            return self.delete_lines(span);
        }

        match is_trailing || ends_line {
            true if starts_line(text, span.start) => {}
            true => span.start = text[..span.start].trim_end_matches(' ').len(),
            false => span.end = line_end(text, span.end) - rest.len(),
        }
        self.splice(span, String::new());
    }

    /// The position of the next token, if that is a comma.
    pub(super) fn comma_after(&self, mut at: usize) -> Option<usize> {
        loop {
            at = match &self.text.as_bytes()[at..] {
                [b',', ..] => return Some(at),
                [b' ' | b'\t' | b'\r' | b'\n', ..] => at + 1,
                [b'#', ..] | [b'/', b'/', ..] => line_end(self.text, at),
                [b'/', b'*', ..] => at + 4 + self.text[at + 2..].find("*/")?,
                _ => return None,
            };
        }
    }
}
