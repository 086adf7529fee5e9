//! Encryption of what is on the disk: a data key, which encrypts the files, and a key service,
//! whose key encrypts the data key and never leaves it.
//!
//! Nothing of this is used unless the operator names a key service.

mod data_key;
mod envelope;
mod small_files;

pub use data_key::{DataKey, SEAL_BYTES, SECTOR_BYTES};
pub use envelope::{Encoded, Envelope, FILE};
pub use small_files::SmallFileCipher;

use std::fmt;
use std::sync::Arc;

/// The key of a data directory, and where it is kept.
#[derive(Clone)]
pub struct Vault {
    pub key: Arc<DataKey>,
    pub envelope: Envelope,
}

impl fmt::Debug for Vault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Vault").field("kms", &self.envelope.kms).finish_non_exhaustive()
    }
}
