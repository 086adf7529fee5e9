//! Tests that a sleeping core appears idle to the kernel.

use super::*;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The number of this host's threads that wait for I/O.
fn blocked_threads() -> usize {
    let stat = std::fs::read_to_string("/proc/stat").unwrap();
    stat.lines().find_map(|line| line.strip_prefix("procs_blocked ")).unwrap().parse().unwrap()
}

/// The kernel has only a count for the whole host, so this needs a moment with little other I/O.
fn sleeping_cores_do_not_count_as_waiting_for_io(kind: IoApi) {
    const CORES: usize = 16;
    if !io_uring::IoUring::new(1).unwrap().params().is_feature_no_iowait() {
        return nacre_prerequisites::report_skip("no IORING_ENTER_NO_IOWAIT");
    }

    let is_done = Arc::new(AtomicBool::new(false));
    let started = Arc::new(std::sync::Barrier::new(CORES + 1));
    let start_core = |_| {
        let (is_done, started) = (is_done.clone(), started.clone());
        spawn_peer(move || {
            let engine = Engine::new(&config_for(kind), event_fd().unwrap());
            started.wait();
            let mut engine = engine.unwrap();
            while !is_done.load(Ordering::Relaxed) {
                engine.wait(0, Some(Duration::from_secs(1)));
            }
        })
    };
    let cores: Vec<_> = (0..CORES).map(start_core).collect();
    started.wait();

    let deadline = now() + TIMEOUT;
    let is_quiet = loop {
        std::thread::sleep(Duration::from_millis(300));
        let is_quiet = blocked_threads() < CORES / 2;
        if is_quiet || now() > deadline {
            break is_quiet;
        }
    };
    is_done.store(true, Ordering::Relaxed);
    cores.into_iter().for_each(|core| core.join().unwrap());
    assert!(is_quiet, "the cores count as waiting for I/O");
}

engine_tests!(only_on_io_uring, IoUring, sleeping_cores_do_not_count_as_waiting_for_io,);
