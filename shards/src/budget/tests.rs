use super::quota::{Quota, Quotas};
use super::usage::{Amount, Ledger};
use super::{Budget, BudgetRejection};

const MIB: usize = 1 << 20;

fn budget_with_ledger(quotas: Quotas) -> (Budget, Ledger) {
    let budget = Budget::new(100 * MIB as u64, || 0, quotas);
    let ledger = Ledger::new(budget.usage().clone());
    (budget, ledger)
}

fn check_growth(budget: &Budget, namespace: &str, growth: Amount) -> Result<(), BudgetRejection> {
    budget.check_growth(namespace, growth, Default::default())
}

fn instance_growth(instances: i64) -> Amount {
    Amount { instances, instance_bytes: instances * 1_000, ..Amount::default() }
}

#[test]
fn only_small_namespaces_may_grow_into_the_memory_reserve() {
    let (budget, mut ledger) = budget_with_ledger(Quotas::default());
    ledger.add("large", Amount::stored(50 * MIB));
    assert_eq!(check_growth(&budget, "large", Amount::stored(1)), Err(BudgetRejection::Memory));
    assert_eq!(check_growth(&budget, "large", -Amount::stored(1)), Ok(()));
    assert_eq!(
        check_growth(&budget, "large", instance_growth(1)),
        Ok(()),
        "configs do not block instances"
    );
    assert_eq!(check_growth(&budget, "small", Amount::stored(MIB)), Ok(()));
    assert_eq!(
        check_growth(&budget, "small", Amount::stored(4 * MIB)),
        Err(BudgetRejection::Memory)
    );
    assert_eq!(budget.check_global_growth(1), Ok(()));
    ledger.add("others", Amount::stored(10 * MIB));
    assert_eq!(check_growth(&budget, "small", Amount::stored(1)), Err(BudgetRejection::Memory));
    assert_eq!(budget.check_global_growth(1), Err(BudgetRejection::Memory));
    drop(ledger);
    assert_eq!((budget.used(), budget.usage().get("large")), (0, Amount::default()));
}

#[test]
fn peer_memory_limit_and_socket_overhead_reduce_the_memory_budget() {
    let (budget, _) = budget_with_ledger(Quotas::default());
    assert_eq!(budget.state_limit(), 50 * MIB as u64);
    budget.set_peer_limit(Some(25 * MIB as u64));
    assert_eq!(check_growth(&budget, "n", Amount::stored(13 * MIB)), Err(BudgetRejection::Memory));
    assert!(budget.can_buffer(70 * MIB as u64) && !budget.can_apply_command(20 * MIB as u64));
    budget.set_peer_limit(None);
    assert_eq!(check_growth(&budget, "n", Amount::stored(13 * MIB)), Ok(()));
    budget.set_overhead(0, 20_000);
    assert_eq!(check_growth(&budget, "n", Amount::stored(13 * MIB)), Err(BudgetRejection::Memory));
}

#[test]
fn member_with_high_memory_overhead_advertises_a_lower_memory_limit() {
    let (member, (peer, _)) =
        (budget_with_ledger(Quotas::default()).0, budget_with_ledger(Quotas::default()));
    member.set_overhead(10 * MIB as u64, 0);
    assert_eq!(member.advertised_limit(), member.limit());
    member.set_overhead(60 * MIB as u64, 0);
    peer.set_peer_limit(Some(member.advertised_limit()));
    assert!(member.state_limit().abs_diff(peer.state_limit()) < 1_000);
}

#[test]
fn low_memory_rejects_new_watches_only_in_namespaces_with_many_watches() {
    thread_local!(static HEAP: std::cell::Cell<u64> = const { std::cell::Cell::new(0) });
    let budget = Budget::new(100 * MIB as u64, || HEAP.get(), Quotas::default());
    let mut ledger = Ledger::new(budget.usage().clone());
    ledger.add("large", Amount::from_watches(30_000));
    ledger.add("small", Amount::from_watches(10_000));
    assert_eq!(budget.admit_namespace_watches(["large"]), Ok(()));
    HEAP.set(51 * MIB as u64);
    assert_eq!(budget.admit_namespace_watches(["small", "small", "new"]), Ok(()));
    assert_eq!(budget.admit_namespace_watches(["small", "large"]), Err(BudgetRejection::Memory));
}

#[test]
fn instance_quota_sums_all_ledgers_and_pending_growth() {
    let quota = Quota { default: Some(3), by_namespace: [("free".into(), None)].into() };
    let (budget, mut first) = budget_with_ledger(Quotas { instances: quota, ..Quotas::default() });
    let mut second = Ledger::new(budget.usage().clone());
    first.add("n", instance_growth(1));
    second.add("n", instance_growth(1));
    assert_eq!(check_growth(&budget, "n", instance_growth(1)), Ok(()));
    assert_eq!(check_growth(&budget, "n", instance_growth(2)), Err(BudgetRejection::InstanceQuota));
    let pending = (instance_growth(1), 0);
    assert_eq!(
        budget.check_growth("n", instance_growth(1), pending),
        Err(BudgetRejection::InstanceQuota)
    );
    assert_eq!(check_growth(&budget, "other", instance_growth(3)), Ok(()));
    assert_eq!(check_growth(&budget, "free", instance_growth(100)), Ok(()));
    second.add("n", instance_growth(-1));
    second.flush();
    assert_eq!(check_growth(&budget, "n", instance_growth(2)), Ok(()));
}
