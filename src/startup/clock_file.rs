//! Keeps time and revisions from going backwards across restarts, with a file in the data
//! directory: values after a restart must not be lower than those that clients have seen or records
//! contain, whatever the machine's clock says.
//!
//! A separate thread checks the clock and writes the file, so that no core waits for the disk. The
//! file holds an upper limit of revisions that lies minutes ahead, so that it is written rarely.

use nacre_runtime::clock::unix_time::{CLOCK_JUMP_MS, Moved};
use nacre_runtime::clock::{ClockKeeper, EarlierRuns, Epoch};
use serde::{Deserialize, Serialize};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The file's name.
const FILE: &str = "clock";

const FILE_MODE: u32 = 0o600;

/// Length of the file's text, padded with spaces. It fits into one sector and is overwritten in
/// place, so it needs no new space on a full disk.
const WIDTH: usize = 255;

/// Interval of checking the machine's clock, and so the delay with which a corrected clock is
/// followed.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How far the limit of revisions is written ahead. A revision grows by one for each millisecond,
/// or for each change if a service has more than one in a millisecond.
const AHEAD: u64 = 240_000;

/// The file is written again when fewer revisions are left. This is more than all changes of a
/// second.
const LEFT_MIN: u64 = AHEAD / 2;

/// Possible error of the machine's uptime, in ms.
const UPTIME_STEP_MS: u64 = 20;

/// The file is written again if time has moved ahead of it by more than this, in ms.
const LEAP_MS: u64 = 500;

/// The contents of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Mark {
    /// The time shown to clients when the file was written.
    unix_ms: u64,
    /// Revisions do not exceed this until the file is written again.
    revisions_to: u64,
    /// The boot id of the machine when the file was written, and its uptime.
    machine_start: String,
    uptime_ms: u64,
}

impl Mark {
    /// The highest time and revision that the last run may have shown. If the machine has not been
    /// restarted since, its uptime says how long ago the file was written.
    fn before(&self, now: &Uptime) -> EarlierRuns {
        let is_same = !now.machine_start.is_empty() && now.machine_start == self.machine_start;
        let passed_ms = now.ms.checked_sub(self.uptime_ms).filter(|_| is_same);
        let passed_ms = passed_ms.map_or(0, |passed_ms| passed_ms + UPTIME_STEP_MS);
        EarlierRuns { unix_ms: self.unix_ms.saturating_add(passed_ms), revision: self.revisions_to }
    }
}

/// The machine's uptime, which does not depend on its clock. Empty if it cannot be read.
#[derive(Debug, Default)]
struct Uptime {
    machine_start: String,
    ms: u64,
}

impl Uptime {
    fn now() -> Self {
        let read = || {
            let machine_start = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
            let uptime = fs::read_to_string("/proc/uptime").ok()?;
            let seconds: f64 = uptime.split(' ').next()?.parse().ok()?;
            Some(Self {
                machine_start: machine_start.trim().to_owned(),
                ms: (seconds * 1_000.0) as u64,
            })
        };
        read().unwrap_or_default()
    }
}

/// Reads the file; `None` if it does not exist or is empty.
fn read(path: &Path) -> Result<Option<Mark>, String> {
    let read = || {
        let mut text = String::new();
        File::open(path)?.take(WIDTH as u64 + 1).read_to_string(&mut text)?;
        Ok(text)
    };
    match read() {
        Ok(text) if text.trim().is_empty() => Ok(None),
        Ok(text) => serde_json::from_str(&text).map(Some).map_err(|error| error.to_string()),
        Err(error) if io::Error::kind(&error) == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

/// The clock thread. Dropping this ends the thread, which writes the file once more.
#[derive(Debug)]
pub struct Running {
    pub epoch: Epoch,
    ending: Option<SyncSender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.ending.take();
        // The thread has no result.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// Starts the clock with the time and revisions of the last run. If the file cannot be read or
/// written, this logs a warning and continues. If the thread cannot be created, the machine's clock
/// is not followed after the start.
pub fn start(data: &Path) -> Running {
    let path = data.join(FILE);
    let known = read(&path).unwrap_or_else(|why| {
        let shown = path.display();
        tracing::warn!(
            target: "nacre::clock",
            path = %shown,
            error = %why,
            "failed to read the clock file; if the system clock was set back since the last run, \
             clients may ignore instance lists until it catches up"
        );
        None
    });
    let epoch = Epoch::after(known.map(|mark| mark.before(&Uptime::now())).unwrap_or_default());
    let mut keeper = ClockKeeper::new(epoch);
    let mut file = ClockFile::new(path, epoch);
    // Write the file before any time is shown to clients.
    look(&mut keeper, &mut file);
    let (ending, ended) = sync_channel(0);
    let life = move || {
        while ended.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
            look(&mut keeper, &mut file);
        }
        file.write(epoch.unix_ms());
    };
    let thread = thread::Builder::new().name("clock".to_owned()).spawn(life);
    let thread = thread.inspect_err(|error| {
        tracing::warn!(
            target: "nacre::clock",
            %error,
            "failed to start the clock thread; changes of the system clock are ignored"
        );
    });
    Running { epoch, ending: Some(ending), thread: thread.ok() }
}

fn look(keeper: &mut ClockKeeper, file: &mut ClockFile) {
    // If the clock was set forwards, write the new time to the file before clients see it.
    let moved = keeper.follow(|unix_ms| file.write_if_due(unix_ms));
    match moved {
        Moved::None => {}
        Moved::Forwards(ms) if ms > CLOCK_JUMP_MS => tracing::warn!(
            target: "nacre::clock",
            offset_ms = ms,
            "the system clock jumped forward; history retention is paused for an hour"
        ),
        Moved::Forwards(ms) => tracing::info!(
            target: "nacre::clock",
            offset_ms = ms,
            "the system clock jumped forward"
        ),
        Moved::Behind(ms) if ms > CLOCK_JUMP_MS => tracing::warn!(
            target: "nacre::clock",
            offset_ms = ms,
            "the system clock is behind the node's time; timestamps are frozen, and are set back \
             in an hour unless the clock is corrected"
        ),
        Moved::Behind(ms) => tracing::warn!(
            target: "nacre::clock",
            offset_ms = ms,
            "the system clock is behind the node's time; timestamps are frozen until it catches up"
        ),
        Moved::Back(ms) => {
            file.write(file.epoch.unix_ms());
            tracing::warn!(
                target: "nacre::clock",
                offset_ms = ms,
                "the node's time was set back to the system clock; existing records keep their \
                 timestamps, and existing tokens expire later by this offset"
            );
        }
    }
}

/// The file, and what was last written to it.
struct ClockFile {
    path: PathBuf,
    epoch: Epoch,
    mark: Mark,
    /// When the file was written, in ms since the start of the process.
    written_ms: u64,
    has_failed: bool,
}

impl ClockFile {
    fn new(path: PathBuf, epoch: Epoch) -> Self {
        Self { path, epoch, mark: Mark::default(), written_ms: 0, has_failed: false }
    }

    /// Writes the file if it does not cover `unix_ms` and the next revisions.
    fn write_if_due(&mut self, unix_ms: u64) {
        let left = self.mark.revisions_to.saturating_sub(self.epoch.revision().max(unix_ms));
        let known_ms = self.mark.unix_ms + self.elapsed_ms() - self.written_ms;
        if left < LEFT_MIN || unix_ms > known_ms + LEAP_MS {
            self.write(unix_ms);
        }
    }

    fn elapsed_ms(&self) -> u64 {
        self.epoch.elapsed_us() / 1_000
    }

    fn write(&mut self, unix_ms: u64) {
        let Uptime { machine_start, ms } = Uptime::now();
        let revisions_to = self.epoch.revision().max(unix_ms) + AHEAD;
        let mark = Mark { unix_ms, revisions_to, machine_start, uptime_ms: ms };
        match replace(&self.path, &mark) {
            Ok(()) => {
                self.written_ms = self.elapsed_ms();
                (self.mark, self.has_failed) = (mark, false);
            }
            Err(error) if !std::mem::replace(&mut self.has_failed, true) => tracing::warn!(
                target: "nacre::clock",
                path = %self.path.display(),
                %error,
                "failed to write the clock file; after a restart with an earlier system clock, \
                 clients may ignore instance lists until it catches up"
            ),
            Err(_) => {}
        }
    }
}

/// Overwrites the file in place, durably.
fn replace(path: &Path, mark: &Mark) -> io::Result<()> {
    let is_new = !path.try_exists()?;
    let mut options = OpenOptions::new();
    let file = options.write(true).create(true).truncate(false).mode(FILE_MODE).open(path)?;
    let text = format!("{:<WIDTH$}\n", serde_json::to_string(mark)?);
    file.write_all_at(text.as_bytes(), 0)?;
    file.sync_data()?;
    match path.parent().filter(|_| is_new) {
        Some(folder) => File::open(folder)?.sync_all(),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A temporary directory, removed when dropped.
    struct Scratch(PathBuf);

    impl Scratch {
        fn new(name: &str) -> Self {
            let name = format!("nacre-clock-{}-{name}", std::process::id());
            let path = std::env::temp_dir().join(name);
            fs::create_dir_all(&path).unwrap();
            Self(path)
        }

        fn mark(&self) -> Mark {
            read(&self.0.join(FILE)).unwrap().unwrap()
        }
    }

    impl Drop for Scratch {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    #[test]
    fn a_run_begins_above_all_that_the_one_before_may_have_shown() {
        let scratch = Scratch::new("above");
        let first = start(&scratch.0);
        assert_eq!(first.epoch.revisions_above(), 0);
        let shown = first.epoch.unix_ms();
        first.epoch.record_revision(shown + 90_000);
        // What a killed process would leave: the file as it is now.
        let killed = scratch.mark();
        assert!(killed.revisions_to >= shown + AHEAD - 1_000, "{killed:?}");
        drop(first);
        let ended = scratch.mark();
        assert!(ended.revisions_to >= shown + 90_000 + AHEAD, "{ended:?}");
        // As if the run had been an hour ahead of the machine's clock.
        let ahead = Mark { unix_ms: ended.unix_ms + 3_600_000, ..ended };
        replace(&scratch.0.join(FILE), &ahead).unwrap();
        let second = start(&scratch.0);
        assert_eq!(second.epoch.revisions_above(), ahead.revisions_to);
        assert!(second.epoch.unix_ms() >= ahead.unix_ms);
        assert!(second.epoch.behind_ms() > 3_500_000);
        assert!(scratch.mark().revisions_to >= ahead.revisions_to + AHEAD);
    }

    #[test]
    fn while_the_machine_runs_we_know_how_long_ago_it_was() {
        let mark = Mark {
            unix_ms: 1_000_000,
            revisions_to: 1_240_000,
            machine_start: "one".to_owned(),
            uptime_ms: 500_000,
        };
        let unix_ms =
            |start: &str, ms| mark.before(&Uptime { machine_start: start.to_owned(), ms }).unix_ms;
        assert_eq!(unix_ms("one", 560_000), 1_060_000 + UPTIME_STEP_MS);
        assert_eq!(unix_ms("another", 560_000), 1_000_000);
        assert_eq!(unix_ms("one", 10_000), 1_000_000);
        let silent = Mark { machine_start: String::new(), ..mark };
        assert_eq!(silent.before(&Uptime::default()).unix_ms, 1_000_000);
    }

    #[test]
    fn a_file_that_is_none_stops_nothing() {
        let scratch = Scratch::new("none");
        for text in ["", "no mark", "{\"unix_ms\":7}"] {
            fs::write(scratch.0.join(FILE), text).unwrap();
            drop(start(&scratch.0));
            assert!(scratch.mark().unix_ms > 1_600_000_000_000, "{text}");
        }
        // A file that cannot be written does not stop the start either.
        fs::remove_file(scratch.0.join(FILE)).unwrap();
        fs::create_dir(scratch.0.join(FILE)).unwrap();
        let running = start(&scratch.0);
        assert!(running.epoch.unix_ms() > 1_600_000_000_000);
    }
}
