//! The thread for all API server I/O: reconciler requests and, on the leader, the watches.

use super::counts::SyncCounters;
use super::limits::{LEADER_POLL_INTERVAL, retry_backoff};
use super::watch::Watch;
use nacre_runtime::panic::isolate;
use std::sync::Arc;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::sleep;

pub fn run_io_thread(runtime: &Runtime, watches: &[Arc<Watch>], counts: &SyncCounters) {
    // Our own operations catch their panics. This guard catches those of library tasks.
    let mut failures: u32 = 0;
    loop {
        let _ = isolate("kubernetes runtime", || {
            runtime.block_on(supervise_watches(watches, counts));
        });

        failures = failures.saturating_add(1);
        std::thread::sleep(retry_backoff(failures));
    }
}

async fn supervise_watches(watches: &[Arc<Watch>], counts: &SyncCounters) {
    let problems = &counts.problems;
    let (mut term, mut tasks) = (0, JoinSet::new());
    loop {
        let current = problems.leader.current_term();
        if current != term {
            term = current;
            tasks.shutdown().await;
            problems.clear_watch_errors();
            for watch in watches.iter().filter(|_| term > 0) {
                tasks.spawn(watch.clone().run(term));
            }
        }
        sleep(LEADER_POLL_INTERVAL).await;
    }
}
