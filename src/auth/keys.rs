//! The token keys from the settings, which can change while the node runs.
//!
//! Every core reads the key for each request with a token; the thread that watches the properties
//! file writes it. If no key is configured, the replicated key signs tokens.

use super::limits::GENERATED_KEY_BYTES;
use super::token::TokenSigner;
use arc_swap::ArcSwap;
use nacre_shards::auth::identities::SigningKey;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// For a node with an external database, whose operator may take it for stateless.
pub const GENERATED_KEY_WARNING: &str = "the generated signing key is in the data directory, not \
    in the database; if it is lost, running clients get 403 until they log in again. Keep the \
    directory on a volume, or set NACOS_AUTH_TOKEN (openssl rand -base64 48) on every node. \
    Persistent instances, service settings, locks and cluster membership also need the volume";

/// A key that verifies tokens, but never signs one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AcceptedKey {
    /// The key that the cluster has generated.
    Generated,
    Configured(Arc<TokenSigner>),
}

/// The keys in the settings. They change together, so no request sees half of a swap.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConfiguredKeys {
    /// `None` selects the generated key.
    pub signing: Option<Arc<TokenSigner>>,
    pub accepted: Option<AcceptedKey>,
}

impl ConfiguredKeys {
    /// The signing key and the accepted key, given the cluster's generated one.
    pub fn resolve(&self, generated: Option<&SigningKey>) -> Signers {
        let generated = || TokenSigner::new(&generated?.0).map(Arc::new);
        let accepted = self.accepted.as_ref().and_then(|key| match key {
            AcceptedKey::Generated => generated(),
            AcceptedKey::Configured(signer) => Some(signer.clone()),
        });
        Signers { signing: self.signing.clone().or_else(generated), accepted }
    }
}

/// The keys in effect.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Signers {
    pub signing: Option<Arc<TokenSigner>>,
    pub accepted: Option<Arc<TokenSigner>>,
}

impl Signers {
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TokenSigner>> {
        self.signing.iter().chain(&self.accepted)
    }
}

/// What this node has seen of the accepted key, in seconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcceptedKeyUse {
    /// When the node has started with this key, or has reloaded it.
    pub since_s: u64,
    pub last_used_s: Option<u64>,
}

#[derive(Debug, Default)]
pub struct TokenKeys {
    configured: ArcSwap<ConfiguredKeys>,
    accepted_since_s: AtomicU64,
    /// 0 if no request has used the accepted key.
    accepted_used_s: AtomicU64,
    /// Increases whenever the configured key or an identity provider's key changes.
    version: AtomicU64,
    accepted: AtomicU64,
    rejected: AtomicU64,
    /// The cluster's token key from the local key file; proposed again if the Raft state has none.
    saved: Option<Vec<u8>>,
}

impl TokenKeys {
    pub fn new(configured: ConfiguredKeys, saved: Option<Vec<u8>>, now_s: u64) -> Self {
        let configured = ArcSwap::from_pointee(configured);
        Self { configured, saved, accepted_since_s: now_s.into(), ..Self::default() }
    }

    pub fn configured(&self) -> Arc<ConfiguredKeys> {
        self.configured.load_full()
    }

    /// Whether the settings have a signing key.
    pub fn is_configured(&self) -> bool {
        self.configured.load().signing.is_some()
    }

    /// `None` if the settings have no accepted key.
    pub fn accepted_key_use(&self) -> Option<AcceptedKeyUse> {
        self.configured.load().accepted.as_ref().map(|_| AcceptedKeyUse {
            since_s: self.accepted_since_s.load(Ordering::Relaxed),
            last_used_s: Some(self.accepted_used_s.load(Ordering::Relaxed)).filter(|it| *it > 0),
        })
    }

    /// Writes at most once per second, because all cores share the value.
    pub(crate) fn record_accepted_key_use(&self, now_s: u64) {
        if self.accepted_used_s.load(Ordering::Relaxed) != now_s {
            self.accepted_used_s.store(now_s, Ordering::Relaxed);
        }
    }

    /// The key version. Tokens verified under another version must be verified again.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Replaces the keys. Tokens that neither of the new ones has signed become invalid.
    pub fn set_configured(&self, keys: ConfiguredKeys, now_s: u64) {
        self.accepted_since_s.store(now_s, Ordering::Relaxed);
        self.accepted_used_s.store(0, Ordering::Relaxed);

        self.configured.store(Arc::new(keys));
        self.accepted.fetch_add(1, Ordering::Relaxed);
        self.invalidate_tokens();
    }

    /// Forces all tokens to be verified again, because keys of an identity provider have changed.
    pub fn invalidate_tokens(&self) {
        self.version.fetch_add(1, Ordering::Release);
    }

    /// Counts a changed setting that is not a valid key; the previous key stays in use.
    pub fn count_rejected_key(&self) {
        self.rejected.fetch_add(1, Ordering::Relaxed);
    }

    pub fn accepted_and_rejected_changes(&self) -> (u64, u64) {
        (self.accepted.load(Ordering::Relaxed), self.rejected.load(Ordering::Relaxed))
    }

    /// The token key to propose if the replicated state has none: the saved key, or a random one.
    pub fn key_to_propose(&self) -> Vec<u8> {
        let generate = || rand::random::<[u8; GENERATED_KEY_BYTES]>().to_vec();
        self.saved.clone().unwrap_or_else(generate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_token_key_increments_the_key_version() {
        let keys = TokenKeys::default();
        assert!(!keys.is_configured());

        let signing = TokenSigner::new(&[1; 32]).map(Arc::new);
        keys.set_configured(ConfiguredKeys { signing: signing.clone(), accepted: None }, 1);
        assert_eq!(keys.configured().signing, signing);

        keys.count_rejected_key();
        assert_eq!((keys.accepted_and_rejected_changes(), keys.version()), ((1, 1), 1));
    }

    #[test]
    fn saved_token_key_is_proposed_or_else_a_random_one() {
        assert_eq!(
            TokenKeys::new(ConfiguredKeys::default(), Some(vec![3; 40]), 1).key_to_propose(),
            [3; 40]
        );
        let empty = TokenKeys::default();
        assert_eq!(empty.key_to_propose().len(), GENERATED_KEY_BYTES);
        assert_ne!(empty.key_to_propose(), empty.key_to_propose());
    }
}
