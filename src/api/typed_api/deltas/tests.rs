use super::*;
use crate::typed_api::ListCache;
use nacre_shards::key::{Core, ServiceKey};
use nacre_shards::naming::host::{Host, IdGenerator};
use nacre_shards::naming::view::{ServiceMetadata, ViewParams};
use nacre_shards::time::Now;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

type NacosInstance = nacre_proto::naming::Instance<'static>;

fn view(revision: u64, instances: &[NacosInstance], protect_threshold: Option<f32>) -> Arc<View> {
    let service = &ServiceKey::new("public", "g", "s").unwrap();
    let now = Now { tick_ms: 0, unix_ms: 1 };
    let host = |instance| Host::new(instance, service, &mut IdGenerator::new(Core(0)), now);
    let hosts: Vec<_> = instances.iter().map(host).collect();
    let metadata = protect_threshold.map(|protect_threshold| ServiceMetadata { protect_threshold });
    let hasher = &RandomState::with_seed(7);
    let frame = ViewParams { service, revision, cache_ms: 1, metadata, hasher };
    Arc::new(View::build(&frame, hosts.iter()))
}

fn instance_at_port(port: i64) -> NacosInstance {
    NacosInstance { ip: Some("10.0.0.1".into()), port, ..NacosInstance::default() }
}

/// A random instance. Duplicate addresses are common, and some strings look like JSON.
fn random_instance(random: &mut StdRng) -> NacosInstance {
    let ips = [None, Some(""), Some("10.0.0.1"), Some("é😀"), Some(r#"a","ip":"b,"#)];
    let ids = [None, None, Some(r#"x","ip":"y"#), Some(",")];
    NacosInstance {
        ip: ips[random.random_range(0..ips.len())].map(Into::into),
        instance_id: ids[random.random_range(0..ids.len())].map(Into::into),
        port: random.random_range(-1..2),
        cluster_name: Some(["east", "west"][random.random_range(0..2)].into()),
        weight: random.random_range(1..3).into(),
        healthy: random.random_bool(0.5),
        enabled: random.random_bool(0.9),
        ..NacosInstance::default()
    }
}

fn mutate_randomly(instances: &mut Vec<NacosInstance>, random: &mut StdRng) {
    let index = random.random_range(0..instances.len().max(1));
    match random.random_range(0..100) {
        0 => instances.clear(),
        1..5 => instances.shuffle(random),
        5..30 if !instances.is_empty() => drop(instances.swap_remove(index)),
        30..50 if !instances.is_empty() => instances[index].healthy ^= true,
        50..60 if !instances.is_empty() => {
            let twin =
                NacosInstance { healthy: !instances[index].healthy, ..instances[index].clone() };
            instances.push(twin);
        }
        _ => instances.insert(index, random_instance(random)),
    }
}

fn decode_response(message: Bytes) -> SubscribeResponse {
    SubscribeResponse::decode(message).unwrap()
}

fn sorted(instances: &[Instance]) -> Vec<Instance> {
    let mut instances = instances.to_vec();
    instances.sort_by_cached_key(Message::encode_to_vec);
    instances
}

#[test]
fn subscribers_at_any_pace_reconstruct_the_full_list() {
    let filters = [("", false), ("", true), ("east", false), ("west,north", true)]
        .map(|(clusters, healthy_only)| Filter { clusters: Some(clusters.into()), healthy_only });
    let (mut deltas, mut overflows) = (0, 0);
    for seed in 0..6 {
        let (random, lists) = (&mut StdRng::seed_from_u64(seed), ListCache::default());
        let (logs, mut instances, mut threshold) = (DeltaLogs::default(), Vec::new(), None);
        let mut clients: Vec<_> = (filters.iter())
            .flat_map(|filter| [1.0, 0.3, 0.02].map(|pace| (filter, pace)))
            .map(|(filter, pace)| (logs.subscribe(filter), pace, None, Vec::<Instance>::new()))
            .collect();
        for revision in 1..200 {
            mutate_randomly(&mut instances, random);
            if random.random_bool(0.1) {
                threshold = [None, Some(0.5), Some(1.0)][random.random_range(0..3)];
            }
            let view = view(revision, &instances, threshold);
            for (subscriber, pace, position, list) in &mut clients {
                if !random.random_bool(*pace) {
                    continue;
                }
                let full = decode_response(lists.get_or_encode(&view, subscriber.filter).unwrap());
                let (next, message) = subscriber.advance(position.as_ref(), &view);
                let base = position.replace(next).map(|base| base.revision);
                let Some(response) = message.map(decode_response) else {
                    overflows += usize::from(base.is_some());
                    *list = full.instances;
                    continue;
                };
                let delta = response.delta.unwrap();
                assert_eq!((Some(delta.base_revision), response.revision), (base, revision));
                let updated: Vec<_> = delta.updated.iter().map(address).collect();
                assert!(!delta.removed.iter().any(|removed| updated.contains(removed)));
                list.retain(|it| !updated.iter().chain(&delta.removed).any(|a| *a == address(it)));
                list.extend(delta.updated);
                assert_eq!(sorted(list), sorted(&full.instances), "seed {seed} at {revision}");
                deltas += 1;
            }
        }
        drop(clients);
        assert!(logs.0.borrow().is_empty());
    }
    assert!(overflows > 0 && deltas > 50 * overflows, "{deltas} deltas, {overflows} overflows");
}

#[test]
fn delta_is_encoded_once_and_deltas_that_no_subscriber_needs_are_dropped() {
    let (logs, filter) = (DeltaLogs::default(), Filter::all());
    let (mut fast, mut slow) = (logs.subscribe(&filter), logs.subscribe(&filter));
    let with_port =
        |port: u64| view(port, &[instance_at_port(0), instance_at_port(port as i64)], None);
    let steps = || logs.0.borrow()[&filter].borrow().steps.len();
    let (start, _) = slow.advance(None, &with_port(1));
    let (mut position, first) = fast.advance(Some(&start), &with_port(2));
    let (_, second) = slow.advance(Some(&start), &with_port(2));
    assert_eq!(first.unwrap().as_ptr(), second.unwrap().as_ptr());

    for port in 3..200 {
        let (next, message) = fast.advance(Some(&position), &with_port(port));
        let delta = decode_response(message.unwrap()).delta.unwrap();
        assert_eq!((delta.updated.len(), delta.removed.len()), (1, 1));
        assert!(logs.0.borrow()[&filter].borrow().bytes <= LOG_BYTES_MIN);
        position = next;
    }
    assert_eq!(steps(), 1);
    assert_eq!(slow.advance(Some(&start), &with_port(199)).1, None);
}
