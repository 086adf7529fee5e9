//! Finds the placeholders that a copied value leaves without a definition.

use crate::config::Config;
use crate::diff::changes;
use crate::profiles::StandIns;
use crate::report::Masking;
use std::collections::BTreeSet;

/// The names in `${name}`. One with a default always resolves, and Spring defines `random.*`.
fn required_names(text: &str) -> impl Iterator<Item = &str> {
    let is_name = |it: char| it.is_alphanumeric() || "._-[]".contains(it);
    let names = text.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    names.filter(move |it| !it.is_empty() && it.chars().all(is_name) && !it.starts_with("random."))
}

/// Lists the placeholders in the values that `after` has received from `source`, and that it does
/// not define. Another config or an environment variable may still define them.
pub fn unresolved_placeholders(
    source: &Config<'_>,
    [before, after]: [&Config<'_>; 2],
    masking: Masking,
) -> Vec<String> {
    let in_source = StandIns::new(source);
    let in_target = StandIns::new(after);

    let mut unresolved = BTreeSet::new();
    for change in changes(before, after, Masking { shows_secrets: true, ..masking }) {
        let Some(value) = &change.after else { continue };
        let profile = &change.profile;
        let visible =
            BTreeSet::from_iter(required_names(value.masked.as_ref().unwrap_or(&value.text)));

        for name in BTreeSet::from_iter(required_names(&value.text)) {
            let is_defined = in_target.find_name(profile, name).is_some()
                || after.find_part(profile, name).is_some();
            // In a password, the same characters may be no placeholder.
            let may_show = visible.contains(name) || in_source.find_name(profile, name).is_some();
            if !is_defined && may_show {
                unresolved.insert(name.to_owned());
            }
        }
    }
    Vec::from_iter(unresolved)
}
