//! The key of an encrypted data directory: loaded or generated at startup, and re-encrypted when
//! the key service rotates its key.

use crate::settings::Settings;
use crate::startup::remembered;
use nacre_api::local_admin::reset;
use nacre_node::kms::Kms;
use nacre_node::telemetry::metrics::Shape;
use nacre_node::telemetry::tally::{Tallied, Tally};
use nacre_runtime::executor::now;
use nacre_runtime::process::failure::{Failure, exit};
use nacre_runtime::process::signals::Signals;
use nacre_storage::at_rest::{Envelope, SmallFileCipher, Vault};
use nacre_storage::raft::files::sealed::{encrypt, forget_other};
use nacre_storage::raft::{self, store};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{Builder, sleep};
use std::time::Duration;

/// How long startup waits for an unreachable key service, and the retry interval: both may start at
/// the same time.
const PATIENCE: Duration = Duration::from_secs(60);
const AGAIN: Duration = Duration::from_millis(500);

/// Interval of checking the service's current key id.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Small files with secrets, which are encrypted as a whole.
const SECRETS: [&str; 2] = [crate::startup::token_key::FILE, nacre_node::hooks::webhook::FILE];

/// Counters of the periodic key checks.
#[derive(Debug)]
pub struct Checks {
    same: Tally,
    renewed: Tally,
    failed: Tally,
}

impl Checks {
    fn new() -> Self {
        const HELP: &str = "Checks of the data key with the key service, by outcome";
        let tally = |outcome| Tally::new("nacre_data_key_checks", HELP, [("outcome", outcome)]);
        Self { same: tally("same"), renewed: tally("renewed"), failed: tally("failed") }
    }
}

impl Tallied for Checks {
    fn tallies(&self) -> Vec<&Tally> {
        vec![&self.same, &self.renewed, &self.failed]
    }
}

/// The data directory's key, if it is encrypted. The key service is watched until this is dropped.
#[derive(Debug, Default)]
pub struct DataKey(Option<(Vault, SyncSender<()>, Arc<Checks>)>);

impl DataKey {
    pub fn vault(&self) -> Option<&Vault> {
        self.0.as_ref().map(|(vault, ..)| vault)
    }

    /// The cipher for small files.
    pub fn texts(&self) -> SmallFileCipher {
        SmallFileCipher::new(self.vault().map(|vault| vault.key.clone()))
    }

    /// Adds its counters to the metrics.
    pub fn counted(&self, shape: Shape) -> Shape {
        match &self.0 {
            Some((_, _, checks)) => shape.with(checks.clone()),
            None => shape,
        }
    }
}

/// Loads the data directory's key and watches its key service. If a service is configured and there
/// is no key, generates one and encrypts the existing data.
///
/// # Errors
/// The key service is unreachable or rejects the request, or the files cannot be written.
pub fn open(settings: &Settings, signals: &Signals) -> Result<DataKey, Failure> {
    let folder = settings.data.join(raft::FOLDER);
    let failed = |error: io::Error| Failure::new(exit::DATA, format!("encrypted data: {error}"));
    let vault = match (Envelope::read(&folder).map_err(failed)?, &settings.kms) {
        (None, None) if reset::needs_key(&settings.data) => {
            let reason = "a reset could not read the node's key service; set nacre.data.kms";
            return Err(failed(io::Error::other(reason)));
        }
        (None, None) => return Ok(DataKey::default()),
        (Some(envelope), kms) => {
            // The service may have another socket since the last start.
            let kms = kms.clone().unwrap_or_else(|| Kms::new(envelope.kms.clone()));
            patiently(signals, || kms.open_key(envelope.clone())).map_err(failed)?
        }
        (None, Some(kms)) => {
            let vault = patiently(signals, || kms.create_key()).map_err(failed)?;
            begin(&folder, &vault).map_err(failed)?;
            vault
        }
    };
    forget_other(&folder).map_err(failed)?;
    let texts = SmallFileCipher::new(Some(vault.key.clone()));
    for name in SECRETS {
        encrypt_text(&settings.data, name, &texts).map_err(failed)?;
    }
    remembered::encrypt(&settings.data, &texts).map_err(failed)?;
    let (running, checks) = follow(&vault, &folder).map_err(failed)?;
    Ok(DataKey(Some((vault, running, checks))))
}

/// Retries a call to the key service until it succeeds or times out.
fn patiently(signals: &Signals, ask: impl Fn() -> io::Result<Vault>) -> io::Result<Vault> {
    let began = now();
    let mut was_told = false;
    loop {
        let error = match ask() {
            Ok(vault) => return Ok(vault),
            Err(error) => error,
        };
        if now() - began >= PATIENCE || signals.is_pending() {
            return Err(error);
        }
        if !std::mem::replace(&mut was_told, true) {
            tracing::warn!(
                target: "nacre::start",
                %error,
                "cannot decrypt the data directory yet; retrying"
            );
        }
        sleep(AGAIN);
    }
}

fn begin(folder: &Path, vault: &Vault) -> io::Result<()> {
    if !raft::is_new(folder) {
        tracing::info!(
            target: "nacre::start",
            path = %folder.display(),
            "encrypting the data directory"
        );
        return encrypt(folder, &store::FILES, vault);
    }
    raft::Folder::new(folder)?;
    vault.envelope.write(folder)
}

fn encrypt_text(data: &Path, name: &str, texts: &SmallFileCipher) -> io::Result<()> {
    let path = data.join(name);
    let text = match fs::read(&path) {
        Ok(text) if texts.must_seal(&text) => text,
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => return Ok(()),
    };
    nacre_runtime::file::write_atomic(&path, &texts.sealed(name, text)?)
}

/// Watches the key service until the sender is dropped.
fn follow(vault: &Vault, folder: &Path) -> io::Result<(SyncSender<()>, Arc<Checks>)> {
    let (running, ended) = sync_channel(1);
    let checks = Arc::new(Checks::new());
    let mut follower = Follower {
        kms: Kms::new(vault.envelope.kms.clone()),
        folder: folder.to_owned(),
        vault: vault.clone(),
        checks: checks.clone(),
        refused: None,
    };
    let life = move || {
        loop {
            follower.look();
            if ended.recv_timeout(LOOK_EVERY) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
    };
    Builder::new().name("data-key".to_owned()).spawn(life)?;
    Ok((running, checks))
}

struct Follower {
    kms: Kms,
    folder: PathBuf,
    vault: Vault,
    checks: Arc<Checks>,
    /// The error of the last check, so that each one is logged once.
    refused: Option<String>,
}

impl Follower {
    fn look(&mut self) {
        match self.renew() {
            Ok(is_new) => {
                if self.refused.take().is_some() {
                    tracing::warn!(target: "nacre::start", "the key service is available again");
                }
                if is_new { self.checks.renewed.inc() } else { self.checks.same.inc() }
            }
            Err(error) => {
                self.checks.failed.inc();
                let why = error.to_string();
                if self.refused.as_ref() != Some(&why) {
                    tracing::warn!(
                        target: "nacre::start",
                        error = %why,
                        "key service check failed; the node keeps running, but cannot restart \
                         until it succeeds"
                    );
                    self.refused = Some(why);
                }
            }
        }
    }

    /// Re-encrypts the data key with the service's current key. Returns whether that key has
    /// changed.
    fn renew(&mut self) -> io::Result<bool> {
        let key_id = self.kms.key_id()?;
        if key_id == self.vault.envelope.key_id {
            return Ok(false);
        }
        let renewed = self.kms.rewrap_key(&self.vault)?;
        renewed.envelope.write(&self.folder)?;
        let key_id = &renewed.envelope.key_id;
        tracing::info!(target: "nacre::start", %key_id, "re-encrypted the data key");
        self.vault = renewed;
        Ok(true)
    }
}
