//! JSON with comments, as Spring Cloud Alibaba accepts it.

use crate::error::Error;
use crate::scalar::Style;
use crate::text::{LineCounter, bom_len};
use crate::tree::{Body, DEPTH_MAX, Format, Member, NodeId, TEXT_BYTES_MAX, Tree};
use crate::value::Value;
use jsonc_parser::common::Ranged;
use jsonc_parser::errors::ParseErrorKind;
use jsonc_parser::{CollectOptions, ParseOptions, ast, parse_to_ast};
use std::ops::Range;

const OPTIONS: ParseOptions = ParseOptions {
    allow_comments: true,
    allow_loose_object_property_names: false,
    allow_trailing_commas: false,
    allow_missing_commas: false,
    allow_single_quoted_strings: false,
    allow_hexadecimal_numbers: false,
    allow_unary_plus_numbers: false,
    allow_bare_decimal_point_numbers: false,
    allow_non_finite_numbers: false,
    allow_extended_string_escapes: false,
};

pub fn parse(text: &str) -> Result<Tree<'_>, Error> {
    let mut tree = Tree::new(Format::Json, text);
    let Some(mut root) = read_root(&mut tree)? else { return Ok(tree) };

    // An array, such as Sentinel's rules, is the value of a key without a name.
    if matches!(tree[root].body, Body::List(_)) {
        let span = tree[root].span.clone();
        let name_span = span.start..span.start;
        let member = Member { name: "".into(), name_span, line: 1, value: root, is_merge: false };
        root = tree.add(span, Body::Map(vec![member]), true)?;
    }
    tree.add_document(root)?;
    Ok(tree)
}

/// Reads a value that a user has typed.
pub fn parse_value(text: &str) -> Result<Value, Error> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(Error::TooLarge);
    }

    let mut tree = Tree::new(Format::Json, text);
    match read_root(&mut tree) {
        Ok(Some(root)) => Ok(tree.value(root)),
        Err(error) if error.is_limit() => Err(error),
        _ => Err(Error::InvalidValue),
    }
}

fn read_root(tree: &mut Tree<'_>) -> Result<Option<NodeId>, Error> {
    let text = &tree.text[bom_len(tree.text)..];
    let parsed = parse_to_ast(text, &CollectOptions::default(), &OPTIONS);
    let parsed = parsed.map_err(|error| match error.kind() {
        ParseErrorKind::NestingDepthExceeded => Error::TooDeep,
        _ => Error::Syntax(error.line_display()),
    })?;
    parsed.value.map(|root| add(tree, root, &mut LineCounter::default(), 0)).transpose()
}

fn span_of(text: &str, node: &impl Ranged) -> Range<usize> {
    node.start() + bom_len(text)..node.end() + bom_len(text)
}

fn add<'a>(
    tree: &mut Tree<'a>,
    value: ast::Value<'a>,
    lines: &mut LineCounter,
    depth: usize,
) -> Result<NodeId, Error> {
    if depth > DEPTH_MAX {
        return Err(Error::TooDeep);
    }

    let span = span_of(tree.text, &value);
    let body = match value {
        ast::Value::StringLit(it) => {
            Body::Scalar { text: it.value, style: Style::DoubleQuoted, is_string: true }
        }
        ast::Value::Array(array) => {
            let items = array.elements.into_iter().map(|it| add(tree, it, lines, depth + 1));
            Body::List(items.collect::<Result<_, _>>()?)
        }
        ast::Value::Object(object) => {
            let mut members = Vec::new();
            for property in object.properties {
                let name_span = span_of(tree.text, &property.name);
                let line = lines.line_at(tree.text, name_span.start);
                let name = property.name.into_string().into();
                let value = add(tree, property.value, lines, depth + 1)?;
                members.push(Member { name, name_span, line, value, is_merge: false });
            }
            Body::Map(members)
        }
        _ => {
            let text = tree.text[span.clone()].into();
            Body::Scalar { text, style: Style::Plain, is_string: false }
        }
    };
    tree.add(span, body, true)
}
