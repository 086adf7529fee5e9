//! Remembers the users' passwords that the directory has rejected, so that an application with an
//! outdated one does not lock its account.

use super::code::DirectoryError;
use crate::limits::DIRECTORY_REJECTIONS_MAX;
use aws_lc_rs::hmac;
use nacre_runtime::clock::Epoch;
use nacre_transport::outbound::rejected_login_pause;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// A keyed hash of an entry's name and a password.
type LoginHash = Box<[u8]>;

#[derive(Debug, Default)]
struct Attempts {
    is_accepted: bool,
    rejections: u32,
    retry_at_ms: u64,
}

#[derive(Debug)]
pub(super) struct RejectedLogins {
    key: hmac::Key,
    epoch: Epoch,
    /// The least recently used first.
    logins: Mutex<VecDeque<(LoginHash, Arc<Mutex<Attempts>>)>>,
}

/// While this exists, identical logins wait, so that a burst of them causes one failed bind.
pub(super) struct Turn {
    hash: LoginHash,
    attempts: OwnedMutexGuard<Attempts>,
}

impl RejectedLogins {
    pub fn new(epoch: Epoch) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>());
        Self { key, epoch, logins: Mutex::default() }
    }

    pub async fn wait_for_turn(&self, entry: &str, password: &str) -> Turn {
        let text = format!("{}:{entry}{password}", entry.len());
        let hash = LoginHash::from(hmac::sign(&self.key, text.as_bytes()).as_ref());

        let mut logins = self.logins.lock().await;
        let known = logins.iter().position(|(other, _)| *other == hash);
        let attempts = known.and_then(|at| logins.remove(at)).unwrap_or_default().1;
        if logins.len() >= DIRECTORY_REJECTIONS_MAX {
            logins.pop_front();
        }
        logins.push_back((hash.clone(), attempts.clone()));
        drop(logins);

        Turn { hash, attempts: attempts.lock_owned().await }
    }

    /// Returns whether the password is valid. Skips `bind` if it has recently been rejected.
    pub async fn bind_if_due(
        &self,
        Turn { hash, mut attempts }: Turn,
        bind: impl Future<Output = Result<bool, DirectoryError>>,
    ) -> Result<bool, DirectoryError> {
        // The logins that have waited for a successful one need not wait for each other.
        if attempts.is_accepted {
            drop(attempts);
            return bind.await;
        }
        if self.epoch.elapsed_ms() < attempts.retry_at_ms {
            return Ok(false);
        }

        attempts.is_accepted = bind.await?;
        if attempts.is_accepted {
            self.logins.lock().await.retain(|(other, _)| *other != hash);
        } else {
            attempts.rejections = attempts.rejections.saturating_add(1);
            let pause = rejected_login_pause(attempts.rejections);
            attempts.retry_at_ms = self.epoch.elapsed_ms() + pause.as_millis() as u64;
        }
        Ok(attempts.is_accepted)
    }
}
