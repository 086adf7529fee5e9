use super::*;
use crate::block::Cipher;
use crate::snapshot::GapCause;
use crate::store::GAPS_MAX;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

const FIRST_SEGMENT: &str = "instances-0000000001.events";

fn reopen(directory: &TempDir) -> Store {
    Store::open(directory.path(), LIMITS, None, 0).unwrap()
}

fn causes(store: &Store) -> Vec<String> {
    all_rows(store).into_iter().map(|row| row.cause).collect()
}

#[test]
fn files_of_the_first_format_open() {
    let directory = TempDir::new().unwrap();
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/format-1");
    for entry in fs::read_dir(fixture).unwrap().map(Result::unwrap) {
        fs::copy(entry.path(), directory.path().join(entry.file_name())).unwrap();
    }
    let stored = reopen(&directory);

    let (mut expected, _directory) = store_of(unrelated(1..3).chain([config(5_000, "a.yml")]));
    expected.add_gap(GapCause::Overload, [6_000, 7_000], Some(4));
    assert_eq!(all_rows(&stored), all_rows(&expected));
    assert_eq!(stored.load_outages().find(["prod", "G", "orders"]).unwrap().since_ms, 8_000);

    let request = TimelineRequest { service: "service-2".into(), ..oldest_first() };
    assert_eq!(all_pages(&[&stored], request, None)[0].time, 2_000);
}

#[test]
fn damage_at_any_byte_loses_only_that_file_and_shows_as_a_gap() {
    let (store, directory) = store_of(unrelated(1..3));
    store.close();
    reopen(&directory).append(&mut unrelated(3..4)).unwrap();

    let path = directory.path().join(FIRST_SEGMENT);
    let whole = fs::read(&path).unwrap();
    for at in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[at] ^= 0x40;
        for damaged in [&flipped[..], &whole[..at]] {
            fs::write(&path, damaged).unwrap();
            assert_eq!(causes(&reopen(&directory)), ["damaged", ""], "byte {at}");
        }
    }

    let only_gaps = TimelineRequest { kinds: vec!["gap".into()], ..oldest_first() };
    assert_eq!(all_pages(&[&reopen(&directory)], only_gaps, None).len(), 1);

    fs::write(&path, whole).unwrap();
    fs::write(path.with_extension("index"), "damaged").unwrap();
    assert_eq!(causes(&reopen(&directory)), [""; 3]);
}

#[test]
fn a_torn_write_keeps_the_earlier_blocks() {
    let (mut store, directory) = store_of(unrelated(1..3));
    store.append(&mut unrelated(3..4)).unwrap();

    let path = directory.path().join(FIRST_SEGMENT);
    let whole = fs::read(&path).unwrap();
    fs::write(path, &whole[..whole.len() - 1]).unwrap();
    assert_eq!(causes(&reopen(&directory)), ["", "", "damaged"]);
}

#[test]
fn a_flapping_client_displaces_only_its_own_events() {
    let quiet = [config(1, "a.yml"), instance(2, Kind::Removed, "orders", 1)];
    let (mut store, directory) = store_of(quiet);
    let flap = instance(0, Kind::Registered, "orders", 2);
    store.append(&mut (10_000..100_000).map(|time| Record { time, ..flap.clone() })).unwrap();
    store.enforce_limits(100_000, 0).unwrap();
    store.save_gaps().unwrap();

    let files = fs::read_dir(directory.path()).unwrap();
    assert!(files.map(|it| it.unwrap().metadata().unwrap().len()).sum::<u64>() <= LIMITS.bytes_max);

    let kinds = vec!["config".into(), "instance-removed".into()];
    let rows = all_pages(&[&reopen(&directory)], TimelineRequest { kinds, ..oldest_first() }, None);
    let rows = Vec::from_iter(rows.iter().map(|it| (it.time, &*it.cause, &*it.detail)));
    assert_eq!(rows, [(1, "", ""), (2, "", ""), (10_120, "size-limit", "frequent")]);
}

#[test]
fn old_files_expire_and_a_full_disk_gets_the_space() {
    let (mut store, directory) = store_of(unrelated(1..3));
    let now_ms = LIMITS.retention_ms + 5_000;
    store.enforce_limits(now_ms, 0).unwrap();
    assert!(all_rows(&store).is_empty());

    store.append(&mut [config(now_ms, "a.yml")].into_iter()).unwrap();
    store.enforce_limits(now_ms, 1).unwrap();
    assert_eq!(causes(&store), ["disk"]);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}

#[test]
fn gaps_beyond_the_limit_are_merged() {
    let (mut store, _directory) = store_of([]);
    for number in 0..300 {
        store.add_gap(GapCause::Overload, [number * 100_000; 2], Some(1));
    }

    let rows = all_rows(&store);
    assert_eq!(rows.len(), GAPS_MAX);
    assert_eq!(rows.iter().filter_map(|it| it.count).sum::<u64>(), 300);
}

#[derive(Debug)]
struct Inversion;

impl Cipher for Inversion {
    fn seal(&self, plaintext: &[u8]) -> io::Result<Vec<u8>> {
        Ok(plaintext.iter().map(|byte| !byte).collect())
    }

    fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        self.seal(sealed).ok()
    }
}

#[test]
fn a_new_key_encrypts_the_existing_files() {
    let (mut store, directory) = store_of(unrelated(1..3));
    store.append(&mut unrelated(3..4)).unwrap();
    store.close();

    let store = Store::open(directory.path(), LIMITS, Some(Arc::new(Inversion)), 0).unwrap();
    assert_eq!(causes(&store), [""; 3]);
    assert_eq!(causes(&reopen(&directory)), ["damaged"]);
}
