//! Writes values as YAML and JSON. The result starts in column 0, and its lines end in LF.

use super::{Layout, Writer};
use crate::name;
use crate::scalar::{Kind, Scalar, Style, resolve};
use crate::text::BOM;
use crate::tree::Format;
use crate::value::{Value, json_string};

/// Whether a character is invisible, or a line break for some parser.
pub fn needs_escape(it: char) -> bool {
    it.is_control()
        || it.is_whitespace() && it != ' '
        || matches!(it, BOM | '\u{fffe}' | '\u{ffff}')
}

fn can_be_plain(text: &str, is_flow: bool) -> bool {
    // Releases of SnakeYAML disagree about numbers such as `09`.
    let has_type = resolve(text).is_some() || text.replace('_', "").parse::<f64>().is_ok();
    let has_syntax = text.starts_with(|it| " -?:,[]{}#&*!|>'\"%@`<=".contains(it))
        || text.starts_with("..")
        || text.starts_with("._")
        || text.ends_with([' ', ':'])
        || text.contains(": ")
        || text.contains(" #")
        || is_flow && text.contains([',', '[', ']', '{', '}', ':', '?']);
    !has_type && !has_syntax
}

fn yaml_string(text: &str, style: Style, is_flow: bool) -> String {
    match style {
        _ if text.contains(needs_escape) => {}
        Style::Plain | Style::Block if can_be_plain(text, is_flow) => return text.to_owned(),
        Style::SingleQuoted => return format!("'{}'", text.replace('\'', "''")),
        _ => {}
    }

    let mut quoted = String::new();
    for character in json_string(text).chars() {
        match needs_escape(character) {
            true => quoted += &format!("\\u{:04X}", u32::from(character)),
            false => quoted.push(character),
        }
    }
    quoted
}

fn yaml_scalar(scalar: &Scalar, is_flow: bool) -> String {
    match scalar.kind {
        Kind::String => yaml_string(&scalar.text, scalar.style, is_flow),
        Kind::Null if is_flow => "null".to_owned(),
        _ => scalar.text.clone(),
    }
}

fn yaml_name(name: &str) -> String {
    match name::index(name) {
        Some(number) => number.to_string(),
        None => yaml_string(name, Style::Plain, true),
    }
}

impl Writer<'_, '_> {
    /// Writes a value for a position between brackets or braces.
    pub(super) fn flow(&self, value: &Value, is_multiline: bool) -> String {
        let (open, lines, close) = match value {
            Value::List(items) if is_multiline && !items.is_empty() => {
                ('[', Vec::from_iter(items.iter().map(|it| self.flow(it, true))), ']')
            }
            Value::Map(members) if is_multiline && !members.is_empty() => {
                let members = members.iter().map(|(name, it)| self.flow_member(name, it, true));
                ('{', members.collect(), '}')
            }
            _ if self.tree.format == Format::Json => return value.to_json(),
            _ => return value.to_flow(yaml_name, |it| yaml_scalar(it, true)),
        };
        format!("{}\n{close}", self.indent(&format!("{open}\n{}", lines.join(",\n")), self.step))
    }

    pub(super) fn flow_member(&self, name: &str, value: &Value, is_multiline: bool) -> String {
        let name =
            if self.tree.format == Format::Json { json_string(name) } else { yaml_name(name) };
        format!("{name}: {}", self.flow(value, is_multiline))
    }

    /// Writes a value in YAML's block style.
    pub(super) fn block(&self, value: &Value) -> String {
        let lines: Vec<_> = match value {
            Value::Scalar(it) => return self.literal(it).unwrap_or_else(|| yaml_scalar(it, false)),
            _ if !value.has_children() => return self.flow(value, false),
            Value::List(items) => {
                let item = |it| format!("- {}", self.indent(&self.block(it), "  "));
                items.iter().map(item).collect()
            }
            Value::Map(members) => {
                members.iter().map(|(name, it)| self.block_member(name, it)).collect()
            }
        };
        lines.join("\n")
    }

    pub(super) fn block_member(&self, name: &str, value: &Value) -> String {
        let name = yaml_name(name);
        match self.block(value) {
            nested if value.has_children() => self.indent(&format!("{name}:\n{nested}"), self.step),
            empty if empty.is_empty() => format!("{name}:"),
            inline => format!("{name}: {inline}"),
        }
    }

    /// Writes a block scalar, if the value was one and can stay one.
    fn literal(&self, scalar: &Scalar) -> Option<String> {
        let (header, lines) = match scalar.text.strip_suffix('\n') {
            Some(lines) => ("|", lines),
            None => ("|-", &*scalar.text),
        };
        let fits = scalar.style == Style::Block
            && self.layout == Layout::Natural
            && !lines.is_empty()
            && lines.trim() == lines
            && !lines.contains(|it| it != '\n' && needs_escape(it));
        fits.then(|| self.indent(&format!("{header}\n{lines}"), self.step))
    }
}
