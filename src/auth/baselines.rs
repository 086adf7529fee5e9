//! Credential baselines: revocation of tokens that have no credential claim (`auth.md` 4.1).
//!
//! Nacos and earlier releases issue such tokens. Such a token is valid while its user still has the
//! baseline: the first credential that this cluster saw under that name. Baselines outlive their
//! users, so that a new user of the same name does not inherit the tokens.
//!
//! An entry only changes from absent to a fingerprint to `REVOKED`, so nodes can merge their local
//! entries into the replicated record in any order.

use super::Authenticator;
use super::limits::{BASELINES_MAX, BASELINES_RETRY};
use super::password::IMPORT_PLACEHOLDER_PREFIX;
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::Bytes;
use nacre_runtime::executor::with_timeout;
use nacre_shards::auth::{Fingerprint, Identities};
use nacre_shards::config::table::Tables;
use nacre_shards::durable::command::Command;
use nacre_shards::naming::switches::{BASELINES_ENTRY, SWITCH_VALUE_BYTES_MAX};
use std::collections::BTreeMap;
use std::fmt::Display;

const FORMAT: &str = "baselines-1:";
const ENTRY_BYTES: usize = 8;

/// Marks a user name whose credential has changed, which revokes its unbound tokens.
const REVOKED: u32 = 0;

const _: () =
    assert!(FORMAT.len() + (BASELINES_MAX * ENTRY_BYTES * 4).div_ceil(3) <= SWITCH_VALUE_BYTES_MAX);

/// How tokens without a credential claim are treated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum UnboundTokens {
    /// Such tokens are accepted until their user is deleted or its password is first reset.
    #[default]
    UntilReset,
    /// Such tokens are accepted whenever a user with the token's user name exists.
    Accept,
    Reject,
}

/// Maps each user name to the first credential seen for it, both as truncated fingerprints. If two
/// names collide, the tokens without a credential claim are revoked for both users.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Baselines(BTreeMap<u32, u32>);

fn short_fingerprint(fingerprint: Fingerprint) -> u32 {
    ((fingerprint.0 >> 32) as u32).max(REVOKED + 1)
}

impl Baselines {
    /// Loads the replicated baselines from their switch entry. An unknown format counts as empty.
    pub fn load(tables: &Tables) -> Self {
        Self::decode(tables.switches().load().credential_baselines())
    }

    fn decode(text: &str) -> Self {
        let bytes = text.strip_prefix(FORMAT).and_then(|text| STANDARD_NO_PAD.decode(text).ok());
        let bytes = bytes.unwrap_or_default();
        let entries = bytes.as_chunks::<ENTRY_BYTES>().0.iter().map(|it| u64::from_be_bytes(*it));
        Self(entries.map(|entry| ((entry >> 32) as u32, entry as u32)).collect())
    }

    fn encode(&self) -> String {
        let entries = self.0.iter().flat_map(|(name, baseline)| [name, baseline]);
        let bytes: Vec<u8> = entries.flat_map(|number| number.to_be_bytes()).collect();
        format!("{FORMAT}{}", STANDARD_NO_PAD.encode(bytes))
    }

    /// Whether `credential` is the first seen for `name`. New names pass unless the map is full.
    pub fn is_baseline(&self, name: &str, credential: Fingerprint) -> bool {
        match self.0.get(&short_fingerprint(Fingerprint::new(name))) {
            Some(baseline) => *baseline == short_fingerprint(credential),
            None => !self.is_full(),
        }
    }

    /// Whether `name` has no baseline and cannot get one, because the size limit is reached.
    pub fn is_over_limit(&self, name: &str) -> bool {
        self.is_full() && !self.0.contains_key(&short_fingerprint(Fingerprint::new(name)))
    }

    fn is_full(&self) -> bool {
        self.0.len() >= BASELINES_MAX
    }

    fn merge(&mut self, entries: impl IntoIterator<Item = (u32, u32)>) {
        for (name, credential) in entries {
            let is_full = self.is_full();
            match self.0.get_mut(&name) {
                Some(baseline) if *baseline != credential => *baseline = REVOKED,
                None if !is_full => _ = self.0.insert(name, credential),
                _ => {}
            }
        }
    }

    fn merge_identities(&mut self, all: &Identities) {
        // An imported user's first password is no change: its tokens from Nacos must stay valid.
        let users = all.users().filter(|(_, it)| !it.hash.starts_with(IMPORT_PLACEHOLDER_PREFIX));
        let entries = users.map(|(name, user)| (Fingerprint::new(name), user.hash.fingerprint()));
        self.merge(
            entries
                .map(|(name, credential)| (short_fingerprint(name), short_fingerprint(credential))),
        );
    }
}

/// Keeps the replicated baselines up to date while the node runs. `propose` commits a command.
pub async fn maintain_baselines<E: Display>(
    authenticator: &Authenticator,
    tables: &Tables,
    propose: impl AsyncFn(Bytes) -> Result<(), E>,
) {
    let mut seen = Baselines::default();
    let mut observed_epoch = None;
    loop {
        let (all, replicated) = (tables.identities().load_full(), Baselines::load(tables));
        let (epoch, was_full) = (all.epoch(), seen.is_full());
        // Replicated entries go first, so that all nodes keep the same set at the size limit.
        let earlier = std::mem::replace(&mut seen, replicated.clone());
        seen.merge(earlier.0);
        if observed_epoch.replace(epoch) != Some(epoch) {
            seen.merge_identities(&all);
        }
        drop(all);
        if seen.is_full() && !was_full {
            tracing::warn!(
                target: "nacre::auth",
                limit = BASELINES_MAX,
                "too many user names to track; tokens that Nacos or an earlier release issues to \
                 further users are rejected unless nacre.auth.unbound-tokens=accept"
            );
        }
        if seen != replicated {
            let command = Command::SetSwitch { entry: BASELINES_ENTRY, value: &seen.encode() };
            if let Err(error) = propose(command.encode()).await {
                tracing::debug!(
                    target: "nacre::auth",
                    %error,
                    "failed to store credential baselines"
                );
            }
        }
        with_timeout(BASELINES_RETRY, authenticator.identities_changed(epoch)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn baseline_entry(name: &str, hash: &str) -> [(u32, u32); 1] {
        [(short_fingerprint(Fingerprint::new(name)), short_fingerprint(Fingerprint::new(hash)))]
    }

    #[test]
    fn changed_credential_permanently_revokes_the_baseline() {
        let mut baselines = Baselines::default();
        baselines.merge(baseline_entry("bob", "one"));
        assert!(baselines.is_baseline("bob", Fingerprint::new("one")));
        assert!(!baselines.is_baseline("bob", Fingerprint::new("two")));
        assert!(baselines.is_baseline("eve", Fingerprint::new("two")));
        baselines.merge(baseline_entry("bob", "two"));
        baselines.merge(baseline_entry("bob", "one"));
        assert!(!baselines.is_baseline("bob", Fingerprint::new("one")));
    }

    #[test]
    fn full_baseline_record_rejects_new_users() {
        let mut baselines = Baselines::default();
        (0..BASELINES_MAX + 9)
            .for_each(|at| baselines.merge(baseline_entry(&at.to_string(), "hash")));
        assert!(baselines.encode().len() <= SWITCH_VALUE_BYTES_MAX);
        assert!(baselines.is_baseline("0", Fingerprint::new("hash")));
        assert!(!baselines.is_over_limit("0") && baselines.is_over_limit("further"));
        assert!(!baselines.is_baseline(&BASELINES_MAX.to_string(), Fingerprint::new("hash")));
    }

    #[test]
    fn encoding_matches_the_released_format() {
        const FIXTURE: &str = "baselines-1:gbY32HaSw60";
        let mut baselines = Baselines::default();
        baselines.merge(baseline_entry("bob", "one"));
        assert_eq!((baselines.encode(), Baselines::decode(FIXTURE)), (FIXTURE.into(), baselines));
        for other in ["", "true", "baselines-1:!"] {
            assert_eq!(Baselines::decode(other), Baselines::default());
        }
    }
}
