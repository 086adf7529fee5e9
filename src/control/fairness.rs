//! Shares a limited list fairly.

use std::collections::HashMap;
use std::hash::Hash;

/// Reorders the items so that those with different keys take turns. Any prefix of the result then
/// has as many keys as possible. Items with the same key keep their order.
pub(crate) fn interleave<T, K: Hash + Eq>(items: Vec<T>, key: impl Fn(&T) -> K) -> Vec<T> {
    let mut counts = HashMap::<K, usize>::new();
    let mut ranked = Vec::with_capacity(items.len());
    for item in items {
        let count = counts.entry(key(&item)).or_default();
        *count += 1;
        ranked.push((*count, item));
    }

    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, item)| item).collect()
}
