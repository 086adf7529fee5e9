//! Runs seeded sequences of operator actions and faults against real processes, and checks the
//! cluster's invariants. See `explorer/README.md`.

mod action;
mod history;
mod locks;
mod observer;
mod plan;
mod registry;
mod run;
mod violation;

use plan::Plan;
use run::ExplorerRun;
use std::fs;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;

/// None of these seeds includes an upgrade, which would need a build of an earlier release.
const DEFAULT_SEEDS: &str = "1,2,4,11";
const DEFAULT_OPERATIONS: usize = 3;
const DEFAULT_JOBS: usize = 3;
const LOG_LINES: usize = 30;

fn env_number(name: &str, default: usize) -> usize {
    let parse = |text: String| text.parse().unwrap_or_else(|_| panic!("{name} must be a number"));
    std::env::var(name).map_or(default, parse)
}

/// Parses `NACRE_EXPLORER_SEEDS`, such as `7` or `1-200,305`.
fn parse_seeds() -> Vec<u64> {
    let text = std::env::var("NACRE_EXPLORER_SEEDS").unwrap_or_else(|_| DEFAULT_SEEDS.into());
    let seed = |text: &str| text.parse::<u64>().expect("NACRE_EXPLORER_SEEDS, such as 1-200,305");
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        seed(first)..=seed(last)
    };
    text.split(',').flat_map(range).collect()
}

/// Writes directly to stderr, because libtest captures `println!` until the test ends.
fn print_raw(text: &str) {
    let _ = std::io::stderr().write_all(format!("{text}\n").as_bytes());
}

fn run_seed(seed: u64, operations: usize) -> bool {
    let plan = Plan::generate(seed, operations);
    let old_binary = std::env::var_os("NACRE_OLD_BIN").map(PathBuf::from);
    if plan.upgrades && old_binary.is_none() {
        nacre_testkit::skip::skipped(&format!(
            "seed {seed} upgrades a cluster, and NACRE_OLD_BIN is not set"
        ));
        return true;
    }
    let started_at = Instant::now();
    let mut run = ExplorerRun::new(&plan, old_binary.filter(|_| plan.upgrades));
    let failure = match catch_unwind(AssertUnwindSafe(|| run.execute(&plan.actions))) {
        Ok(Ok(summary)) => {
            print_raw(&format!("seed {seed} passed in {:.0?}: {summary}", started_at.elapsed()));
            return true;
        }
        Ok(Err(violation)) => violation.to_string(),
        Err(_) => "the harness panicked".to_owned(),
    };
    let saved = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("explorer-seed-{seed}"));
    nacre_testkit::testbed::disk::remove_directory(&saved);
    fs::create_dir_all(&saved).expect("create the directory for logs");
    fs::write(saved.join("actions"), format!("{}{failure}\n", run.journal)).expect("save actions");
    for (index, node) in run.bed.nodes.iter().enumerate() {
        fs::write(saved.join(format!("node-{index}.log")), node.log()).expect("save a log");
    }
    print_raw(&format!(
        "seed {seed} FAILED: {failure}\n{}{}Complete logs: {}\nReplay: \
         NACRE_EXPLORER_SEEDS={seed} NACRE_EXPLORER_OPERATIONS={operations} \
         tests/run --all --test faults explorer::",
        run.journal,
        run.bed.log_tails(LOG_LINES),
        saved.display(),
    ));
    false
}

#[test]
fn operator_actions_and_faults_preserve_the_invariants() {
    let operations = env_number("NACRE_EXPLORER_OPERATIONS", DEFAULT_OPERATIONS);
    let (queue, failed) = (Mutex::new(parse_seeds().into_iter()), Mutex::new(Vec::new()));
    let next = || queue.lock().expect("a lock").next();
    std::thread::scope(|scope| {
        for _ in 0..env_number("NACRE_EXPLORER_JOBS", DEFAULT_JOBS).max(1) {
            scope.spawn(|| {
                while let Some(seed) = next() {
                    if !run_seed(seed, operations) {
                        failed.lock().expect("a lock").push(seed);
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().expect("a lock");
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
}
