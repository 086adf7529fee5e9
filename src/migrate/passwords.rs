//! Compares and copies password hashes.
//!
//! Nacos lists the hashes to its administrators. nacre never does: it is sent a hash, and responds
//! whether it has the same. No hash may appear in a message.

use super::http::{HttpError, Method};
use super::parallel;
use super::side::Server;
use super::users::{Accounts, User};
use nacre_auth::password;
use nacre_messages::requests::ImportUser;
use nacre_remote::request::Encoded;
use serde::Deserialize;
use std::collections::BTreeMap;

/// Nacos gives the users of a directory this prefix, and the hash of a well-known password.
const LDAP_PREFIX: &str = "LDAP_";

pub(crate) fn importable_hash(name: &str, hash: &str) -> Option<String> {
    (password::is_usable_hash(hash) && !name.starts_with(LDAP_PREFIX)).then(|| hash.to_owned())
}

/// Password hashes by user name, for an old server that does not reveal them.
#[derive(Default)]
pub struct PasswordHashes(BTreeMap<String, String>);

impl PasswordHashes {
    /// Parses lines of a user name, a tab and a hash, as database clients print a table.
    ///
    /// # Errors
    /// Fails if a line has no tab, or if no line has a bcrypt hash. The error quotes nothing.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut hashes = BTreeMap::new();
        for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
            let Some((name, hash)) = line.split_once('\t') else {
                return Err(format!("line {number}: expected a user name, a tab and a hash"));
            };
            hashes.extend(importable_hash(name, hash.trim()).map(|hash| (name.to_owned(), hash)));
        }

        match hashes.is_empty() {
            true => Err("the file has no bcrypt hash".to_owned()),
            false => Ok(Self(hashes)),
        }
    }

    pub(crate) fn complete(&self, user: User) -> User {
        let hash = user.hash.or_else(|| self.0.get(&user.name).cloned());
        User { name: user.name, hash }
    }
}

/// The state of a user's password on the new server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Stored {
    Absent,
    External,
    Placeholder,
    Equal,
    Other,
}

/// How the passwords of the old server's users differ on the new server.
#[derive(Default)]
pub(crate) struct PasswordDiff {
    pub equal: usize,
    /// Users without a password on the new server, whose hash an import copies.
    pub pending: Vec<User>,
    /// Users with another hash, and so probably another password.
    pub differing: Vec<User>,
    /// Users who cannot log in, and whose hash no import can copy.
    pub unset: Vec<String>,
    /// Users with a password on the new server that cannot be compared.
    pub unverified: Vec<String>,
    /// The new server's administrators with another hash. An import never replaces it.
    pub administrators: Vec<String>,
}

impl PasswordDiff {
    /// Compares the users in `from` with `target`, which has the accounts `existing`.
    pub fn new(
        from: &Accounts,
        existing: &Accounts,
        target: &Server,
        jobs: usize,
    ) -> Result<Self, HttpError> {
        let users: Vec<_> =
            from.users.iter().filter(|it| !it.name.starts_with(LDAP_PREFIX)).collect();
        let states = parallel::map(&users, jobs, |user| {
            match existing.users.iter().any(|other| other.name == user.name) {
                false => Ok(Stored::Absent),
                true if target.has_import_api => {
                    send(target, &ImportUser { dry_run: true, ..import_request(user) })
                }
                true => Ok(Stored::Other),
            }
        });

        let mut diff = Self::default();
        for (user, state) in users.into_iter().zip(states) {
            let (name, is_copyable) =
                (user.name.clone(), user.hash.is_some() && target.has_import_api);
            match state? {
                Stored::Equal => diff.equal += 1,
                Stored::External => {}
                Stored::Absent if is_copyable => {}
                Stored::Placeholder if is_copyable => diff.pending.push(user.clone()),
                Stored::Absent | Stored::Placeholder => diff.unset.push(name),
                Stored::Other if existing.is_administrator(user) => diff.administrators.push(name),
                Stored::Other if is_copyable => diff.differing.push(user.clone()),
                Stored::Other => diff.unverified.push(name),
            }
        }
        Ok(diff)
    }
}

/// Creates a user, or gives it a password if it has none. With `overwrite`, replaces its password.
pub(crate) fn import_user(target: &Server, user: &User, overwrite: bool) -> Result<(), HttpError> {
    if target.has_import_api {
        return send(target, &ImportUser { overwrite, ..import_request(user) }).map(drop);
    }

    // This server accepts no hash, so a random password blocks logins until a new one is set.
    let password = password::generate();
    let pairs = [("username", user.name.as_str()), ("password", &password.0)];
    target.http.call_raw(Method::Post, "/v3/auth/user", &pairs, &[]).map(drop)
}

fn import_request(user: &User) -> ImportUser {
    let password_hash = user.hash.clone().unwrap_or_default();
    ImportUser { username: user.name.clone(), password_hash, ..ImportUser::default() }
}

fn send(target: &Server, request: &ImportUser) -> Result<Stored, HttpError> {
    let request = Encoded::new(request);
    let response = request.send_to(&target.http)?;
    Stored::deserialize(&response["password"])
        .map_err(|_| HttpError::permanent(format!("{} returned an unknown state", request.path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HASH: &str = "$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu";

    #[test]
    fn hash_file_keeps_only_hashes_that_are_real_passwords() {
        let text = format!("a b\t{HASH}\r\n\nLDAP_c\t{HASH}\nd\t!placeholder\n");
        let PasswordHashes(hashes) = PasswordHashes::parse(&text).unwrap();
        assert_eq!(hashes, [("a b".to_owned(), HASH.to_owned())].into());
    }

    #[test]
    fn errors_of_a_hash_file_quote_nothing() {
        let error = |text: &str| PasswordHashes::parse(text).err().unwrap();
        assert_eq!(error(&format!("\na {HASH}")), "line 2: expected a user name, a tab and a hash");
        assert_eq!(error("a\tsecret"), "the file has no bcrypt hash");
    }
}
