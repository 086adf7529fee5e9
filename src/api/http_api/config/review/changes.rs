//! The difference of two texts, as hunks of lines in which the changed words are marked.

use nacre_node::jobs::Deadline;
use serde_json::{Value, json};
use similar::{ChangeTag, DiffOp, InlineChange, InlineChangeOptions, TextDiff};

/// Equal lines shown around a change.
const AROUND: usize = 3;

/// Lines shown of one difference.
const LINES_MAX: usize = 5_000;

/// Bytes of a change in which words are marked. Only a part of that work can be interrupted.
const WORDS_BYTES_MAX: usize = 16 * 1024;

/// The hunks, and how many lines were added and cut. After the deadline a difference is coarser,
/// but never wrong.
///
/// A line has `parts`: unchanged and changed text in turns, beginning with an unchanged one.
pub fn between(before: &str, after: &str, deadline: Deadline) -> Value {
    let diff = TextDiff::configure().deadline(deadline.0).diff_lines(before, after);
    let (mut added, mut cut) = (0, 0);
    for op in diff.ops().iter().filter(|op| !matches!(op, DiffOp::Equal { .. })) {
        added += op.new_range().len();
        cut += op.old_range().len();
    }
    let (mut hunks, mut lines) = (Vec::new(), 0);
    let mut words = InlineChangeOptions::new();
    words.semantic_cleanup(true);
    for ops in diff.grouped_ops(AROUND) {
        let changes = ops.iter().flat_map(|op| -> Box<dyn Iterator<Item = _>> {
            let bytes = || diff.iter_changes(op).map(|line| line.value().len()).sum::<usize>();
            if deadline.has_passed() || bytes() > WORDS_BYTES_MAX {
                return Box::new(diff.iter_changes(op).map(InlineChange::from));
            }
            Box::new(diff.iter_inline_changes_with_options_deadline(op, words, Some(deadline.0)))
        });
        let hunk: Vec<Value> = changes.take(LINES_MAX - lines).map(|line| shown(&line)).collect();
        lines += hunk.len();
        hunks.push(hunk);
        if lines == LINES_MAX {
            break;
        }
    }
    json!({ "added": added, "cut": cut, "isWhole": lines < LINES_MAX, "hunks": hunks })
}

fn shown(line: &InlineChange<'_, str>) -> Value {
    let mut parts = vec![String::new()];
    for (is_changed, text) in line.values() {
        // Changed parts have odd places.
        if *is_changed != parts.len().is_multiple_of(2) {
            parts.push(String::new());
        }
        if let Some(part) = parts.last_mut() {
            part.push_str(text);
        }
    }
    let kind = match line.tag() {
        ChangeTag::Equal => " ",
        ChangeTag::Delete => "-",
        ChangeTag::Insert => "+",
    };
    let is_open = line.missing_newline();
    if let Some(last) = parts.last_mut().filter(|last| last.ends_with('\n')) {
        last.pop();
    }
    if parts.len() > 1 && parts.last().is_some_and(String::is_empty) {
        parts.pop();
    }
    json!({
        "kind": kind,
        "before": line.old_index().map(|at| at + 1),
        "after": line.new_index().map(|at| at + 1),
        "parts": parts,
        // The text ends here, without a line end.
        "isOpen": is_open,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_runtime::clock::Epoch;
    use std::time::Duration;

    fn changes(before: &str, after: &str) -> Value {
        between(before, after, Deadline::after(Duration::from_secs(60)))
    }

    /// The lines of all hunks: kind, numbers and parts.
    fn lines(changes: &Value) -> Vec<String> {
        let hunks = changes["hunks"].as_array().expect("hunks").iter();
        let lines = hunks.flat_map(|hunk| hunk.as_array().expect("lines"));
        let number = |value: &Value| value.as_u64().map_or("·".to_owned(), |n| n.to_string());
        let shown = |line: &Value| {
            let parts = line["parts"].as_array().expect("parts").iter();
            let parts: Vec<&str> = parts.filter_map(Value::as_str).collect();
            let (before, after) = (number(&line["before"]), number(&line["after"]));
            format!(
                "{before} {after} {}{}",
                line["kind"].as_str().expect("a kind"),
                parts.join("|")
            )
        };
        lines.map(shown).collect()
    }

    #[test]
    fn changed_words_are_marked_and_equal_lines_left_out() {
        let before: String = (1..=20).map(|line| format!("line {line}\n")).collect();
        let after = before.replace("line 10\n", "line ten\n");
        let found = changes(&before, &after);
        assert_eq!((&found["added"], &found["cut"]), (&json!(1), &json!(1)));
        let shown = lines(&found);
        assert_eq!(shown.len(), 8);
        assert_eq!(shown[0], "7 7  line 7");
        assert_eq!(shown[3..5], ["10 · -line |10", "· 10 +line |ten"]);
    }

    #[test]
    fn line_ends_are_part_of_the_text() {
        let found = changes("a\r\nb", "a\nb");
        assert_eq!(lines(&found)[..2], ["1 · -a\r", "· 1 +a"]);
        let found = changes("a\nb", "a\nb\n");
        let last = &found["hunks"][0];
        assert_eq!((&last[1]["isOpen"], &last[2]["isOpen"]), (&json!(true), &json!(false)));
        assert!(changes("same\n", "same\n")["hunks"].as_array().expect("hunks").is_empty());
    }

    #[test]
    fn long_texts_end_in_time_and_are_shown_in_part() {
        let text = |seed: u64| {
            let word = |at: u64| (at * seed).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 44;
            (0..60_000).map(|at| format!("{}\n", word(at))).collect::<String>()
        };
        let epoch = Epoch::now();
        let found = between(&text(1), &text(3), Deadline::after(Duration::from_millis(200)));
        assert_eq!((&found["isWhole"], lines(&found).len()), (&json!(false), LINES_MAX));
        // It would take minutes without a deadline.
        assert!(epoch.elapsed_ms() < 20_000);
    }
}
