//! A line diff (Myers' greedy search over the lines that occur in both texts). It is bounded by
//! work so that results are deterministic; the `similar` crate can be bounded only by time.

use ahash::AHashMap;
use similar::udiff::UnifiedHunkHeader;
use similar::{DiffOp, DiffableStr};
use std::ops::Range;

/// Maximum edits per search round; memory grows with its square. The next round continues from the
/// furthest point reached, so the diff may not be minimal.
const ROUND_EDITS_MAX: usize = 1_024;

/// Maximum line comparisons per diff. At the limit, all remaining lines become one edit.
const STEPS_MAX: usize = 8_000_000;

/// Number of unchanged lines shown before and after each edit.
const CONTEXT_LINES: usize = 3;

/// The lines `old` are replaced by the lines `new`. At most one of the ranges is empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Edit {
    pub old: Range<usize>,
    pub new: Range<usize>,
}

pub struct LineDiff {
    /// The edits in line order, separated by unchanged lines.
    pub edits: Vec<Edit>,
    /// True if the work limit was reached, so the last edit may include unchanged lines.
    pub is_coarse: bool,
}

/// Splits a text into lines, keeping the line endings.
pub fn lines(text: &str) -> Vec<&str> {
    text.tokenize_lines()
}

pub fn diff(old: &[&str], new: &[&str]) -> LineDiff {
    let prefix = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let (old, new) = (&old[prefix..], &new[prefix..]);
    let suffix = old.iter().rev().zip(new.iter().rev()).take_while(|(a, b)| a == b).count();
    let (old, new) = (&old[..old.len() - suffix], &new[..new.len() - suffix]);
    let [(old_ids, old_at), (new_ids, new_at)] = shared_lines([old, new]);
    let mut search = MyersSearch { old: &old_ids, new: &new_ids, steps: 0, matches: Vec::new() };
    let is_coarse = !search.search_within_work_limit();
    let (mut edits, mut from) = (Vec::<Edit>::new(), (0, 0));
    let mut steps = 0;
    let matches = search.matches.into_iter().map(|(x, y)| (old_at[x], new_at[y]));
    for (x, y) in matches.chain([(old.len(), new.len())]) {
        let edit = Edit { old: from.0..x, new: from.1..y };
        from = (x + 1, y + 1);
        if edit.old.is_empty() && edit.new.is_empty() {
            continue;
        }
        match edits.last_mut() {
            Some(last) if steps < STEPS_MAX && can_join(last, &edit, [old, new], &mut steps) => {
                last.old.end += edit.old.len();
                last.new.end += edit.new.len();
            }
            _ => edits.push(edit),
        }
    }
    let shifted = |range: Range<usize>| range.start + prefix..range.end + prefix;
    let edits = edits.into_iter().map(|it| Edit { old: shifted(it.old), new: shifted(it.new) });
    LineDiff { edits: edits.collect(), is_coarse }
}

pub fn group_into_hunks(edits: &[Edit], old_lines: usize) -> Vec<Vec<DiffOp>> {
    let (mut ops, mut at) = (Vec::new(), (0, 0));
    let equal = |(old_index, new_index): (usize, usize), end: usize| {
        (end > old_index).then(|| DiffOp::Equal { old_index, new_index, len: end - old_index })
    };
    for Edit { old, new } in edits {
        ops.extend(equal(at, old.start));
        let (old_index, old_len, new_index, new_len) = (old.start, old.len(), new.start, new.len());
        ops.push(match (old_len, new_len) {
            (0, _) => DiffOp::Insert { old_index, new_index, new_len },
            (_, 0) => DiffOp::Delete { old_index, old_len, new_index },
            _ => DiffOp::Replace { old_index, old_len, new_index, new_len },
        });
        at = (old.end, new.end);
    }
    ops.extend(equal(at, old_lines));
    similar::group_diff_ops(ops, CONTEXT_LINES)
}

/// Returns the diff in the unified format, without a file header.
pub fn unified_diff(old: &str, new: &str) -> String {
    let (old, new, mut text) = (lines(old), lines(new), String::new());
    for hunk in group_into_hunks(&diff(&old, &new).edits, old.len()) {
        text += &format!("{}\n", UnifiedHunkHeader::new(&hunk));
        for change in hunk.iter().flat_map(|op| op.iter_changes(&old, &new)) {
            text += &format!("{}{}", change.tag(), change.value());
            if change.missing_newline() {
                text += "\n\\ No newline at end of file\n";
            }
        }
    }
    text
}

/// For each of the two texts, the IDs and positions of its lines that also occur in the other.
fn shared_lines(texts: [&[&str]; 2]) -> [(Vec<usize>, Vec<usize>); 2] {
    let (mut ids, mut occurs) = (AHashMap::new(), Vec::new());
    let texts = [0, 1].map(|side| {
        let number = |line| {
            let id = *ids.entry(line).or_insert(occurs.len());
            if id == occurs.len() {
                occurs.push([false; 2]);
            }
            occurs[id][side] = true;
            id
        };
        texts[side].iter().map(number).collect::<Vec<_>>()
    });
    texts.map(|ids| ids.into_iter().zip(0..).filter(|(id, _)| occurs[*id] == [true; 2]).unzip())
}

/// Whether `edit`, an insertion or deletion among repeated lines, can be shifted up to merge with
/// the previous edit `last`. Such a pair is usually one changed line.
fn can_join(last: &Edit, edit: &Edit, [old, new]: [&[&str]; 2], steps: &mut usize) -> bool {
    let (lines, range) = match (edit.old.is_empty(), edit.new.is_empty()) {
        (true, _) => (new, &edit.new),
        (_, true) => (old, &edit.old),
        _ => return false,
    };
    (1..=edit.old.start - last.old.end).all(|back| {
        *steps += 1;
        lines[range.start - back] == lines[range.end - back]
    })
}

struct MyersSearch<'a> {
    old: &'a [usize],
    new: &'a [usize],
    steps: usize,
    /// The pairs of line indexes (old, new) that are unchanged, in order.
    matches: Vec<(usize, usize)>,
}

/// The furthest point on one diagonal of the edit graph for a given number of edits.
#[derive(Clone, Copy)]
struct SearchPath {
    end: (u32, u32),
    /// The number of equal lines directly before `end`.
    equal: u32,
    /// The index of this path's predecessor in the search row with one edit fewer.
    parent: u32,
}

impl MyersSearch<'_> {
    /// Returns false if the work limit ended the search.
    fn search_within_work_limit(&mut self) -> bool {
        let mut from = (0, 0);
        while from.0 < self.old.len() && from.1 < self.new.len() {
            if self.steps >= STEPS_MAX {
                return false;
            }
            from = self.advance_furthest_path(from);
        }
        true
    }

    /// Records the matches of the furthest-reaching path from `from`, and returns the path's end.
    fn advance_furthest_path(&mut self, from: (usize, usize)) -> (usize, usize) {
        let goal = (self.old.len() as u32, self.new.len() as u32);
        let progress = |path: &SearchPath| path.end.0 + path.end.1;
        // Indexed as `rows[edits][deletions]`; `None` marks a path that runs past a text's end.
        let mut rows = vec![vec![self.extend_path((from.0 as u32, from.1 as u32), 0)]];
        while let Some(last) = rows.last()
            && rows.len() <= ROUND_EDITS_MAX
            && self.steps < STEPS_MAX
            && !last.iter().flatten().any(|path| path.end == goal)
        {
            let next = |at: usize| {
                let step = |parent: usize, (dx, dy): (u32, u32)| {
                    let (x, y) = last.get(parent).copied()??.end;
                    (x + dx <= goal.0 && y + dy <= goal.1).then_some(((x + dx, y + dy), parent))
                };
                let deletion = at.checked_sub(1).and_then(|parent| step(parent, (1, 0)));
                let (start, parent) = deletion.max(step(at, (0, 1)))?;
                self.extend_path(start, parent)
            };
            let row: Vec<_> = (0..=last.len()).map(next).collect();
            self.steps += row.len();
            rows.push(row);
        }
        let furthest = rows.pop().into_iter().flatten().flatten().max_by_key(progress);
        let (mut path, first) = (furthest, self.matches.len());
        while let Some(SearchPath { end: (x, y), equal, parent }) = path {
            self.matches.extend((1..=equal).map(|back| ((x - back) as usize, (y - back) as usize)));
            path = rows.pop().and_then(|row| row[parent as usize]);
        }
        self.matches[first..].reverse();
        let (x, y) = furthest.map_or(goal, |path| path.end);
        (x as usize, y as usize)
    }

    /// Extends a path from `(x, y)` for as long as the lines are equal.
    fn extend_path(&mut self, (x, y): (u32, u32), parent: usize) -> Option<SearchPath> {
        let (old, new) = (self.old.get(x as usize..)?, self.new.get(y as usize..)?);
        let mut equal = 0;
        while equal < old.len() && equal < new.len() && old[equal] == new[equal] {
            equal += 1;
        }
        self.steps += equal;
        let equal = equal as u32;
        Some(SearchPath { end: (x + equal, y + equal), equal, parent: parent as u32 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn apply_edits<'a>(old: &[&'a str], new: &[&'a str], edits: &[Edit]) -> Vec<&'a str> {
        let (mut result, mut at) = (Vec::new(), 0);
        for edit in edits {
            result.extend(&old[at..edit.old.start]);
            assert_eq!(result.len(), edit.new.start);
            result.extend(&new[edit.new.clone()]);
            at = edit.old.end;
        }
        result.extend(&old[at..]);
        result
    }

    proptest! {
        #[test]
        fn diff_produces_a_minimal_patch(old in "([abcx]\n){0,30}", new in "([abcy]\n){0,30}") {
            let (old, new) = (lines(&old), lines(&new));
            let edits = diff(&old, &new).edits;
            prop_assert_eq!(&apply_edits(&old, &new, &edits), &new);
            let shortest = similar::capture_diff_slices(similar::Algorithm::RawMyers, &old, &new);
            let changed = shortest.iter().filter(|op| op.tag() != similar::DiffTag::Equal);
            let removed: usize = changed.map(|op| op.old_range().len()).sum();
            prop_assert_eq!(edits.iter().map(|edit| edit.old.len()).sum::<usize>(), removed);
        }
    }

    #[test]
    fn unified_format_matches_similar_crate() {
        let long = "1\n2\n3\n4\n5\n6\n7\n8\n9\n10";
        for (old, new) in [("", "a"), ("a\n", ""), ("a", "a"), (long, &long.replace('1', "x"))] {
            let expected = similar::TextDiff::from_lines(old, new).unified_diff().to_string();
            assert_eq!(unified_diff(old, new), expected);
        }
    }

    #[test]
    fn a_diff_beyond_the_work_limit_is_coarse_but_correct() {
        let old: String = (0..20_000).map(|number| format!("{number}\n")).collect();
        let old = lines(&old);
        let new: Vec<_> = old.iter().rev().copied().collect();
        let LineDiff { edits, is_coarse } = diff(&old, &new);
        assert!(is_coarse);
        assert_eq!(apply_edits(&old, &new, &edits), new);
    }
}
