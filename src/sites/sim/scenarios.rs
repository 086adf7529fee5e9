//! Single situations in the simulated world. Site 0 mirrors site 1.

use super::node::{MIRROR, PROD};
use super::{World, grant};
use crate::error::MirrorError;
use crate::follower::WriteOutcome;
use crate::limits::{CONFIGS_MAX, DELETIONS_MAX, STALE_MS, WIPED_CONFIGS_MIN};
use nacre_proto::typed::site::{Checkpoint, WatchExportsResponse};
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::durable::batch::BatchBuilder;
use nacre_shards::durable::command::{Command, Publish};
use nacre_shards::key::ConfigName;

fn world_with_configs(count: usize, delay_seconds: u32) -> World {
    let mut world = World::new(delay_seconds);
    for kind in Kind::ALL {
        world.sites[1].set_export(*kind, Some("*"), world.now);
    }
    (0..count).for_each(|at| world.sites[1].set_config(&format!("c{at}"), Some("1"), world.now));

    world.advance(u64::from(delay_seconds) * 1_000);
    world.settle(2);
    assert_eq!(config_count(&world), count);
    world
}

fn config_count(world: &World) -> usize {
    world.sites[0].nodes[0].tables.config_names().namespace_range(MIRROR).len()
}

fn content(world: &World, data_id: &str) -> Option<String> {
    world.sites[0].nodes[0].content(MIRROR, data_id)
}

fn ports(world: &mut World, namespace: &str, service: &str) -> Vec<u16> {
    world.sites[0].nodes[0].ports(namespace, service, world.now).into_iter().collect()
}

#[test]
fn content_that_is_replaced_during_its_delay_is_never_applied() {
    let mut world = world_with_configs(1, 10);
    world.sites[1].set_config("c0", Some("bad"), world.now);
    world.settle(8);
    world.sites[1].set_config("c0", Some("good"), world.now);

    world.settle(8);
    assert_eq!(content(&world, "c0").unwrap(), "1");
    assert_eq!(world.status(0, 1).pending[0].waits_for, "delay");

    // A restart of the leader does not restart the delay.
    world.restart(0, 0);
    world.settle(4);
    assert_eq!(content(&world, "c0").unwrap(), "good");
}

#[test]
fn a_release_ends_the_delay_only_of_what_is_pending() {
    let mut world = world_with_configs(2, 600);
    world.sites[1].set_config("c0", None, world.now);
    world.settle(2);
    assert_eq!(config_count(&world), 2);

    world.sites[0].edit_mirror(world.now, |mirror| mirror.releases += 1);
    world.sites[1].set_config("c1", Some("2"), world.now);
    world.settle(2);
    assert_eq!((content(&world, "c0"), content(&world, "c1").unwrap()), (None, "1".to_owned()));
}

#[test]
fn a_mass_deletion_waits_for_a_confirmation() {
    for (count, deleted) in
        [(DELETIONS_MAX + 5, DELETIONS_MAX + 1), (WIPED_CONFIGS_MIN, WIPED_CONFIGS_MIN)]
    {
        let mut world = world_with_configs(count, 0);
        (0..deleted).for_each(|at| world.sites[1].set_config(&format!("c{at}"), None, world.now));
        world.settle(70);
        assert_eq!((config_count(&world), &*world.status(0, 1).state), (count, "paused"));

        world.sites[1].set_config("new", Some("1"), world.now);
        world.settle(2);
        assert_eq!(config_count(&world), count + 1, "other changes continue");

        world.confirm(0);
        world.settle(2);
        assert_eq!(config_count(&world), count + 1 - deleted);
        assert_eq!(world.status(0, 1).state, "current");
    }
}

#[test]
fn held_deletions_outlast_restarts_until_the_origin_is_repaired() {
    let mut world = world_with_configs(DELETIONS_MAX + 3, 0);
    let names: Vec<_> = (0..DELETIONS_MAX + 2).map(|at| format!("c{at}")).collect();
    for name in &names {
        world.sites[1].set_config(name, None, world.now);
        world.settle(1);
    }

    (0..2).for_each(|node| world.restart(0, node));
    world.settle(3);
    assert_eq!((config_count(&world), &*world.status(0, 1).state), (3, "paused"));

    names.iter().for_each(|name| world.sites[1].set_config(name, Some("1"), world.now));
    world.settle(3);
    assert_eq!(world.status(0, 1).state, "current");
    assert!(!world.follower(0, 1).mirror().holds_deletions);
}

#[test]
fn a_restarted_node_takes_the_copies_of_its_peer() {
    let mut world = world_with_configs(2, 0);
    ["s", "t"].into_iter().for_each(|name| world.sites[1].set_instance(name, 1, true, world.now));
    world.settle(1);

    world.restart(0, 0);
    world.advance(STALE_MS);
    assert_eq!(ports(&mut world, PROD, "s"), [1]);
    assert_eq!(world.status(0, 0).config_count, 2);

    world.sites[1].set_instance("s", 1, false, world.now);
    world.settle(1);
    assert_eq!([ports(&mut world, PROD, "s"), ports(&mut world, PROD, "t")], [vec![], vec![1]]);
}

#[test]
fn removing_the_exports_empties_the_mirror_at_once() {
    let mut world = world_with_configs(DELETIONS_MAX + 1, 600);
    world.sites[1].set_instance("s", 1, true, world.now);
    world.settle(1);
    assert_eq!(ports(&mut world, MIRROR, "s"), [1]);

    Kind::ALL.iter().for_each(|kind| world.sites[1].set_export(*kind, None, world.now));
    world.settle(2);
    assert_eq!((config_count(&world), ports(&mut world, MIRROR, "s")), (0, vec![]));
    assert!(world.status(0, 0).reason.contains("exports nothing"));
}

#[test]
fn a_restored_origin_pauses_configs_and_keeps_services_while_it_settles() {
    let mut world = world_with_configs(1, 0);
    let backup = (world.sites[1].log.len(), world.sites[1].model.clone());
    world.sites[1].set_config("c0", Some("2"), world.now);
    world.sites[1].set_instance("s", 1, true, world.now);
    world.settle(2);

    world.restore(1, backup);
    world.is_settling[1] = true;
    world.settle(3);
    assert_eq!(ports(&mut world, MIRROR, "s"), [1]);

    world.is_settling[1] = false;
    world.settle(3);
    assert_eq!(ports(&mut world, MIRROR, "s"), [0_u16; 0]);
    assert_eq!((&*content(&world, "c0").unwrap(), &*world.status(0, 0).state), ("2", "paused"));

    world.confirm(0);
    world.settle(2);
    assert_eq!(content(&world, "c0").unwrap(), "1");
}

#[test]
fn a_stale_mirror_is_used_only_without_other_instances() {
    let mut world = world_with_configs(0, 0);
    world.sites[1].set_instance("s", 2, true, world.now);
    world.sites[0].set_instance("s", 1, true, world.now);
    world.settle(1);
    assert_eq!(ports(&mut world, PROD, "s"), [1, 2]);

    world.advance(STALE_MS);
    assert_eq!(ports(&mut world, PROD, "s"), [1]);
    world.sites[0].set_instance("s", 1, false, world.now);
    assert_eq!(ports(&mut world, PROD, "s"), [2]);

    world.sites[0].set_instance("s", 1, true, world.now);
    world.settle(1);
    assert_eq!(ports(&mut world, PROD, "s"), [1, 2]);
}

#[test]
fn a_mirror_at_its_quota_can_replace_its_services() {
    let mut world = world_with_configs(0, 0);
    world.sites[1].set_instance("z", 1, true, world.now);
    world.settle(1);
    let bytes = world.status(0, 0).instance_bytes;
    world.sites[0].edit_mirror(world.now, |mirror| mirror.quota_bytes = bytes);

    world.sites[1].set_instance("a", 1, true, world.now);
    world.settle(20);
    let status = world.status(0, 0);
    assert!(status.state == "stale" && status.reason.contains("quota"), "{status:?}");

    world.sites[1].set_instance("z", 1, false, world.now);
    world.settle(2);
    assert_eq!((ports(&mut world, MIRROR, "a"), &*world.status(0, 0).state), (vec![1], "current"));
}

#[test]
fn a_rejected_config_does_not_block_the_others() {
    let mut world = world_with_configs(0, 0);
    ["a", "b"].into_iter().for_each(|name| world.sites[1].set_config(name, Some("1"), world.now));
    world.send(0, 0, true);
    world.deliver(0, 0);

    let now = world.now;
    for expected in [2, 1] {
        let writes = world.follower(0, 0).due_writes(now);
        assert_eq!(writes.len(), expected);
        world.follower(0, 0).finish_batch(&writes, &WriteOutcome::Rejected("no".to_owned()), now);
    }

    world.settle(2);
    assert_eq!((content(&world, "a"), config_count(&world)), (None, 1));
    assert_eq!(world.status(0, 0).reason, "cannot store g/a: no");
    world.settle(30);
    assert_eq!((config_count(&world), &*world.status(0, 0).state), (2, "current"));
}

#[test]
fn a_listing_with_a_wrong_digest_removes_nothing() {
    let mut world = world_with_configs(1, 0);
    world.sites[1].set_instance("s", 1, true, world.now);
    world.settle(1);

    let (now, checkpoint) = (world.now, Checkpoint { services_digest: 1, ..Checkpoint::default() });
    let message = WatchExportsResponse { checkpoint: Some(checkpoint), ..Default::default() };
    world.follower(0, 0).begin_stream("origin");
    assert!(matches!(world.follower(0, 0).receive(message, now), Err(MirrorError::Protocol(_))));

    world.write_configs(0);
    world.advance(1);
    assert_eq!((ports(&mut world, MIRROR, "s"), config_count(&world)), (vec![1], 1));
}

#[test]
fn too_many_exported_configs_fail_the_listing() {
    let mut world = world_with_configs(0, 0);
    let (mut batch, limits) = (BatchBuilder::default(), ConfigSettings::default().limits());
    for data_id in (0..=CONFIGS_MAX).map(|at| at.to_string()) {
        let name = ConfigName { data_id: &data_id, group: "g", namespace: PROD };
        batch.add_write(None, &Command::Publish(Publish::new(1, limits, name, "1")).encode());
    }
    world.sites[1].commit(batch.finish(PROD, "", None), world.now);

    let error = grant().list_configs(&world.sites[1].nodes[0].tables).unwrap_err();
    assert!(error.contains("more than 10000 configs"), "{error}");
}

/// Replaces one of 50 instances, and leaves the message about it in flight to both nodes.
fn world_with_a_replaced_instance() -> World {
    let mut world = world_with_configs(0, 0);
    (1..=50).for_each(|port| world.sites[1].set_instance("shop-b", port, true, world.now));
    world.settle(2);

    world.sites[1].set_instance("shop-b", 1, false, world.now);
    world.sites[1].set_instance("shop-b", 51, true, world.now);
    world.advance(1_000);
    (0..2).for_each(|node| world.send(0, node, false));
    world
}

fn message_in_flight(world: &World, node: usize) -> WatchExportsResponse {
    world.sites[0].nodes[node].stream.as_ref().unwrap().in_flight[0].clone()
}

#[test]
fn a_reader_that_accepts_patches_receives_only_the_changed_instances() {
    let mut world = world_with_a_replaced_instance();
    let counts = [0, 1].map(|node| message_in_flight(&world, node).services[0].instances.len());
    assert_eq!(counts, [1, 50]);

    world.settle(2);
    assert_eq!(ports(&mut world, MIRROR, "shop-b"), Vec::from_iter(2..=51));
    assert_eq!(world.mirrored_ports(0, 0), world.mirrored_ports(0, 1));
}

#[test]
fn a_patch_that_does_not_match_ends_the_stream_and_keeps_the_copy() {
    let mut world = world_with_a_replaced_instance();
    let mut message = message_in_flight(&world, 0);
    message.services[0].patch.as_mut().unwrap().removed_fingerprints.clear();

    let now = world.now;
    let result = world.follower(0, 0).receive(message, now);
    assert!(matches!(result, Err(MirrorError::Protocol(_))), "{result:?}");

    world.advance(1_000);
    assert_eq!(ports(&mut world, MIRROR, "shop-b"), Vec::from_iter(1..=50));
}
