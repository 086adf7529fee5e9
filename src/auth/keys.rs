//! The token key from the settings, which can change while the node runs.
//!
//! Every core reads it for each request with a token; the thread that watches the properties file
//! writes it. Without such a setting the replicated key signs.

use super::limits::GENERATED_KEY_BYTES;
use super::token::Signer;
use arc_swap::ArcSwapOption;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The keys of a node, shared by all cores.
#[derive(Debug, Default)]
pub struct Keys {
    named: ArcSwapOption<Signer>,
    /// Increases with each new key, here or of an identity provider.
    version: AtomicU64,
    named_count: AtomicU64,
    refused: AtomicU64,
    /// The replicated key as saved in this node's file, proposed again if the state has none.
    kept: Option<Vec<u8>>,
}

impl Keys {
    /// `configured` is the signer from the settings, `saved` the key in this node's file.
    pub fn new(named: Option<Signer>, kept: Option<Vec<u8>>) -> Self {
        let named = ArcSwapOption::new(named.map(Arc::new));
        Self { named, kept, ..Self::default() }
    }

    /// The signer from the settings.
    pub fn named(&self) -> Option<Arc<Signer>> {
        self.named.load_full()
    }

    /// Whether the settings contain a key.
    pub fn is_named(&self) -> bool {
        self.named.load().is_some()
    }

    /// Tokens that were verified under another version must be verified again.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Replaces the configured key. Tokens signed with the previous one become invalid.
    pub fn name(&self, signer: Signer) {
        self.named.store(Some(Arc::new(signer)));
        self.named_count.fetch_add(1, Ordering::Relaxed);
        self.outdate();
    }

    /// Forces all tokens to be verified again, because keys of an identity provider have changed.
    pub fn outdate(&self) {
        self.version.fetch_add(1, Ordering::Release);
    }

    /// Counts a changed setting that is not a valid key; the previous key stays in use.
    pub fn refuse(&self) {
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    /// Numbers of accepted and of rejected key changes since the start.
    pub fn counts(&self) -> (u64, u64) {
        (self.named_count.load(Ordering::Relaxed), self.refused.load(Ordering::Relaxed))
    }

    /// The key to propose if the replicated state has none: the saved one, or a new one.
    pub fn to_offer(&self) -> Vec<u8> {
        let made = || rand::random::<[u8; GENERATED_KEY_BYTES]>().to_vec();
        self.kept.clone().unwrap_or_else(made)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_key_is_another_version() {
        let signer = |byte| Signer::new(&[byte; 32]).unwrap();
        let keys = Keys::new(None, None);
        assert!(!keys.is_named() && keys.named().is_none());
        keys.name(signer(1));
        assert_eq!(keys.named().unwrap().issue(&"u".into(), 1), signer(1).issue(&"u".into(), 1));
        keys.refuse();
        assert_eq!((keys.counts(), keys.version()), ((1, 1), 1));
    }

    #[test]
    fn what_was_kept_is_offered_again() {
        assert_eq!(Keys::new(None, Some(vec![3; 40])).to_offer(), [3; 40]);
        let made = Keys::default();
        assert_eq!(made.to_offer().len(), GENERATED_KEY_BYTES);
        assert_ne!(made.to_offer(), made.to_offer());
    }
}
