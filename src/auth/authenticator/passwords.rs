//! Verifies user names and passwords, from the node's cache or on a password thread.

use super::Authenticator;
use crate::limits::DIRECTORY_TEXT_BYTES_MAX;
use crate::logins::{Attempt, Screening};
use crate::password::Password;
use crate::password_cache::{Lookup, VerifiedPassword, Verifier};
use crate::policy::has_reserved_prefix;
use crate::worker::{JobResult, PasswordCheck};
use nacre_shards::auth::{Denial, Identities, Subject};
use std::net::IpAddr;

/// A user name and a password.
type Login<'a> = (&'a str, &'a str);

/// What the members of a cluster tell each other.
impl Authenticator {
    /// The number of local passwords that this node has verified with bcrypt.
    pub fn verified_password_count(&self) -> u64 {
        self.0.logins.cache.verified_count()
    }

    /// Those passwords from the `first` on. With 0, also those that it has learned from others.
    pub fn verified_passwords(&self, first: u64) -> Vec<VerifiedPassword> {
        self.0.logins.cache.export(&self.identities().load(), first)
    }

    pub fn learn_passwords(&self, passwords: &[VerifiedPassword]) {
        let learned = self.0.logins.cache.import(&self.identities().load(), passwords);
        self.0.state.borrow_mut().counts.learned += learned as u64;
    }
}

impl Authenticator {
    /// The user of a cached password. `None` if [`Self::verify_password`] must decide.
    pub(super) fn screen_password(
        &self,
        login: Login<'_>,
        from: IpAddr,
        now_ms: u64,
    ) -> Option<Subject> {
        let identities = self.identities().load();
        let mut attempt = self.new_attempt(login, from, &identities)?;
        let Screening::Verified(verifier) = self.0.logins.screen(&mut attempt, now_ms) else {
            return None;
        };

        self.0.state.borrow_mut().counts.correct += 1;
        Some(identities.subject(&self.account_name(login.0, verifier)))
    }

    /// The name of the user of a cached password. This bypasses the throttle, so call it only for a
    /// request that is already authenticated.
    pub(super) fn cached_account_name(&self, (name, password): Login<'_>) -> Option<String> {
        let cache = &self.0.logins.cache;
        let login = cache.digest(name, password, self.identities().load().fingerprint(name));
        match cache.lookup(login, self.now().tick_ms) {
            Lookup::Match(verifier) => Some(self.account_name(name, verifier)),
            Lookup::Mismatch | Lookup::Unknown => None,
        }
    }

    /// Verifies a login, on a password thread unless the cache or the throttle decides.
    pub(super) async fn verify_password(
        &self,
        login: Login<'_>,
        from: IpAddr,
    ) -> Result<Subject, Denial> {
        let attempt = self.new_attempt(login, from, &self.identities().load());
        let attempt = attempt.ok_or(Denial::BadCredentials)?;
        let result = self.check_password(login, attempt).await;

        let now_ms = self.now().tick_ms;
        let identities = self.identities().load();
        let is_current = identities.fingerprint(login.0) == attempt.login.credential;
        let counts = &mut self.0.state.borrow_mut().counts;
        let (count, outcome) = match result {
            // A local password may have been reset during the comparison.
            JobResult::Verified(verifier) if is_current || verifier == Verifier::Ldap => {
                (&mut counts.correct, Ok(verifier))
            }
            JobResult::Unreachable => (&mut counts.busy, Err(Denial::LdapUnreachable)),
            JobResult::Throttled => (&mut counts.throttled, Err(Denial::Throttled)),
            JobResult::Busy => (&mut counts.busy, Err(Denial::Busy)),
            _ => (&mut counts.wrong, Err(Denial::BadCredentials)),
        };
        *count += 1;

        if outcome.is_err_and(|denial| denial != Denial::BadCredentials) {
            self.0.logins.record_rejection(&attempt, now_ms);
        }
        Ok(identities.subject(&self.account_name(login.0, outcome?)))
    }

    async fn check_password(&self, (name, password): Login<'_>, mut attempt: Attempt) -> JobResult {
        let logins = &self.0.logins;
        loop {
            match logins.screen(&mut attempt, self.now().tick_ms) {
                Screening::Verified(verifier) => return JobResult::Verified(verifier),
                Screening::Throttled => return JobResult::Throttled,
                Screening::Undecided => {}
            }

            let Some(check) = self.new_check((name, password), attempt) else {
                return JobResult::Busy;
            };
            match self.join_or_start(check).await {
                // The shared job was throttled for another client's failures, so try again.
                (JobResult::Throttled, owner) if owner != attempt.client => {}
                (JobResult::Verified(_), _) if !logins.confirm(&attempt, self.now().tick_ms) => {
                    return JobResult::Throttled;
                }
                (result, _) => return result,
            }
        }
    }

    /// `None` if the login cannot be valid, whichever users exist.
    fn new_attempt(
        &self,
        (name, password): Login<'_>,
        from: IpAddr,
        identities: &Identities,
    ) -> Option<Attempt> {
        let is_possible = self.0.policy.has_local_users()
            && name.len().max(password.len()) <= DIRECTORY_TEXT_BYTES_MAX;
        is_possible
            .then(|| self.0.logins.attempt((name, password), identities.fingerprint(name), from))
    }

    /// `None` if the credential has changed since `attempt` was created. The result is cached under
    /// the attempt's credential, so it must come from that credential's hash.
    fn new_check(&self, (name, password): Login<'_>, attempt: Attempt) -> Option<PasswordCheck> {
        let identities = self.identities().load();
        let local = identities.user(name).filter(|_| !has_reserved_prefix(name));
        (identities.fingerprint(name) == attempt.login.credential).then(|| PasswordCheck {
            user: name.into(),
            password: Password(password.to_owned()),
            hash: local.map(|user| Box::from(&*user.hash)),
            attempt,
        })
    }

    fn account_name(&self, name: &str, verifier: Verifier) -> String {
        match (verifier, self.0.policy.directory.as_ref().map(|it| it.config())) {
            (Verifier::Ldap, Some(directory)) => directory.account_name(name),
            _ => name.to_owned(),
        }
    }
}
