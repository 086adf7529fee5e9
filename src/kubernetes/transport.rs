//! The connection to the API server: TLS, `tls-server-name` and `proxy-url`.

use super::access::{Access, Held};
use super::limits::CONNECT_WITHIN;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::sync::Arc;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig, parse_pem};
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};
use ureq::{Agent, Proxy};

/// Resolves every host to the address of this URL.
#[derive(Debug)]
struct FixedResolver(Uri);

impl Resolver for FixedResolver {
    fn resolve(
        &self,
        _: &Uri,
        config: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, ureq::Error> {
        DefaultResolver::default().resolve(&self.0, config, timeout)
    }
}

/// An HTTP client, and the base URL of its requests.
pub(super) fn agent(access: &Access) -> Result<(Agent, String), String> {
    let proxy = access.proxy.as_ref().map(proxy).transpose()?;
    let config = Agent::config_builder()
        .http_status_as_error(false)
        .timeout_connect(Some(CONNECT_WITHIN))
        .max_redirects(0)
        .proxy(proxy)
        .user_agent(concat!("nacre/", env!("CARGO_PKG_VERSION")));
    if !access.server.starts_with("https:") {
        return Ok((config.build().new_agent(), access.server.clone()));
    }
    let config = config.tls_config(tls(access)?).build();
    let Some(name) = &access.tls_server_name else {
        return Ok((config.new_agent(), access.server.clone()));
    };
    // The certificate is verified against the host in the URL.
    let server: Uri = access.server.parse().map_err(|error| format!("server: {error}"))?;
    let host = if name.contains(':') { format!("[{name}]") } else { name.clone() };
    let (port, path) = (server.port_u16().unwrap_or(443), server.path().trim_end_matches('/'));
    let url = format!("https://{host}:{port}{path}");
    Ok((Agent::with_parts(config, DefaultConnector::default(), FixedResolver(server)), url))
}

fn proxy(url: &Held) -> Result<Proxy, String> {
    Proxy::new(&String::from_utf8_lossy(&url.read()?))
        .map_err(|error| format!("proxy-url: {error}"))
}

fn tls(access: &Access) -> Result<TlsConfig, String> {
    let roots = match &access.authorities {
        Some(held) => certificates(&held.read()?)?,
        None => {
            let found = rustls_native_certs::load_native_certs().certs;
            found.iter().map(|one| Certificate::from_der(one).to_owned()).collect()
        }
    };
    let client = match &access.client {
        Some((chain, key)) => Some(
            client_certificate(&chain.read()?, &key.read()?)
                .map_err(|error| format!("invalid client certificate or key: {error}"))?,
        ),
        None => None,
    };
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&roots))
        .client_cert(client)
        .unversioned_rustls_crypto_provider(Arc::new(ring::default_provider()));
    Ok(tls.build())
}

/// Validates the pair first: ureq panics on one that rustls rejects.
fn client_certificate(chain: &[u8], key: &[u8]) -> Result<ClientCert, String> {
    let chain = certificates(chain)?;
    let chain_der = chain.iter().map(|one| CertificateDer::from(one.der().to_vec())).collect();
    let key_der = PrivateKeyDer::from_pem_slice(key).map_err(|error| error.to_string())?;
    CertifiedKey::from_der(chain_der, key_der, &ring::default_provider())
        .map_err(|error| error.to_string())?;
    let key = PrivateKey::from_pem(key).map_err(|error| error.to_string())?;
    Ok(ClientCert::new_with_certs(&chain, key))
}

fn certificates(pem: &[u8]) -> Result<Vec<Certificate<'static>>, String> {
    let mut found = Vec::new();
    for item in parse_pem(pem) {
        if let PemItem::Certificate(one) = item.map_err(|error| error.to_string())? {
            found.push(one);
        }
    }
    if found.is_empty() { Err("there is no certificate in the PEM".to_owned()) } else { Ok(found) }
}
