//! Identifies the elements of a list of maps, and pairs those of two lists.

use crate::name;
use crate::value::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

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

/// More elements with one identifier are not compared with each other, which takes quadratic time.
const NAMESAKES_MAX: usize = 16;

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

/// What two elements must share to be one. Sentinel has several kinds of limits per resource.
fn label(element: &Value, identifier: &str) -> Vec<String> {
    let text = |field, default| member(element, field).map_or(default, |it| it.1).to_owned();
    let mut label = vec![text(identifier, "")];
    if identifier != "resource" || member(element, "count").is_none() {
        return label;
    }

    let is_circuit_breaker = member(element, "timewindow").is_some();
    label.extend([
        text("limitapp", "default"),
        text("grade", if is_circuit_breaker { "0" } else { "1" }),
        text("strategy", "0"),
        text("paramidx", ""),
    ]);
    for (_, parameter) in element.members().iter().filter(|(name, _)| name == "paramItem") {
        let fields = ["parsestrategy", "fieldname"].iter().filter_map(|it| member(parameter, it));
        label.extend(fields.map(|(_, text)| text.to_owned()));
    }
    label
}

/// The counterparts of the items of two lists.
pub struct Pairs {
    /// For each new item, the position of the old one.
    pub old_positions: Vec<Option<usize>>,
    /// The new items for which another pairing would be as good.
    pub uncertain: BTreeSet<usize>,
    is_old_paired: Vec<bool>,
}

impl Pairs {
    /// Pairs equal items, and then those that agree in the field `identifier`.
    pub fn new(old: &[Value], new: &[Value], identifier: Option<&str>) -> Self {
        let mut pairs = Self {
            old_positions: vec![None; new.len()],
            uncertain: BTreeSet::new(),
            is_old_paired: vec![false; old.len()],
        };
        let [old_prints, new_prints] =
            [old, new].map(|it| Vec::from_iter(it.iter().map(fingerprint)));

        let mut equal: HashMap<_, VecDeque<_>> = HashMap::new();
        for (at, print) in old_prints.iter().enumerate() {
            equal.entry(print).or_default().push_back(at);
        }
        for (at, print) in new_prints.iter().enumerate() {
            if let Some(old) = equal.get_mut(print).and_then(VecDeque::pop_front) {
                pairs.join(old, at);
            }
        }
        let Some(identifier) = identifier else { return pairs };

        let mut namesakes: HashMap<_, [Vec<usize>; 2]> = HashMap::new();
        for at in pairs.removed() {
            namesakes.entry(label(&old[at], identifier)).or_default()[0].push(at);
        }
        for at in pairs.added() {
            namesakes.entry(label(&new[at], identifier)).or_default()[1].push(at);
        }

        let shared = |old: usize, new: usize| {
            new_prints[new].iter().filter(|it| old_prints[old].binary_search(it).is_ok()).count()
        };
        namesakes.values().for_each(|[old, new]| pairs.join_similar(old, new, &shared));
        pairs
    }

    fn join(&mut self, old: usize, new: usize) {
        self.old_positions[new] = Some(old);
        self.is_old_paired[old] = true;
    }

    /// Pairs those first that share the most values.
    fn join_similar(
        &mut self,
        old: &[usize],
        new: &[usize],
        shared: &dyn Fn(usize, usize) -> usize,
    ) {
        if old.len() * new.len() > NAMESAKES_MAX * NAMESAKES_MAX {
            old.iter().zip(new).for_each(|(old, new)| self.join(*old, *new));
            return self.uncertain.extend(new);
        }

        let all = old.iter().flat_map(|old| new.iter().map(|new| (shared(*old, *new), *old, *new)));
        let mut candidates = Vec::from_iter(all.filter(|(score, ..)| *score > 0));
        candidates.sort_by_key(|(score, ..)| std::cmp::Reverse(*score));

        while let Some(&(score, old, new)) = candidates.first() {
            self.join(old, new);
            let rivals = candidates.extract_if(.., |it| it.1 == old || it.2 == new).skip(1);
            for (.., other) in rivals.filter(|it| it.0 == score) {
                self.uncertain.extend([new, other]);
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
