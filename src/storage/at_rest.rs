//! Encryption at rest with envelope encryption: a data key encrypts the files, and is itself
//! encrypted with a key that never leaves the key service.
//!
//! Used only if the operator configures a key service.

mod data_key;
mod envelope;
mod small_files;

pub use data_key::{DataKey, SEAL_BYTES, SECTOR_BYTES};
pub use envelope::{Base64Bytes, FILE, KeyEnvelope};
pub use small_files::SmallFileCipher;

use std::fmt;
use std::sync::Arc;

#[derive(Clone)]
pub struct DataKeyStore {
    pub key: Arc<DataKey>,
    pub envelope: KeyEnvelope,
}

impl fmt::Debug for DataKeyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DataKeyStore").field("kms", &self.envelope.kms).finish_non_exhaustive()
    }
}
