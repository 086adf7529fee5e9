//! The thread that reloads the secrets in the properties file: the token keys, and the node's own
//! credentials for the database, the LDAP directory and the identity provider. It also handles
//! SIGHUP.

use crate::settings::Settings;
use crate::settings::keys::security::ACCEPTED_TOKEN_KEY;
use crate::settings::partial::PartialSettings;
use crate::settings::source::SettingError;
use crate::startup::shared::NodeContext;
use crate::startup::token_key::TokenKeyCopy;
use crate::startup::{common_settings, trusted_cas};
use nacre_auth::AuthPolicy;
use nacre_messages::health::Check;
use nacre_node::telemetry::members::Members;
use nacre_runtime::clock::Epoch;
use nacre_runtime::process::signals;
use nacre_shards::config::table::Tables;
use nacre_sql::ConfiguredTargets;
use nacre_storage::at_rest::SmallFileCipher;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;
use std::{fs, io, thread};

/// How often the file is checked, and so about how long a replaced key remains valid.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A file that changes again within this time is still being written.
const SETTLE_TIME: Duration = Duration::from_millis(100);

/// At every such check, the dates of the trusted CAs are read, and an invalid file is validated
/// again, because its error may be in another file.
const SLOW_CHECK_PERIOD: u64 = 5;

/// A start fails without the file of `--config`, and takes the defaults without the default file.
const MISSING_FILE: &str = "the file is missing, so the next start will fail or lack its settings";

/// A file's inode, size and change time, which reveal a replacement, an edit and new permissions.
type FileStamp = (u64, u64, i64, i64);

/// `None` for a pipe, which cannot be read again, and for a file that is just being replaced.
fn read_file_stamp(path: &Path) -> Option<FileStamp> {
    let metadata = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    Some((metadata.ino(), metadata.size(), metadata.ctime(), metadata.ctime_nsec()))
}

/// Whether the next start would not find the file. One that is just being replaced does not count.
fn is_missing(path: &Path) -> bool {
    let is_absent = || !fs::metadata(path).is_ok_and(|it| !it.is_dir());
    if !is_absent() {
        return false;
    }

    thread::sleep(SETTLE_TIME);
    is_absent()
}

/// The thread ends when this is dropped.
pub(super) struct SecretsThread {
    /// Empty without an external database.
    pub database: ConfiguredTargets,
    _running: SyncSender<()>,
}

/// Call it on the main thread, because a thread inherits the CPU affinity of its creator.
pub(super) fn start(shared: &NodeContext, cipher: SmallFileCipher) -> io::Result<SecretsThread> {
    let targets = shared.settings.database.as_ref().map(|it| it.targets.clone());
    let database = ConfiguredTargets::new(targets.unwrap_or_default());
    let mut reloader = SecretReloader {
        settings: shared.settings.clone(),
        policy: shared.policy.clone(),
        database: database.clone(),
        tables: shared.tables.clone(),
        members: shared.info.members.clone(),
        epoch: shared.epoch,
        stamp: None,
        settled_secrets: shared.settings.sources.secrets.clone(),
    };
    let mut key_copy = TokenKeyCopy::new(&shared.settings.data, cipher);
    let expiries = shared.expiries.clone();

    let (running, ended) = sync_channel(1);
    thread::Builder::new().name("secrets".to_owned()).spawn(move || {
        for check in 0_u64.. {
            if check.is_multiple_of(SLOW_CHECK_PERIOD) {
                let deadlines = trusted_cas::read_deadlines(&reloader.settings, &reloader.tables);
                expiries.trusted_cas.store(Arc::new(deadlines));
                let is_invalid = reloader.members.alerts().contains_key(&Check::ReloadSettings);
                if is_invalid && reloader.stamp.is_some() {
                    reloader.validate_settings();
                }
            }
            if signals::take_hangup() {
                reloader.reload_on_request();
            }
            reloader.reload_if_changed();
            key_copy.save_if_changed(&reloader.tables);

            if ended.recv_timeout(CHECK_INTERVAL) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
    })?;
    Ok(SecretsThread { database, _running: running })
}

struct SecretReloader {
    settings: Arc<Settings>,
    policy: Arc<AuthPolicy>,
    database: ConfiguredTargets,
    tables: Arc<Tables>,
    members: Members,
    epoch: Epoch,
    /// That of the properties file at the last reload.
    stamp: Option<FileStamp>,
    /// The secrets in that file that have applied, or were already overridden at startup.
    settled_secrets: Vec<(String, String)>,
}

impl SecretReloader {
    /// Certificates and the other files need no request, because their readers poll them.
    fn reload_on_request(&mut self) {
        tracing::info!(target: "nacre::start", "received SIGHUP; reloading the secrets");

        self.stamp = None;
        self.reload_if_changed();

        self.database.request_test();
    }

    fn reload_if_changed(&mut self) {
        let Some(path) = &self.settings.file else { return };
        if is_missing(path) {
            self.stamp = None;
            return self.set_alert(Check::ReloadSettings, Some(MISSING_FILE.to_owned()));
        }

        let stamp = read_file_stamp(path);
        if stamp.is_none() || stamp == self.stamp {
            return;
        }

        let loaded = PartialSettings::load(Some(path), &self.settings.sources.overrides);
        thread::sleep(SETTLE_TIME);
        if read_file_stamp(path) != stamp {
            return;
        }
        self.stamp = stamp;

        if let Ok(file) = loaded {
            self.report_overridden_secrets(&file);

            let error = self.reload_token_keys(&file).err();
            if error.is_some() {
                self.policy.keys.count_rejected_key();
            }
            self.set_alert(Check::ReloadSigningKey, error);

            self.reload_database(&file);
            self.reload_ldap(&file);
            self.reload_oidc(&file);
        }
        self.validate_settings();
    }

    /// Also reports the errors for which a password was not reloaded.
    fn validate_settings(&self) {
        let errors = self.settings.sources.validate_file().err();
        let message = errors.map(|it| format!("the next start will fail: {}", join(&it)));
        self.set_alert(Check::ReloadSettings, message);
    }

    /// An operator who has replaced a leaked secret must not believe that it is revoked.
    fn report_overridden_secrets(&mut self, file: &PartialSettings) {
        let mut settled = Vec::new();
        let mut messages = Vec::new();
        for line in file.secret_lines() {
            let is_new = !self.settled_secrets.contains(&line.text);
            match line.overridden_by.filter(|_| is_new) {
                Some(origin) => messages
                    .push(format!("the new {} has no effect: {origin} overrides it", line.text.0)),
                None => settled.push(line.text),
            }
        }

        self.settled_secrets = settled;
        self.set_alert(
            Check::SecretOverridden,
            (!messages.is_empty()).then(|| messages.join("; ")),
        );
    }

    fn set_alert(&self, check: Check, message: Option<String>) {
        let message = self.settings.file.as_ref().zip(message);
        let message = message.map(|(path, text)| format!("{}: {text}", path.display()));
        if self.members.set_alert(check, message.clone())
            && let Some(message) = message
        {
            tracing::warn!(target: "nacre::auth", "{message}");
        }
    }

    /// Takes both keys or neither.
    fn reload_token_keys(&self, file: &PartialSettings) -> Result<(), String> {
        if !self.settings.auth.uses_token_keys() {
            return Ok(());
        }
        let old = self.policy.keys.configured();
        let new = file.token_keys().map_err(|errors| {
            let reason = join(&errors);
            format!("failed to reload the token signing key; keeping the previous one: {reason}")
        })?;
        if new == *old {
            return Ok(());
        }

        let identities = self.tables.identities().load_full();
        let before = old.resolve(identities.signing_key());
        let after = new.resolve(identities.signing_key());
        let revokes = before.signing.is_some_and(|key| after.iter().all(|it| *it != key));
        let is_removed = old.signing.is_some() && new.signing.is_none();
        if is_removed && (revokes || after.signing.is_none()) {
            let text = "the token signing key was removed from the settings, or was published; the \
                        previous one stays in use until the next start";
            return Err(text.to_owned());
        }

        common_settings::record_token_keys(&self.members, &new, Some(&old));
        self.policy.keys.set_configured(new, self.epoch.unix_ms() / 1_000);
        tracing::info!(
            target: "nacre::start",
            has_accepted_key = after.accepted.is_some(),
            "reloaded the token signing key"
        );
        if revokes {
            tracing::warn!(
                target: "nacre::auth",
                "the token signing key was replaced, which revokes all tokens of logins; to keep \
                 them valid, set {} to the previous key",
                ACCEPTED_TOKEN_KEY.name
            );
        }
        Ok(())
    }

    fn reload_database(&self, file: &PartialSettings) {
        if self.settings.database.is_some()
            && let Ok(targets) = file.database_targets()
        {
            log_reload("database", self.database.set_logins(&targets).ok());
        }
    }

    fn reload_ldap(&self, file: &PartialSettings) {
        let Some(directory) = &self.policy.directory else { return };
        let Ok((servers, account)) = file.ldap_account() else { return };

        let is_same = servers.iter().any(|server| directory.config().servers.contains(server));
        log_reload("LDAP", is_same.then(|| directory.set_account(&account)));
    }

    fn reload_oidc(&self, file: &PartialSettings) {
        let Some(provider) = &self.policy.oidc else { return };
        let Ok(([issuer, client_id], secret)) = file.oidc_client() else { return };

        let is_same =
            issuer == provider.settings.issuer && client_id == provider.settings.client_id;
        log_reload("OIDC", is_same.then(|| provider.set_client_secret(&secret)));
    }
}

/// `has_changed` is `None` if the credentials are for another server than the one in use.
fn log_reload(service: &str, has_changed: Option<bool>) {
    match has_changed {
        Some(true) => tracing::info!(target: "nacre::start", service, "reloaded the password"),
        Some(false) => {}
        None => tracing::warn!(
            target: "nacre::start",
            service,
            "the settings name another server or client; it and its password apply after a restart"
        ),
    }
}

fn join(errors: &[SettingError]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}
