use super::*;
use crate::codec::Writer;
use crate::key::{Core, ServiceKey, splitmix64};
use crate::naming::host::{EscapedName, IdGenerator};
use crate::time::Now;
use nacre_proto::naming::Instance;
use proptest::prelude::*;

fn service() -> ServiceKey {
    ServiceKey::from_valid("n", "g", "s")
}

/// A text of 640 bytes that has nothing in common with that of another seed.
fn random_text(seed: u64) -> String {
    (0..40).map(|at| format!("{:016x}", splitmix64(seed << 8 | at))).collect()
}

/// An instance whose metadata differs from others of its version only in `pid` and `timestamp`.
fn provider(version: u64, number: u64) -> Host {
    let (methods, pid) = (random_text(version), (number * 37).to_string());
    let timestamp = (1_798_600_000_000 + number * 7_919).to_string();
    let metadata = [
        ("side", "provider \"提供者\""),
        ("pid", &pid),
        ("methods", &methods),
        ("preserved.heart.beat.interval", "7000"),
        ("timestamp", &timestamp),
    ];
    let instance = Instance {
        ip: Some(format!("10.0.0.{number}").into()),
        metadata: metadata.into_iter().collect(),
        ..Instance::default()
    };
    Host::new(&instance, &service(), &mut IdGenerator::new(Core(0)), Now { tick_ms: 0, unix_ms: 0 })
}

fn stored(mut hosts: Vec<Host>) -> (HostStore, Vec<Host>) {
    let mut store = HostStore::default();
    store.add(&mut hosts, None);
    (store, hosts)
}

/// The instance's JSON and its binary encoding.
fn encodings(host: &Host) -> (Vec<u8>, Vec<u8>) {
    let (name, mut json, mut writer) = (EscapedName::new(&service()), vec![], Writer::default());
    host.write_json(&name, &mut json);
    host.encode(&mut writer);

    assert_eq!(host.json_len(&name), json.len());
    (json, writer.finish())
}

#[test]
fn each_version_of_an_application_stores_its_metadata_once() {
    let (store, hosts) = stored((0..60).map(|number| provider(number / 20, number)).collect());

    assert_eq!(store.bases.iter().map(|base| base.users).collect::<Vec<_>>(), [20; 3]);
    assert!(hosts.iter().all(|host| host.text.own().len() < 150));
    assert!(store.totals().held_bytes < store.totals().text_bytes);
}

#[test]
fn metadata_that_never_repeats_is_stored_as_it_is() {
    let (store, hosts) = stored((0..20).map(|number| provider(number, number)).collect());

    assert!(store.bases.is_empty());
    assert!(hosts.iter().all(|host| matches!(host.text, Text::Whole(_))));
}

#[test]
fn versions_beyond_the_limit_keep_their_own_metadata() {
    let (store, hosts) = stored((0..40).map(|number| provider(number / 2, number)).collect());

    assert_eq!(store.bases.len(), BASES_MAX);
    assert!(hosts[2 * BASES_MAX..].iter().all(|host| matches!(host.text, Text::Whole(_))));
}

#[test]
fn restarted_provider_needs_no_more_memory_than_its_predecessor() {
    let (store, hosts) = stored((10..20).map(|number| provider(0, number)).collect());
    assert_eq!(store.held_bytes_if_added(&[provider(0, 99)]), hosts[0].held_bytes());
}

proptest! {
    #[test]
    fn stored_instances_equal_the_registered_ones_and_release_all_memory(
        steps in proptest::collection::vec((0..3_u8, 0..12_u64, 0..200_u64), 0..80),
    ) {
        let hasher = ahash::RandomState::with_seed(1);
        let (mut store, mut hosts) = (HostStore::default(), Vec::<Host>::new());
        let mut registered = Vec::new();
        for (action, version, number) in steps {
            if action == 0 && !hosts.is_empty() {
                let index = number as usize % hosts.len();
                registered.remove(index);
                store.remove(&[hosts.remove(index)]);
            } else {
                // Retention stores copies of instances that already use a base.
                let copy = hosts.first().filter(|_| action == 1).cloned();
                let mut new = [copy.unwrap_or_else(|| provider(version, number))];
                registered.push(new[0].clone());
                store.add(&mut new, hosts.last_mut());
                hosts.extend(new);
            }

            let mut expected = HostTotals::from_hosts(&hosts);
            expected.held_bytes += store.bases.iter().map(|it| it.metadata.len()).sum::<usize>();
            prop_assert_eq!(store.totals(), expected);
        }

        for (host, original) in hosts.iter().zip(&registered) {
            prop_assert_eq!(host, original);
            prop_assert_eq!(hasher.hash_one(host), hasher.hash_one(original));
            prop_assert_eq!(encodings(host), encodings(original));
        }
        store.remove(&hosts);
        prop_assert_eq!((store.totals(), store.bases.len()), (HostTotals::default(), 0));
    }
}
