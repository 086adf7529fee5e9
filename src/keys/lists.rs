//! Assembles a list from keys with indexes, such as `routes[0].id` and `routes[1].id`.

use crate::name;
use crate::tree::DEPTH_MAX;
use crate::value::Value;
use std::collections::HashMap;

/// The rest of a name, and its value.
pub type Part<'a> = (&'a str, &'a Value);

/// The position of the first index in the name of a member. A name that is only an index is a
/// numeric key of a YAML map.
pub fn index_position(member: &str) -> Option<usize> {
    let mut brackets = name::bracket_positions(member);
    brackets.find(|at| *at > 0 && name::index(name::split_first(&member[*at..]).0).is_some())
}

/// Returns `None` unless the indexes count from 0 without a gap: `codes[404]` belongs to a map.
pub fn assemble(parts: &[Part<'_>]) -> Option<Value> {
    build(parts, 0).filter(|value| matches!(value, Value::List(_)))
}

fn build(parts: &[Part<'_>], depth: usize) -> Option<Value> {
    if parts.iter().all(|(rest, _)| rest.is_empty()) {
        return parts.last().map(|(_, value)| (*value).clone());
    }
    if depth == DEPTH_MAX || parts.iter().any(|(rest, _)| rest.is_empty()) {
        return None;
    }

    let mut positions = HashMap::new();
    let mut groups: Vec<(&str, Vec<Part<'_>>)> = Vec::new();
    for (rest, value) in parts {
        let (first, rest) = name::split_first(rest);
        let position = *positions.entry(first).or_insert(groups.len());
        if position == groups.len() {
            groups.push((first, Vec::new()));
        }
        groups[position].1.push((rest, value));
    }

    if groups.iter().all(|(first, _)| name::index(first).is_some_and(|it| it < groups.len())) {
        groups.sort_by_key(|(first, _)| name::index(first));
        let items = groups.iter().map(|(_, parts)| build(parts, depth + 1));
        return items.collect::<Option<_>>().map(Value::List);
    }

    let mut members = Vec::new();
    for (first, parts) in groups {
        match build(&parts, depth + 1) {
            Some(value) => members.push((first.to_owned(), value)),
            None => members
                .extend(parts.iter().map(|(rest, it)| (format!("{first}{rest}"), (*it).clone()))),
        }
    }
    Some(Value::Map(members))
}
