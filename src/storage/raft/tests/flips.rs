//! Flips single bits in the files of a stopped node. `verify` must report each one that matters,
//! and a start must never serve wrong data.

use super::*;
use crate::raft::check::{Thoroughness, look};
use crate::raft::files::sim::Seed;

/// Number of flipped bits. `NACRE_FLIPS` sets another number.
const FLIPS: u64 = 200;

/// The files of a stopped node with all kinds of contents, small enough to be checked often.
fn stopped_node() -> SimFiles {
    let place = SimFiles::default();
    place.faults(|faults| faults.free_bytes = Some(1 << 20));
    on_a_core(async {
        let group = open(&place).await.unwrap();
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
                group.purge_behind_the_checkpoint().await;
            }
        }
        within(group.stop()).await;
    });
    place
}

#[test]
fn verify_sees_any_flipped_byte_that_matters() {
    let place = stopped_node();
    let whole = look(&place, Thoroughness::Thorough).unwrap();
    assert_eq!(whole.findings, []);
    assert_eq!(
        look(&place, Thoroughness::Thorough).unwrap().digest,
        whole.digest,
        "looking changes nothing"
    );
    let flips = std::env::var("NACRE_FLIPS").map_or(FLIPS, |text| text.parse().unwrap());
    let files = place.files();
    let bytes: usize = files.iter().map(|(_, bytes)| bytes).sum();
    let mut seed = Seed(7);
    let mut seen = 0;
    let mut missed = Vec::new();
    for _ in 0..flips {
        let mut at = seed.below(bytes as u64) as usize;
        let file = files.iter().find(|(_, bytes)| {
            let here = at < *bytes;
            at -= if here { 0 } else { *bytes };
            here
        });
        let (name, _) = file.unwrap();
        let mask = 1 << seed.below(8);
        place.flip(name, at, mask);
        // A panic on invalid contents counts as a finding.
        let after = quietly(|| look(&place, Thoroughness::Thorough)).unwrap();
        seen += usize::from(!after.findings.is_empty());
        if after.findings.is_empty() && after.digest != whole.digest {
            missed.push(format!("{name} byte {at} mask {mask:#x}"));
        }
        place.flip(name, at, mask);
    }
    assert_eq!(missed, Vec::<String>::new());
    assert!(seen > flips as usize / 50, "only {seen} of {flips} flips were in what is used");
}

#[test]
fn a_start_on_a_flipped_byte_refuses_or_serves_what_was_there() {
    let place = stopped_node();
    let values = |group: &Group<Toy>| group.with(|toy| toy.values.clone());
    let whole = on_a_core(async {
        let group = open(&place).await.unwrap();
        let whole = values(&group);
        within(group.stop()).await;
        whole
    });
    let files = place.files();
    let mut seed = Seed(11);
    let (mut refused, mut wrong) = (0, Vec::new());
    for _ in 0..150 {
        let (name, bytes) = &files[seed.below(files.len() as u64) as usize];
        let (at, mask) = (seed.below(*bytes as u64) as usize, 1 << seed.below(8));
        let copy = place.copy();
        copy.flip(name, at, mask);
        let start = async {
            match open(&copy).await {
                Ok(group) => {
                    let served = values(&group);
                    within(group.stop()).await;
                    Some(served)
                }
                Err(_) => None,
            }
        };
        match quietly(|| on_a_core(start)) {
            None => refused += 1,
            Some(served) if served != whole => wrong.push(format!("{name} byte {at} {mask:#x}")),
            Some(_) => {}
        }
    }
    assert_eq!(wrong, Vec::<String>::new());
    assert!(refused > 0);
}

#[test]
fn what_verify_and_inspect_say() {
    let place = stopped_node();
    let seen = look(&place, Thoroughness::Quick).unwrap();
    let (log, state) = (seen.log.unwrap(), seen.state.unwrap());
    assert!(log.purged.is_some() && log.entries > 90 && log.commands == log.entries);
    assert_eq!(state.head.applied.map(|id| id.index()), log.last.map(|id| id.index()));
    assert_eq!(log.identity, state.identity);
    place.lose("state.redb");
    let seen = look(&place, Thoroughness::Thorough).unwrap();
    assert!(seen.findings[0].what.contains("missing"), "{:?}", seen.findings);
    place.lose("log.wal");
    assert!(look(&place, Thoroughness::Thorough).is_err());
}
