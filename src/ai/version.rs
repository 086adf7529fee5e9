use std::cmp::Ordering;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum VersionRank<'a> {
    Text,
    Numbered(u64),
    /// A semantic version: its `x.y.z`, whether it is a release, and its pre-release identifiers.
    Semantic([u64; 3], bool, Vec<PreReleaseId<'a>>),
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum PreReleaseId<'a> {
    Numeric(u64),
    Text(&'a str),
}

fn parse_number(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

/// Parses the numbers of `x.y.z`, ignoring any pre-release or build suffix.
pub fn semver_core(version: &str) -> Option<[u64; 3]> {
    let numbers: Option<Vec<u64>> =
        version.split(['-', '+']).next()?.split('.').map(parse_number).collect();
    numbers?.try_into().ok()
}

fn rank(version: &str) -> VersionRank<'_> {
    let Some(core) = semver_core(version) else {
        return version
            .strip_prefix('v')
            .and_then(parse_number)
            .map_or(VersionRank::Text, VersionRank::Numbered);
    };
    let pre_release = version.split('+').next().and_then(|rest| rest.split_once('-'));
    let identifiers = pre_release.into_iter().flat_map(|(_, suffix)| suffix.split('.'));
    let identifier =
        |text| parse_number(text).map_or(PreReleaseId::Text(text), PreReleaseId::Numeric);
    VersionRank::Semantic(core, pre_release.is_none(), identifiers.map(identifier).collect())
}

/// Orders versions: semantic versions above `vN`, and `vN` above any other string.
pub fn compare_versions(left: &str, right: &str) -> Ordering {
    rank(left).cmp(&rank(right)).then_with(|| left.cmp(right))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn semantic_versions_sort_above_numbered_and_text_versions() {
        let ascending =
            ["1.0", "beta", "v2", "v10", "1.0.0-2", "1.0.0-10", "1.0.0-rc", "1.0.0", "1.10.0"];
        for pair in ascending.windows(2) {
            assert_eq!(compare_versions(pair[0], pair[1]), Ordering::Less, "{pair:?}");
        }
    }
}
