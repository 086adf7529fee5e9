use super::start_rollout;
use crate::config::change::ChangeAction;
use crate::config::md5::Md5;
use crate::durable::applies::ApplyLogEntry;
use crate::durable::batch::BatchBuilder;
use crate::durable::command::{CapacityDraft, CapacityLimits, Command, Scope};
use crate::durable::{Table, version};
use crate::sim::changes::{Replicas, name, policy};
use nacre_proto::code::Code;

/// The encoding of the first release. Its effect depends on the cluster version.
const DELETE_N: &[u8] = b"\x01\x05\x01n";

/// The namespace `n` with one config, a policy, two changes, a baseline, an apply and a quota.
fn used_namespace(version: u16) -> Replicas {
    let mut replicas = Replicas::new(&["a"], policy(1));
    replicas.apply(&Command::RaiseVersion { version }.encode()).unwrap();

    let change = replicas.save_draft("ann", None, &[("a", "2")], None).unwrap();
    replicas.apply_action("ann", &change, ChangeAction::Publish).unwrap();
    replicas.save_draft("ann", None, &[("p", "1")], None).unwrap();

    let mut batch = BatchBuilder::default();
    batch.add_unchanged(Some(Md5::digest("2")), name("a"), true);
    let apply = ApplyLogEntry { number: 0, group: "", digest: Md5::digest(""), revision: "" };
    replicas.apply(&batch.finish("n", "git", Some(apply))).unwrap();

    let sizes = CapacityLimits { quota: 5, ..CapacityLimits::default() };
    let quota = CapacityDraft { at_ms: 1, scope: Scope::Namespace, id: "n", sizes };
    replicas.apply(&Command::SetCapacity(quota).encode()).unwrap();
    replicas
}

fn record_counts(replicas: &Replicas) -> [usize; 3] {
    [Table::Change, Table::Baseline, Table::Capacity]
        .map(|table| replicas.records.keys().filter(|key| key.0 == table).count())
}

#[test]
fn empty_namespace_leaves_only_its_history() {
    let mut replicas = used_namespace(version::OLDEST);
    replicas.write_config("", "a", "", &[]).unwrap();
    replicas.apply(&Command::DeleteNamespace { id: "other" }.encode()).unwrap();
    assert_eq!(record_counts(&replicas), [8, 2, 1]);

    replicas.apply(DELETE_N).unwrap();
    replicas.restart();
    assert_eq!(record_counts(&replicas), [1, 0, 0], "the last ID of a change stays");

    replicas.apply(&Command::SweepHistory { before_ms: u64::MAX }.encode()).unwrap();
    assert_eq!(replicas.states[0].tables().budget().usage().get("n").total_bytes(), 0);
}

#[test]
fn remaining_configs_keep_their_policy_quota_and_rollout() {
    let mut replicas = used_namespace(version::OLDEST);
    let rollout = start_rollout(&mut replicas, "a").unwrap();

    replicas.apply(DELETE_N).unwrap();
    replicas.restart();
    assert_eq!(replicas.changes(), [rollout]);
    assert_eq!(record_counts(&replicas), [5, 0, 1]);
    assert_eq!(replicas.non_gray_content("a").unwrap(), "2");
    assert_eq!(replicas.write_config("ann", "p", "1", &[]), Err(Code::ApprovalRequired));
}

#[test]
fn earlier_cluster_versions_keep_every_record() {
    let mut replicas = used_namespace(7);
    let before = replicas.records.clone();

    replicas.apply(DELETE_N).unwrap();
    assert_eq!(replicas.records, before);
}
