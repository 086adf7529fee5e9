//! Flips single bits in the files of a stopped node. `verify` must report every flip that affects
//! data, and a restarted node must never serve wrong data.

use super::*;
use crate::raft::check::{CheckDepth, check_files};
use crate::raft::files::sim::SeededRng;

/// Number of bits to flip. `NACRE_FLIPS` overrides it.
const BIT_FLIPS: u64 = 200;

/// Creates the files of a stopped node: small, but with every kind of record.
fn stopped_node_files() -> SimFiles {
    let files = SimFiles::default();
    files.with_faults(|faults| faults.free_bytes = Some(1 << 20));
    block_on(async {
        let group = open(&files).await.unwrap();
        for key in 0..200 {
            let pad = "v".repeat(key % 50 * 20);
            let other = key % 7;
            let pairs = [
                (format!("key{key}"), format!("{key}{pad}")),
                (format!("past.{key}"), pad.clone()),
                (format!("o{other}"), pad),
            ];
            let pairs = pairs.each_ref().map(|(key, value)| (key.as_str(), value.as_str()));
            put(&group, &pairs).await.unwrap();
            if key == 100 {
                group.checkpoint().await.unwrap();
                group.purge_to_checkpoint().await;
            }
        }
        with_timeout(group.stop()).await;
    });
    files
}

#[test]
fn verify_detects_bit_flips_that_affect_data() {
    let disk = stopped_node_files();
    let intact = check_files(&disk, CheckDepth::Thorough).unwrap();
    assert_eq!(intact.findings, []);
    assert_eq!(
        check_files(&disk, CheckDepth::Thorough).unwrap().digest,
        intact.digest,
        "the check modifies nothing"
    );
    let flips = std::env::var("NACRE_FLIPS").map_or(BIT_FLIPS, |text| text.parse().unwrap());
    let files = disk.file_sizes();
    let bytes: usize = files.iter().map(|(_, bytes)| bytes).sum();
    let mut seed = SeededRng(7);
    let mut seen = 0;
    let mut missed = Vec::new();
    for _ in 0..flips {
        let mut at = seed.next_below(bytes as u64) as usize;
        let file = files.iter().find(|(_, bytes)| {
            let here = at < *bytes;
            at -= if here { 0 } else { *bytes };
            here
        });
        let (name, _) = file.unwrap();
        let mask = 1 << seed.next_below(8);
        disk.flip_bits(name, at, mask);
        // The test fails if checking the corrupted files panics.
        let after = mute_panics(|| check_files(&disk, CheckDepth::Thorough)).unwrap();
        seen += usize::from(!after.findings.is_empty());
        if after.findings.is_empty() && after.digest != intact.digest {
            missed.push(format!("{name} byte {at} mask {mask:#x}"));
        }
        disk.flip_bits(name, at, mask);
    }
    assert_eq!(missed, Vec::<String>::new());
    assert!(seen > flips as usize / 50, "only {seen} of {flips} flips hit live data");
}

#[test]
fn startup_after_bit_flip_fails_or_serves_intact_data() {
    let disk = stopped_node_files();
    let values = |group: &Group<TestMachine>| group.with_machine(|toy| toy.values.clone());
    let intact = block_on(async {
        let group = open(&disk).await.unwrap();
        let intact = values(&group);
        with_timeout(group.stop()).await;
        intact
    });
    let files = disk.file_sizes();
    let mut seed = SeededRng(11);
    let (mut rejected, mut wrong) = (0, Vec::new());
    for _ in 0..150 {
        let (name, bytes) = &files[seed.next_below(files.len() as u64) as usize];
        let (at, mask) = (seed.next_below(*bytes as u64) as usize, 1 << seed.next_below(8));
        let copy = disk.deep_clone();
        copy.flip_bits(name, at, mask);
        let start = async {
            match open(&copy).await {
                Ok(group) => {
                    let served = values(&group);
                    with_timeout(group.stop()).await;
                    Some(served)
                }
                Err(_) => None,
            }
        };
        match mute_panics(|| block_on(start)) {
            None => rejected += 1,
            Some(served) if served != intact => wrong.push(format!("{name} byte {at} {mask:#x}")),
            Some(_) => {}
        }
    }
    assert_eq!(wrong, Vec::<String>::new());
    assert!(rejected > 0);
}

#[test]
fn file_report_describes_contents_and_missing_files() {
    let files = stopped_node_files();
    let report = check_files(&files, CheckDepth::Quick).unwrap();
    let (log, state) = (report.log.unwrap(), report.state.unwrap());
    assert!(log.purged.is_some() && log.entries > 90 && log.commands == log.entries);
    assert_eq!(state.head.applied.map(|id| id.index()), log.last.map(|id| id.index()));
    assert_eq!(log.identity, state.identity);
    files.delete_file("state.redb");
    let report = check_files(&files, CheckDepth::Thorough).unwrap();
    assert!(report.findings[0].what.contains("missing"), "{:?}", report.findings);
    files.delete_file("log.wal");
    assert!(check_files(&files, CheckDepth::Thorough).is_err());
}
