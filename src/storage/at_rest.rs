//! Encryption of what is on the disk: a data key, which encrypts the files, and a key service,
//! whose key encrypts the data key and never leaves it.
//!
//! Nothing of this is used unless the operator names a key service.

mod data_key;
mod envelope;
pub mod kms;
mod small_files;

pub use data_key::{DataKey, SEAL_BYTES, SECTOR_BYTES};
pub use envelope::{Envelope, FILE};
pub use kms::Kms;
pub use small_files::SmallFileCipher;

use std::fmt;
use std::io;
use std::path::Path;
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

impl Vault {
    /// A new data key, encrypted by this service.
    ///
    /// # Errors
    /// The service does not answer, or refuses.
    pub fn create(kms: &Kms) -> io::Result<Self> {
        let key = DataKey::random()?;
        let envelope = kms.encrypt(&key)?;
        Ok(Self { key: Arc::new(key), envelope })
    }

    /// Decrypts the data key of an envelope.
    ///
    /// # Errors
    /// The service does not answer, or does not know the key.
    pub fn open_by(kms: &Kms, envelope: Envelope) -> io::Result<Self> {
        let key = Arc::new(kms.decrypt(&envelope)?);
        Ok(Self { key, envelope: Envelope { kms: kms.socket().to_owned(), ..envelope } })
    }

    /// The same data key, encrypted by the key that the service has now.
    ///
    /// # Errors
    /// The service does not answer, or refuses.
    pub fn renewed(&self, kms: &Kms) -> io::Result<Self> {
        Ok(Self { key: self.key.clone(), envelope: kms.encrypt(&self.key)? })
    }

    /// The vault of a folder; `None` if its files are not encrypted.
    ///
    /// # Errors
    /// As [`Vault::open_by`]; the folder's envelope cannot be read.
    pub fn of(folder: &Path) -> io::Result<Option<Self>> {
        let open = |envelope: Envelope| Self::open_by(&Kms::new(envelope.kms.clone()), envelope);
        Envelope::read(folder)?.map(open).transpose()
    }
}
