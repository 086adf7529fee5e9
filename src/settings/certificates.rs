//! The certificate and key files of a port: loaded at startup, and reloaded when they change.

use crate::settings::text;
use crate::settings::text::read_bounded;
use nacre_runtime::executor::{run_blocking, sleep};
use nacre_transport::tls::{self, Clients, Identity, Port, Rules};
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Interval of checking the files for changes.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// The first byte of a DER file.
const DER: u8 = 0x30;

/// A string that `Debug` redacts.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Hidden(pub String);

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(not shown)")
    }
}

/// A port's certificate files and client authentication settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificates {
    /// The application protocol, for ALPN.
    pub carries: &'static str,
    pub own: Own,
    pub clients: Wanted,
    pub trusted: Option<Trusted>,
    /// Comma-separated Java names; empty: all secure ones.
    pub versions: String,
    pub ciphers: String,
    /// Clients without TLS are served as well.
    pub plain_too: bool,
}

/// The port's own certificate and its private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Own {
    Files { chain: PathBuf, key: PathBuf, password: Hidden },
    Store { path: PathBuf, password: Hidden, name: String },
}

/// The CAs that verify client certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trusted {
    File(PathBuf),
    Store { path: PathBuf, password: Hidden },
}

/// Whether clients must present a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    None,
    Welcome,
    Needed,
    /// Required, but the issuer is not verified.
    Any,
}

/// The bytes of all files.
#[derive(PartialEq, Eq)]
pub struct Files {
    own: Vec<u8>,
    key: Vec<u8>,
    trusted: Vec<u8>,
}

impl Certificates {
    /// Reads the files.
    ///
    /// # Errors
    /// Which one cannot be read, and why.
    pub fn read(&self) -> Result<Files, String> {
        let (own, key) = match &self.own {
            Own::Files { chain, key, .. } => (read(chain)?, read(key)?),
            Own::Store { path, .. } => (read(path)?, Vec::new()),
        };
        let trusted = match &self.trusted {
            Some(Trusted::File(path) | Trusted::Store { path, .. }) => read(path)?,
            None => Vec::new(),
        };
        Ok(Files { own, key, trusted })
    }

    /// # Errors
    /// Which file is wrong, and what was expected.
    pub fn config(&self, files: &Files) -> Result<ServerConfig, String> {
        let rules = Rules {
            identity: self.identity(files)?,
            clients: self.clients(files)?,
            versions: &self.versions,
            ciphers: &self.ciphers,
            carries: self.carries,
        };
        rules.config().map_err(|error| error.to_string())
    }

    fn identity(&self, files: &Files) -> Result<Identity, String> {
        match &self.own {
            Own::Files { chain, key, password } => {
                let certificates = tls::certificates(&files.own).map_err(of(chain))?;
                Identity::of_files(certificates, &files.key, &password.0).map_err(of(key))
            }
            Own::Store { path, password, name } => {
                Identity::of_store(&files.own, &password.0, name).map_err(of(path))
            }
        }
    }

    fn clients(&self, files: &Files) -> Result<Clients, String> {
        Ok(match self.clients {
            Wanted::None => Clients::Unasked,
            Wanted::Any => Clients::Anybody,
            Wanted::Welcome => Clients::Asked(self.trusted(files)?),
            Wanted::Needed => Clients::Needed(self.trusted(files)?),
        })
    }

    fn trusted(&self, files: &Files) -> Result<Vec<CertificateDer<'static>>, String> {
        match &self.trusted {
            Some(Trusted::File(path)) => tls::certificates(&files.trusted).map_err(of(path)),
            Some(Trusted::Store { path, password }) => {
                tls::trusted_of_store(&files.trusted, &password.0).map_err(of(path))
            }
            None => Err("client certificates are required, but no CA is configured".to_owned()),
        }
    }

    /// Reloads the files when they change, as long as the node runs.
    pub async fn follow(self, port: Arc<Port>) {
        let name = port.handshakes.port;
        let mut used = self.read().ok();
        let mut refused: Option<(String, u32)> = None;
        loop {
            sleep(LOOK_EVERY).await;
            let certificates = self.clone();
            let read = run_blocking(move || {
                let files = certificates.read()?;
                let config = certificates.config(&files);
                Ok((files, config))
            });
            let why = match read.await {
                Ok((files, _)) if used.as_ref() == Some(&files) => continue,
                Ok((files, Ok(config))) => {
                    port.change(config);
                    used = Some(files);
                    refused = None;
                    tracing::info!(
                        target: "nacre::start",
                        port = %name,
                        "reloaded the TLS certificate for new connections"
                    );
                    continue;
                }
                Ok((_, Err(why))) | Err(why) => why,
            };
            let times = match &refused {
                Some((last, times)) if *last == why => times + 1,
                _ => 1,
            };
            // On the first failure, the files may be only partly updated.
            if times == 2 {
                tracing::warn!(
                    target: "nacre::boot::certificates",
                    port = %name,
                    error = %why,
                    "failed to reload the TLS certificate; keeping the previous one"
                );
            }
            refused = Some((why, times));
        }
    }
}

fn of<E: std::fmt::Display>(path: &Path) -> impl Fn(E) -> String {
    move |why| format!("{}: {why}", path.display())
}

/// Reads a file: text is converted to UTF-8, binary content is unchanged.
fn read(path: &Path) -> Result<Vec<u8>, String> {
    let bytes = read_bounded(path).map_err(|error| of(path)(error.to_string()))?;
    match bytes.first() {
        Some(&DER) => Ok(bytes),
        // Java key stores are rejected later, with a specific error.
        _ => Ok(text::decode(&bytes).map_or(bytes, |read| read.text.into_bytes())),
    }
}
