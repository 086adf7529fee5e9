//! Revokes tokens that carry no fingerprint of the user's credential, and ends streams and long
//! polls that outlive their authentication.

use super::Authenticator;
use crate::baselines::{Baselines, UnboundTokens};
use crate::token::Claims;
use nacre_shards::auth::{Denial, Fingerprint, Identities, Subject};
use nacre_shards::containers::slab::Slab;
use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

/// The tasks of one core that wait for a change of users, roles or permissions.
#[derive(Default)]
pub(super) struct RevocationWatchers {
    wakers: RefCell<Slab<Waker>>,
    /// The epoch of the identity table when the tasks were last woken.
    epoch: Cell<u64>,
}

impl Authenticator {
    /// Rejects a revoked token. Binds one that names no credential to the user's current one.
    pub(super) fn bind_credential(
        &self,
        mut claims: Claims,
        identities: &Identities,
    ) -> Result<Claims, Denial> {
        let policy = self.policy();
        if policy.oidc.is_some() && claims.is_oidc() {
            return Ok(claims);
        }
        let Subject { name, credential, .. } = &mut claims.user;
        let current = identities.fingerprint(name);
        let is_first = || Baselines::load(&self.0.tables).is_baseline(name, current);
        let is_valid = match (credential.replace(current), policy.unbound_tokens) {
            (Some(claimed), _) if claimed == current => true,
            (None, UnboundTokens::Reject) => return Err(Denial::InvalidToken),
            // As in Nacos, a user who never existed here gets 403.
            _ if current == Fingerprint::ABSENT && is_first() => return Err(Denial::Forbidden),
            (Some(_), _) => false,
            (None, UnboundTokens::Accept) => current != Fingerprint::ABSENT,
            (None, UnboundTokens::UntilReset) => {
                let baselines = Baselines::load(&self.0.tables);
                if baselines.is_over_limit(name) {
                    self.0.baselines_full.update(|count| count + 1);
                }
                baselines.is_baseline(name, current)
            }
        };
        if is_valid { Ok(claims) } else { Err(Denial::Revoked) }
    }

    /// Checks that a user has not been deleted or given a new password since authentication.
    pub fn check_not_revoked(&self, user: &Subject) -> Result<(), Denial> {
        if self.identities().load().is_revoked(user) { Err(Denial::Revoked) } else { Ok(()) }
    }

    /// Completes when the user is revoked. Never completes if `user` is `None`.
    pub async fn wait_until_revoked(&self, user: Option<&Subject>) -> Denial {
        let Some(user) = user else { return std::future::pending().await };
        loop {
            let epoch = self.identities().load().epoch();
            if let Err(denial) = self.check_not_revoked(user) {
                return denial;
            }
            self.identities_changed(epoch).await;
        }
    }

    pub fn identities_changed(&self, epoch: u64) -> IdentityChangeFuture<'_> {
        IdentityChangeFuture { authenticator: self, epoch, waker_key: None }
    }

    /// Wakes the revocation watchers if the identity table has changed, and returns their number.
    /// Every core calls this after a change, because each shard is notified of it.
    pub(super) fn wake_watchers(&self) -> usize {
        let RevocationWatchers { wakers, epoch } = &self.0.watchers;
        let wakers = wakers.borrow();
        if wakers.is_empty() {
            return 0;
        }
        let current = self.identities().load().epoch();
        if epoch.replace(current) == current {
            return 0;
        }
        wakers.iter().for_each(|(_, waker)| waker.wake_by_ref());
        wakers.len()
    }
}

pub struct IdentityChangeFuture<'a> {
    authenticator: &'a Authenticator,
    epoch: u64,
    waker_key: Option<u32>,
}

impl Future for IdentityChangeFuture<'_> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let authenticator = self.authenticator;
        if authenticator.identities().load().epoch() != self.epoch {
            return Poll::Ready(());
        }
        let mut wakers = authenticator.0.watchers.wakers.borrow_mut();
        match self.waker_key.and_then(|index| wakers.get_mut(index)) {
            Some(waker) => waker.clone_from(cx.waker()),
            None => self.waker_key = Some(wakers.insert(cx.waker().clone())),
        }
        Poll::Pending
    }
}

impl Drop for IdentityChangeFuture<'_> {
    fn drop(&mut self) {
        if let Some(index) = self.waker_key {
            self.authenticator.0.watchers.wakers.borrow_mut().remove(index);
        }
    }
}
