//! Loads certificates and private keys in the common formats: PEM, DER, PKCS #12.

use super::ConfigError;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use pkcs8::der::Decode;
use pkcs8::der::asn1::AnyRef;
use pkcs8::{EncryptedPrivateKeyInfoRef, pkcs5};
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;

const JKS_MAGIC: [u8; 4] = [0xFE, 0xED, 0xFE, 0xED];

/// The first byte of a DER file: the ASN.1 SEQUENCE tag.
const DER_FIRST_BYTE: u8 = 0x30;

#[derive(Debug)]
pub struct Identity {
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
}

impl Identity {
    pub fn from_files(
        chain: Vec<CertificateDer<'static>>,
        key: &[u8],
        password: &str,
    ) -> Result<Self, ConfigError> {
        parse_private_key(key, password).map(|key| Self { chain, key })
    }

    /// Loads the key with the alias `name` from a PKCS #12 store, or the first if `name` is empty.
    ///
    /// # Errors
    /// The store is not PKCS #12, the password is wrong, or there is no such key.
    pub fn from_pkcs12(store: &[u8], password: &str, name: &str) -> Result<Self, ConfigError> {
        let store = open_key_store(store, password)?;
        let entry = match name {
            "" => store.private_key_chain().map(|(_, chain)| chain),
            name => store.entries().find_map(|(alias, entry)| match entry {
                // Java stores aliases in lower case.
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
        let chain = entry.certs().iter().map(|cert| CertificateDer::from(cert.as_der().to_vec()));
        let key = PrivatePkcs8KeyDer::from(entry.key().as_der().to_vec());
        Ok(Self { chain: chain.collect(), key: key.into() })
    }

    /// Loads the key and checks that it matches the certificate. Unlike rustls' own check, this
    /// accepts X.509 version 1, which OpenSSL before 3.2 issues by default.
    pub(super) fn into_certified_key(
        self,
        provider: &CryptoProvider,
    ) -> Result<CertifiedKey, ConfigError> {
        // Parse it as a trust anchor: that is the only rustls parser that accepts X.509 version 1.
        let mut parsed = RootCertStore::empty();
        let first = self.chain.first().ok_or(ConfigError::NoCertificate)?;
        parsed.add(first.clone()).map_err(|_| ConfigError::InvalidCertificate)?;
        let public = &parsed.roots[0].subject_public_key_info;
        let key = provider.key_provider.load_private_key(self.key);
        let key = key.map_err(|_| ConfigError::UnsupportedKey)?;
        // Compare suffixes, because `public` lacks the outer SEQUENCE of a SubjectPublicKeyInfo.
        if key.public_key().is_some_and(|derived| !derived.ends_with(public)) {
            return Err(ConfigError::KeyMismatch);
        }
        Ok(CertifiedKey::new(self.chain, key))
    }
}

/// Repairs copy-and-paste damage to PEM text that Java tolerates: indentation and joined sections.
fn normalize_pem(pem: &[u8]) -> String {
    let text = String::from_utf8_lossy(pem).replace("-----BEGIN", "\n-----BEGIN");
    let text = text.replace("-----END", "\n-----END").replace("X509 CERTIFICATE", "CERTIFICATE");
    text.split(['\n', '\r']).map(str::trim).collect::<Vec<_>>().join("\n")
}

pub fn parse_certificates(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let parsed: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(normalize_pem(bytes).as_bytes()).collect();
    match parsed.map_err(|error| ConfigError::DamagedCertificate(error.into()))? {
        parsed if !parsed.is_empty() => Ok(parsed),
        _ if bytes.first() == Some(&DER_FIRST_BYTE) => {
            Ok(vec![CertificateDer::from(bytes.to_vec())])
        }
        _ => Err(ConfigError::NoCertificate),
    }
}

pub fn load_trust_store(
    store: &[u8],
    password: &str,
) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let store = open_key_store(store, password)?;
    let trusted = store.entries().filter_map(|(_, entry)| match entry {
        KeyStoreEntry::Certificate(cert) => Some(CertificateDer::from(cert.as_der().to_vec())),
        _ => None,
    });
    let trusted: Vec<_> = trusted.collect();
    if trusted.is_empty() {
        return Err(ConfigError::EmptyTrustStore);
    }
    Ok(trusted)
}

fn open_key_store(store: &[u8], password: &str) -> Result<KeyStore, ConfigError> {
    if store.starts_with(&JKS_MAGIC) {
        return Err(ConfigError::JksStore);
    }
    if store.first() != Some(&DER_FIRST_BYTE) {
        return Err(ConfigError::NotPkcs12);
    }
    // The relaxed policy ignores Java-only trust attributes; the settings decide what is trusted.
    KeyStore::from_pkcs12(store, password, Pkcs12ImportPolicy::Relaxed)
        .map_err(ConfigError::StoreDecryption)
}

fn parse_private_key(bytes: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, ConfigError> {
    if bytes.first() == Some(&DER_FIRST_BYTE) {
        return match PrivateKeyDer::try_from(bytes.to_vec()) {
            Ok(key) => Ok(key),
            Err(_) => decrypt_key(bytes, password),
        };
    }
    let text = normalize_pem(bytes);
    if text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(ConfigError::LegacyKey);
    }
    match decode_pem_section(&text, "ENCRYPTED PRIVATE KEY") {
        Some(der) => {
            decrypt_key(&der.ok_or_else(|| corrupt_key_error("invalid Base64"))?, password)
        }
        None => PrivateKeyDer::from_pem_slice(text.as_bytes())
            .map_err(|error| ConfigError::NoKey(error.into())),
    }
}

fn decrypt_key(der: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, ConfigError> {
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der).map_err(|error| {
        // If the structure is valid, the parser failed because it does not know the algorithm.
        match Vec::<AnyRef<'_>>::from_der(der) {
            Ok(fields) if fields.len() == 2 => ConfigError::LegacyKey,
            _ => corrupt_key_error(error),
        }
    })?;
    if password.is_empty() {
        return Err(ConfigError::NoPassword);
    }
    let key = encrypted.decrypt(password).map_err(|error| match error {
        pkcs8::Error::EncryptedPrivateKey(
            pkcs5::Error::NoPbes1CryptSupport | pkcs5::Error::UnsupportedAlgorithm { .. },
        ) => ConfigError::LegacyKey,
        error => ConfigError::KeyDecryption(error),
    })?;
    Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
}

fn corrupt_key_error(reason: impl ToString) -> ConfigError {
    ConfigError::DamagedKey(reason.to_string())
}

/// The decoded body of a PEM section. The inner `None` means invalid Base64.
fn decode_pem_section(text: &str, label: &str) -> Option<Option<Vec<u8>>> {
    let (_, rest) = text.split_once(&format!("-----BEGIN {label}-----"))?;
    let body = rest.split("-----END").next()?;
    let packed: String = body.split_whitespace().collect();
    Some(STANDARD.decode(packed).ok())
}

#[cfg(test)]
mod tests;
