//! Remembers the other members' values of the settings that delete replicated data.

use super::NodeHealth;
use nacre_messages::health::{Check, HealthFinding};
use nacre_node::telemetry::members::{Member, MemberStatus};
use nacre_shards::retention::{Retention, RetentionSetting, RetentionValues};
use std::collections::BTreeMap;

const NAMED_SETTINGS: [(RetentionSetting, &str); 6] = [
    (RetentionSetting::HistoryDays, "nacos.config.retention.days"),
    (RetentionSetting::HistoryEntries, "nacre.config.history.max-entries"),
    (RetentionSetting::HistoryBytes, "nacre.config.history.max-bytes"),
    (RetentionSetting::EmptyServiceMs, "nacos.naming.clean.empty-service.expired-time"),
    (RetentionSetting::UnusedMetadataMs, "nacos.naming.clean.expired-metadata.expired-time"),
    (RetentionSetting::DeadSidecarMs, "nacre.consul.remove-after-seconds"),
];

/// The last values of each peer, by its address. They still count while that peer is down.
#[derive(Debug, Default)]
pub(super) struct PeerRetention(BTreeMap<String, RetentionValues>);

impl PeerRetention {
    /// Records the peers' reports, and applies them once the values of a quorum are known.
    pub fn update(
        &mut self,
        members: &[Member],
        reports: &[(String, NodeHealth)],
        retention: &Retention,
    ) {
        for (address, report) in reports {
            if let Some(values) = &report.retention {
                self.0.insert(address.clone(), values.clone());
            }
        }
        self.0.retain(|address, _| members.iter().any(|member| member.address == *address));

        let voters = members.iter().filter(|member| member.is_voter);
        if voters.clone().filter(|it| self.knows(it)).count() > voters.count() / 2 {
            retention.set_peers(&Vec::from_iter(self.0.values()));
        }
    }

    pub fn knows_all(&self, members: &[Member]) -> bool {
        !members.is_empty() && members.iter().all(|member| self.knows(member))
    }

    fn knows(&self, member: &Member) -> bool {
        member.status == MemberStatus::Local || self.0.contains_key(&member.address)
    }

    /// Names the higher values of peers that have not reported, which no comparison shows.
    pub fn remembered_differences(
        &self,
        reports: &[(String, NodeHealth)],
        local: &RetentionValues,
    ) -> Vec<HealthFinding> {
        let mut findings = Vec::new();
        for (address, _) in reports.iter().filter(|(_, report)| report.retention.is_none()) {
            let Some(values) = self.0.get(address) else { continue };
            for (setting, key) in NAMED_SETTINGS {
                let own = local.get(setting.name());
                if own.is_some() && values.get(setting.name()) > own {
                    let message = format!("{key} was higher on {address}, and still applies");
                    findings.push(HealthFinding::new(Check::SettingsRemark, message));
                }
            }
        }
        findings
    }
}

/// Names the members with less than half of the highest memory limit. This is only a note, because
/// the limit follows the host, and the hosts of a cluster may differ.
pub(super) fn compare_memory(reports: &[(String, NodeHealth)]) -> Option<HealthFinding> {
    let limits = reports.iter().filter_map(|(node, report)| {
        Some((&**node, *report.retention.as_ref()?.get(RetentionSetting::MemoryBytes.name())?))
    });
    let (largest, highest) = limits.clone().max_by_key(|(node, limit)| (*limit, *node))?;
    let mut lower: Vec<_> = limits.filter(|it| it.1 < highest / 2).map(|it| it.0).collect();
    if lower.is_empty() {
        return None;
    }

    lower.sort_unstable();
    let message = format!(
        "nacre.memory.limit is lower on {} than on {largest}, whose limit applies to the config \
         history",
        lower.join(", ")
    );
    Some(HealthFinding::new(Check::SettingsRemark, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use RetentionSetting::{HistoryDays, MemoryBytes};

    fn members(addresses: &[&str]) -> Vec<Member> {
        let member = |address: &&str| Member {
            address: (*address).to_owned(),
            node: 1,
            status: if *address == "local" { MemberStatus::Local } else { MemberStatus::Up },
            is_leader: false,
            is_voter: true,
            lag: None,
            differing_slots: None,
            clients: None,
            is_vacated: false,
            is_late: false,
        };
        addresses.iter().map(member).collect()
    }

    fn report(address: &str, setting: RetentionSetting, value: u64) -> (String, NodeHealth) {
        let retention = Some([(setting.name().to_owned(), value)].into());
        (address.to_owned(), NodeHealth { retention, ..NodeHealth::default() })
    }

    #[test]
    fn values_apply_from_a_quorum_until_their_member_is_removed() {
        let retention = Retention::for_member(RetentionValues::new());
        let mut peers = PeerRetention::default();
        let mut days = |addresses: &[&str], reports: &[_]| {
            peers.update(&members(addresses), reports, &retention);
            retention.most_generous(HistoryDays, 1)
        };
        let all = ["local", "b", "c"];

        assert_eq!(days(&[], &[]), u64::MAX);
        assert_eq!(days(&all, &[("b".to_owned(), NodeHealth::default())]), u64::MAX);
        assert_eq!(days(&all, &[report("b", HistoryDays, 30)]), 30);
        assert_eq!(days(&all, &[report("c", HistoryDays, 90)]), 90);
        assert_eq!(days(&all, &[report("b", HistoryDays, 7)]), 90, "c is down");
        assert_eq!(days(&all[..2], &[]), 7);
    }

    #[test]
    fn only_a_much_lower_memory_limit_is_named() {
        let note = |limit| {
            compare_memory(&[report("a", MemoryBytes, 1_000), report("b", MemoryBytes, limit)])
        };

        assert_eq!(note(900), None);
        assert!(note(100).unwrap().message.contains("lower on b than on a"));
    }
}
