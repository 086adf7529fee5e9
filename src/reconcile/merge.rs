//! The three-way merge of two changes to one text.

use crate::diff::{self, Edit};
use serde::Serialize;
use std::ops::Range;

#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum MergeChunk {
    /// Lines that at most one side has changed, or that both have changed identically.
    Merged {
        text: String,
    },
    Conflict {
        mine: String,
        theirs: String,
    },
}

struct MergeSide<'a> {
    lines: Vec<&'a str>,
    /// The edits that have not been merged yet, in reverse order.
    edits: Vec<Edit>,
    /// Where the last merged edit ends, in the base and in `lines`.
    merged: (usize, usize),
}

impl<'a> MergeSide<'a> {
    fn new(base: &[&str], text: &'a str) -> Option<Self> {
        let lines = diff::lines(text);
        let diff = Some(diff::diff(base, &lines)).filter(|it| !it.is_coarse)?;
        let mut edits = Vec::new();
        for Edit { old, new } in diff.edits.into_iter().rev() {
            if old.len() == new.len() {
                let pairs = old.zip(new).rev();
                edits.extend(pairs.map(|(x, y)| Edit { old: x..x + 1, new: y..y + 1 }));
            } else {
                edits.push(Edit { old, new });
            }
        }
        Some(Self { lines, edits, merged: (0, 0) })
    }

    /// Maps a base line index, at or after the last merged edit's end, to this side's line index.
    fn map_base_line(&self, base: usize) -> usize {
        base - self.merged.0 + self.merged.1
    }

    /// Adds this side's next edit to `region` if they overlap or touch. Adjacent one-for-one line
    /// edits stay separate, so that a conflict does not spread to neighbouring settings.
    fn extend_region(&mut self, region: &mut MergeRegion) -> bool {
        let Some(next) = self.edits.last() else { return false };
        let is_in_place = region.is_in_place && next.old.len() == next.new.len();
        let (start, end) = (next.old.start, region.base.end);
        if start > end || (start == end && is_in_place && !region.base.is_empty()) {
            return false;
        }
        *region = MergeRegion { base: region.base.start..end.max(next.old.end), is_in_place };
        self.merged = (next.old.end, next.new.end);
        self.edits.pop();
        true
    }
}

/// A range of base lines whose edits from both sides are merged as one unit.
struct MergeRegion {
    base: Range<usize>,
    is_in_place: bool,
}

/// Merges `mine` and `theirs` into ordered chunks. Returns `None` if a diff reaches its work limit,
/// because a conflict would then hide unrelated edits.
///
/// `replaced` lists the server's versions between `base` and `theirs`. Lines that one of them
/// changed and `theirs` restored count as changed, so that `mine` cannot undo a rollback.
pub fn merge_chunks(
    base: &str,
    mine: &str,
    theirs: &str,
    replaced: &[String],
) -> Option<Vec<MergeChunk>> {
    let base = diff::lines(base);
    // Map line `i` to position `2i + 1`; even positions are the gaps between lines.
    let positions = |lines: &Range<usize>| match lines.is_empty() {
        true => 2 * lines.start..=2 * lines.start,
        false => 2 * lines.start + 1..=2 * lines.end - 1,
    };
    let mut was_changed = vec![false; 2 * base.len() + 1];
    for version in replaced {
        for Edit { old, new } in diff::diff(&base, &diff::lines(version)).edits {
            was_changed[positions(&old)].fill(true);
            // Mark both adjacent gaps: another diff may place the size change at either end.
            if old.len() != new.len() {
                (was_changed[2 * old.start], was_changed[2 * old.end]) = (true, true);
            }
        }
    }
    let mut sides = [MergeSide::new(&base, mine)?, MergeSide::new(&base, theirs)?];
    let (mut chunks, mut at) = (Vec::new(), 0);
    while let Some(start) = sides.iter().filter_map(|it| Some(it.edits.last()?.old.start)).min() {
        push_chunk(&mut chunks, MergeChunk::Merged { text: base[at..start].concat() });
        let starts = sides.each_ref().map(|side| side.map_base_line(start));
        let mut region = MergeRegion { base: start..start, is_in_place: true };
        while sides.iter_mut().any(|side| side.extend_region(&mut region)) {}
        at = region.base.end;
        let was_restored = was_changed[positions(&region.base)].contains(&true);
        let original = base[region.base].concat();
        let [mine, theirs] =
            [0, 1].map(|it| sides[it].lines[starts[it]..sides[it].map_base_line(at)].concat());
        if mine == original {
            push_chunk(&mut chunks, MergeChunk::Merged { text: theirs });
        } else if (theirs == original && !was_restored) || theirs == mine {
            push_chunk(&mut chunks, MergeChunk::Merged { text: mine });
        } else {
            push_chunk(&mut chunks, MergeChunk::Conflict { mine, theirs });
        }
    }
    push_chunk(&mut chunks, MergeChunk::Merged { text: base[at..].concat() });
    Some(chunks)
}

fn push_chunk(chunks: &mut Vec<MergeChunk>, chunk: MergeChunk) {
    match (chunks.last_mut(), chunk) {
        (_, MergeChunk::Merged { text }) if text.is_empty() => {}
        (Some(MergeChunk::Merged { text }), MergeChunk::Merged { text: more }) => *text += &more,
        (
            Some(MergeChunk::Conflict { mine, theirs }),
            MergeChunk::Conflict { mine: a, theirs: b },
        ) => {
            *mine += &a;
            *theirs += &b;
        }
        (_, chunk) => chunks.push(chunk),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    fn chunks(base: &str, mine: &str, theirs: &str) -> Vec<Value> {
        let pieces = super::merge_chunks(base, mine, theirs, &[]).expect("within the work limit");
        pieces.iter().map(|chunk| json!(chunk)).collect()
    }

    #[test]
    fn reapplying_a_change_that_the_server_rolled_back_is_a_conflict() {
        let base = "a\nb\nc\n";
        for changed in ["a\nx\nc\n", "a\nc\n", "x\na\nb\nc\n", "a\nb\nc\nx\n"] {
            let merged = super::merge_chunks(base, changed, base, &[changed.to_owned()]).unwrap();
            assert!(merged.iter().any(|it| matches!(it, MergeChunk::Conflict { .. })), "{changed}");
        }
        let merged = super::merge_chunks(base, "a\nb\ny\n", base, &["a\nx\nc\n".to_owned()]);
        assert_eq!(merged, Some(vec![MergeChunk::Merged { text: "a\nb\ny\n".to_owned() }]));
    }

    proptest! {
        #[test]
        fn merge_keeps_one_sided_or_identical_change(base in "([abc]\n){0,12}", text in "([abd]\n){1,12}") {
            for (mine, theirs) in [(&text, &base), (&base, &text), (&text, &text)] {
                prop_assert_eq!(chunks(&base, mine, theirs), [json!({ "text": text })]);
            }
        }

        #[test]
        fn merge_never_loses_added_lines(
            base in "([abc]\n){0,9}", mine in "([abm]\n){0,9}", theirs in "([act]\n){0,9}",
        ) {
            let parts = chunks(&base, &mine, &theirs);
            let texts = parts.iter().flat_map(|it| it.as_object().expect("a chunk is an object").values());
            let all: String = texts.filter_map(Value::as_str).collect();
            prop_assert_eq!(all.matches('m').count(), mine.matches('m').count());
            prop_assert_eq!(all.matches('t').count(), theirs.matches('t').count());
        }
    }

    #[test]
    fn long_texts_with_many_edits_merge() {
        let text = |is_edited: &dyn Fn(usize) -> bool| -> String {
            (0..20_000).map(|at| format!("key{at}: {}\n", is_edited(at))).collect()
        };
        let (mine, theirs) = (text(&|at| at % 4 == 0), text(&|at| at % 4 == 2));
        let merged = chunks(&text(&|_| false), &mine, &theirs);
        assert_eq!(merged, [json!({ "text": text(&|at| at % 2 == 0) })]);
    }

    #[test]
    fn a_text_beyond_the_work_limit_is_not_merged() {
        let base: String = (0..20_000).map(|at| format!("{at}\n")).collect();
        let reversed: String = diff::lines(&base).into_iter().rev().collect();
        assert_eq!(super::merge_chunks(&base, &reversed, &format!("{base}new\n"), &[]), None);
    }

    #[test]
    fn separate_edits_merge_and_overlapping_edits_conflict() {
        let base = "a\nb\nc\nd\ne\n";
        for (mine, theirs, joined) in [
            ("A\nb\nc\nd\ne\n", "a\nb\nc\nd\nE\n", json!([{ "text": "A\nb\nc\nd\nE\n" }])),
            ("a\nb\nx\nc\nd\ne\n", "a\nb\nc\nd\n", json!([{ "text": "a\nb\nx\nc\nd\n" }])),
            ("a\nB\nc\nd\ne\n", "a\nB\nc\nd\ne\n", json!([{ "text": "a\nB\nc\nd\ne\n" }])),
            (
                "a\n1\nc\nd\ne\n",
                "a\n2\nc\nd\nE",
                json!([
                    { "text": "a\n" },
                    { "mine": "1\n", "theirs": "2\n" },
                    { "text": "c\nd\nE" },
                ]),
            ),
            (
                "a\nb\n1\nd\ne\n",
                "A\nB\n2\nD\ne\n",
                json!([
                    { "text": "A\nB\n" },
                    { "mine": "1\n", "theirs": "2\n" },
                    { "text": "D\ne\n" },
                ]),
            ),
            ("", "a\nb\nc\nd\nE\n", json!([{ "mine": "", "theirs": "a\nb\nc\nd\nE\n" }])),
        ] {
            assert_eq!(Value::Array(chunks(base, mine, theirs)), joined, "{mine:?} {theirs:?}");
        }
        assert!(chunks("", "", "").is_empty());
    }
}
