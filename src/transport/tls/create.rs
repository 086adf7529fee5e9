//! A private CA, and the server and client certificates that it signs.

use super::{ConfigError, parse_certificates};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SerialNumber, date_time_ymd,
};
use std::net::IpAddr;
use std::time::Duration;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

const DAY: Duration = Duration::from_secs(86_400);

/// The longest validity that platforms accept for a server certificate.
const VALID_DAYS: u32 = 397;

/// Twenty years.
const CA_VALID_DAYS: u32 = 7_306;

/// Certificates are backdated by this much to tolerate clock skew.
const BACKDATE: Duration = DAY;

/// A random suffix follows, so that one trust store can hold several of these CAs.
const CA_NAME_PREFIX: &str = "nacre authority ";

/// The name of the CAs that releases up to 0.5.0 have created.
const EARLIER_CA_NAME: &str = "nacre test authority";

#[derive(Debug)]
pub struct GeneratedCert {
    /// The certificate's role, which is also the prefix of its file names.
    pub name: &'static str,
    pub certificate: String,
    pub key: String,
    /// In seconds since the Unix epoch.
    pub expires_s: u64,
}

/// What a certificate is for.
#[derive(Debug, Clone, Copy)]
pub enum Purpose<'a> {
    /// A server with these host names and addresses.
    Server(&'a [String]),
    Client,
}

/// A CA that [`generate`] has created, with its private key.
#[derive(Debug)]
pub struct Authority {
    name: String,
    key: KeyPair,
    expires_s: u64,
}

/// Generates the CA, a server certificate for `names`, and a client certificate.
pub fn generate(names: &[String], unix_time: Duration) -> Result<[GeneratedCert; 3], ConfigError> {
    let name = format!("{CA_NAME_PREFIX}{:08x}", u32::from_be_bytes(random_bytes()?));
    let mut ca = Authority { name, key: KeyPair::generate()?, expires_s: 0 };

    Ok([
        ca.extend(unix_time)?,
        ca.issue(Purpose::Server(names), None, unix_time)?,
        ca.issue(Purpose::Client, None, unix_time)?,
    ])
}

impl Authority {
    /// Loads a CA from PEM texts.
    ///
    /// # Errors
    /// Another program created it, the text has further certificates, or the key is not its own.
    pub fn load(certificate: &str, key: &str) -> Result<Self, ConfigError> {
        let all = parse_certificates(certificate.as_bytes())?;
        let [der] = &all[..] else { return Err(ConfigError::ForeignCa) };
        let parsed = parse_der(der)?;

        let subject = parsed.subject().to_string();
        let is_ours = |name: &&str| *name == EARLIER_CA_NAME || name.starts_with(CA_NAME_PREFIX);
        let name = subject.strip_prefix("CN=").filter(is_ours).ok_or(ConfigError::ForeignCa)?;

        let key = parse_key(key)?;
        if key.public_key_raw() != &*parsed.public_key().subject_public_key.data {
            return Err(ConfigError::CaKeyMismatch);
        }

        let expires_s = parsed.validity().not_after.timestamp().max(0) as u64;
        Ok(Self { name: name.to_owned(), key, expires_s })
    }

    /// In seconds since the Unix epoch.
    pub fn expires_s(&self) -> u64 {
        self.expires_s
    }

    /// Signs the CA's certificate for a full lifetime from now. The name and the key stay, so the
    /// old and the new certificate verify the same servers.
    pub fn extend(&mut self, unix_time: Duration) -> Result<GeneratedCert, ConfigError> {
        self.expires_s = expiry_s(unix_time, CA_VALID_DAYS);
        Ok(GeneratedCert {
            name: "authority",
            certificate: self.params(unix_time)?.self_signed(&self.key)?.pem(),
            key: self.key.serialize_pem(),
            expires_s: self.expires_s,
        })
    }

    /// Signs a certificate for a private key in PEM, or for a new one.
    pub fn issue(
        &self,
        purpose: Purpose<'_>,
        key: Option<&str>,
        unix_time: Duration,
    ) -> Result<GeneratedCert, ConfigError> {
        let (name, common_name, names, usage) = match purpose {
            Purpose::Server(names) => {
                ("server", "nacre", names, ExtendedKeyUsagePurpose::ServerAuth)
            }
            Purpose::Client => {
                ("client", "nacre client", &[][..], ExtendedKeyUsagePurpose::ClientAuth)
            }
        };
        let key = match key {
            Some(pem) => parse_key(pem)?,
            // Envoy offers only TLS 1.2 with X25519 and P-256 by default, so it rejects a server's
            // key of rcgen's default type.
            None if usage == ExtendedKeyUsagePurpose::ServerAuth => {
                KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?
            }
            None => KeyPair::generate()?,
        };

        let expires_s = expiry_s(unix_time, VALID_DAYS);
        let mut request = certificate_params(names, common_name, unix_time, expires_s)?;
        request.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        request.extended_key_usages = vec![usage];
        request.use_authority_key_identifier_extension = true;

        let issuer = Issuer::new(self.params(unix_time)?, &self.key);
        let certificate = request.signed_by(&key, &issuer)?.pem();
        Ok(GeneratedCert { name, certificate, key: key.serialize_pem(), expires_s })
    }

    fn params(&self, unix_time: Duration) -> Result<CertificateParams, ConfigError> {
        let mut params = certificate_params(&[], &self.name, unix_time, self.expires_s)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(params)
    }
}

/// The host names and addresses of the first certificate in a PEM text.
pub fn certified_names(certificate: &str) -> Result<Vec<String>, ConfigError> {
    let all = parse_certificates(certificate.as_bytes())?;
    let parsed = parse_der(all.first().ok_or(ConfigError::NoCertificate)?)?;
    let names = parsed.subject_alternative_name().map_err(|_| ConfigError::InvalidCertificate)?;

    let to_text = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(host) => Some(host.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let v6 = <[u8; 16]>::try_from(bytes).map(IpAddr::from);
            Some(v4.or(v6).ok()?.to_string())
        }
        _ => None,
    };
    Ok(names.iter().flat_map(|it| &it.value.general_names).filter_map(to_text).collect())
}

fn parse_der(der: &[u8]) -> Result<X509Certificate<'_>, ConfigError> {
    let parsed = x509_parser::parse_x509_certificate(der);
    parsed.map(|(_, certificate)| certificate).map_err(|_| ConfigError::InvalidCertificate)
}

fn parse_key(pem: &str) -> Result<KeyPair, ConfigError> {
    let expected = || "expected unencrypted PKCS #8 in PEM".to_owned();
    KeyPair::from_pem(pem).map_err(|_| ConfigError::DamagedKey(expected()))
}

fn expiry_s(unix_time: Duration, days: u32) -> u64 {
    (unix_time + DAY * days).saturating_sub(BACKDATE).as_secs()
}

fn random_bytes<const N: usize>() -> Result<[u8; N], ConfigError> {
    let mut bytes = [0; N];
    let random = crate::tls::crypto_provider().secure_random;
    random.fill(&mut bytes).map_err(rustls::Error::from)?;
    Ok(bytes)
}

fn certificate_params(
    names: &[String],
    common_name: &str,
    unix_time: Duration,
    expires_s: u64,
) -> Result<CertificateParams, ConfigError> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, common_name);
    // rcgen's default depends only on the key, and browsers reject a serial number that is reused.
    params.serial_number = Some(SerialNumber::from_slice(&random_bytes::<16>()?));

    let epoch = date_time_ymd(1970, 1, 1);
    params.not_before = epoch + unix_time - BACKDATE;
    params.not_after = epoch + Duration::from_secs(expires_s);
    Ok(params)
}
