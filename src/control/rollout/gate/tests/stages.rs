//! The decisions of the gate for whole fleets.

use super::fleet::{FOREVER, Fleet, Reaction};
use nacre_shards::config::change::limits::SELECTED_MAX;
use nacre_shards::config::change::metrics::Reading;
use nacre_shards::config::change::observation::DrainKind;
use nacre_shards::config::change::plan::{AddressBaseline, Plan, ServiceName};
use nacre_shards::config::change::selection::ALL_CLIENTS;
use nacre_shards::config::change::step::Step;
use nacre_shards::config::change::{ChangeAction, ChangeState, Reason};
use nacre_shards::sim::changes::plan;

const STAGES: [(u32, u32); 3] = [(1, 0), (0, 50), (0, 100)];

const COMPLETED: (ChangeState, Reason) = (ChangeState::Completed, Reason::GatesPassed);
const ROLLED_BACK: (ChangeState, Reason) = (ChangeState::RolledBack, Reason::InstancesLost);

fn paused(reason: Reason) -> (ChangeState, Reason) {
    (ChangeState::Paused, reason)
}

fn orders(count: usize, reaction: Reaction) -> Fleet {
    let mut fleet = Fleet::new(plan(&STAGES, 30));
    fleet.start(count, "orders", reaction);
    fleet
}

fn watching(service: &str) -> Plan {
    Plan { services: vec![ServiceName::new("", service)], ..plan(&STAGES, 30) }
}

#[test]
fn good_change_completes_after_the_bake_times() {
    let mut fleet = orders(10, Reaction::Works);
    fleet.run(11);
    assert_eq!(fleet.gate.status().remaining_ms, 21_000);

    assert_eq!(fleet.finish(), COMPLETED);
    assert!((90..100).contains(&fleet.second), "{}", fleet.second);
    assert!(fleet.peak_reach.values().eq(&[0, 1, 5, 10]));
}

#[test]
fn failing_canary_is_rolled_back_in_the_first_stage() {
    for reaction in [
        Reaction::Exits,
        Reaction::Sickens,
        Reaction::Loops { up: 4, down: 4 },
        Reaction::Loops { up: 15, down: 12 },
    ] {
        for (count, service) in [(1, "orders"), (10, "orders"), (10, "")] {
            if reaction == Reaction::Sickens && service.is_empty() {
                continue;
            }
            let mut fleet = Fleet::new(plan(&STAGES, 30));
            fleet.start(count, service, reaction);

            assert_eq!(fleet.finish(), ROLLED_BACK, "{count} {reaction:?}");
            assert!(fleet.second < 30 && fleet.reached() == 1, "{count} {reaction:?}");
        }
    }
}

#[test]
fn crash_loop_is_rolled_back_however_fast_it_restarts() {
    for (up, down) in [(8, 0), (8, 2), (25, 6)] {
        for uses_http in [false, true] {
            let mut fleet = orders(2, Reaction::Loops { up, down });
            fleet.style.uses_http = uses_http;

            assert_eq!((fleet.finish(), fleet.reached()), (ROLLED_BACK, 1), "{up} {down}");
            assert_eq!(fleet.failed_applications(), 1);
        }
    }
}

#[test]
fn loss_of_a_fifth_of_a_service_pauses() {
    let mut fleet = Fleet::new(plan(&[(0, 100)], 30));
    fleet.start(8, "orders", Reaction::Works);
    fleet.start(2, "orders", Reaction::Exits);
    assert_eq!(fleet.finish(), paused(Reason::InstancesLost));
}

/// A fleet 10 s into its only stage, which selects all applications for 30 s.
fn baking(count: usize) -> Fleet {
    let mut fleet = Fleet::new(plan(&[(0, 100)], 30));
    fleet.start(count, "orders", Reaction::Works);
    fleet.run(10);
    fleet
}

#[test]
fn single_crash_restarts_the_bake_time_and_is_reported() {
    let mut fleet = baking(4);
    fleet.restart(0, 5, false);
    assert_eq!((fleet.finish(), fleet.second, fleet.failed_applications()), (COMPLETED, 46, 1));
}

#[test]
fn moving_to_another_node_is_no_restart() {
    let mut fleet = baking(4);
    let unix_ms = fleet.unix_ms();
    for app in &mut fleet.apps {
        app.connected_ms = unix_ms;
        app.has_moved = true;
    }
    assert_eq!((fleet.finish(), fleet.second, fleet.failed_applications()), (COMPLETED, 32, 0));
}

#[test]
fn vanished_application_blocks_until_its_number_is_made_up() {
    let mut fleet = baking(20);
    fleet.stop(1, false);
    fleet.run(200);
    assert_eq!(fleet.state(), paused(Reason::InstancesLost));

    fleet.start(1, "orders", Reaction::Works);
    assert_eq!(fleet.finish(), COMPLETED);
}

#[test]
fn crashes_during_a_scale_up_pause_unless_the_plan_expects_replacements() {
    for (replace_seconds, outcome) in
        [(0, (paused(Reason::InstancesLost), 3)), (60, (COMPLETED, 0))]
    {
        let mut fleet = Fleet::new(Plan { replace_seconds, ..plan(&[(0, 100)], 30) });
        fleet.start(6, "orders", Reaction::Works);
        fleet.run(5);
        fleet.start(3, "orders", Reaction::Works);
        fleet.run(5);

        fleet.stop(3, false);
        assert_eq!((fleet.finish(), fleet.failed_applications()), outcome);
    }
}

#[test]
fn repeated_autoscaling_pauses_until_it_ends() {
    let mut fleet = baking(6);
    for _ in 0..3 {
        fleet.apps.reverse();
        fleet.stop(3, true);
        fleet.run(10);
        fleet.start(3, "orders", Reaction::Works);
        fleet.run(10);
    }

    assert_eq!(fleet.state().0, ChangeState::Paused);
    assert_eq!((fleet.finish(), fleet.failed_applications()), (COMPLETED, 0));
}

#[test]
fn exceptions_of_a_large_service_do_not_cover_workers() {
    for (service, outcome) in [("orders", COMPLETED), ("", paused(Reason::InstancesLost))] {
        let mut fleet = Fleet::new(plan(&[(0, 100)], 10));
        fleet.start(60, "orders", Reaction::Works);
        fleet.start(1, service, Reaction::Exits);
        fleet.run(80);
        assert_eq!(fleet.state(), outcome);
    }
}

#[test]
fn failures_outlast_an_election() {
    let mut fleet = baking(4);
    fleet.restart(0, 1, false);
    fleet.run(10);
    fleet.elect_leader();
    fleet.run(20);

    fleet.restart(1, 1, false);
    assert_eq!((fleet.finish(), fleet.failed_applications()), (ROLLED_BACK, 2));
}

#[test]
fn failures_of_the_whole_fleet_are_not_blamed_on_the_change() {
    let mut fleet = orders(12, Reaction::Works);
    fleet.run(40);
    (0..12).for_each(|index| fleet.restart(index, 5, false));
    assert_eq!((fleet.finish(), fleet.failed_applications()), (COMPLETED, 6));
}

#[test]
fn content_that_stops_applications_does_not_work_through_the_service() {
    let mut fleet = orders(10, Reaction::Stops);
    assert_eq!((fleet.finish(), fleet.reached()), (ROLLED_BACK, 2));
}

#[test]
fn job_and_starting_application_only_delay_the_stage() {
    let mut fleet = baking(4);
    fleet.start(2, "", Reaction::Works);
    fleet.run(8);
    fleet.apps[4].service = "orders";
    fleet.restart(5, FOREVER, false);
    assert_eq!((fleet.finish(), fleet.failed_applications()), (COMPLETED, 0));
}

#[test]
fn small_service_is_judged_by_itself() {
    for plan in [plan(&STAGES, 30), plan(&[(0, 100)], 30), watching("mailer")] {
        let mut fleet = Fleet::new(plan);
        fleet.start(40, "orders", Reaction::Works);
        fleet.start(2, "mailer", Reaction::Exits);
        assert_eq!(fleet.finish(), ROLLED_BACK);
    }
}

#[test]
fn watched_service_without_instances_pauses() {
    let mut fleet = Fleet::new(watching("order"));
    fleet.start(4, "orders", Reaction::Sickens);

    assert_eq!(fleet.finish(), paused(Reason::NoEvidence));
    assert_eq!(fleet.reached(), 0);
    assert!(fleet.blocker().ends_with("DEFAULT_GROUP@@order"), "{}", fleet.blocker());
}

#[test]
fn containers_with_one_reported_address_are_told_apart_by_their_hosts() {
    let mut fleet = orders(4, Reaction::Exits);
    for app in &mut fleet.apps {
        app.id.source = app.id.address.parse().ok();
        app.id.address = "172.17.0.2".into();
    }
    assert_eq!((fleet.finish(), fleet.reached()), (ROLLED_BACK, 1));
}

#[test]
fn clients_that_cannot_be_told_apart_pause() {
    let mut fleet = orders(4, Reaction::Exits);
    fleet.apps.iter_mut().for_each(|app| app.id.address = "172.17.0.2".into());

    assert_eq!((fleet.finish(), fleet.reached()), (paused(Reason::SharedAddress), 0));
    assert!(fleet.blocker().starts_with("4 clients cannot be told apart"));
}

#[test]
fn stage_keeps_its_size_while_the_application_scales() {
    let mut fleet = orders(2, Reaction::Works);
    fleet.run(3);
    fleet.start(38, "orders", Reaction::Works);

    assert_eq!(fleet.finish(), COMPLETED);
    assert!(fleet.peak_reach.values().eq(&[0, 1, 20, 40]));
}

#[test]
fn stage_beyond_the_list_of_clients_has_its_size() {
    let mut fleet = Fleet::new(plan(&[(SELECTED_MAX as u32 + 20, 0)], 1));
    fleet.start(SELECTED_MAX + 50, "orders", Reaction::Works);

    assert_eq!(fleet.finish(), COMPLETED);
    assert_eq!(fleet.peak_reach[&1], SELECTED_MAX + 20);
}

#[test]
fn missing_data_pauses_until_it_is_complete() {
    let mut fleet = orders(4, Reaction::Works);
    fleet.run(5);
    fleet.is_node_down = true;
    assert_eq!(fleet.finish(), paused(Reason::NodeUnreachable));

    fleet.is_node_down = false;
    assert_eq!(fleet.finish(), COMPLETED);

    assert_eq!(orders(4, Reaction::Hangs).finish(), paused(Reason::NotDelivered));
    assert_eq!(orders(0, Reaction::Works).finish(), paused(Reason::NoListeners));
}

#[test]
fn loss_is_detected_during_a_node_failure_and_after_an_election() {
    let mut fleet = orders(10, Reaction::Exits);
    fleet.run(1);
    fleet.is_node_down = true;
    assert_eq!(fleet.finish(), ROLLED_BACK);

    let mut fleet = orders(10, Reaction::Exits);
    fleet.run(2);
    fleet.elect_leader();
    assert_eq!((fleet.finish(), fleet.reached()), (ROLLED_BACK, 1));
}

#[test]
fn slow_replacement_needs_a_longer_replace_time() {
    for (replace_seconds, outcome) in [(0, ROLLED_BACK), (180, COMPLETED)] {
        let mut fleet = Fleet::new(Plan { replace_seconds, ..plan(&STAGES, 60) });
        fleet.start(4, "orders", Reaction::Works);
        fleet.run(3);
        fleet.deploy(1, 90, false, false);
        assert_eq!(fleet.finish(), outcome);
    }
}

#[test]
fn conditions_are_judged_for_each_service() {
    use Reading::{Empty, Holds, Violated};
    type Source = fn(&str, u64) -> Reading;
    let violated = (ROLLED_BACK.0, Reason::ConditionViolated);
    let no_metrics = paused(Reason::NoMetrics);

    let cases: [(&str, Source, _); 10] = [
        ("healthy", |_, _| Holds, COMPLETED),
        ("errors", |it, at| if it == "pay" && at > 5 { Violated(2.0) } else { Holds }, violated),
        ("hangs", |it, at| if it == "pay" && at > 0 { Empty } else { Holds }, no_metrics),
        ("never scraped", |it, _| if it == "pay" { Empty } else { Holds }, COMPLETED),
        ("matches nothing", |_, _| Empty, no_metrics),
        ("unavailable", |_, _| Reading::Unknown("down".into()), no_metrics),
        ("failed scrape", |_, at| if at / 15 == 1 { Violated(0.0) } else { Holds }, COMPLETED),
        ("fix", |_, at| if at < 45 { Violated(2.0) } else { Holds }, COMPLETED),
        ("no fix", |_, _| Violated(2.0), violated),
        (
            "flaps",
            |_, at| if at % 20 == 9 { Violated(2.0) } else { Holds },
            paused(Reason::NoEvidence),
        ),
    ];
    for (name, source, outcome) in cases {
        let conditions = vec!["errors < 1".into()];
        let mut fleet = Fleet::new(Plan { conditions, ..plan(&[(0, 100)], 30) });
        fleet.start(2, "orders", Reaction::Works);
        fleet.start(2, "pay", Reaction::Works);
        fleet.metrics = Some(source);

        fleet.run(3);
        fleet.elect_leader();
        assert_eq!(fleet.finish(), outcome, "{name}");
    }
}

#[test]
fn restored_rollout_waits_for_a_person() {
    let mut fleet = orders(4, Reaction::Works);
    fleet.run(5);
    fleet.apps.clear();
    fleet.replicas.cluster = 2;
    fleet.elect_leader();
    fleet.start(4, "orders", Reaction::Works);
    assert_eq!((fleet.finish(), fleet.reached()), (paused(Reason::Restored), 0));

    fleet.act(ChangeAction::Resume);
    assert_eq!(fleet.finish(), COMPLETED);
}

#[test]
fn rollout_of_version_5_keeps_its_clients_and_its_gate() {
    for (reaction, outcome) in [(Reaction::Works, COMPLETED), (Reaction::Sickens, ROLLED_BACK)] {
        let mut fleet = Fleet::in_cluster(0, plan(&STAGES, 30));
        let baseline = AddressBaseline::default();
        let step = Step::StartStage { threshold: ALL_CLIENTS / 4, baseline };
        fleet.replicas.apply_step(&fleet.change(), step).unwrap();
        fleet.start(20, "orders", Reaction::Works);
        let selected = |fleet: &Fleet| -> Vec<_> {
            fleet.apps.iter().map(|app| fleet.replicas.content_for("a", &app.id)).collect()
        };
        let before = selected(&fleet);

        fleet.replicas.cluster = 1;
        fleet.elect_leader();
        fleet.run(3);
        assert!(fleet.change().progress.selection.is_some() && selected(&fleet) == before);

        fleet.apps.iter_mut().for_each(|app| app.reaction = reaction);
        assert_eq!(fleet.finish(), outcome);
    }
}

#[test]
fn drained_canary_is_no_failure_if_it_is_killed_and_replaced() {
    for killed_after in [2, 20, 200] {
        let mut fleet = orders(10, Reaction::Works);
        fleet.run(20);
        let canary = fleet.apps.iter().position(|app| app.reached_at.is_some()).unwrap();

        fleet.drain(canary, DrainKind::Stop);
        fleet.run(killed_after);
        fleet.restart(canary, 3, false);

        assert_eq!(fleet.finish(), COMPLETED, "{killed_after}");
        assert_eq!(fleet.failed_applications(), 0, "{killed_after}");
    }
}

#[test]
fn drained_applications_that_are_not_replaced_have_failed() {
    for hung_seconds in [0, 2, 80] {
        let mut fleet = baking(6);
        (0..4).for_each(|index| fleet.drain(index, DrainKind::Stop));
        fleet.run(hung_seconds);
        fleet.stop(4, false);

        assert_eq!((fleet.finish(), fleet.failed_applications()), (ROLLED_BACK, 4));
    }
}

#[test]
fn stage_waits_while_most_applications_have_stopped() {
    for (count, stops) in [(3, 2), (6, 4), (8, 7), (200, 101)] {
        let mut fleet = baking(count);
        fleet.style.has_hook = true;
        fleet.stop(stops, true);
        fleet.run(100);
        assert_eq!(fleet.state(), paused(Reason::InstancesLost));
        assert!(fleet.blocker().starts_with(&format!("{stops} of {count} applications")));

        fleet.elect_leader();
        fleet.run(60);
        assert_eq!(fleet.state(), paused(Reason::InstancesLost));

        fleet.start(stops, "orders", Reaction::Works);
        assert_eq!((fleet.finish(), fleet.failed_applications()), (COMPLETED, 0));
    }
}

#[test]
fn early_stage_waits_while_most_of_its_applications_have_stopped() {
    let mut fleet = Fleet::new(plan(&[(4, 0), (0, 100)], 30));
    fleet.style.has_hook = true;
    fleet.start(16, "orders", Reaction::Works);
    fleet.run(10);
    fleet.apps.sort_by_key(|app| app.reached_at.is_none());
    fleet.stop(3, true);
    assert_eq!((fleet.finish(), fleet.reached()), (paused(Reason::InstancesLost), 1));

    fleet.act(ChangeAction::Advance);
    assert_eq!(fleet.finish(), COMPLETED);
}

#[test]
fn stops_add_up_across_stages_and_elections() {
    let mut fleet = Fleet::new(plan(&[(0, 50), (0, 100)], 30));
    fleet.style.has_hook = true;
    fleet.start(8, "orders", Reaction::Works);
    fleet.run(5);
    fleet.stop(2, true);
    fleet.run(40);
    fleet.elect_leader();
    fleet.run(20);

    fleet.stop(3, true);
    assert_eq!(fleet.finish(), paused(Reason::InstancesLost));
}

#[test]
fn scale_down_without_drains_may_take_most_applications() {
    let mut fleet = baking(4);
    fleet.stop(3, true);
    assert_eq!(fleet.finish(), COMPLETED);
}

#[test]
fn scale_down_by_half_only_delays_the_stage() {
    for count in [2, 12] {
        let mut fleet = baking(count);
        fleet.style.has_hook = true;
        fleet.stop(count / 2, true);
        assert_eq!(fleet.finish(), COMPLETED);
    }
}

#[test]
fn modest_scale_down_may_take_most_of_a_small_stage() {
    let mut fleet = Fleet::new(plan(&[(0, 25), (0, 100)], 30));
    fleet.style.has_hook = true;
    fleet.start(12, "orders", Reaction::Works);
    fleet.run(10);
    fleet.apps.sort_by_key(|app| app.reached_at.is_none());
    fleet.apps.rotate_left(1);

    fleet.stop(4, true);
    assert_eq!((fleet.reached(), fleet.finish()), (1, COMPLETED));
}

#[test]
fn advance_accepts_a_scale_down_of_most_applications() {
    let mut fleet = Fleet::new(plan(&[(8, 0), (0, 100)], 30));
    fleet.style.has_hook = true;
    fleet.start(9, "orders", Reaction::Works);
    fleet.run(10);
    fleet.apps.sort_by_key(|app| app.reached_at.is_none());
    fleet.stop(7, true);
    assert_eq!((fleet.finish(), fleet.reached()), (paused(Reason::InstancesLost), 1));

    fleet.act(ChangeAction::Advance);
    assert_eq!(fleet.finish(), COMPLETED);
}

#[test]
fn graceful_crash_loop_with_a_slow_start_is_rolled_back() {
    let mut fleet = Fleet::new(plan(&[(0, 100)], 20));
    fleet.style.has_hook = true;
    fleet.style.loops_gracefully = true;
    fleet.start(2, "orders", Reaction::Works);
    fleet.start(4, "orders", Reaction::Loops { up: 8, down: 40 });
    assert_eq!(fleet.finish(), ROLLED_BACK);
}

#[test]
fn hook_does_not_let_a_deadly_change_reach_another_application() {
    let mut fleet = orders(10, Reaction::Exits);
    fleet.style.has_hook = true;
    assert_eq!((fleet.finish(), fleet.reached()), (ROLLED_BACK, 1));
}

#[test]
fn deployment_may_kill_drained_applications() {
    for (delay, surge) in [(5, false), (5, true), (40, false), (40, true), (70, false), (70, true)]
    {
        let mut fleet = orders(8, Reaction::Works);
        fleet.style.has_hook = true;
        fleet.run(delay);
        fleet.deploy(2, 25, surge, false);

        let outcome = (fleet.finish(), fleet.failed_applications());
        assert_eq!(outcome, (COMPLETED, 0), "{delay} {surge}");
    }
}

#[test]
fn others_replace_the_selected_applications_in_maintenance() {
    for shuts_down in [false, true] {
        let mut fleet = Fleet::new(plan(&[(2, 0)], 30));
        fleet.start(8, "orders", Reaction::Works);
        for _ in 0..3 {
            fleet.run(20);
            for index in 0..8 {
                if fleet.apps[index].reached_at.is_some() {
                    fleet.drain(index, DrainKind::Maintenance);
                    fleet.apps[index].starts_at = if shuts_down { FOREVER } else { 0 };
                }
            }
        }

        assert_eq!((fleet.finish(), fleet.failed_applications()), (COMPLETED, 0));
        assert!(fleet.reached() == 8 && fleet.second > 90, "{}", fleet.second);
    }
}

#[test]
fn drained_application_is_not_selected() {
    for kind in [DrainKind::Stop, DrainKind::Maintenance] {
        let mut fleet = Fleet::new(plan(&[(1, 0), (4, 0)], 10));
        fleet.start(8, "orders", Reaction::Works);
        fleet.second = 1;
        (0..6).for_each(|index| fleet.drain(index, kind));

        assert_eq!((fleet.finish(), fleet.reached()), (COMPLETED, 2));
        assert!(fleet.apps[..6].iter().all(|app| app.reached_at.is_none()));
    }
}

#[test]
fn maintenance_of_all_hosts_pauses_until_it_ends() {
    let mut fleet = baking(2);
    (0..2).for_each(|index| fleet.drain(index, DrainKind::Maintenance));
    assert_eq!(fleet.finish(), paused(Reason::NoListeners));

    fleet.drains.clear();
    assert_eq!(fleet.finish(), COMPLETED);
}

#[test]
fn maintenance_does_not_excuse_an_earlier_failure() {
    let mut fleet = baking(6);
    fleet.apps[..4].iter_mut().for_each(|app| app.reaction = Reaction::Sickens);
    fleet.run(5);

    (0..4).for_each(|index| fleet.drain(index, DrainKind::Maintenance));
    assert_eq!(fleet.finish(), ROLLED_BACK);
}

#[test]
fn retained_instance_delays_the_start_only_if_its_client_listens() {
    for (starts_at, outcome) in [(0, paused(Reason::NodeUnreachable)), (FOREVER, COMPLETED)] {
        let mut fleet = orders(1, Reaction::Works);
        fleet.start(2, "", Reaction::Works);
        fleet.apps[0].is_retained = true;
        fleet.apps[0].starts_at = starts_at;
        assert_eq!(fleet.finish(), outcome);
    }
}

#[test]
fn retained_instance_does_not_hide_the_failures_of_another_service() {
    let mut fleet = baking(2);
    fleet.start(1, "pay", Reaction::Works);
    fleet.run(10);
    fleet.apps[2].is_retained = true;
    assert_eq!(fleet.finish(), paused(Reason::NodeUnreachable));
    assert!(fleet.blocker().ends_with("an instance of pay is only retained"));

    fleet.stop(2, false);
    assert_eq!(fleet.finish(), ROLLED_BACK);
}

#[test]
fn verdict_on_clients_without_instances_says_how_to_leave_them_out() {
    for reaction in [Reaction::Exits, Reaction::Loops { up: 4, down: 1 }] {
        for service in ["", "orders"] {
            let mut fleet = Fleet::new(plan(&STAGES, 30));
            fleet.start(1, service, reaction);

            assert_eq!(fleet.finish(), ROLLED_BACK);
            assert_eq!(fleet.verdict.contains("without listening"), service.is_empty());
        }
    }
}
