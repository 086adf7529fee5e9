//! The certificate and key files of a port: loaded at startup, and reloaded when they change.

use crate::settings::text;
use crate::settings::text::read_bounded;
use nacre_messages::health::Check;
use nacre_node::telemetry::members::Members;
use nacre_runtime::clock::wall_ms;
use nacre_runtime::executor::{run_blocking, tick};
use nacre_transport::tls::{self, CertificateExpiry, ClientAuth, Identity, ServerOptions, TlsPort};
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

const DER_FIRST_BYTE: u8 = 0x30;

#[derive(Clone, Default, PartialEq, Eq)]
pub struct RedactedString(pub String);

impl fmt::Debug for RedactedString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(not shown)")
    }
}

#[derive(Debug, Clone)]
pub struct CertificateSettings {
    pub(crate) alpn: &'static str,
    pub(crate) local_identity: IdentitySource,
    pub(crate) clients: ClientAuthMode,
    pub(crate) trusted: Option<TrustSource>,
    /// Comma-separated TLS versions by their Java names; empty allows all secure versions.
    pub(crate) versions: String,
    pub(crate) ciphers: String,
    pub(crate) allows_plaintext: bool,
}

/// The port's own certificate and its private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IdentitySource {
    Files { chain: PathBuf, key: PathBuf, password: RedactedString },
    Store { path: PathBuf, password: RedactedString, name: String },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrustSource {
    File(PathBuf),
    Store { path: PathBuf, password: RedactedString },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientAuthMode {
    None,
    Optional,
    Required,
    /// A client certificate is required, but its issuer is not verified.
    Any,
}

#[derive(PartialEq, Eq)]
pub struct CertificateFiles {
    local_identity: Vec<u8>,
    key: Vec<u8>,
    trusted: Vec<u8>,
}

impl CertificateSettings {
    pub fn read_files(&self) -> Result<CertificateFiles, String> {
        let (local_identity, key) = match &self.local_identity {
            IdentitySource::Files { chain, key, .. } => (load(chain)?, load(key)?),
            IdentitySource::Store { path, .. } => (load(path)?, Vec::new()),
        };
        let trusted = match &self.trusted {
            Some(TrustSource::File(path) | TrustSource::Store { path, .. }) => load(path)?,
            None => Vec::new(),
        };
        Ok(CertificateFiles { local_identity, key, trusted })
    }

    pub fn build_config(
        &self,
        files: &CertificateFiles,
    ) -> Result<(ServerConfig, CertificateExpiry), String> {
        let options = ServerOptions {
            identity: self.load_identity(files)?,
            client_auth: self.client_auth(files)?,
            versions: &self.versions,
            ciphers: &self.ciphers,
            alpn: self.alpn,
        };
        let expiry = options.expiry();
        Ok((options.build().map_err(|error| error.to_string())?, expiry))
    }

    fn load_identity(&self, files: &CertificateFiles) -> Result<Identity, String> {
        match &self.local_identity {
            IdentitySource::Files { chain, key, password } => {
                let certificates = tls::parse_certificates(&files.local_identity)
                    .map_err(add_path_context(chain))?;
                Identity::from_files(certificates, &files.key, &password.0)
                    .map_err(add_path_context(key))
            }
            IdentitySource::Store { path, password, name } => {
                Identity::from_pkcs12(&files.local_identity, &password.0, name)
                    .map_err(add_path_context(path))
            }
        }
    }

    fn client_auth(&self, files: &CertificateFiles) -> Result<ClientAuth, String> {
        Ok(match self.clients {
            ClientAuthMode::None => ClientAuth::Disabled,
            ClientAuthMode::Any => ClientAuth::RequireAny,
            ClientAuthMode::Optional => ClientAuth::Optional(self.load_trust_roots(files)?),
            ClientAuthMode::Required => ClientAuth::Required(self.load_trust_roots(files)?),
        })
    }

    fn load_trust_roots(
        &self,
        files: &CertificateFiles,
    ) -> Result<Vec<CertificateDer<'static>>, String> {
        match &self.trusted {
            Some(TrustSource::File(path)) => {
                tls::parse_certificates(&files.trusted).map_err(add_path_context(path))
            }
            Some(TrustSource::Store { path, password }) => {
                tls::load_trust_store(&files.trusted, &password.0).map_err(add_path_context(path))
            }
            None => Err("client certificates are required, but no CA is configured".to_owned()),
        }
    }

    /// Gives the port the files if they differ from `used`, and returns them if so.
    fn reload(
        &self,
        port: &TlsPort,
        used: Option<&CertificateFiles>,
    ) -> Result<Option<CertificateFiles>, ReloadError> {
        let files = self.read_files().map_err(ReloadError::Invalid)?;
        if used == Some(&files) {
            return Ok(None);
        }

        let (config, expiry) = self.build_config(&files).map_err(ReloadError::Invalid)?;
        expiry
            .check_as_replacement(&port.expiry(), wall_ms() / 1_000)
            .map_err(ReloadError::Dates)?;
        port.set_config((config, expiry));
        Ok(Some(files))
    }

    /// Files that were not taken are tried again each time, so they apply once they are valid.
    pub async fn reload_on_change(self, port: Arc<TlsPort>, members: Members) {
        let name = port.handshakes.port;
        let alert = if name == "grpc" { Check::ReloadGrpcTls } else { Check::ReloadHttpTls };

        // The files may have been renewed while the node was waiting for its peers.
        let is_loaded = |files: &CertificateFiles| {
            self.build_config(files).is_ok_and(|(_, expiry)| expiry == *port.expiry())
        };
        let mut used = self.read_files().ok().filter(is_loaded).map(Arc::new);
        let mut last_error = None;

        loop {
            tick(RELOAD_INTERVAL).await;
            let (settings, port, unchanged) = (self.clone(), port.clone(), used.clone());
            let result = run_blocking(move || settings.reload(&port, unchanged.as_deref())).await;

            match result {
                Ok(reloaded) => {
                    last_error = None;
                    members.set_alert(alert, None);
                    let Some(files) = reloaded else { continue };

                    used = Some(Arc::new(files));
                    tracing::info!(
                        target: "nacre::start",
                        port = %name,
                        "reloaded the TLS certificate for new connections"
                    );
                }
                // The first failure may have read partly updated files.
                Err(error) if last_error.as_ref() != Some(&error) => last_error = Some(error),
                Err(error) => {
                    if members.set_alert(alert, Some(self.describe_failure(&error))) {
                        tracing::warn!(
                            target: "nacre::boot::certificates",
                            port = %name,
                            %error,
                            "failed to reload the TLS certificate; keeping the previous one"
                        );
                    }
                }
            }
        }
    }

    fn describe_failure(&self, error: &ReloadError) -> String {
        let (IdentitySource::Files { chain: path, .. } | IdentitySource::Store { path, .. }) =
            &self.local_identity;
        let file = path.display();
        match error {
            ReloadError::Invalid(reason) => {
                format!("failed to reload {file}, so the next start will fail: {reason}")
            }
            ReloadError::Dates(error) => format!(
                "a certificate in {file} {error}; the node keeps the previous one, but a restart \
                 would load this one"
            ),
        }
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum ReloadError {
    #[error("{0}")]
    Invalid(String),
    #[error("the certificate {0}")]
    Dates(tls::DateError),
}

fn add_path_context<E: std::fmt::Display>(path: &Path) -> impl Fn(E) -> String {
    move |error| format!("{}: {error}", path.display())
}

/// Reads a file: text is converted to UTF-8, binary content is unchanged.
fn load(path: &Path) -> Result<Vec<u8>, String> {
    let bytes = read_bounded(path).map_err(|error| add_path_context(path)(error.to_string()))?;
    match bytes.first() {
        Some(&DER_FIRST_BYTE) => Ok(bytes),
        // Keep undecodable bytes: a Java key store is rejected later, with a specific error.
        _ => Ok(text::pem_to_utf8(bytes)),
    }
}
