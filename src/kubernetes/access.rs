//! The API server's address and the credentials: a pod's service account, or a kubeconfig.

use kube::Config;
use kube::config::{AuthInfo, Cluster, Kubeconfig, KubeconfigError};
use serde_json::json;
use std::path::{Path, PathBuf};

const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The source of the API server's connection settings, which are reloaded at run time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiAccess {
    /// `https://host:port`, without a trailing slash.
    pub server: String,
    /// Path of the kubeconfig, or `None` to use the pod's service account.
    kubeconfig: Option<PathBuf>,
}

/// The connection settings are invalid or unsupported. Error messages never contain credentials.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    #[error("not running in a pod: KUBERNETES_SERVICE_HOST is not set")]
    NotInPod,
    #[error("{0}")]
    Kubeconfig(String),
    #[error("the kubeconfig has no {kind} named '{name}'")]
    Missing { kind: &'static str, name: String },
    #[error("invalid server '{0}': expected a URL such as https://host:6443")]
    InvalidServer(String),
    #[error("invalid proxy-url: expected an http://, https:// or socks5:// URL")]
    InvalidProxy,
    #[error("insecure-skip-tls-verify is not supported: set certificate-authority instead")]
    Insecure,
    #[error("auth-provider is not supported: use exec, token, tokenFile or client-certificate")]
    AuthProvider,
    #[error("the server in the kubeconfig has changed to {0}: restart nacre to use it")]
    ServerChanged(String),
}

impl From<KubeconfigError> for AccessError {
    fn from(error: KubeconfigError) -> Self {
        if let KubeconfigError::ParseCertificates(_) = error {
            // The parser's error quotes its input, which may include a private key.
            return Self::Kubeconfig("certificate-authority: malformed PEM".to_owned());
        }
        // Keep only the error's first line: the rest quotes the file, which may hold credentials.
        Self::Kubeconfig(error.to_string().lines().next().unwrap_or_default().to_owned())
    }
}

/// The cluster and the user of the kubeconfig's current context.
struct KubeContext {
    server: String,
    proxy: Option<http::Uri>,
    cluster: Cluster,
    user: AuthInfo,
}

impl ApiAccess {
    pub fn from_pod(environment: &[(String, String)]) -> Result<Self, AccessError> {
        let variable = |name: &str| {
            let found = environment.iter().find(|(key, _)| key == name);
            found.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
        };
        let host = variable("KUBERNETES_SERVICE_HOST").ok_or(AccessError::NotInPod)?;
        let port = variable("KUBERNETES_SERVICE_PORT").unwrap_or("443");
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        Ok(Self { server: format!("https://{host}:{port}"), kubeconfig: None })
    }

    /// Uses a kubeconfig's current context. Files that it refers to are read when connecting.
    pub fn from_kubeconfig(path: &Path) -> Result<Self, AccessError> {
        let server = KubeContext::from_current_context(Kubeconfig::read_from(path)?)?.server;
        Ok(Self { server, kubeconfig: Some(path.to_owned()) })
    }

    /// Reads the CAs of the API server, in DER. Empty if they cannot be read.
    pub fn read_cas(&self) -> Vec<Vec<u8>> {
        self.load_config().ok().and_then(|config| config.root_cert).unwrap_or_default()
    }

    /// Reloads the connection settings. Fails if the server has changed, because objects that are
    /// missing in the new cluster would appear deleted.
    pub(super) fn load_config(&self) -> Result<Config, AccessError> {
        let context = match &self.kubeconfig {
            Some(path) => KubeContext::from_current_context(Kubeconfig::read_from(path)?)?,
            None => self.service_account_context(),
        };
        if context.server != self.server {
            return Err(AccessError::ServerChanged(context.server));
        }
        context.into_config()
    }

    fn service_account_context(&self) -> KubeContext {
        let file = |name| Some(format!("{SERVICE_ACCOUNT_DIR}/{name}"));
        let server = Some(self.server.clone());
        let cluster =
            Cluster { server, certificate_authority: file("ca.crt"), ..Cluster::default() };
        let user = AuthInfo { token_file: file("token"), ..AuthInfo::default() };
        KubeContext { server: self.server.clone(), proxy: None, cluster, user }
    }
}

impl KubeContext {
    fn from_current_context(file: Kubeconfig) -> Result<Self, AccessError> {
        let missing = |kind, name: &str| AccessError::Missing { kind, name: name.to_owned() };
        let name = file.current_context.unwrap_or_default();
        let context = file.contexts.into_iter().find(|it| it.name == name);
        let context = context.and_then(|it| it.context).ok_or_else(|| missing("context", &name))?;
        let cluster = file.clusters.into_iter().find(|it| it.name == context.cluster);
        let cluster = cluster
            .and_then(|it| it.cluster)
            .ok_or_else(|| missing("cluster", &context.cluster))?;
        let user = file.auth_infos.into_iter().find(|it| Some(&it.name) == context.user.as_ref());
        let user = user.and_then(|it| it.auth_info).unwrap_or_default();
        if cluster.insecure_skip_tls_verify == Some(true) {
            return Err(AccessError::Insecure);
        }
        if user.auth_provider.is_some() {
            return Err(AccessError::AuthProvider);
        }
        let server = cluster.server.as_deref().unwrap_or_default().trim_end_matches('/').to_owned();
        if parse_url(&server, &["http", "https"]).is_none() {
            return Err(AccessError::InvalidServer(server));
        }
        let proxy = cluster.proxy_url.as_deref().filter(|url| !url.is_empty()).map(|url| {
            parse_url(url, &["http", "https", "socks5"]).ok_or(AccessError::InvalidProxy)
        });
        Ok(Self { server, proxy: proxy.transpose()?, cluster, user })
    }

    fn into_config(self) -> Result<Config, AccessError> {
        let file = serde_json::from_value::<Kubeconfig>(json!({
            "current-context": "",
            "contexts": [{"name": "", "context": {"cluster": "", "user": ""}}],
            "clusters": [{"name": "", "cluster": self.cluster}],
            "users": [{"name": "", "user": self.user}],
        }));
        let file = file.map_err(|error| AccessError::Kubeconfig(error.to_string()))?;
        let mut config = Config::try_from(file)?;
        // Use only the kubeconfig's proxy; ignore HTTPS_PROXY and NO_PROXY.
        config.proxy_url = self.proxy;
        // Treat empty values as absent, like kubectl. Drop basic auth, which API servers lack.
        let user = &mut config.auth_info;
        let optional = [&mut user.impersonate, &mut user.impersonate_uid, &mut user.token_file];
        for value in optional.into_iter().chain([&mut config.tls_server_name]) {
            value.take_if(|value| value.is_empty());
        }
        (user.username, user.password) = (None, None);
        Ok(config)
    }
}

fn parse_url(text: &str, schemes: &[&str]) -> Option<http::Uri> {
    let url: http::Uri = text.parse().ok()?;
    schemes.contains(&url.scheme_str()?).then_some(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load_kubeconfig(cluster: &str, user: &str) -> Result<Config, AccessError> {
        let text = format!(
            "current-context: c\ncontexts: [{{name: c, context: {{cluster: k, user: u}}}}]\n\
             clusters: [{{name: k, cluster: {{{cluster}}}}}]\n\
             users: [{{name: u, user: {{{user}}}}}]\n"
        );
        KubeContext::from_current_context(Kubeconfig::from_yaml(&text)?)?.into_config()
    }

    #[test]
    fn empty_kubeconfig_options_are_treated_as_unset() {
        let config =
            load_kubeconfig(r#"server: "https://k", tls-server-name: """#, r#"as: """#).unwrap();
        assert_eq!((config.tls_server_name, config.auth_info.impersonate), (None, None));
    }

    #[test]
    fn unsupported_kubeconfig_options_are_rejected_without_quoting_credentials() {
        let server = "server: \"https://k\"";
        for (cluster, user, expected) in [
            ("server: k", "", "invalid server"),
            (&format!("{server}, insecure-skip-tls-verify: true"), "", "certificate-authority"),
            (&format!("{server}, proxy-url: \"ftp://a:secret@p\""), "", "proxy-url"),
            (server, "auth-provider: {name: gcp}", "auth-provider"),
            (server, "token: secret, as: [", "YAML"),
        ] {
            let error = load_kubeconfig(cluster, user).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn server_address_is_read_from_pod_environment() {
        let server = |host: &str, port: &str| {
            let variables = [("KUBERNETES_SERVICE_HOST", host), ("KUBERNETES_SERVICE_PORT", port)];
            let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
            ApiAccess::from_pod(&variables).map(|access| access.server)
        };
        assert_eq!(server("10.0.0.1", "6443").unwrap(), "https://10.0.0.1:6443");
        assert_eq!(server("fd00::1", "").unwrap(), "https://[fd00::1]:443");
        assert!(server("", "443").is_err());
    }
}
