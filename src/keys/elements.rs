//! Identifies the elements of a list of maps, and pairs those of two lists.

use crate::name;
use crate::value::Value;
use std::collections::{BTreeMap, HashMap, VecDeque};

/// The canonical fields that identify an element, best first. Addresses and accounts do not,
/// because they differ between environments.
const IDENTIFIERS: [&str; 11] = [
    "id",
    "name",
    "resource",
    "routeid",
    "ruleid",
    "serviceid",
    "code",
    "key",
    "path",
    "pattern",
    "topic",
];

/// The fields that tell apart Sentinel's rules for one resource.
const QUALIFIERS: [&str; 4] = ["limitapp", "grade", "paramidx", "strategy"];

/// Returns a member with a single value: its name as written, and its text.
pub fn member<'v>(element: &'v Value, wanted: &str) -> Option<(&'v str, &'v str)> {
    let (name, value) = element.members().iter().find(|(name, _)| name::is_same(name, wanted))?;
    Some((&**name, value.as_scalar()?.resolved())).filter(|(_, text)| !text.is_empty())
}

fn rank(field: &str, is_sentinel_rule: bool) -> Option<usize> {
    let is_other_name = field.ends_with("name")
        && !["username", "hostname", "dbname", "bucketname"].contains(&field);

    match IDENTIFIERS.iter().position(|it| *it == field) {
        // Each Sentinel dashboard numbers its rules by itself.
        _ if is_sentinel_rule && matches!(field, "resource" | "apiname") => Some(0),
        Some(position) => Some(1 + position),
        None => is_other_name.then_some(1 + IDENTIFIERS.len()),
    }
}

/// The field that identifies the most elements; `None` unless all items are maps.
pub fn identifier(lists: [&[Value]; 2]) -> Option<String> {
    let mut counts = BTreeMap::new();
    for element in lists.into_iter().flatten() {
        let Value::Map(members) = element else { return None };
        for (name, value) in members {
            let has_text = value.as_scalar().is_some_and(|it| !it.resolved().is_empty());
            *counts.entry(name::canonical(name)).or_insert(0) += usize::from(has_text);
        }
    }

    let is_sentinel_rule =
        ["count", "limitapp", "predicateitems"].iter().any(|it| counts.contains_key(*it));
    let ranked = counts.into_iter().filter(|(_, count)| *count > 0).filter_map(|(field, count)| {
        Some((std::cmp::Reverse(count), rank(&field, is_sentinel_rule)?, field))
    });
    ranked.min().map(|(.., field)| field)
}

/// Equal for values from which Spring receives the same.
fn fingerprint(value: &Value) -> Vec<String> {
    let leaves = value.leaves("").into_iter();
    let mut lines =
        Vec::from_iter(leaves.map(|it| format!("{}={}", name::canonical(&it.name), it.text)));
    lines.sort();
    lines
}

/// The counterparts of the items of two lists.
pub struct Pairs {
    /// For each new item, the position of the old one.
    pub old_positions: Vec<Option<usize>>,
    is_old_paired: Vec<bool>,
}

impl Pairs {
    /// Pairs equal items, and then those that agree in the field `identifier`.
    pub fn new(old: &[Value], new: &[Value], identifier: Option<&str>) -> Self {
        let mut pairs =
            Self { old_positions: vec![None; new.len()], is_old_paired: vec![false; old.len()] };
        pairs.pair_by(old, new, &fingerprint);
        let Some(identifier) = identifier else { return pairs };

        for count in (0..=QUALIFIERS.len()).rev() {
            pairs.pair_by(old, new, &|element| {
                let fields = QUALIFIERS[..count].iter().chain([&identifier]);
                let text = |field: &&str| match member(element, field) {
                    None if *field == "limitapp" => "default".to_owned(),
                    found => found.unwrap_or_default().1.to_owned(),
                };
                fields.map(text).collect()
            });
        }
        pairs
    }

    fn pair_by(&mut self, old: &[Value], new: &[Value], label: &dyn Fn(&Value) -> Vec<String>) {
        let mut free: HashMap<_, VecDeque<_>> = HashMap::new();
        for at in self.removed() {
            free.entry(label(&old[at])).or_default().push_back(at);
        }

        for (item, slot) in new.iter().zip(&mut self.old_positions).filter(|it| it.1.is_none()) {
            *slot = free.get_mut(&label(item)).and_then(VecDeque::pop_front);
            if let Some(at) = *slot {
                self.is_old_paired[at] = true;
            }
        }
    }

    pub fn added(&self) -> impl Iterator<Item = usize> {
        (0..self.old_positions.len()).filter(|at| self.old_positions[*at].is_none())
    }

    pub fn removed(&self) -> impl Iterator<Item = usize> {
        (0..self.is_old_paired.len()).filter(|at| !self.is_old_paired[*at])
    }

    pub fn is_reordered(&self) -> bool {
        !self.old_positions.iter().flatten().is_sorted()
    }

    /// Where a new item belongs in the old list: beside its neighbour, so that a route does not
    /// land behind one that matches everything.
    pub fn insertion_point(&self, new: usize) -> usize {
        let (earlier, later) = self.old_positions.split_at(new);
        let after_previous = earlier.iter().flatten().next_back().map(|at| at + 1);
        let before_later = later.iter().flatten().min().copied();
        after_previous.into_iter().chain(before_later).min().unwrap_or(self.is_old_paired.len())
    }
}
