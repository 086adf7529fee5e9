//! Two changes of one text, joined.

use nacre_node::jobs::Deadline;
use serde_json::{Value, json};
use similar::{MergeResolution, TextDiff, TextMerge};

/// Lines of all three texts up to which any merge is fast.
const ALWAYS_LINES_MAX: usize = 1_500;

/// Runs of changed and unchanged lines on each side of a longer merge.
const RUNS_MAX: usize = 2_000;

/// The pieces of the joined text, in order: `text` where only one side has changed something, or
/// both the same; `mine` and `theirs` where a person has to decide. If the merge would take too
/// long, the whole text is one conflict.
pub fn pieces(base: &str, mine: &str, theirs: &str, deadline: Deadline) -> Vec<Value> {
    if !is_affordable(base, [mine, theirs], deadline) {
        return vec![json!({ "mine": mine, "theirs": theirs })];
    }
    let merge = TextMerge::from_lines(base, mine, theirs);
    let (mut pieces, mut agreed) = (Vec::new(), String::new());
    let keep = |agreed: &mut String, pieces: &mut Vec<Value>| {
        if !agreed.is_empty() {
            pieces.push(json!({ "text": std::mem::take(agreed) }));
        }
    };
    for region in merge.regions() {
        let mine = region.ours_range().filter_map(|at| merge.ours_line(at));
        let theirs = region.theirs_range().filter_map(|at| merge.theirs_line(at));
        match region.resolution() {
            MergeResolution::Conflict => {
                keep(&mut agreed, &mut pieces);
                let (mine, theirs): (String, String) = (mine.collect(), theirs.collect());
                pieces.push(json!({ "mine": mine, "theirs": theirs }));
            }
            MergeResolution::Theirs => agreed.extend(theirs),
            _ => agreed.extend(mine),
        }
    }
    keep(&mut agreed, &mut pieces);
    pieces
}

/// The library's merge cannot be interrupted, so its two diffs are first tried with a deadline.
fn is_affordable(base: &str, sides: [&str; 2], deadline: Deadline) -> bool {
    let lines = |text: &str| text.bytes().filter(|byte| matches!(byte, b'\n' | b'\r')).count();
    let is_fast = |side: &str| {
        let diff = TextDiff::configure().deadline(deadline.0).diff_lines(base, side);
        diff.ops().len() <= RUNS_MAX && !deadline.has_passed()
    };
    lines(base) + sides.map(lines).iter().sum::<usize>() <= ALWAYS_LINES_MAX
        || sides.into_iter().all(is_fast)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// Merges with a deadline that has passed.
    fn pieces(base: &str, mine: &str, theirs: &str) -> Vec<Value> {
        super::pieces(base, mine, theirs, Deadline::after(Duration::ZERO))
    }

    #[test]
    fn a_long_merge_after_the_deadline_is_one_conflict() {
        let base = "line\n".repeat(ALWAYS_LINES_MAX);
        let (mine, theirs) = (format!("a\n{base}"), format!("{base}b\n"));
        assert_eq!(pieces(&base, &mine, &theirs), [json!({ "mine": mine, "theirs": theirs })]);
        let merged = super::pieces(&base, &mine, &theirs, Deadline::after(Duration::from_secs(60)));
        assert_eq!(merged, [json!({ "text": format!("a\n{base}b\n") })]);
    }

    #[test]
    fn other_lines_are_joined_and_the_same_line_is_asked_about() {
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
            ("", "a\nb\nc\nd\nE\n", json!([{ "mine": "", "theirs": "a\nb\nc\nd\nE\n" }])),
        ] {
            assert_eq!(Value::Array(pieces(base, mine, theirs)), joined, "{mine:?} {theirs:?}");
        }
        assert!(pieces("", "", "").is_empty());
    }
}
