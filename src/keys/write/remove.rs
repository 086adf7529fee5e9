//! Removes members, with their lines or their commas.

use super::Writer;
use crate::text::{line_end, starts_line};
use crate::tree::{Format, MemberId};
use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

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
                let previous = tree.members(id.map)[..id.index].last();
                let previous_end = previous.map(|it| tree[it.value].span.end);
                self.remove_from_flow(
                    tree.member_span(member),
                    previous_end,
                    trailing.contains(&id),
                );
            } else if tree.format == Format::Yaml && self.follows_dash(member.name_span.start) {
                // The next member moves up, unless a comment is in between.
                let end =
                    self.text.len() - self.text[tree[member.value].span.end..].trim_start().len();
                self.splice(member.name_span.start..end, String::new());
            } else if tree.is_map(member.value) && !tree[member.value].is_flow {
                // The comments inside the section stay.
                self.delete_lines(member.name_span.start..self.colon_end(id));
            } else {
                self.delete_lines(tree.member_span(member));
            }
        }
    }

    fn follows_dash(&self, at: usize) -> bool {
        self.text[..at].trim_end_matches(' ').ends_with('-')
    }

    fn rest_of_line(&self, at: usize) -> &str {
        self.text[at..line_end(self.text, at)].trim_start_matches([' ', '\t', ','])
    }

    /// Whether at most a comma and a comment follow on the line.
    pub(super) fn ends_line(&self, at: usize) -> bool {
        let rest = self.rest_of_line(at);
        rest.is_empty() || rest.starts_with('#') || rest.starts_with("//")
    }

    pub(super) fn remove_from_flow(
        &mut self,
        mut span: Range<usize>,
        previous_end: Option<usize>,
        is_trailing: bool,
    ) {
        let text = self.text;
        let own_comma = self.comma_after(span.end);
        let previous_comma =
            previous_end.filter(|_| is_trailing).and_then(|it| self.comma_after(it));
        for comma in own_comma.into_iter().chain(previous_comma) {
            self.splice(comma..comma + 1, String::new());
        }

        let ends_line = self.ends_line(span.end);
        if ends_line && starts_line(text, span.start) {
            return self.delete_lines(span);
        }

        match is_trailing || ends_line {
            true if starts_line(text, span.start) => {}
            true => span.start = text[..span.start].trim_end_matches(' ').len(),
            false => span.end = line_end(text, span.end) - self.rest_of_line(span.end).len(),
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
