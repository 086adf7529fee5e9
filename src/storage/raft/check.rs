//! Reports the contents and any corruption of a stopped node's files, without modifying them.

use super::DecodeError;
use super::encoding::{StoredEntry, Totals, encode_log_id, encode_stored_membership, unpack_batch};
use super::files::{Overlay, ReadOnlyDirectory, StoreFiles, sync_and_drop_cache};
use super::limits::STORE_CACHE_BYTES;
use super::store::StoreContext;
use super::store::log_file::{self, legacy, replay};
use super::store::redb_file::{EMPTY_FILE_ERROR, FileError, Identity, META, read_identity};
use super::store::state_file::{self, RECORDS, check_totals, verify_record};
use super::types::{LogId, Membership, Payload, Vote, term_of};
use crate::at_rest;
use nacre_shards::durable::{Table, version};
use openraft::LogIdOptionExt;
use redb::{Builder, Database, DatabaseError, ReadableDatabase, ReadableTable, StorageBackend};
use std::cell::Cell;
use std::fmt;
use std::hash::Hasher;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// Checking a file stops after this many findings, since one corrupt page affects many records.
const FINDINGS_MAX: usize = 20;

/// redb's repair progress at the start of its second pass, when all pages have been checked.
const PAGES_CHECKED: f64 = 0.5;

thread_local! {
    static CURRENT_FILE: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// The file that this thread is checking. A panic caused by its contents is reported as a finding.
pub fn file_being_checked() -> Option<&'static str> {
    CURRENT_FILE.get()
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckFinding {
    pub file: String,
    /// The problem, as a sentence.
    pub what: String,
}

impl fmt::Display for CheckFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.file, self.what)
    }
}

#[derive(Debug, Default)]
pub struct LogReport {
    pub bytes: u64,
    pub identity: Option<Identity>,
    pub vote: Option<Vote>,
    pub purged: Option<LogId>,
    pub first: Option<LogId>,
    pub last: Option<LogId>,
    pub entries: u64,
    pub commands: u64,
    pub entry_bytes: u64,
    /// The last membership in the log, and the id of its entry.
    pub membership: Option<(LogId, Membership)>,
    /// Index and term of each entry, to compare with the checkpoint.
    terms: Vec<(u64, u64)>,
}

#[derive(Debug, Default)]
pub struct StateReport {
    pub bytes: u64,
    pub identity: Option<Identity>,
    pub head: state_file::CheckpointMeta,
    /// Totals of the records actually read, to compare with those in the checkpoint's metadata.
    pub found: Totals,
    /// A raised version is checkpointed immediately, so the log rarely has a higher one.
    pub cluster_version: u16,
}

#[derive(Debug, Default)]
pub struct CheckReport {
    pub log: Option<LogReport>,
    pub state: Option<StateReport>,
    pub findings: Vec<CheckFinding>,
    /// A checksum over all contents, in order: equal digests mean equal contents.
    pub digest: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckDepth {
    /// Verifies every page and every checksum.
    Thorough,
    /// Verifies every page, but does not read the checkpoint's records.
    Pages,
    /// Skips the page integrity check and the checkpoint's records.
    Quick,
}

/// Checks the log and the checkpoint. Nothing is written, not even redb's repairs.
pub fn check_files(files: &dyn StoreFiles, depth: CheckDepth) -> std::io::Result<CheckReport> {
    let mut report = CheckReport::default();
    let mut digest = StableChecksum::default();
    let names = [log_file::NAME, state_file::NAME];
    let exists = [files.exists(names[0])?, files.exists(names[1])?];
    if has_only_legacy_log(files)? {
        return Err(std::io::Error::new(
            std::io::ErrorKind::Unsupported,
            format!(
                "{} has an older format; start nacre once to convert it to {}",
                files.display_path(legacy::NAME),
                log_file::NAME
            ),
        ));
    }
    if exists == [false, false] {
        return Err(std::io::Error::new(
            std::io::ErrorKind::NotFound,
            format!(
                "neither {} nor {} exists",
                files.display_path(names[0]),
                files.display_path(names[1])
            ),
        ));
    }
    if exists[0] {
        let file = open_uncached(files, names[0])?;
        let mut log = LogReport { bytes: file.len()?, ..LogReport::default() };
        check_file(files, names[0], &mut report.findings, |found| {
            scan_log(&*file, &mut log, found, &mut digest)
        });
        report.log = Some(log);
    }
    if exists[1] {
        check_state(files, depth, &mut report, &mut digest)?;
    }
    check_log_against_state(files, &mut report);
    report.digest = digest.0.finish();
    Ok(report)
}

/// The findings are the reasons why a node must not start on these files, the likeliest first.
/// Nothing is written. Unlike [`check_files`], it also reads a log in the legacy format.
///
/// # Errors
/// There is no store, or a file cannot be opened or synced.
pub fn check_before_start(
    files: &Arc<dyn StoreFiles>,
    has_key: bool,
) -> std::io::Result<CheckReport> {
    let mut report = match has_only_legacy_log(&**files)? {
        true => check_legacy_files(files)?,
        false => check_files(&**files, CheckDepth::Pages)?,
    };

    report.add_start_findings(&**files, has_key);
    Ok(report)
}

impl CheckReport {
    /// Adds the findings about files that are intact, but are not the node's current ones. They
    /// prevent a start, although the data that is left can still be backed up.
    pub fn add_start_findings(&mut self, files: &dyn StoreFiles, has_key: bool) {
        let finding = |name, what: String| CheckFinding { file: files.display_path(name), what };
        let log_identity = self.log.as_ref().and_then(|log| log.identity);
        let state_identity = self.state.as_ref().and_then(|state| state.identity);

        match (&self.log, &self.state) {
            (Some(_), Some(_)) if log_identity.or(state_identity).is_none() => {
                let what = match has_key {
                    true => "the key decrypts no file of the store; it may be another node's",
                    false => "the file is missing, and the store is encrypted or damaged",
                };
                self.findings.insert(0, finding(at_rest::FILE, what.to_owned()));
            }
            _ if !self.findings.is_empty() => {}
            // A new node creates its checkpoint before it votes.
            (Some(log), None) if log.vote.is_some() => {
                let what = "the file is missing; `nacre backup` can save the data from the log";
                self.findings.push(finding(state_file::NAME, what.to_owned()));
            }
            (Some(log), Some(state)) if is_log_outdated(log, state) => {
                let applied = state.head.applied.index().unwrap_or(0);
                let what = format!(
                    "the log is an older copy: it lacks entry {applied}, which state.redb has. \
                     `nacre backup` can save the data up to that entry"
                );
                self.findings.push(finding(log_file::NAME, what));
            }
            _ => {}
        }
    }
}

/// A sole voter applies only entries that are in its own log. Other members also apply those that
/// a quorum has, and get the missing ones from their leader.
fn is_log_outdated(log: &LogReport, state: &StateReport) -> bool {
    let voters = state.head.membership.membership().voter_ids();
    let is_sole_voter = voters.eq(log.identity.map(|identity| identity.node));

    is_sole_voter && log.last.or(log.purged).index() < state.head.applied.index()
}

fn has_only_legacy_log(files: &dyn StoreFiles) -> std::io::Result<bool> {
    Ok(!files.exists(log_file::NAME)? && files.exists(legacy::NAME)?)
}

fn check_legacy_files(files: &Arc<dyn StoreFiles>) -> std::io::Result<CheckReport> {
    let mut report = CheckReport::default();
    let mut log = LogReport::default();
    let read_only = StoreContext::new(Arc::new(ReadOnlyDirectory::new(files.clone())));
    check_file(&**files, legacy::NAME, &mut report.findings, |_| {
        let read = legacy::read_legacy_log(&read_only).map_err(|error| error.to_string())?;
        (log.identity, log.vote, log.purged) = (Some(read.identity), read.vote, read.purged);
        Ok(read.entries.iter().try_for_each(|entry| add_entry_to_report(&mut log, entry))?)
    });
    report.log = Some(log);

    if files.exists(state_file::NAME)? {
        check_state(&**files, CheckDepth::Pages, &mut report, &mut StableChecksum::default())?;
    }
    check_log_against_state(&**files, &mut report);
    Ok(report)
}

fn check_state(
    files: &dyn StoreFiles,
    depth: CheckDepth,
    report: &mut CheckReport,
    digest: &mut StableChecksum,
) -> std::io::Result<()> {
    let file = open_uncached(files, state_file::NAME)?;
    let mut state = StateReport { bytes: file.len()?, ..StateReport::default() };
    let overlay = Overlay::new(file)?;

    check_file(files, state_file::NAME, &mut report.findings, |found| {
        if depth == CheckDepth::Pages && state.bytes > 0 {
            verify_pages(Overlay::new(files.open(state_file::NAME)?)?)?;
        }
        let database = open_state(overlay, state.bytes, depth)?;
        scan_state(&database, &mut state, depth, found, digest)
    });
    report.state = Some(state);
    Ok(())
}

/// Runs only the first pass of redb's integrity check, which verifies the pages' checksums.
fn verify_pages(overlay: Overlay) -> Result<(), FileError> {
    let mut builder = Builder::new();
    builder.set_cache_size(STORE_CACHE_BYTES);
    builder.set_check_integrity_on_open(true);
    builder.set_repair_callback(|session| {
        if session.progress() >= PAGES_CHECKED {
            session.abort();
        }
    });

    match builder.create_with_backend(overlay) {
        Ok(_) | Err(DatabaseError::RepairAborted) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Opens a file and drops its cached pages, so that the check sees what would survive a power cut.
fn open_uncached(files: &dyn StoreFiles, name: &str) -> std::io::Result<Box<dyn StorageBackend>> {
    let file = files.open(name)?;
    match sync_and_drop_cache(files, name, &*file) {
        // Tolerate a read-only file system, since this check is needed most after a disk error.
        Err(error) if error.kind() == std::io::ErrorKind::ReadOnlyFilesystem => Ok(file),
        result => result.map(|()| file),
    }
}

/// Runs `scan` on one file, and records its problems, its error or its panic as findings.
fn check_file(
    files: &dyn StoreFiles,
    name: &'static str,
    findings: &mut Vec<CheckFinding>,
    scan: impl FnOnce(&mut Vec<String>) -> Result<(), FileError>,
) {
    let mut problems = Vec::new();
    CURRENT_FILE.set(Some(name));
    let scanned = catch_unwind(AssertUnwindSafe(|| scan(&mut problems)));
    CURRENT_FILE.set(None);
    match scanned {
        Ok(Ok(())) => {}
        Ok(Err(FileError::Redb(error))) => {
            problems.push(format!("failed to read the file: {error}"))
        }
        Ok(Err(FileError::Invalid(what))) => problems.push(what),
        Err(_) => problems.push("the file's pages are corrupt".to_owned()),
    }
    let file = files.display_path(name);
    findings.extend(problems.into_iter().map(|what| CheckFinding { file: file.clone(), what }));
}

fn open_state(overlay: Overlay, bytes: u64, depth: CheckDepth) -> Result<Database, FileError> {
    if bytes == 0 {
        // Reject an empty file, because redb would create a new database in it.
        return Err(FileError::Invalid(EMPTY_FILE_ERROR.to_owned()));
    }
    let mut builder = Builder::new();
    builder.set_cache_size(STORE_CACHE_BYTES);
    builder.set_check_integrity_on_open(depth == CheckDepth::Thorough);
    Ok(builder.create_with_backend(overlay)?)
}

fn add_finding(problems: &mut Vec<String>, problem: String) -> Result<(), FileError> {
    problems.push(problem);
    if problems.len() < FINDINGS_MAX {
        return Ok(());
    }
    Err(FileError::Invalid("too many errors; the rest of the file was not checked".to_owned()))
}

fn scan_log(
    file: &dyn StorageBackend,
    log: &mut LogReport,
    problems: &mut Vec<String>,
    digest: &mut StableChecksum,
) -> Result<(), FileError> {
    let head = replay::read_file_header(file)?;
    log.identity = Some(head.identity);
    let read = replay::replay_log(file, &head, &mut |problem| add_finding(problems, problem))?;
    (log.vote, log.purged) = (read.vote, read.purged);
    digest.add_identity(head.identity);
    digest.add_str(&format!("{:?}", read.vote));
    digest.add_log_id(read.purged);
    for entry in &read.entries {
        entry.write_rows(|key, bytes, fill| {
            let mut row = vec![0; bytes];
            fill(&mut row);
            digest.add_u64(key);
            digest.add_bytes(&row);
            Ok::<_, FileError>(())
        })?;
        if let Err(problem) = add_entry_to_report(log, entry) {
            add_finding(problems, problem.to_string())?;
        }
    }
    Ok(())
}

fn add_entry_to_report(log: &mut LogReport, entry: &StoredEntry) -> Result<(), DecodeError> {
    log.first.get_or_insert(entry.id());
    log.last = Some(entry.id());
    log.entries += 1;
    log.entry_bytes += entry.len() as u64;
    log.terms.push((entry.index, entry.term));
    match entry.payload()? {
        Payload::Blank => {}
        Payload::Normal(batch) => log.commands += unpack_batch(&batch)?.len() as u64,
        Payload::Membership(membership) => log.membership = Some((entry.id(), membership)),
    }
    Ok(())
}

fn scan_state(
    database: &Database,
    state: &mut StateReport,
    depth: CheckDepth,
    problems: &mut Vec<String>,
    digest: &mut StableChecksum,
) -> Result<(), FileError> {
    let txn = database.begin_read()?;
    let meta = txn.open_table(META)?;
    let identity = read_identity(&meta)?;
    state.identity = Some(identity);
    state.head = state_file::read_checkpoint_meta(&meta)?;
    digest.add_identity(identity);
    digest.add_log_id(state.head.applied);
    digest.add_bytes(&encode_stored_membership(&state.head.membership));
    digest.add_bytes(&state.head.totals.encode());
    let records = txn.open_table(RECORDS)?;
    // The full scan and the start report an invalid record.
    let key = [&[Table::Cluster as u8], version::KEY].concat();
    let stored_version = records.get(&*key)?.and_then(|stored| {
        let record = verify_record(&key, stored.value()).ok()?;
        version::decode_version_record(version::KEY, record.value).ok()
    });
    state.cluster_version = stored_version.unwrap_or(version::UNSET);
    if depth != CheckDepth::Thorough {
        state.found = state.head.totals.clone();
        return Ok(());
    }
    for row in records.iter()? {
        let (key, stored) = row?;
        digest.add_bytes(key.value());
        digest.add_bytes(stored.value());
        match verify_record(key.value(), stored.value()) {
            Ok(row) => state.found.add_record(row.table as u8, row.checksum, row.value.len()),
            Err(problem) => add_finding(problems, problem.to_string())?,
        }
    }
    if problems.is_empty() {
        check_totals(&state.head.totals, &state.found)?;
    }
    Ok(())
}

fn check_log_against_state(files: &dyn StoreFiles, report: &mut CheckReport) {
    let finding = |what: String| CheckFinding { file: files.display_path(state_file::NAME), what };
    let (Some(log), Some(state)) = (&report.log, &report.state) else {
        let (name, what) = match &report.log {
            Some(log) if log.purged.is_none() => return,
            Some(_) => {
                (state_file::NAME, "the checkpoint is missing, and the log has been compacted")
            }
            None => (log_file::NAME, "the log and the vote are missing, but a checkpoint exists"),
        };
        let file = files.display_path(name);
        report.findings.push(CheckFinding { file, what: what.to_owned() });
        return;
    };
    let (Some(ours), Some(theirs)) = (log.identity, state.identity) else { return };
    if ours != theirs {
        report
            .findings
            .push(finding("the checkpoint and log.wal belong to different nodes".to_owned()));
    }
    let applied = state.head.applied;
    if log.purged.index() > applied.index() {
        let (from, to) = (applied.next_index(), log.purged.index().unwrap_or(0));
        report.findings.push(finding(format!(
            "entries {from} to {to} are missing from both the log and the checkpoint"
        )));
    }
    let same = |id: &LogId| log.terms.iter().find(|(index, _)| *index == id.index());
    if let Some(id) = &applied
        && let Some((index, term)) = same(id)
        && *term != term_of(id)
    {
        report.findings.push(finding(format!(
            "entry {index} has term {} in the checkpoint, but term {term} in log.wal",
            term_of(id)
        )));
    }
}

/// A checksum that is the same on every machine and in every build.
#[derive(Default)]
struct StableChecksum(Fnv);

impl StableChecksum {
    fn add_u64(&mut self, number: u64) {
        self.0.write(&number.to_le_bytes());
    }

    fn add_bytes(&mut self, bytes: &[u8]) {
        self.add_u64(bytes.len() as u64);
        // Hashing the bytes' CRC is eight times as fast, and still detects any changed bit.
        self.add_u64(u64::from(crc32c::crc32c(bytes)));
    }

    fn add_str(&mut self, text: &str) {
        self.add_bytes(text.as_bytes());
    }

    fn add_log_id(&mut self, id: Option<LogId>) {
        let mut bytes = Vec::new();
        encode_log_id(&mut bytes, id.as_ref());
        self.add_bytes(&bytes);
    }

    fn add_identity(&mut self, identity: Identity) {
        self.add_u64(identity.node);
        self.0.write(&identity.cluster.to_le_bytes());
    }
}

struct Fnv(u64);

impl Default for Fnv {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Hasher for Fnv {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
