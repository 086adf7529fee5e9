//! A failpoint that slows the cores down, as a CPU limit would.

use std::path::PathBuf;
use std::time::Duration;

/// Names a file. While that contains `PAUSE` or `PAUSE/RUN`, each core blocks for `PAUSE` ms before
/// every turn, or after it has run for `RUN` ms.
const FAILPOINT_VARIABLE: &str = "NACRE_FAILPOINT_LAG";

const READ_INTERVAL_MS: u64 = 20;

#[derive(Debug)]
pub(super) struct Slowdown {
    file: PathBuf,
    /// The earliest time of the next pause.
    run_until_ms: u64,
}

impl Slowdown {
    pub fn from_environment() -> Option<Self> {
        let file = std::env::var_os(FAILPOINT_VARIABLE)?.into();
        Some(Self { file, run_until_ms: 0 })
    }

    pub fn pause_if_due(&mut self, now_ms: u64) {
        if now_ms < self.run_until_ms {
            return;
        }

        let text = std::fs::read_to_string(&self.file).unwrap_or_default();
        let (pause, run) = text.trim().split_once('/').unwrap_or((text.trim(), "0"));
        let (Ok(pause_ms), Ok(run_ms)) = (pause.parse::<u32>(), run.parse::<u32>()) else {
            self.run_until_ms = now_ms + READ_INTERVAL_MS;
            return;
        };

        std::thread::sleep(Duration::from_millis(pause_ms.into()));
        self.run_until_ms = now_ms + u64::from(pause_ms) + u64::from(run_ms);
    }
}
