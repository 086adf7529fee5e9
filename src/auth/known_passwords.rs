//! Detects well-known passwords, such as `nacos`/`nacos` from Nacos' database schema. bcrypt is
//! slow, so the check has its own thread, and each stored hash is checked once.

use super::limits::KNOWN_PASSWORD_USERS_MAX;
use super::policy::has_reserved_prefix;
use super::{AuthPolicy, password};
use arc_swap::ArcSwap;
use nacre_shards::auth::identities::FIRST_ADMINISTRATOR;
use nacre_shards::auth::{Identities, Subject, User};
use std::collections::HashMap;
use std::sync::Arc;

/// Passwords that are tried, after the user name, for administrators and the user `nacos`.
const GUESSES: [&str; 3] = ["nacos", "123456", "admin"];

/// The hash of the password `nacos` in Nacos' schema. It is cheap to compare with every user's.
const PUBLISHED_HASH: &str = "$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu";

#[derive(Debug, Default)]
pub struct KnownPasswords(ArcSwap<Vec<Subject>>);

impl KnownPasswords {
    /// The names of users with a well-known password, except those who have since changed it.
    pub fn affected_users(&self, identities: &Identities) -> Vec<String> {
        let subjects = self.0.load();
        subjects
            .iter()
            .filter(|it| !identities.is_revoked(it))
            .map(|it| it.name.to_string())
            .collect()
    }
}

#[derive(Debug, Default)]
pub struct KnownPasswordChecker {
    epoch: Option<u64>,
    /// Whether each user's password is well known, as of the last check.
    results: HashMap<Subject, bool>,
}

impl KnownPasswordChecker {
    /// Checks the credentials added since the last call, and reports the well-known passwords.
    pub fn check(&mut self, identities: &Identities, policy: &AuthPolicy) {
        if self.epoch.replace(identities.epoch()) == Some(identities.epoch())
            || !policy.has_local_users()
        {
            return;
        }
        let local = || identities.users().filter(|(name, _)| !has_reserved_prefix(name));
        let privileged = local()
            .filter(|(name, user)| user.is_administrator() || *name == FIRST_ADMINISTRATOR)
            .take(KNOWN_PASSWORD_USERS_MAX);
        let published = local().filter(|(_, user)| *user.hash == *PUBLISHED_HASH);
        let earlier = std::mem::take(&mut self.results);
        for (name, user) in privileged.chain(published) {
            self.results.entry(identities.subject(name)).or_insert_with_key(|subject| {
                earlier.get(subject).copied().unwrap_or_else(|| has_known_password(name, user))
            });
        }
        let subjects = self.results.iter().filter(|(_, is_known)| **is_known);
        let mut subjects: Vec<Subject> = subjects.map(|(subject, _)| subject.clone()).collect();
        subjects.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        policy.known_passwords.0.store(Arc::new(subjects));
    }
}

/// Tries the well-known passwords for a user, and logs a warning on a match.
fn has_known_password(name: &str, user: &User) -> bool {
    let mut guesses = [name].into_iter().chain(GUESSES.into_iter().filter(|it| *it != name));
    let is_known = *user.hash == *PUBLISHED_HASH
        || guesses.any(|guess| password::matches(guess, Some(&user.hash)));
    if is_known {
        tracing::warn!(
            target: "nacre::auth",
            user = name,
            "user has a well-known password; change it with `nacre user password`"
        );
    }
    is_known
}
