//! Certificates and private keys as people have them: PEM, DER, PKCS #12.

use super::ConfigError;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

/// How a key store begins that only Java reads.
const JAVA_ONLY: [u8; 4] = [0xFE, 0xED, 0xFE, 0xED];

/// How a DER file begins: with a sequence.
const DER: u8 = 0x30;

/// A certificate, those of its authorities, and its private key.
#[derive(Debug)]
pub struct Identity {
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
}

impl Identity {
    /// With the private key of a PEM or DER file.
    ///
    /// # Errors
    /// What is wrong with the key, and what was expected.
    pub fn of_files(
        chain: Vec<CertificateDer<'static>>,
        key: &[u8],
        password: &str,
    ) -> Result<Self, ConfigError> {
        private_key(key, password).map(|key| Self { chain, key })
    }

    /// From a PKCS #12 store: the key of this name, or the first one if it is empty.
    ///
    /// # Errors
    /// The store is of another kind, the password is wrong, or there is no such key.
    pub fn of_store(store: &[u8], password: &str, name: &str) -> Result<Self, ConfigError> {
        let store = open(store, password)?;
        let entry = match name {
            "" => store.private_key_chain().map(|(_, chain)| chain),
            name => store.entries().find_map(|(alias, entry)| match entry {
                // Java writes names in lower case.
                KeyStoreEntry::PrivateKeyChain(chain) if alias.eq_ignore_ascii_case(name) => {
                    Some(chain)
                }
                _ => None,
            }),
        };
        let entry = entry.ok_or_else(|| match name {
            "" => ConfigError::NoKeyInStore,
            name => ConfigError::UnknownAlias(name.to_owned()),
        })?;
        let chain = entry.certs().iter().map(|of| CertificateDer::from(of.as_der().to_vec()));
        let key = PrivatePkcs8KeyDer::from(entry.key().as_der().to_vec());
        Ok(Self { chain: chain.collect(), key: key.into() })
    }
}

/// The certificates of a PEM file, or the one of a DER file.
///
/// # Errors
/// There is none, or one is damaged.
pub fn certificates(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(bytes).collect();
    match found.map_err(ConfigError::DamagedCertificate)? {
        found if !found.is_empty() => Ok(found),
        _ if bytes.first() == Some(&DER) => Ok(vec![CertificateDer::from(bytes.to_vec())]),
        _ => Err(ConfigError::NoCertificate),
    }
}

/// All certificates of a PKCS #12 store.
///
/// # Errors
/// As for [`Identity::of_store`].
pub fn trusted_of_store(
    store: &[u8],
    password: &str,
) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let store = open(store, password)?;
    let trusted = store.entries().filter_map(|(_, entry)| match entry {
        KeyStoreEntry::Certificate(of) => Some(CertificateDer::from(of.as_der().to_vec())),
        _ => None,
    });
    let trusted: Vec<_> = trusted.collect();
    if trusted.is_empty() {
        return Err(ConfigError::EmptyTrustStore);
    }
    Ok(trusted)
}

fn open(store: &[u8], password: &str) -> Result<KeyStore, ConfigError> {
    if store.starts_with(&JAVA_ONLY) {
        return Err(ConfigError::JksStore);
    }
    if store.first() != Some(&DER) {
        return Err(ConfigError::NotPkcs12);
    }
    // Relaxed: who is trusted is for the settings to say, not for attributes that only Java writes.
    KeyStore::from_pkcs12(store, password, Pkcs12ImportPolicy::Relaxed)
        .map_err(ConfigError::StoreDecryption)
}

fn private_key(bytes: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, ConfigError> {
    if bytes.first() == Some(&DER) {
        return PrivateKeyDer::try_from(bytes.to_vec()).map_err(damaged_key);
    }
    let text = String::from_utf8_lossy(bytes);
    if text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(ConfigError::LegacyKey);
    }
    let Some(sealed) = section(&text, "ENCRYPTED PRIVATE KEY") else {
        return PrivateKeyDer::from_pem_slice(bytes).map_err(ConfigError::NoKey);
    };
    if password.is_empty() {
        return Err(ConfigError::NoPassword);
    }
    let sealed = sealed.ok_or_else(|| damaged_key("invalid Base64"))?;
    let sealed = EncryptedPrivateKeyInfoRef::try_from(&sealed[..]).map_err(damaged_key)?;
    let key = sealed.decrypt(password).map_err(ConfigError::KeyDecryption)?;
    Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
}

fn damaged_key(reason: impl ToString) -> ConfigError {
    ConfigError::DamagedKey(reason.to_string())
}

/// What is between the lines of a PEM section. The inner `None`: it is damaged.
fn section(text: &str, label: &str) -> Option<Option<Vec<u8>>> {
    let (_, rest) = text.split_once(&format!("-----BEGIN {label}-----"))?;
    let body = rest.split("-----END").next()?;
    let packed: String = body.split_whitespace().collect();
    Some(STANDARD.decode(packed).ok())
}

#[cfg(test)]
mod tests;
