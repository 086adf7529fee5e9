//! Tests of the alert rules in `tuning/prometheus`: their `promtool` tests pass, and each rule is
//! tested and documented. `prometheus.rs` checks that a real cluster exports the series they use.

use crate::tools::{has_tool, run};
use std::collections::BTreeSet;

const RULES: &str = include_str!("../../tuning/prometheus/alerts.yml");
const RULES_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tuning/prometheus");

fn leading_identifier(text: &str) -> &str {
    text.split(|next: char| !next.is_ascii_alphanumeric() && next != '_').next().unwrap_or_default()
}

fn alert_names_in(text: &str) -> BTreeSet<&str> {
    text.match_indices("Nacre").map(|(start, _)| leading_identifier(&text[start..])).collect()
}

/// Every series selector of nacre in the rules, with its label matchers.
pub fn series_selectors() -> BTreeSet<String> {
    let selector = |(start, _)| {
        let rest = &RULES[start..];
        let name = leading_identifier(rest);
        match rest[name.len()..].starts_with('{') {
            true => rest[..=rest.find('}').expect("a closing brace")].to_owned(),
            false => name.to_owned(),
        }
    };
    let selectors: BTreeSet<_> = RULES.match_indices("nacre_").map(selector).collect();
    assert!(selectors.len() >= alert_names_in(RULES).len(), "{selectors:?}");
    selectors
}

#[test]
fn promtool_accepts_the_rules_and_their_tests_pass() {
    if !has_tool("promtool") {
        return;
    }
    for (command, file) in [("check", "alerts.yml"), ("test", "alerts_test.yml")] {
        let (succeeded, output) =
            run("promtool", &[command, "rules", &format!("{RULES_DIR}/{file}")]);
        assert!(succeeded, "{output}");
    }
}

#[test]
fn every_alert_is_tested_and_documented() {
    let alerts = alert_names_in(RULES);
    assert_eq!(alerts.len(), RULES.matches("- alert:").count());
    assert_eq!(alert_names_in(include_str!("../../tuning/prometheus/alerts_test.yml")), alerts);
    assert_eq!(alert_names_in(include_str!("../../docs/monitoring.md")), alerts);
}

#[test]
fn every_alert_links_to_its_remedy() {
    let page = include_str!("../../docs/monitoring.md");

    for rule in RULES.split("- alert: ").skip(1) {
        let name = leading_identifier(rule);
        let link = format!("runbook: docs/monitoring.md#{}\n", name.to_lowercase());
        assert!(rule.contains(&link), "{name} lacks `{link}`");
        assert!(page.contains(&format!("\n### {name}\n")), "the manual has no section {name}");
    }
}
