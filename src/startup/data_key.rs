//! The data encryption key: loaded or generated at startup, and rewrapped on KMS key rotation.

use crate::settings::Settings;
use crate::startup::store_check::CheckedStore;
use crate::startup::{roster, saved_instances};
use nacre_admin::commands::reset;
use nacre_messages::health::Check;
use nacre_node::consistency::state_check;
use nacre_node::kms::Kms;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics::MetricsConfig;
use nacre_node::telemetry::shared_counter::{MetricSource, SharedCounter};
use nacre_runtime::executor::now;
use nacre_runtime::process::failure::{FatalError, exit};
use nacre_runtime::process::signals::Signals;
use nacre_storage::at_rest::{self, Base64Bytes, DataKeyStore, KeyEnvelope, SmallFileCipher};
use nacre_storage::raft::files::sealed::{encrypt_directory, remove_staging};
use nacre_storage::raft::files::{FileLoss, FileWatch};
use nacre_storage::raft::{self, store};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{Builder, sleep};
use std::time::Duration;

/// How long startup waits for an unreachable key service, which may be starting at the same time.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How often to check whether the key service has rotated its key.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// How often to check that the key file is still in place.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct KeyCheckMetrics {
    unchanged: SharedCounter,
    renewed: SharedCounter,
    failed: SharedCounter,
}

impl KeyCheckMetrics {
    fn new() -> Self {
        const HELP: &str = "Checks of the data key with the key service, by outcome";
        let counter =
            |outcome| SharedCounter::new("nacre_data_key_checks", HELP, [("outcome", outcome)]);
        Self { unchanged: counter("same"), renewed: counter("renewed"), failed: counter("failed") }
    }
}

impl MetricSource for KeyCheckMetrics {
    fn counters(&self) -> Vec<&SharedCounter> {
        vec![&self.unchanged, &self.renewed, &self.failed]
    }
}

/// The data directory's key, if it is encrypted. The key service is watched until this is dropped.
#[derive(Debug, Default)]
pub struct DataKey(Option<(DataKeyStore, SyncSender<()>, Arc<KeyCheckMetrics>)>);

impl DataKey {
    pub fn key_store(&self) -> Option<&DataKeyStore> {
        self.0.as_ref().map(|(key_store, ..)| key_store)
    }

    pub fn file_cipher(&self) -> SmallFileCipher {
        SmallFileCipher::new(self.key_store().map(|key_store| key_store.key.clone()))
    }

    pub fn add_metrics(&self, config: MetricsConfig) -> MetricsConfig {
        match &self.0 {
            Some((_, _, checks)) => config.with_source(checks.clone()),
            None => config,
        }
    }
}

fn failed(error: io::Error) -> FatalError {
    FatalError::new(exit::DATA, format!("encrypted data: {error}"))
}

/// Decrypts the key in the data directory's `envelope`, if it has one. Writes nothing.
///
/// # Errors
/// The key service is unknown or unreachable, or rejects the request.
pub fn decrypt(
    settings: &Settings,
    signals: &Signals,
    envelope: Option<KeyEnvelope>,
) -> Result<Option<DataKeyStore>, FatalError> {
    let Some(envelope) = envelope else {
        if settings.kms.is_none() && reset::needs_key_service(&settings.data) {
            let reason = "a reset could not read the node's key service; set nacre.data.kms";
            return Err(failed(io::Error::other(reason)));
        }
        return Ok(None);
    };

    let kms = Kms::select(settings.kms.as_ref(), &envelope);
    let key_store = retry_while_kms_unreachable(signals, || kms.unwrap_key(envelope.clone()));
    key_store.map(Some).map_err(|error| {
        failed(io::Error::other(format!(
            "{error}; check the key service, and that raft/data.key is this node's own"
        )))
    })
}

/// Watches the store's key and its key service. If a service is configured and the store has no
/// key, generates one and encrypts the existing data, which the check has found to be plaintext.
///
/// # Errors
/// The key service is unreachable or rejects the request, or the files cannot be written.
pub fn open(
    settings: &Settings,
    signals: &Signals,
    store: &CheckedStore,
    members: &Members,
) -> Result<DataKey, FatalError> {
    let dir = settings.data.join(raft::DIR);
    let key_store = match (&store.key_store, &settings.kms) {
        (Some(key_store), _) => key_store.clone(),
        (None, None) => return Ok(DataKey::default()),
        (None, Some(kms)) => {
            let key_store =
                retry_while_kms_unreachable(signals, || kms.create_data_key()).map_err(failed)?;
            enable_encryption(&dir, &key_store).map_err(failed)?;
            key_store
        }
    };
    remove_staging(&dir).map_err(failed)?;
    let cipher = SmallFileCipher::new(Some(key_store.key.clone()));
    // These small files contain secrets. Each is encrypted as a whole.
    for name in nacre_node::hooks::webhook::backlog_files().chain([super::token_key::FILE.into()]) {
        encrypt_file(&settings.data, &name, &cipher).map_err(failed)?;
    }
    saved_instances::encrypt_plaintext_file(&settings.data, &cipher).map_err(failed)?;
    let (running, checks) =
        spawn_key_watcher(&key_store, &dir, &store.watch, members).map_err(failed)?;
    Ok(DataKey(Some((key_store, running, checks))))
}

fn retry_while_kms_unreachable(
    signals: &Signals,
    call: impl Fn() -> io::Result<DataKeyStore>,
) -> io::Result<DataKeyStore> {
    let started_at = now();
    let mut was_logged = false;
    loop {
        let error = match call() {
            Ok(key_store) => return Ok(key_store),
            Err(error) => error,
        };
        if now() - started_at >= STARTUP_TIMEOUT || signals.take_pending() {
            return Err(error);
        }
        if !std::mem::replace(&mut was_logged, true) {
            tracing::warn!(
                target: "nacre::start",
                %error,
                "cannot decrypt the data directory yet; retrying"
            );
        }
        sleep(RETRY_INTERVAL);
    }
}

fn enable_encryption(dir: &Path, key_store: &DataKeyStore) -> io::Result<()> {
    if !raft::is_new_store(dir) {
        tracing::info!(
            target: "nacre::start",
            path = %dir.display(),
            "encrypting the data directory"
        );
        let plain_names = [roster::FILE, state_check::MARKER_FILE];
        return encrypt_directory(dir, &store::FILES, &plain_names, key_store);
    }
    raft::Directory::new(dir)?;
    key_store.envelope.write(dir)
}

fn encrypt_file(data: &Path, name: &str, cipher: &SmallFileCipher) -> io::Result<()> {
    let path = data.join(name);
    let text = match fs::read(&path) {
        Ok(text) if cipher.needs_encryption(&text) => text,
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => return Ok(()),
    };
    nacre_runtime::file::write_atomic(&path, &cipher.seal(name, text)?)
}

/// Polls the key file, and the key service for key rotation, until the returned sender is dropped.
fn spawn_key_watcher(
    key_store: &DataKeyStore,
    dir: &Path,
    watch: &Arc<FileWatch>,
    members: &Members,
) -> io::Result<(SyncSender<()>, Arc<KeyCheckMetrics>)> {
    let (running, ended) = sync_channel(1);
    let checks = Arc::new(KeyCheckMetrics::new());
    let mut watcher = KeyWatcher {
        kms: Kms::new(key_store.envelope.kms.clone()),
        dir: dir.to_owned(),
        key_store: key_store.clone(),
        unsaved_key: None,
        watch: watch.clone(),
        checks: checks.clone(),
        members: members.clone(),
    };
    let body = move || {
        let mut rotation_due_at = now();
        loop {
            watcher.check_file();
            if now() >= rotation_due_at {
                watcher.check_rotation();
                rotation_due_at = now() + CHECK_INTERVAL;
            }
            if ended.recv_timeout(FILE_CHECK_INTERVAL) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
    };
    Builder::new().name("data-key".to_owned()).spawn(body)?;
    Ok((running, checks))
}

struct KeyWatcher {
    kms: Kms,
    dir: PathBuf,
    key_store: DataKeyStore,
    /// The re-encrypted key of the last write, which may be in the file even if the write failed.
    unsaved_key: Option<Base64Bytes>,
    watch: Arc<FileWatch>,
    checks: Arc<KeyCheckMetrics>,
    members: Members,
}

impl KeyWatcher {
    /// Reports a key file with which the node could not start again. A read error is no evidence.
    fn check_file(&self) {
        let path = self.dir.join(at_rest::FILE);
        let is_own = |text: &[u8]| {
            serde_json::from_slice(text).is_ok_and(|KeyEnvelope { ciphertext, .. }| {
                ciphertext == self.key_store.envelope.ciphertext
                    || Some(ciphertext) == self.unsaved_key
            })
        };

        match fs::read(&path) {
            Ok(text) if !is_own(&text) => self.watch.report(&path, FileLoss::Replaced),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.watch.report(&path, FileLoss::Removed);
            }
            _ => {}
        }
    }

    fn check_rotation(&mut self) {
        match self.rewrap_if_rotated() {
            Ok(is_new) => {
                if self.members.set_alert(Check::KeyService, None) {
                    tracing::warn!(target: "nacre::start", "the key service is available again");
                }
                if is_new { self.checks.renewed.inc() } else { self.checks.unchanged.inc() }
            }
            Err(error) => {
                self.checks.failed.inc();
                let message = format!("{error}; the node keeps running, but cannot restart");
                if self.members.set_alert(Check::KeyService, Some(message)) {
                    tracing::warn!(
                        target: "nacre::start",
                        %error,
                        "key service check failed; the node keeps running, but cannot restart \
                         until it succeeds"
                    );
                }
            }
        }
    }

    /// Re-encrypts the data key if the key service has rotated its key. Returns true if so.
    fn rewrap_if_rotated(&mut self) -> io::Result<bool> {
        let key_id = self.kms.current_key_id()?;
        if key_id == self.key_store.envelope.key_id {
            return Ok(false);
        }
        let renewed = self.kms.rewrap_key(&self.key_store)?;

        // The directory may now be another store's, whose key must not be overwritten.
        self.check_file();
        if self.watch.loss().is_some() {
            return Ok(false);
        }

        self.unsaved_key = Some(renewed.envelope.ciphertext.clone());
        renewed.envelope.write(&self.dir)?;
        let key_id = &renewed.envelope.key_id;
        tracing::info!(target: "nacre::start", %key_id, "re-encrypted the data key");
        self.key_store = renewed;
        Ok(true)
    }
}
