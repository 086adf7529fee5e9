//! Shows an operator how an item differs between the old and the new server.
//!
//! Masks can miss a secret, so a diff belongs on a terminal or in the state directory, not a log.

use super::configs::{Config, Name};
use super::services::Instance;
use nacre_reconcile::diff::unified_diff;
use nacre_remote::masked_hunks;
use nacre_remote::transfer::shorten_diff;
use nacre_runtime::escape;
use nacre_transport::http1::date::plain_date;
use std::collections::BTreeSet;

/// The authors, times, attributes and contents of a config. `None`: the server does not have it.
pub fn describe_configs(name: &Name, configs: [Option<&Config>; 2]) -> String {
    let [old, new] = configs.map(|config| config.map_or("absent".to_owned(), origin));
    let mut text = format!("--- old: {old}\n+++ new: {new}\n");

    if let [Some(old), Some(new)] = configs.map(|config| config.map(|it| it.attributes(true))) {
        let keys: BTreeSet<_> = old.keys().chain(new.keys()).collect();
        for key in keys.into_iter().filter(|key| old.get(*key) != new.get(*key)) {
            let [old, new] = [&old, &new].map(|all| all.get(key).map_or("", String::as_str));
            text += &format!("{key}: {old:?} on old, {new:?} on new\n");
        }
    }

    let [old, new] = configs.map(|config| config.map_or("", |it| &it.content));
    match name.data_id.starts_with("cipher-") {
        true => text += "the content of an encrypted config is not shown",
        false => {
            let config_type = configs.into_iter().flatten().next().map_or("", |it| &it.kind);
            text += &masked_hunks(&name.data_id, config_type, [old, new]);
        }
    }
    shorten_diff(&text)
}

/// The values of a persistent instance. No server records its author or time.
pub fn describe_instances(instances: [Option<&Instance>; 2]) -> String {
    let values = |it: &Instance| {
        let metadata = it.metadata.iter().map(|(key, value)| format!("metadata {key}: {value}\n"));
        let Instance { weight, enabled, is_marked_down, .. } = it;
        let head = format!("weight: {weight}\nenabled: {enabled}\nmarked down: {is_marked_down}\n");
        head + &metadata.collect::<String>()
    };
    let [old, new] = instances.map(|instance| instance.map(values).unwrap_or_default());
    shorten_diff(&format!("--- old\n+++ new\n{}", unified_diff(&old, &new)))
}

/// Indents each line by `depth` spaces, and ends it with a line break.
pub fn indent(text: &str, depth: usize) -> String {
    text.lines().map(|line| format!("{:depth$}{line}\n", "")).collect()
}

fn origin(config: &Config) -> String {
    let author = if config.user.is_empty() { "unknown author" } else { &config.user };
    let time = config.modified_ms.map(|ms| format!("{:.19} UTC", plain_date(ms)));
    format!("{}, {}", escape::one_line(author), time.as_deref().unwrap_or("unknown time"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(data_id: &str, old: &str, new: &str) -> String {
        let name = Name { namespace: "n".into(), group: "g".into(), data_id: data_id.into() };
        let config = |content: &str| Config { content: content.into(), ..Config::default() };
        let old = Config { user: "alice".into(), modified_ms: Some(1_000), ..config(old) };
        let new = Config { tags: "x".into(), ..config(new) };
        describe_configs(&name, [Some(&old), Some(&new)])
    }

    #[test]
    fn diff_has_authors_times_attributes_and_lines() {
        let expected = "--- old: alice, 1970-01-01 00:00:01 UTC\n\
                        +++ new: unknown author, unknown time\n\
                        tags: \"\" on old, \"x\" on new\n@@ -1 +1 @@\n-a: 1\n+a: 2";
        assert_eq!(describe("a", "a: 1", "a: 2"), expected);
    }

    #[test]
    fn diff_is_limited_and_hides_encrypted_configs() {
        let text = describe("a", "", &format!("{}\n", "é".repeat(999)).repeat(100));
        assert!(text.ends_with("and 64 more lines"), "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 201));
        assert!(!describe("cipher-a", "secret", "other").contains("secret"));
    }
}
