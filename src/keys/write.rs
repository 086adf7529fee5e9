//! Computes the splices of an edit. Nothing here is trusted: `edit` checks the result.

mod insert;
mod items;
mod properties;
mod remove;
mod render;
mod update;

use crate::text::{self, Splice};
use crate::tree::{Format, TEXT_BYTES_MAX, Tree};
use std::cell::Cell;
use std::ops::Range;

pub use insert::{NewKey, is_logger};
pub use items::PartEdit;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// As an author would write it.
    Natural,
    /// Without block scalars, and with new keys before the last member instead of after it. A
    /// block scalar or a trailing backslash absorbs what follows it.
    Cautious,
}

pub struct Writer<'t, 'a> {
    tree: &'t Tree<'a>,
    text: &'a str,
    layout: Layout,
    line_break: &'a str,
    /// One level of indentation.
    step: &'a str,
    /// Whether the author writes characters outside ASCII as `\uXXXX`.
    escapes_unicode: bool,
    /// Bounds the memory for many deeply indented lines. At 0, the result is too large anyway.
    indentation_left: Cell<usize>,
    splices: Vec<Splice>,
}

impl<'t, 'a> Writer<'t, 'a> {
    pub fn new(tree: &'t Tree<'a>, layout: Layout) -> Self {
        let text = tree.text;
        let is_member =
            |line: &&str| !line.trim_start().starts_with(['#', '-', '*']) && line.contains(':');
        let lines = text.split(text::BREAKS).filter(is_member);
        let indentations = lines.map(|line| text::indentation(line, line.len()));
        let step = indentations.filter(|it| (1..=8).contains(&it.len())).min_by_key(|it| it.len());

        Self {
            tree,
            text,
            layout,
            line_break: text::line_break(text),
            step: step.unwrap_or("  "),
            escapes_unicode: text.contains("\\u"),
            indentation_left: Cell::new(TEXT_BYTES_MAX),
            splices: Vec::new(),
        }
    }

    pub fn finish(self) -> String {
        text::apply(self.text, self.splices)
    }

    pub fn splice(&mut self, range: Range<usize>, new: String) {
        // SnakeYAML accepts a tab only after a value without quotes or brackets.
        let is_plain = new.trim_start().starts_with(|it| !"\"'[{,|".contains(it));
        let rest = &self.text[range.end..];
        let blanks = &rest[..rest.len() - rest.trim_start_matches([' ', '\t']).len()];
        if self.tree.format == Format::Yaml && !is_plain && blanks.contains('\t') {
            self.splices.push((range.end..range.end + blanks.len(), " ".repeat(blanks.len())));
        }

        self.splices.push((range, new));
    }

    fn insert_at(&mut self, at: usize, new: String) {
        self.splice(at..at, new);
    }

    fn delete_lines(&mut self, range: Range<usize>) {
        self.splice(text::whole_lines(self.text, range), String::new());
    }

    /// Indents all lines but the first and the empty ones.
    fn indent(&self, rendered: &str, indentation: &str) -> String {
        let mut result = String::new();
        for (number, line) in rendered.split_inclusive('\n').enumerate() {
            if number > 0 && line != "\n" {
                let left = self.indentation_left.get();
                self.indentation_left.set(left.saturating_sub(indentation.len()));
                result.push_str(&indentation[..indentation.len().min(left)]);
            }
            result.push_str(line);
        }
        result
    }

    /// Converts the line breaks of rendered text, and indents all lines but the first.
    fn indented(&self, rendered: &str, indentation: &str) -> String {
        self.indent(rendered, indentation).replace('\n', self.line_break)
    }

    fn spaces_to(&self, at: usize) -> String {
        " ".repeat(text::column(self.text, at))
    }

    /// Inserts lines below the line of `at`.
    fn insert_below(&mut self, at: usize, rendered: &str, indentation: &str) {
        let lines = self.indented(&format!("\n{rendered}"), indentation);
        self.insert_at(text::line_end(self.text, at), lines);
    }

    /// Inserts lines above the line of `at`.
    fn insert_above(&mut self, at: usize, rendered: &str, indentation: &str) {
        let lines = self.indented(&format!("{indentation}{rendered}\n"), indentation);
        self.insert_at(text::line_start(self.text, at), lines);
    }
}
