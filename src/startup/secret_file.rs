//! Reloads the cluster secret file at runtime, so that the secret can be rotated without a restart.

use crate::settings::{keys, read_secret_file};
use nacre_messages::health::Check;
use nacre_node::cluster::{CurrentSecret, Secret};
use nacre_node::telemetry::members::Members;
use nacre_runtime::executor::run_blocking;
use std::path::PathBuf;

pub struct SecretFile {
    path: Option<PathBuf>,
    secret: CurrentSecret,
    members: Members,
    /// The last read error, so that each distinct error is logged once.
    last_error: Option<String>,
}

impl SecretFile {
    pub fn new(path: Option<PathBuf>, secret: CurrentSecret, members: Members) -> Self {
        members.common_settings().set(keys::CLUSTER_SECRET.name, &secret.get().public_keys());
        Self { path, secret, members, last_error: None }
    }

    /// Reloads the secret. Keeps the current one if the file has no valid secret.
    pub async fn reload(&mut self) {
        let Some(path) = self.path.clone() else { return };
        let file = path.display().to_string();
        let read = run_blocking(move || read_secret_file(&path)).await;
        match read.and_then(|text| Secret::parse(&text).map_err(|error| error.to_string())) {
            Ok(secret) if secret == self.secret.get() => self.last_error = None,
            Ok(secret) => {
                self.members
                    .common_settings()
                    .set(keys::CLUSTER_SECRET.name, &secret.public_keys());
                self.last_error = None;
                self.secret.set(secret);
                tracing::info!(
                    target: "nacre::start",
                    "reloaded the cluster secret for new connections"
                );
            }
            Err(reason) if self.last_error.as_ref() == Some(&reason) => {}
            Err(reason) => {
                tracing::warn!(
                    target: "nacre::boot::secret_file",
                    error = %reason,
                    "failed to reload the cluster secret; keeping the previous one"
                );
                self.last_error = Some(reason);
            }
        }

        let describe =
            |reason| format!("failed to reload {file}, so the next start will fail: {reason}");
        self.members.set_alert(Check::ReloadClusterSecret, self.last_error.as_ref().map(describe));
    }
}
