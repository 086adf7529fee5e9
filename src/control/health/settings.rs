//! Compares the members' fingerprints of the settings that must be equal.

use super::NodeHealth;
use nacre_messages::health::{Check, HealthFinding};
use nacre_messages::reason;
use nacre_node::hooks::webhook;
use nacre_node::telemetry::common_settings::SettingFingerprint;
use std::collections::{BTreeMap, BTreeSet};

/// How long after a node has changed a setting the difference is a rolling change.
const ROLLING_MS: u64 = 10 * 60_000;

/// Of two values that took effect within this time, neither is the newer one.
const SIMULTANEOUS_MS: u64 = 1_000;

/// Selects a table of fingerprints in a node's report.
type Fingerprints = fn(&NodeHealth) -> &BTreeMap<String, SettingFingerprint>;

struct Difference {
    key: String,
    /// The nodes with the newer or rarer value, such as `a, b`.
    nodes: String,
    others: String,
    is_rolling: bool,
}

pub fn compare(reports: &[(String, NodeHealth)]) -> Vec<HealthFinding> {
    let finding = |Difference { key, nodes, others, is_rolling }| {
        let check = if is_rolling { Check::RollingChange } else { Check::Settings };
        let reason =
            reason!(SettingDiffers, "{key} differs on {nodes} from {others}", key, nodes, others);
        HealthFinding::from_reason(check, reason)
    };
    differences(reports, |it| &it.settings).map(finding).collect()
}

pub fn compare_webhooks(reports: &[(String, NodeHealth)]) -> Vec<HealthFinding> {
    let finding = |Difference { key: number, nodes, others, .. }| {
        let name = webhook::name(Some(&*number).filter(|it| !it.is_empty()));
        let reason = reason!(
            WebhookDiffers,
            "{name} differs on {nodes} from {others}",
            number,
            nodes,
            others
        );
        HealthFinding::from_reason(Check::WebhookSettings, reason)
    };
    differences(reports, |it| &it.webhooks).map(finding).collect()
}

fn differences(
    reports: &[(String, NodeHealth)],
    table: Fingerprints,
) -> impl Iterator<Item = Difference> {
    let keys: BTreeSet<_> = reports.iter().flat_map(|(_, it)| table(it).keys()).collect();
    keys.into_iter().filter_map(move |key| compare_setting(key, reports, table))
}

fn compare_setting(
    key: &str,
    reports: &[(String, NodeHealth)],
    table: Fingerprints,
) -> Option<Difference> {
    let values = || reports.iter().filter_map(|(node, it)| Some((&**node, table(it).get(key)?)));
    let mut groups = BTreeMap::<u64, BTreeSet<&str>>::new();
    for (node, value) in values() {
        groups.entry(value.fingerprint).or_default().insert(node);
    }
    if groups.len() < 2 {
        return None;
    }

    let is_new = |it: &SettingFingerprint| {
        let mut others = values().filter(|(_, other)| other.fingerprint != it.fingerprint);
        it.age_ms < ROLLING_MS
            && others.any(|(_, other)| other.age_ms > it.age_ms + SIMULTANEOUS_MS)
    };
    let newest = values().map(|(_, it)| it).filter(|it| is_new(it)).min_by_key(|it| it.age_ms);
    let named = match newest {
        Some(newest) => &groups[&newest.fingerprint],
        None => groups.values().min_by_key(|nodes| (nodes.len(), nodes.first()))?,
    };

    let others: BTreeSet<_> =
        values().map(|(node, _)| node).filter(|it| !named.contains(it)).collect();
    let [nodes, others] = [named, &others].map(|it| Vec::from_iter(it.iter().copied()).join(", "));
    Some(Difference { key: key.to_owned(), nodes, others, is_rolling: newest.is_some() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn difference_is_a_rolling_change_only_while_it_is_recent() {
        // Each node has a fingerprint and its age in seconds.
        for (nodes, expected) in [
            ([(1, 5), (1, 900), (1, 900)], None),
            ([(2, 5), (1, 900), (1, 900)], Some(("k differs on a from b, c", true))),
            ([(1, 900), (2, 700), (2, 5)], Some(("k differs on b, c from a", true))),
            ([(2, 700), (2, 700), (1, 900)], Some(("k differs on c from a, b", false))),
            ([(2, 5), (1, 5), (1, 5)], Some(("k differs on a from b, c", false))),
        ] {
            let report = |(node, (fingerprint, age_s)): (&str, (u64, u64))| {
                let value = SettingFingerprint { fingerprint, age_ms: age_s * 1_000 };
                (
                    node.to_owned(),
                    NodeHealth {
                        settings: [("k".to_owned(), value)].into(),
                        ..NodeHealth::default()
                    },
                )
            };
            let reports: Vec<_> = ["a", "b", "c"].into_iter().zip(nodes).map(report).collect();

            let differences = compare(&reports);
            assert_eq!(
                differences.first().map(|it| (&*it.message, it.is(Check::RollingChange))),
                expected
            );
        }
    }
}
