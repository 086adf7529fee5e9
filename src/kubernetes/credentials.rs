//! Keeps a `kube` client whose credentials are current.

use super::access::ApiAccess;
use super::api_error::{ApiError, format_error_chain};
use super::exec_plugin::{self, PluginCredential};
use super::limits::{CONNECT_TIMEOUT, EXEC_RENEWAL_MS, RELOAD_INTERVAL_MS};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use http::header::USER_AGENT;
use kube::client::RustlsTlsError;
use kube::config::{AuthInfo, ExecConfig};
use kube::{Client, Config};
use nacre_runtime::clock::Epoch;
use serde_json::{Value, json};
use std::fs;

pub struct ClientCache {
    access: ApiAccess,
    epoch: Epoch,
    /// The time and result of the last reload. Failures are cached too, so that concurrent requests
    /// do not each run a hanging plugin.
    last_reload: Option<(u64, Result<Client, ApiError>)>,
    /// The client, with the settings that it was built from.
    client: Option<(Value, Client)>,
    /// The `exec` plugin's configuration, and the credential that the plugin returned for it.
    credential: Option<(Value, PluginCredential)>,
}

impl ClientCache {
    pub fn new(access: ApiAccess, epoch: Epoch) -> Self {
        Self { access, epoch, last_reload: None, client: None, credential: None }
    }

    /// The client for the next request. It is rebuilt if any setting or credential has changed.
    pub async fn get(&mut self) -> Result<Client, ApiError> {
        if let Some((at_ms, result)) = &self.last_reload
            && self.epoch.elapsed_ms() < at_ms + RELOAD_INTERVAL_MS
        {
            return result.clone();
        }
        let result = self.reload().await;
        self.last_reload = Some((self.epoch.elapsed_ms(), result.clone()));
        result
    }

    /// Makes the next reload run the `exec` plugin again.
    pub fn discard_credential(&mut self) {
        self.credential = None;
    }

    /// Makes the next reload open new connections, since pooled ones may be dead after a timeout.
    pub fn discard_connections(&mut self) {
        self.client = None;
    }

    async fn reload(&mut self) -> Result<Client, ApiError> {
        let mut config =
            self.access.load_config().map_err(|error| ApiError::other(error.to_string()))?;
        self.inline_credentials(&mut config.auth_info).await?;
        if config.cluster_url.scheme_str() != Some("https") {
            config.auth_info.token = None;
        }
        let proxy = config.proxy_url.as_ref().map(ToString::to_string);
        let settings = json!([config.auth_info, config.root_cert, config.tls_server_name, proxy]);
        if let Some((_, client)) = self.client.as_ref().filter(|(built, _)| *built == settings) {
            return Ok(client.clone());
        }
        let client = build_client(config)?;
        self.client = Some((settings, client.clone()));
        Ok(client)
    }

    /// Replaces credential file paths and the `exec` plugin with the credentials that they yield.
    async fn inline_credentials(&mut self, user: &mut AuthInfo) -> Result<(), ApiError> {
        let read = |path: String| {
            fs::read(&path).map_err(|error| ApiError::other(format!("cannot read {path}: {error}")))
        };
        let mut token = json!(user)["token"].as_str().map(str::to_owned);
        if let Some(path) = user.token_file.take() {
            token = Some(String::from_utf8_lossy(&read(path)?).into_owned());
        }
        token.take_if(|token| token.trim().is_empty());
        if let (Some(path), None) = (user.client_certificate.take(), &user.client_certificate_data)
        {
            user.client_certificate_data = Some(STANDARD.encode(read(path)?));
        }
        if let (Some(path), None) = (user.client_key.take(), &user.client_key_data) {
            user.client_key_data = Some(STANDARD.encode(read(path)?).into());
        }
        // As in kubectl, static credentials take precedence over the plugin.
        let has_static = token.is_some() || user.client_certificate_data.is_some();
        if let Some(exec) = user.exec.take().filter(|_| !has_static) {
            let credential = self.exec_credential(&exec).await?;
            token = credential.token;
            user.client_certificate_data =
                credential.client_certificate_data.map(|pem| STANDARD.encode(pem));
            user.client_key_data =
                credential.client_key_data.map(|pem| STANDARD.encode(pem + "\n").into());
        }
        let token = token.as_deref().map(str::trim);
        if token.is_some_and(|token| HeaderValue::from_str(token).is_err()) {
            return Err(ApiError::other("invalid token: expected printable ASCII"));
        }
        user.token = token.map(|token| token.to_owned().into());
        Ok(())
    }

    async fn exec_credential(&mut self, exec: &ExecConfig) -> Result<PluginCredential, ApiError> {
        let (config, renewal_ms) = (json!(exec), self.epoch.unix_ms() + EXEC_RENEWAL_MS);
        if let Some((cached_config, credential)) = &self.credential
            && *cached_config == config
            && !credential.is_expired_at(renewal_ms)
        {
            return Ok(credential.clone());
        }
        let credential = exec_plugin::run(exec).await.map_err(|error| {
            let command = exec.command.as_deref().unwrap_or_default();
            ApiError::other(format!("exec credential plugin '{command}' failed: {error}"))
        })?;
        self.credential = Some((config, credential.clone()));
        Ok(credential)
    }
}

fn build_client(mut config: Config) -> Result<Client, ApiError> {
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    // Callers retry per object. Retries in the client would let one object delay all others.
    config.default_retry = false;
    let user_agent = HeaderValue::from_static(concat!("nacre/", env!("CARGO_PKG_VERSION")));
    config.headers.push((USER_AGENT, user_agent));
    Client::try_from(config).map_err(|error| match error {
        // Hide the parser's error: it quotes its input, which contains the private key.
        kube::Error::RustlsTls(RustlsTlsError::InvalidIdentityPem(_)) => ApiError::other(
            "invalid client certificate or key: malformed PEM; check the line breaks".to_owned(),
        ),
        kube::Error::RustlsTls(
            error @ (RustlsTlsError::InvalidPrivateKey(_)
            | RustlsTlsError::MissingPrivateKey
            | RustlsTlsError::MissingCertificate
            | RustlsTlsError::UnknownPrivateKeyFormat),
        ) => ApiError::other(format!("invalid client certificate or key: {error}")),
        error => ApiError::other(format_error_chain(&error)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_key_error_does_not_leak_the_key() {
        // Base64 of a malformed PEM key, whose BEGIN marker has text on the same line.
        let pem = "LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tQUIK";
        let mut config = Config::new("https://127.0.0.1:1".parse().unwrap());
        config.root_cert = Some(Vec::new());
        config.auth_info.client_certificate_data = Some(pem.to_owned());
        config.auth_info.client_key_data = Some(pem.to_owned().into());
        let error = format!("{:?}", build_client(config).err());
        assert!(error.contains("malformed PEM") && !error.contains("45, 45"), "{error}");
    }
}
