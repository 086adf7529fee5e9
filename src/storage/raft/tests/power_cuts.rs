//! Injects random power cuts and fsync failures. Every acknowledged command must survive intact.

use super::*;
use crate::raft::files::sim::SeededRng;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;

/// Number of power cuts per run. `NACRE_POWER_CUTS` overrides it.
const POWER_CUTS: u64 = 50;

/// Number of power cuts on one disk before the test continues with a new one.
const CUTS_PER_DISK: u64 = 5;

const WRITERS: usize = 4;

/// For each writer, its last acknowledged and last proposed value; stored values lie between.
type ExpectedValueRanges = Rc<RefCell<BTreeMap<usize, (u64, u64)>>>;

/// Writes until the disk fails. Each command sets two keys to the same number.
async fn run_writer(
    group: Group<TestMachine>,
    writer: usize,
    mut seed: SeededRng,
    ranges: ExpectedValueRanges,
) {
    loop {
        let number = {
            let mut ranges = ranges.borrow_mut();
            let (_, proposed) = ranges.entry(writer).or_default();
            *proposed += 1;
            *proposed
        };
        let padding = "p".repeat(seed.next_below(3_000) as usize);
        let text = format!("{number}:{padding}");
        let keys = [format!("{writer}/a"), format!("{writer}/b")];
        let command = set_command(&[(&keys[0], &text), (&keys[1], &text)]);
        match group.propose_and_wait(command).await {
            Ok(_) => ranges.borrow_mut().get_mut(&writer).unwrap().0 = number,
            Err(_) => return,
        }
    }
}

async fn run_random_checkpoints(group: Group<TestMachine>, writing: Rc<()>, mut seed: SeededRng) {
    while Rc::strong_count(&writing) > 1 {
        for _ in 0..seed.next_below(20) {
            CoreRuntime::sleep(Duration::from_micros(50)).await;
        }
        if group.checkpoint().await.is_ok() && seed.next_below(2) == 0 {
            group.purge_to_checkpoint().await;
        }
    }
}

fn check_acknowledged_writes(group: &Group<TestMachine>, ranges: &ExpectedValueRanges) {
    for (writer, (acknowledged, proposed)) in &mut *ranges.borrow_mut() {
        let number = |key: &str| {
            get(group, &format!("{writer}/{key}"))
                .map_or(0, |text| text.split_once(':').unwrap().0.parse::<u64>().unwrap())
        };
        let (a, b) = (number("a"), number("b"));
        assert_eq!(a, b, "half a command of writer {writer} is visible");
        assert!(a >= *acknowledged, "writer {writer}: {acknowledged} acknowledged, {a} found");
        assert!(a <= *proposed, "writer {writer}: {a} was never written");
        // A write that was interrupted but survived the restart must not disappear later.
        *acknowledged = a;
    }
}

/// Repeats on one disk: start, check the contents, write, cut the power.
async fn run_power_cuts(seed: &mut SeededRng, skips_fsync: bool) {
    let mut files = SimFiles::default();
    // Little free space makes the log use small file slots, so the test covers slot reuse.
    files.with_faults(|faults| faults.free_bytes = Some(1 << 20));
    let ranges = ExpectedValueRanges::default();
    for cut in 0..CUTS_PER_DISK {
        // A low limit on I/O calls cuts the power while the files are being created.
        let calls_max = if seed.next_below(4) == 0 { 60 } else { 600 };
        let syncs_before_failure =
            (seed.next_below(3) == 0).then(|| seed.next_below(calls_max / 3));
        files.with_faults(|faults| {
            faults.calls_left = Some(1 + seed.next_below(calls_max));
            faults.syncs_left = syncs_before_failure;
            faults.skips_fsync = skips_fsync;
        });
        match open(&files).await {
            Ok(group) => {
                check_acknowledged_writes(&group, &ranges);
                let mut tasks = Vec::new();
                let writing = Rc::new(());
                for writer in 0..WRITERS {
                    let (seed, writing) = (SeededRng(seed.next_u64()), writing.clone());
                    let work = run_writer(group.clone(), writer, seed, ranges.clone());
                    tasks.push(crate::raft::runtime::spawn(async move {
                        work.await;
                        drop(writing);
                    }));
                }
                let maintenance =
                    run_random_checkpoints(group.clone(), writing, SeededRng(seed.next_u64()));
                let maintenance = crate::raft::runtime::spawn(maintenance);
                for task in tasks {
                    with_timeout(task).await.unwrap();
                }
                with_timeout(maintenance).await.unwrap();
                with_timeout(group.stop()).await;
            }
            Err(error) => {
                let has_failed =
                    files.with_faults(|faults| faults.syncs_left != syncs_before_failure);
                assert!(
                    files.is_powered_off() || has_failed,
                    "cut {cut}: refused to start: {error}"
                );
            }
        }
        // After a failed fsync the machine may keep running, so a restart sees unsynced pages.
        let keeps_running = !files.is_powered_off() && cut + 1 < CUTS_PER_DISK;
        files = if keeps_running { files_after_kill(&files) } else { files.after_power_cut(seed) };
    }
    let group = match open(&files).await {
        Ok(group) => group,
        Err(error) => panic!("after the last cut: {error}"),
    };
    check_acknowledged_writes(&group, &ranges);
    with_timeout(group.stop()).await;
}

#[test]
fn acknowledged_writes_survive_power_cuts() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let replay_seed = number("NACRE_POWER_SEED");
    let cuts = number("NACRE_POWER_CUTS").unwrap_or(POWER_CUTS);
    let seeds = replay_seed.map_or(0..cuts.div_ceil(CUTS_PER_DISK), |seed| seed..seed + 1);
    // All runs share one executor, because a finished executor does not close its descriptors.
    let current = Cell::new(0);
    let result = catch_unwind(AssertUnwindSafe(|| {
        block_on(async {
            for seed in seeds {
                current.set(seed);
                run_power_cuts(&mut SeededRng(seed), false).await;
            }
        });
    }));
    if let Err(panic) = result {
        let seed = current.get();
        eprintln!(
            "again with: NACRE_POWER_SEED={seed} cargo test -p nacre-storage --lib \
             acknowledged_writes_survive_power_cuts"
        );
        resume_unwind(panic);
    }
}

/// Checks the test itself: if fsync does nothing, a lost write must be detected soon.
#[test]
fn power_cut_test_detects_disk_that_skips_fsync() {
    let detects_loss =
        |seed| catch_unwind(|| block_on(run_power_cuts(&mut SeededRng(seed), true))).is_err();
    let detected = mute_panics(|| (0..50).any(detects_loss));
    assert!(detected);
}
