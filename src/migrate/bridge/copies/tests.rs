use super::*;
use crate::provenance::Override;

fn instance(port: u64) -> Instance {
    Instance {
        ip: "10.0.0.1".to_owned(),
        port,
        cluster: "DEFAULT".to_owned(),
        weight: 1.0,
        healthy: true,
        enabled: true,
        ephemeral: true,
        metadata: [("a".to_owned(), "b".to_owned())].into(),
        ..Instance::default()
    }
}

fn full_copy(instance: &Instance) -> Instance {
    copy(instance, "new", CopyForm::Full)
}

fn register_step(original: &Instance, with_override: bool) -> [CopyStep; 1] {
    [CopyStep::Register { original: original.clone(), with_override, is_absent: false }]
}

fn create_step(original: &Instance) -> [CopyStep; 1] {
    [CopyStep::Register { original: original.clone(), with_override: false, is_absent: true }]
}

/// Plans a round and records its steps as done.
fn round(
    records: &mut Records,
    originals: &[&Instance],
    listed: &[Instance],
    now_ms: u64,
) -> Vec<CopyStep> {
    prune_records(listed, records, now_ms);
    let planned = plan_steps(originals.iter().copied(), listed, records, "new", now_ms);
    for step in &planned {
        let form = matches!(step, CopyStep::Register { .. }).then_some(CopyForm::Full);
        record_step(records, step.clone(), form, "new", now_ms);
    }
    planned
}

#[test]
fn copy_is_registered_renewed_and_removed() {
    let (one, records) = (instance(1), &mut Records::new());
    assert_eq!(round(records, &[&one], &[], 0), create_step(&one));
    assert_eq!(round(records, &[&one], &[], 0), create_step(&one), "the list lags");
    assert_eq!(round(records, &[&one], &[full_copy(&one)], 1), []);
    assert_eq!(
        round(records, &[&one], &[full_copy(&one)], HEARTBEAT_INTERVAL_MS),
        [CopyStep::Heartbeat(one.clone())]
    );
    assert_eq!(
        round(records, &[], &[full_copy(&one)], HEARTBEAT_INTERVAL_MS),
        [CopyStep::Remove(full_copy(&one))]
    );
    assert_eq!(round(records, &[], &[one], 60_000), [], "what clients register is left alone");
}

#[test]
fn an_unconditional_removal_waits_until_the_copy_has_failed_to_expire() {
    let (one, records) = (instance(1), &mut Records::new());
    round(records, &[&one], &[], 0);
    round(records, &[&one], &[full_copy(&one)], HEARTBEAT_INTERVAL_MS);
    let (record, overdue_ms) = (&records[&one.key()], HEARTBEAT_INTERVAL_MS + EXPIRED_MS);
    assert!(record.may_be_removed(true, HEARTBEAT_INTERVAL_MS));
    assert_eq!(
        [overdue_ms - 1, overdue_ms].map(|ms| record.may_be_removed(false, ms)),
        [false, true]
    );
}

#[test]
fn an_unmarked_copy_is_never_removed_and_is_a_clients_if_it_stays_healthy() {
    let (one, records) = (instance(1), &mut Records::new());
    let [step] = register_step(&one, false);
    record_step(records, step, Some(CopyForm::Unmarked), "new", 0);
    assert!(!records[&one.key()].may_be_removed(true, EXPIRED_MS));
    let mut is_mirror = |healthy, now_ms| {
        let mut listed = [Instance { healthy, ..instance(1) }];
        mark_unmarked(&mut listed, records, "new", now_ms);
        prune_records(&listed, records, now_ms);
        is_copy(&listed[0])
    };
    assert!(is_mirror(true, EXPIRED_MS - 1) && is_mirror(false, EXPIRED_MS));
    assert!(is_mirror(true, 2 * EXPIRED_MS));
    assert!(!is_mirror(true, 2 * EXPIRED_MS + LIST_LAG_MS));
}

#[test]
fn a_client_on_both_sides_has_no_copy() {
    let (one, records) = (instance(1), &mut Records::new());
    round(records, &[&one], &[], 0);
    let listed = [one.clone(), full_copy(&one)];
    assert_eq!(round(records, &[&one], &listed, 1), [CopyStep::Remove(full_copy(&one))]);
    assert_eq!(round(records, &[&one], &listed[..1], 2), []);
}

#[test]
fn a_copy_mirrors_health() {
    let (one, records) = (instance(1), &mut Records::new());
    let unhealthy = Instance { healthy: false, ..instance(1) };
    round(records, &[&one], &[], 0);
    assert_eq!(
        round(records, &[&unhealthy], &[full_copy(&one)], 1),
        register_step(&unhealthy, false)
    );
    assert_eq!(
        round(records, &[&unhealthy], &[full_copy(&unhealthy)], 2 * HEARTBEAT_INTERVAL_MS),
        []
    );
    assert_eq!(
        round(records, &[&one], &[full_copy(&unhealthy)], 2 * HEARTBEAT_INTERVAL_MS),
        [CopyStep::Heartbeat(one.clone())]
    );
}

#[test]
fn only_an_operators_values_are_copied_as_an_override() {
    let (one, records) = (instance(1), &mut Records::new());
    let drained = Instance { enabled: false, weight: 5.0, ..instance(1) };
    assert_eq!(round(records, &[&drained], &[], 0), create_step(&drained));
    assert_eq!(round(records, &[&one], &[full_copy(&drained)], 1), register_step(&one, false));
    assert_eq!(
        round(records, &[&one], &[full_copy(&drained)], 1 + LIST_LAG_MS),
        [],
        "the list lags"
    );

    let edited = |it: &Instance| Instance { overridden: Override::from_instance(it), ..it.clone() };
    let (offline, online, now_ms) = (edited(&drained), edited(&one), 2 * LIST_LAG_MS);
    assert_eq!(
        round(records, &[&offline], &[full_copy(&one)], now_ms),
        register_step(&offline, true)
    );
    assert_eq!(
        round(records, &[&online], &[full_copy(&offline)], now_ms),
        register_step(&online, true)
    );
}

#[test]
fn leftover_override_is_inherited_by_the_original() {
    let (one, records) = (instance(1), &mut Records::new());
    let offline = [Instance { enabled: false, ..full_copy(&one) }];
    round(records, &[&one], &[], 0);
    assert_eq!(
        round(records, &[&one], &offline, LIST_LAG_MS),
        [CopyStep::Inherit(offline[0].clone())]
    );
}

#[test]
fn edited_copy_is_kept_reported_and_unmarked() {
    let (one, records) = (instance(1), &mut Records::new());
    let listed = [Instance { weight: 5.0, ..full_copy(&one) }];
    round(records, &[&one], &[], 0);
    round(records, &[&one], &[full_copy(&one)], 1);
    assert_eq!(
        round(records, &[&one], &listed, LIST_LAG_MS),
        [CopyStep::Unmark(listed[0].clone())]
    );
    assert_eq!(round(records, &[&one], &listed, 2 * LIST_LAG_MS), []);
    assert_eq!(edited_copies(&listed, records, 2 * LIST_LAG_MS), [&listed[0]]);
}

#[test]
fn unknown_marked_instance_is_removed_only_if_unmarking_has_no_effect() {
    let (marked, records) = ([full_copy(&instance(1))], &mut Records::new());
    assert_eq!(round(records, &[], &marked, 0), [CopyStep::Unmark(marked[0].clone())]);
    assert_eq!(round(records, &[], &marked, 1), []);
    assert_eq!(round(records, &[], &marked, LIST_LAG_MS), [CopyStep::Remove(marked[0].clone())]);
}

#[test]
fn the_heartbeat_settings_of_a_client_do_not_apply_to_its_copy() {
    let mut quick = instance(1);
    quick.metadata.insert("preserved.heart.beat.interval".to_owned(), "100".to_owned());
    quick.metadata.insert("preserved.heart.beat.timeout".to_owned(), "300".to_owned());
    let copy = full_copy(&quick);
    assert_eq!(copy.metadata["preserved.heart.beat.timeout"], "24000");
    assert!(!copy.metadata.contains_key("preserved.heart.beat.interval"));
    assert_eq!(original(&copy).metadata, instance(1).metadata);
}
