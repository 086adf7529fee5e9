//! The thread that writes the timeline's files. No error of it affects the node.

use super::convert::Converter;
use super::outages::state::OutageState;
use super::state::{Round, Timeline};
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor::pause_thread_if_late;
use nacre_runtime::panic::isolate;
use nacre_runtime::process::trim::ThreadTrimmer;
use nacre_storage::at_rest::DataKey;
use nacre_timeline::block::Cipher;
use nacre_timeline::outages::evidence::Evidence;
use nacre_timeline::snapshot::GapCause;
use nacre_timeline::store::{DIRECTORY, Store};
use nacre_transport::http1::lower_thread_priority;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::Builder;
use std::time::Duration;

pub use nacre_timeline::store::Limits;

/// The most rounds that wait for the disk.
const ROUNDS_MAX: usize = 16;

/// The timeline leaves this much free, in addition to twice the store's reserve.
const MARGIN_BYTES: u64 = 8 << 20;

/// How long a stopping node waits for the last events to be collected, and to be written.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub struct WriterSettings {
    pub data: PathBuf,
    pub limits: Limits,
    pub reserve_bytes: u64,
    pub key: Option<Arc<DataKey>>,
    pub has_database: bool,
    pub epoch: Epoch,
}

/// Dropping it waits briefly for the queued events to be written.
#[derive(Debug)]
pub struct WriterThread {
    timeline: Arc<Timeline>,
    /// Disconnects when the thread ends.
    ended: Receiver<()>,
}

impl WriterThread {
    /// Enables the timeline. Call it once, before the cores start.
    pub fn start(
        timeline: Arc<Timeline>,
        outages: Arc<OutageState>,
        settings: WriterSettings,
    ) -> io::Result<Self> {
        let (sender, rounds) = sync_channel(ROUNDS_MAX);
        timeline.rounds.get_or_init(|| sender);

        let (running, ended) = sync_channel(0);
        let shared = timeline.clone();
        let started_ms = settings.epoch.unix_ms();
        Builder::new().name("timeline".to_owned()).spawn(move || {
            Writer::new(shared, outages, settings, started_ms).run(&rounds);
            drop(running);
        })?;
        Ok(Self { timeline, ended })
    }

    /// Records that the node stops, and collects the cores' changes while they still run.
    pub fn announce_stop(&self) {
        let (sender, confirmation) = sync_channel(1);
        if self.timeline.stop.confirmation.set(sender).is_ok() {
            self.timeline.stop.waker.wake();
            let _ = confirmation.recv_timeout(STOP_TIMEOUT);
        }
    }
}

impl Drop for WriterThread {
    fn drop(&mut self) {
        let records = std::iter::from_fn(|| self.timeline.inbox.pop()).collect();
        self.timeline.submit(Round { records, is_last: true, ..Round::default() });
        let _ = self.ended.recv_timeout(STOP_TIMEOUT);
    }
}

#[derive(Debug)]
struct DataKeyCipher(Arc<DataKey>);

impl Cipher for DataKeyCipher {
    fn seal(&self, plaintext: &[u8]) -> io::Result<Vec<u8>> {
        self.0.seal(DIRECTORY.as_bytes(), plaintext)
    }

    fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        self.0.open(DIRECTORY.as_bytes(), sealed)
    }
}

struct Writer {
    timeline: Arc<Timeline>,
    outages: Arc<OutageState>,
    settings: WriterSettings,
    converter: Converter,
    store: Option<Store>,
    saved_version: (u64, u64),
    saved_evidence: Arc<Evidence>,
    /// When the last round for which the files were open began.
    last_round_ms: u64,
    is_failing: bool,
}

impl Writer {
    fn new(
        timeline: Arc<Timeline>,
        outages: Arc<OutageState>,
        settings: WriterSettings,
        started_ms: u64,
    ) -> Self {
        Self {
            converter: Converter::new(timeline.clone(), settings.has_database, started_ms),
            timeline,
            outages,
            settings,
            store: None,
            saved_version: (0, 0),
            saved_evidence: Arc::default(),
            last_round_ms: started_ms,
            is_failing: false,
        }
    }

    fn run(mut self, rounds: &Receiver<Round>) {
        self.handle(Round::default());
        self.timeline.is_loaded.store(true, Ordering::Release);
        lower_thread_priority();

        let mut trimmer = ThreadTrimmer::default();
        while let Some(round) = trimmer.receive(rounds) {
            let is_last = round.is_last;
            self.handle(round);
            if is_last {
                break;
            }
        }
        self.store.into_iter().for_each(Store::close);
    }

    fn handle(&mut self, round: Round) {
        let result = isolate("timeline", || self.write_round(round));
        let error = result.unwrap_or_else(|panic| Err(io::Error::other(panic.to_string()))).err();

        match (std::mem::replace(&mut self.is_failing, error.is_some()), error) {
            (false, Some(error)) => {
                tracing::warn!(target: "nacre::timeline", %error, "failed to write the timeline");
            }
            (true, None) => {
                tracing::info!(target: "nacre::timeline", "the timeline is written again")
            }
            _ => {}
        }
    }

    fn open(&mut self, now_ms: u64) -> io::Result<Store> {
        let WriterSettings { data, limits, key, .. } = &self.settings;
        let cipher = key.clone().map(|key| Arc::new(DataKeyCipher(key)) as Arc<dyn Cipher>);
        let mut store = Store::open(&data.join(DIRECTORY), *limits, cipher, self.last_round_ms)?;
        if self.is_failing {
            store.add_gap(GapCause::Disk, [self.last_round_ms, now_ms], None);
        }

        let outages = store.load_outages();
        self.saved_version = outages.version;
        self.outages.keep_newer(Arc::new(outages));

        self.saved_evidence = Arc::new(store.load_evidence());
        self.outages.edit_evidence(|own| own.merge(&self.saved_evidence));
        Ok(store)
    }

    fn write_round(&mut self, mut round: Round) -> io::Result<()> {
        let now_ms = self.settings.epoch.unix_ms();
        let mut store = match self.store.take() {
            Some(store) => store,
            None => self.open(now_ms)?,
        };
        let period = [std::mem::replace(&mut self.last_round_ms, now_ms), now_ms];
        self.converter.take_notes(&mut round, now_ms);

        let metrics = &self.timeline.metrics;
        metrics.flapping.add(round.cores.iter().map(|it| it.suppressed).sum());
        let dropped = self.timeline.dropped.swap(0, Ordering::Relaxed);
        if dropped > 0 {
            metrics.overload.add(dropped);
            store.add_gap(GapCause::Overload, period, Some(dropped));
        }

        let appended = self.append(&mut store, round, period);
        let saved = self.save_state(&mut store);
        self.timeline.metrics.bytes.set(store.bytes());
        let snapshot = store.snapshot(now_ms).with_pauses(pause_thread_if_late);
        self.timeline.snapshot.store(Some(Arc::new(snapshot)));
        self.store = Some(store);
        appended.and(saved)
    }

    fn append(&self, store: &mut Store, round: Round, period: [u64; 2]) -> io::Result<()> {
        let mut count = 0;
        let mut records = self.converter.convert(round).inspect(|_| count += 1);
        let result = self.make_room(store, period[1]).and_then(|()| store.append(&mut records));
        // The other nodes still get their copies.
        records.for_each(drop);

        let metrics = &self.timeline.metrics;
        let counter = if result.is_ok() { &metrics.written } else { &metrics.disk };
        counter.add(count);
        if result.is_err() && count > 0 {
            store.add_gap(GapCause::Disk, period, None);
        }
        result
    }

    fn make_room(&self, store: &mut Store, now_ms: u64) -> io::Result<()> {
        let disk = rustix::fs::statvfs(&self.settings.data)?;
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
        let shortage = (2 * self.settings.reserve_bytes + MARGIN_BYTES).saturating_sub(free_bytes);
        let has_room = shortage <= store.bytes();

        store.enforce_limits(now_ms, shortage)?;
        has_room.then_some(()).ok_or_else(|| io::Error::other("too little free disk space"))
    }

    fn save_state(&mut self, store: &mut Store) -> io::Result<()> {
        // In this order, the table has the decision on all evidence that has been forgotten.
        let evidence = self.outages.evidence();
        let outages = self.outages.table();

        if outages.version != self.saved_version {
            store.save_outages(&outages)?;
            self.saved_version = outages.version;
        }
        if evidence != self.saved_evidence {
            store.save_evidence(&evidence)?;
            self.saved_evidence = evidence;
        }
        store.save_gaps()
    }
}
