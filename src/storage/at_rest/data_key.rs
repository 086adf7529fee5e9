//! The data key. It encrypts store files sector by sector, and small files as a whole.

use aes::Aes256;
use aes::cipher::KeyInit;
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use sha2::{Digest, Sha256};
use std::fmt;
use std::io;
use xts_mode::{Xts128, get_tweak_default};

/// Files are encrypted in sectors of this size. Disks write a sector atomically.
pub const SECTOR_BYTES: usize = 512;

/// Key length in bytes: two AES-256 keys.
const KEY_BYTES: usize = 64;

/// Bytes that [`DataKey::seal`] adds to the plaintext.
pub const SEAL_BYTES: usize = NONCE_LEN + 16;

/// Domain separator for deriving the AEAD key from the sector key.
const AEAD_LABEL: &[u8] = b"nacre: texts";

/// The key that encrypts a data directory. Its `Debug` output omits the key material.
pub struct DataKey {
    bytes: [u8; KEY_BYTES],
    sectors: Xts128<Aes256>,
    aead: LessSafeKey,
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DataKey(…)")
    }
}

impl DataKey {
    pub fn random() -> io::Result<Self> {
        let mut bytes = [0; KEY_BYTES];
        SystemRandom::new()
            .fill(&mut bytes)
            .map_err(|_| io::Error::other("failed to get random bytes"))?;
        Ok(Self::from_bytes(bytes))
    }

    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        Some(Self::from_bytes(bytes.try_into().ok()?))
    }

    fn from_bytes(bytes: [u8; KEY_BYTES]) -> Self {
        let (data, tweak) = bytes.split_at(KEY_BYTES / 2);
        let cipher = |half: &[u8]| Aes256::new_from_slice(half).expect("it has 32 bytes");
        let sectors = Xts128::new(cipher(data), cipher(tweak));
        let aead = Sha256::new().chain_update(AEAD_LABEL).chain_update(bytes).finalize();
        let aead = UnboundKey::new(&AES_256_GCM, &aead).expect("it has 32 bytes");
        Self { bytes, sectors, aead: LessSafeKey::new(aead) }
    }

    /// The raw key, for encryption by the key service.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Encrypts whole sectors in place. `first` is the first sector's number within the file.
    pub fn encrypt_sectors(&self, first: u64, sectors: &mut [u8]) {
        self.sectors.encrypt_area(sectors, SECTOR_BYTES, first.into(), get_tweak_default);
    }

    /// Decrypts whole sectors. An all-zero sector was never written and is left unchanged.
    pub fn decrypt_sectors(&self, first: u64, sectors: &mut [u8]) {
        for (number, sector) in (first..).zip(sectors.as_chunks_mut::<SECTOR_BYTES>().0) {
            if sector.iter().any(|byte| *byte != 0) {
                self.sectors.decrypt_sector(sector, get_tweak_default(number.into()));
            }
        }
    }

    /// Encrypts and authenticates `plaintext`. Opening it requires the same associated data `aad`.
    pub fn seal(&self, aad: &[u8], plaintext: &[u8]) -> io::Result<Vec<u8>> {
        let mut nonce = [0; NONCE_LEN];
        SystemRandom::new()
            .fill(&mut nonce)
            .map_err(|_| io::Error::other("failed to get random bytes"))?;
        let mut sealed = plaintext.to_vec();
        self.aead
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(aad),
                &mut sealed,
            )
            .map_err(|_| io::Error::other("the text is too long to be encrypted"))?;
        Ok([&nonce[..], &sealed].concat())
    }

    /// Reverses [`DataKey::seal`]. `None` if the data was modified, or the key or `aad` differs.
    pub fn open(&self, aad: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE_LEN>()?;
        let mut plaintext = sealed.to_vec();
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let length = self.aead.open_in_place(nonce, Aad::from(aad), &mut plaintext).ok()?.len();
        plaintext.truncate(length);
        Some(plaintext)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from_hex(hex: &str) -> Vec<u8> {
        let digits = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        (0..hex.len()).step_by(2).map(digits).collect()
    }

    /// Guards the format of existing files. The test vector comes from another implementation.
    #[test]
    fn decrypts_known_ciphertext_test_vector() {
        let key = DataKey::from_slice(&(0..64).collect::<Vec<u8>>()).unwrap();
        let sealed =
            from_hex("070707070707070707070707296bd81772e9dc713168a8343b0b10694ca0fde96b81");
        assert_eq!(key.open(b"a", &sealed).as_deref(), Some(&b"secret"[..]));
        assert_eq!(sealed.len(), b"secret".len() + SEAL_BYTES);
    }

    /// IEEE 1619-2007, vector 10: the key, and the beginning of its data unit number 0xff.
    #[test]
    fn sectors_match_ieee_test_vector() {
        let key = from_hex(concat!(
            "2718281828459045235360287471352662497757247093699959574966967627",
            "3141592653589793238462643383279502884197169399375105820974944592",
        ));
        let key = DataKey::from_slice(&key).unwrap();
        let plain: Vec<u8> = (0..SECTOR_BYTES).map(|at| at as u8).collect();
        let mut sector = plain.clone();
        key.encrypt_sectors(0xff, &mut sector);
        assert_eq!(sector[..16], from_hex("1c3b3a102f770386e4836c99e370cf9b"));
        key.decrypt_sectors(0xff, &mut sector);
        assert_eq!(sector, plain);
    }

    #[test]
    fn unwritten_sectors_read_as_zeros() {
        let key = DataKey::random().unwrap();
        let mut sectors = vec![0; 3 * SECTOR_BYTES];
        sectors[SECTOR_BYTES..2 * SECTOR_BYTES].fill(7);
        key.encrypt_sectors(5, &mut sectors[SECTOR_BYTES..2 * SECTOR_BYTES]);
        key.decrypt_sectors(4, &mut sectors);
        assert!(sectors[..SECTOR_BYTES].iter().all(|byte| *byte == 0));
        assert!(sectors[SECTOR_BYTES..2 * SECTOR_BYTES].iter().all(|byte| *byte == 7));
        assert!(sectors[2 * SECTOR_BYTES..].iter().all(|byte| *byte == 0));
    }

    #[test]
    fn decryption_requires_same_key_and_aad() {
        let key = DataKey::random().unwrap();
        let sealed = key.seal(b"a", b"secret").unwrap();
        assert!(!sealed.windows(6).any(|part| part == b"secret"));
        assert_eq!(key.open(b"a", &sealed).as_deref(), Some(&b"secret"[..]));
        assert_eq!(key.open(b"b", &sealed), None);
        assert_eq!(DataKey::random().unwrap().open(b"a", &sealed), None);
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!(key.open(b"a", &changed), None);
            assert_eq!(key.open(b"a", &sealed[..at]), None);
        }
        assert_ne!(key.seal(b"a", b"secret").unwrap(), sealed, "each seal uses a new nonce");
    }
}
