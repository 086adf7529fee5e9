//! TLS settings of client ports: Nacos' keys for gRPC (`grpc-protocol.md` 10), Spring's for HTTP.

use super::Reader;
use crate::settings::certificates::{
    CertificateSettings, ClientAuthMode, IdentitySource, RedactedString, TrustSource,
};
use crate::settings::keys::{self, Key};
use crate::settings::source::NOT_SHOWN;
use std::path::PathBuf;

/// The TLS settings of each port. `None` means plaintext.
#[derive(Debug, Clone, Default)]
pub struct TlsSettings {
    pub(crate) grpc: Option<CertificateSettings>,
    pub(crate) http: Option<CertificateSettings>,
}

/// Reads the settings and validates the files, so that an unusable certificate aborts startup.
pub(super) fn read(reader: &mut Reader<'_>) -> TlsSettings {
    TlsSettings { grpc: read_grpc(reader), http: read_http(reader) }
}

fn read_grpc(reader: &mut Reader<'_>) -> Option<CertificateSettings> {
    if !reader.flag(&keys::TLS) {
        return None;
    }
    let files = [&keys::TLS_CHAIN, &keys::TLS_KEY].map(|key| read_path(reader, key));
    let [Some(chain), Some(key)] = files else {
        let reason = "TLS needs a certificate and its private key: set \
                   nacos.remote.server.rpc.tls.certChainFile and .certPrivateKey; `nacre tls \
                   DIRECTORY` creates certificates";
        reject_setting(reader, &keys::TLS, reason);
        return None;
    };
    let trusted = read_path(reader, &keys::TLS_TRUST).map(TrustSource::File);
    let clients = match reader.flag(&keys::TLS_MUTUAL) {
        false => ClientAuthMode::None,
        true if reader.flag(&keys::TLS_TRUST_ALL) => ClientAuthMode::Any,
        true => ClientAuthMode::Required,
    };
    if clients != ClientAuthMode::Required {
        reader.layers.mark_keys_unused(&[&keys::TLS_TRUST]);
    }
    let certificates = CertificateSettings {
        alpn: "h2",
        local_identity: IdentitySource::Files {
            chain,
            key,
            password: read_password(reader, &keys::TLS_PASSWORD),
        },
        trusted: trusted.filter(|_| clients == ClientAuthMode::Required),
        clients,
        versions: reader.text(&keys::TLS_VERSIONS).0,
        ciphers: reader.text(&keys::TLS_CIPHERS).0,
        allows_plaintext: reader.flag(&keys::TLS_PLAIN),
    };
    validate_certificates(reader, &keys::TLS_CHAIN, &keys::TLS_MUTUAL, certificates)
}

fn read_http(reader: &mut Reader<'_>) -> Option<CertificateSettings> {
    let enabled = reader.valid_value(&keys::HTTPS).and_then(|(value, _)| keys::parse_bool(&value));
    if enabled == Some(false) {
        return None;
    }
    let local_identity = [&keys::HTTPS_CHAIN, &keys::HTTPS_KEY].map(|key| read_path(reader, key));
    let (local_identity, key) = match (local_identity, read_path(reader, &keys::HTTPS_STORE)) {
        ([Some(chain), Some(key)], _) => {
            reader.layers.mark_keys_unused(&[&keys::HTTPS_STORE]);
            (
                IdentitySource::Files { chain, key, password: RedactedString::default() },
                &keys::HTTPS_CHAIN,
            )
        }
        ([None, None], Some(path)) => {
            let password = read_password(reader, &keys::HTTPS_PASSWORD);
            let name = reader.text(&keys::HTTPS_NAME).0;
            (IdentitySource::Store { path, password, name }, &keys::HTTPS_STORE)
        }
        ([None, None], None) if enabled.is_none() => return None,
        ([chain, _], _) => {
            let reason = "HTTPS needs a certificate and its private key: set server.ssl.certificate \
                       and server.ssl.certificate-private-key, or server.ssl.key-store for a \
                       PKCS #12 file; `nacre tls DIRECTORY` creates certificates";
            let blamed_key = match (enabled, chain) {
                (Some(true), _) => &keys::HTTPS,
                (_, Some(_)) => &keys::HTTPS_CHAIN,
                _ => &keys::HTTPS_KEY,
            };
            reject_setting(reader, blamed_key, reason);
            return None;
        }
    };
    let clients = match reader.text(&keys::HTTPS_CLIENTS).0.to_ascii_lowercase().as_str() {
        "need" => ClientAuthMode::Required,
        "want" => ClientAuthMode::Optional,
        _ => ClientAuthMode::None,
    };
    let store = read_path(reader, &keys::HTTPS_TRUST_STORE);
    let password = read_password(reader, &keys::HTTPS_TRUST_PASSWORD);
    let trusted = read_path(reader, &keys::HTTPS_TRUST)
        .map(TrustSource::File)
        .or_else(|| store.map(|path| TrustSource::Store { path, password }));
    if clients == ClientAuthMode::None {
        let unused = [&keys::HTTPS_TRUST, &keys::HTTPS_TRUST_STORE, &keys::HTTPS_TRUST_PASSWORD];
        reader.layers.mark_keys_unused(&unused);
    }
    let certificates = CertificateSettings {
        alpn: "http/1.1",
        local_identity,
        trusted: trusted.filter(|_| clients != ClientAuthMode::None),
        clients,
        versions: reader.text(&keys::HTTPS_VERSIONS).0,
        ciphers: reader.text(&keys::HTTPS_CIPHERS).0,
        allows_plaintext: reader.flag(&keys::HTTPS_PLAIN),
    };
    validate_certificates(reader, key, &keys::HTTPS_CLIENTS, certificates)
}

/// Rejects unusable certificate files. `key` and `clients` are the settings to name in errors.
fn validate_certificates(
    reader: &mut Reader<'_>,
    key: &Key,
    clients: &Key,
    certificates: CertificateSettings,
) -> Option<CertificateSettings> {
    if matches!(certificates.clients, ClientAuthMode::Required | ClientAuthMode::Optional)
        && certificates.trusted.is_none()
    {
        let trust = if certificates.alpn == "h2" { &keys::TLS_TRUST } else { &keys::HTTPS_TRUST };
        let reason = format!("mTLS needs a CA for client certificates: set {}", trust.name);
        reject_setting(reader, clients, &reason);
        return None;
    }
    let loaded = certificates.read_files().and_then(|files| certificates.build_config(&files));
    if let Err(reason) = &loaded {
        reject_setting(reader, key, reason);
    }
    if let Ok((_, dates)) = &loaded
        && let Err(error) = dates.check(nacre_runtime::clock::wall_ms() / 1_000)
    {
        reader
            .warnings
            .push(format!("{}: the certificate {error}, so clients reject it", key.name));
    }
    loaded.is_ok().then_some(certificates)
}

fn reject_setting(reader: &mut Reader<'_>, key: &Key, reason: &str) {
    let (value, origin) = reader.text(key);
    reader.reject(key, &value, origin, reason.to_owned());
}

fn read_password(reader: &mut Reader<'_>, key: &Key) -> RedactedString {
    RedactedString(reader.text(key).0)
}

/// Reads a file path, with an optional `file:` prefix as in Spring; `None` if it is empty.
fn read_path(reader: &mut Reader<'_>, key: &Key) -> Option<PathBuf> {
    let (value, origin) = reader.valid_value(key)?;
    if value.contains("-----BEGIN") {
        let reason = "inline PEM is not supported; save it to a file and set the path".to_owned();
        reader.reject(key, NOT_SHOWN, origin, reason);
        return None;
    }
    if value.starts_with("classpath:") {
        let reason =
            "classpath: resources are not supported; extract the file and set its path".to_owned();
        reader.reject(key, &value, origin, reason);
        return None;
    }
    let path = value.strip_prefix("file:").unwrap_or(&value);
    (!path.is_empty()).then(|| PathBuf::from(path))
}
