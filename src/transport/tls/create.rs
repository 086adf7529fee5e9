//! Generates a test CA, and a server and a client certificate signed by it.

use super::ConfigError;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, Error, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SignatureAlgorithm, date_time_ymd,
};
use std::time::Duration;

/// All clients support P-256, and its handshake is 25 % cheaper than rcgen's default, P-384.
const KEY_ALGORITHM: &SignatureAlgorithm = &PKCS_ECDSA_P256_SHA256;

const DAY: Duration = Duration::from_secs(86_400);

/// The longest validity that platforms accept for a server certificate.
const VALID_DAYS: u32 = 397;

/// Certificates are backdated by this much to tolerate clock skew.
const BACKDATE: Duration = DAY;

#[derive(Debug)]
pub struct GeneratedCert {
    /// The certificate's role, which is also the prefix of its file names.
    pub name: &'static str,
    pub certificate: String,
    pub key: String,
}

/// Generates the CA, a server certificate for `names`, and a client certificate.
pub fn generate(names: &[String], unix_time: Duration) -> Result<[GeneratedCert; 3], ConfigError> {
    let mut ca = certificate_params(&[], "nacre test authority", unix_time)?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let ca_key = KeyPair::generate_for(KEY_ALGORITHM)?;
    let certificate = ca.self_signed(&ca_key)?;
    let root = to_pem("authority", &certificate, &ca_key);
    let issuer = Issuer::new(ca, ca_key);
    let signed = |name, names, common_name, purpose| {
        let mut request = certificate_params(names, common_name, unix_time)?;
        request.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        request.extended_key_usages = vec![purpose];
        request.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate_for(KEY_ALGORITHM)?;
        Ok::<_, Error>(to_pem(name, &request.signed_by(&key, &issuer)?, &key))
    };
    let server = signed("server", names, "nacre", ExtendedKeyUsagePurpose::ServerAuth);
    let client = signed("client", &[], "nacre client", ExtendedKeyUsagePurpose::ClientAuth);
    Ok([root, server?, client?])
}

fn certificate_params(
    names: &[String],
    common_name: &str,
    unix_time: Duration,
) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, common_name);
    let now = date_time_ymd(1970, 1, 1) + unix_time;
    params.not_before = now - BACKDATE;
    params.not_after = now - BACKDATE + DAY * VALID_DAYS;
    Ok(params)
}

fn to_pem(name: &'static str, certificate: &Certificate, key: &KeyPair) -> GeneratedCert {
    GeneratedCert { name, certificate: certificate.pem(), key: key.serialize_pem() }
}
