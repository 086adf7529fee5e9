//! Generates a test CA, and a server and a client certificate signed by it.

use super::ConfigError;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, Error, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SignatureAlgorithm, date_time_ymd,
};
use std::time::Duration;

/// All clients support P-256, and a handshake costs a quarter less than with P-384, rcgen's
/// default.
const KEYS: &SignatureAlgorithm = &PKCS_ECDSA_P256_SHA256;

const DAY: Duration = Duration::from_secs(86_400);

/// The longest validity that platforms accept for a server certificate.
const VALID_DAYS: u32 = 397;

/// Certificates are backdated by this much to tolerate clock skew.
const VALID_BEFORE: Duration = DAY;

/// A certificate and its private key, in PEM.
#[derive(Debug)]
pub struct Created {
    /// Its role, which is also the prefix of its file names.
    pub name: &'static str,
    pub certificate: String,
    pub key: String,
}

/// Generates the CA, a server certificate for these host names and addresses, and a client
/// certificate.
///
/// # Errors
/// One of the names is invalid.
pub fn create(names: &[String], since_1970: Duration) -> Result<[Created; 3], ConfigError> {
    let mut authority = params(&[], "nacre test authority", since_1970)?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let own = KeyPair::generate_for(KEYS)?;
    let certificate = authority.self_signed(&own)?;
    let first = created("authority", &certificate, &own);
    let issuer = Issuer::new(authority, own);
    let signed = |name, names, title, purpose| {
        let mut of = params(names, title, since_1970)?;
        of.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        of.extended_key_usages = vec![purpose];
        of.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate_for(KEYS)?;
        Ok::<_, Error>(created(name, &of.signed_by(&key, &issuer)?, &key))
    };
    let server = signed("server", names, "nacre", ExtendedKeyUsagePurpose::ServerAuth);
    let client = signed("client", &[], "nacre client", ExtendedKeyUsagePurpose::ClientAuth);
    Ok([first, server?, client?])
}

fn params(names: &[String], title: &str, since_1970: Duration) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, title);
    let now = date_time_ymd(1970, 1, 1) + since_1970;
    params.not_before = now - VALID_BEFORE;
    params.not_after = now - VALID_BEFORE + DAY * VALID_DAYS;
    Ok(params)
}

fn created(name: &'static str, certificate: &Certificate, key: &KeyPair) -> Created {
    Created { name, certificate: certificate.pem(), key: key.serialize_pem() }
}
