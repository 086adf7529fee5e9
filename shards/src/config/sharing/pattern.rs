//! Group and name patterns of exports and links. A single `*` matches any text.

pub fn matches(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == text,
        Some((start, end)) => text.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
    }
}

/// Whether some string matches both patterns. Here, patterns may contain any number of `*`.
pub fn intersects(left: &str, right: &str) -> bool {
    match (prefix_and_suffix(left), prefix_and_suffix(right)) {
        (None, None) => left == right,
        (None, Some(_)) => intersects(right, left),
        (Some((start, end)), None) => {
            let middle = right.strip_prefix(start).and_then(|rest| rest.strip_suffix(end));
            let mut parts = left[start.len()..left.len() - end.len()].split('*');
            middle
                .and_then(|all| parts.try_fold(all, |rest, part| Some(rest.split_once(part)?.1)))
                .is_some()
        }
        (Some(left), Some(right)) => {
            (left.0.starts_with(right.0) || right.0.starts_with(left.0))
                && (left.1.ends_with(right.1) || right.1.ends_with(left.1))
        }
    }
}

/// Whether `outer` matches every string that `inner` matches.
pub fn contains(outer: &str, inner: &str) -> bool {
    // Only the `*` of `outer` can match that of `inner`.
    matches(outer, inner)
}

fn prefix_and_suffix(pattern: &str) -> Option<(&str, &str)> {
    Some((pattern.split_once('*')?.0, pattern.rsplit_once('*')?.1))
}

/// Ranks an exact name above any pattern, and a longer pattern above a shorter one.
pub fn specificity(pattern: &str) -> (bool, usize) {
    (!pattern.contains('*'), pattern.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_prefix_and_suffix_must_not_overlap() {
        assert!(matches("ab*ba", "abba") && matches("*", "") && matches("*.yaml", "a.yaml"));
        assert!(!matches("ab*ba", "aba") && !matches("a", "ab") && !matches("a", "*"));
    }

    #[test]
    fn patterns_overlap_if_a_name_matches_both() {
        for (left, right, expected) in [
            ("db*", "*.yaml", true),
            ("db*", "d*", true),
            ("db*", "log*", false),
            ("*.yaml", "*.json", false),
            ("*b*c*", "abc", true),
            ("*c*b*", "abc", false),
            ("ab*ba", "aba", false),
            ("a", "b", false),
        ] {
            assert_eq!([intersects(left, right), intersects(right, left)], [expected; 2], "{left}");
        }
    }
}
