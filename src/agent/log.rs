//! Writes the log on a dedicated thread. The child process shares standard error, and if its reader
//! stalls, logging on the main thread would block lease renewals.

use crate::limits::LOG_LINES_MAX;
use std::io::{self, Write};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

enum LogJob {
    Line(Vec<u8>),
    /// A flush marker. The log thread drops the sender once all earlier lines are written.
    Flush(SyncSender<()>),
}

static QUEUE: OnceLock<SyncSender<LogJob>> = OnceLock::new();
static DROPPED_LINES: AtomicU64 = AtomicU64::new(0);

/// The destination of log events. Never blocks: a line is dropped if the queue is full.
#[derive(Debug)]
pub struct LogWriter;

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let Some(queue) = QUEUE.get() else { return io::stderr().write(line) };
        if queue.try_send(LogJob::Line(line.to_vec())).is_err() {
            DROPPED_LINES.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub fn start() -> io::Result<()> {
    let (queue, jobs) = sync_channel(LOG_LINES_MAX);
    std::thread::Builder::new().name("log".to_owned()).spawn(move || {
        for job in jobs {
            match job {
                // Ignore a write error, because there is nowhere to report it.
                LogJob::Line(line) => drop(io::stderr().write_all(&line)),
                LogJob::Flush(done) => drop(done),
            }
        }
    })?;
    QUEUE.get_or_init(|| queue);
    Ok(())
}

/// Waits until the queued log lines are written, unless standard error is stalled.
pub fn flush() {
    let (done, written) = sync_channel(0);
    if QUEUE.get().is_some_and(|queue| queue.try_send(LogJob::Flush(done)).is_ok()) {
        let _ = written.recv_timeout(FLUSH_TIMEOUT);
    }
}

pub fn take_dropped_count() -> u64 {
    DROPPED_LINES.swap(0, Ordering::Relaxed)
}
