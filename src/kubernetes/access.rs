//! Where the API server is, whom to trust there, and how to log in: as a pod has it, or from a file
//! for `kubectl`.
//!
//! Files are read again for each connection: Kubernetes replaces the token of a pod every hour.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

/// Where a pod has its token and the authority.
const POD: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The API server, and how to talk to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    /// `https://host:port`, without a slash at the end.
    pub server: String,
    /// PEM; `None`: those that this machine trusts.
    pub authorities: Option<Held>,
    /// Only sent over TLS.
    pub token: Option<Held>,
    /// A certificate and its key, PEM.
    pub client: Option<(Held, Held)>,
    /// The name to expect in the server's certificate, if it is not the host of `server`.
    pub tls_server_name: Option<String>,
    /// The URL of an HTTP proxy. It may contain a password.
    pub proxy: Option<Held>,
    /// `Impersonate-*` headers.
    pub impersonation: Vec<(String, String)>,
    /// The kubeconfig that this was read from.
    kubeconfig: Option<PathBuf>,
}

/// Something that is read when it is needed, or known already.
#[derive(Clone, PartialEq, Eq)]
pub enum Held {
    File(PathBuf),
    Here(Vec<u8>),
}

impl fmt::Debug for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Held::File(path) => path.fmt(f),
            Held::Here(_) => f.write_str("(not shown)"),
        }
    }
}

impl Held {
    /// # Errors
    /// The file cannot be read.
    pub fn read(&self) -> Result<Vec<u8>, String> {
        match self {
            Held::File(path) => {
                fs::read(path).map_err(|error| format!("{}: {error}", path.display()))
            }
            Held::Here(bytes) => Ok(bytes.clone()),
        }
    }
}

/// The parts of a file for `kubectl` that are used here.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct File {
    #[serde(default)]
    clusters: Vec<Named>,
    #[serde(default)]
    users: Vec<Named>,
    #[serde(default)]
    contexts: Vec<Named>,
    #[serde(default)]
    current_context: String,
}

#[derive(Deserialize)]
struct Named {
    name: String,
    #[serde(default)]
    cluster: Option<Cluster>,
    #[serde(default)]
    user: Option<User>,
    #[serde(default)]
    context: Option<Context>,
}

#[derive(Deserialize)]
struct Context {
    cluster: String,
    #[serde(default)]
    user: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Cluster {
    server: String,
    #[serde(default)]
    certificate_authority: Option<PathBuf>,
    #[serde(default)]
    certificate_authority_data: Option<String>,
    #[serde(default)]
    insecure_skip_tls_verify: bool,
    #[serde(default)]
    tls_server_name: Option<String>,
    #[serde(default)]
    proxy_url: Option<String>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "kebab-case")]
struct User {
    #[serde(default)]
    token: Option<String>,
    #[serde(default, rename = "tokenFile")]
    token_file: Option<PathBuf>,
    #[serde(default)]
    client_certificate: Option<PathBuf>,
    #[serde(default)]
    client_certificate_data: Option<String>,
    #[serde(default)]
    client_key: Option<PathBuf>,
    #[serde(default)]
    client_key_data: Option<String>,
    #[serde(default)]
    exec: Option<serde::de::IgnoredAny>,
    #[serde(default)]
    auth_provider: Option<serde::de::IgnoredAny>,
    #[serde(default, rename = "as")]
    as_user: Option<String>,
    #[serde(default)]
    as_uid: Option<String>,
    #[serde(default)]
    as_groups: Option<Vec<String>>,
    #[serde(default)]
    as_user_extra: Option<BTreeMap<String, Vec<String>>>,
}

impl User {
    fn impersonation_headers(&self) -> Vec<(String, String)> {
        let mut headers = Vec::new();
        let mut add = |name: &str, values: &[String]| {
            let values = values.iter().filter(|value| !value.is_empty());
            headers.extend(values.map(|value| (format!("Impersonate-{name}"), value.clone())));
        };
        add("User", self.as_user.as_slice());
        add("Uid", self.as_uid.as_slice());
        add("Group", self.as_groups.as_deref().unwrap_or_default());
        for (key, values) in self.as_user_extra.iter().flatten() {
            add(&format!("Extra-{}", utf8_percent_encode(key, NON_ALPHANUMERIC)), values);
        }
        headers
    }
}

impl Access {
    /// As Kubernetes gives it to each pod, by these environment variables and in files.
    ///
    /// # Errors
    /// This is no pod.
    pub fn of_pod(environment: &[(String, String)]) -> Result<Self, String> {
        let of = |name: &str| {
            let found = environment.iter().find(|(known, _)| known == name);
            found.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
        };
        let host = of("KUBERNETES_SERVICE_HOST").ok_or("this process is in no pod")?;
        let port = of("KUBERNETES_SERVICE_PORT").unwrap_or("443");
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        let file = |name| Some(Held::File(Path::new(POD).join(name)));
        Ok(Self {
            server: format!("https://{host}:{port}"),
            authorities: file("ca.crt"),
            token: file("token"),
            client: None,
            tls_server_name: None,
            proxy: None,
            impersonation: Vec::new(),
            kubeconfig: None,
        })
    }

    /// From a file for `kubectl`, by its current context.
    ///
    /// # Errors
    /// The file cannot be read, or asks for something that is not done.
    pub fn of_file(path: &Path) -> Result<Self, String> {
        let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
        let access = Self::parse(&text, path.parent().unwrap_or(Path::new("")))?;
        Ok(Self { kubeconfig: Some(path.to_owned()), ..access })
    }

    /// Reads the kubeconfig again, for rotated credentials. The server must be the same: what is
    /// missing in another cluster would look deleted.
    pub(super) fn reload(&self) -> Result<Self, String> {
        let Some(path) = &self.kubeconfig else { return Ok(self.clone()) };
        let current =
            Self::of_file(path).map_err(|error| format!("{}: {error}", path.display()))?;
        if current.server != self.server {
            let (path, server) = (path.display(), &current.server);
            return Err(format!("{path}: the server has changed to {server}; restart to use it"));
        }
        Ok(current)
    }

    fn parse(text: &str, folder: &Path) -> Result<Self, String> {
        let file: File = serde_saphyr::from_str(text).map_err(|error| error.to_string())?;
        let (name, mut contexts) = (&file.current_context, file.contexts.into_iter());
        let context = contexts.find(|of| of.name == *name).and_then(|of| of.context);
        let context =
            context.ok_or_else(|| format!("its current-context '{name}' is not there"))?;
        let mut clusters = file.clusters.into_iter();
        let cluster = clusters.find(|of| of.name == context.cluster).and_then(|of| of.cluster);
        let cluster =
            cluster.ok_or_else(|| format!("its cluster '{}' is not there", context.cluster))?;
        let user = file.users.into_iter().find(|of| of.name == context.user);
        let user = user.and_then(|of| of.user).unwrap_or_default();
        if cluster.insecure_skip_tls_verify {
            return Err("insecure-skip-tls-verify: name the certificate-authority instead".into());
        }
        if user.exec.is_some() || user.auth_provider.is_some() {
            return Err("users by exec or auth-provider are not supported; allowed: token, \
                        tokenFile, client-certificate"
                .to_owned());
        }
        let server = cluster.server.trim_end_matches('/').to_owned();
        if !["http://", "https://"].iter().any(|scheme| server.starts_with(scheme)) {
            return Err(format!("its server '{server}' is no address such as https://host:6443"));
        }
        let tls_server_name = cluster.tls_server_name.filter(|name| !name.is_empty());
        let proxy = cluster.proxy_url.filter(|url| !url.is_empty());
        if proxy
            .as_ref()
            .is_some_and(|url| !url.starts_with("http://") || tls_server_name.is_some())
        {
            return Err("proxy-url: expected an http:// proxy, and no tls-server-name".to_owned());
        }
        let impersonation = user.impersonation_headers();
        let held = |data: Option<String>, file: Option<PathBuf>| match (data, file) {
            (Some(data), _) => {
                let bytes = STANDARD.decode(data.trim());
                bytes.map(|bytes| Some(Held::Here(bytes))).map_err(|error| format!("data: {error}"))
            }
            (None, file) => Ok(file.map(|file| Held::File(folder.join(file)))),
        };
        let certificate = held(user.client_certificate_data, user.client_certificate)?;
        let key = held(user.client_key_data, user.client_key)?;
        let token = user.token_file.map(|file| Held::File(folder.join(file)));
        Ok(Self {
            server,
            authorities: held(cluster.certificate_authority_data, cluster.certificate_authority)?,
            token: token.or(user.token.map(|token| Held::Here(token.into_bytes()))),
            client: certificate.zip(key),
            tls_server_name,
            proxy: proxy.map(|url| Held::Here(url.into_bytes())),
            impersonation,
            kubeconfig: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(cluster: &str, user: &str) -> Result<Access, String> {
        let text = format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: c\ncontexts:\n- name: c\n  \
             context: {{cluster: k, user: u, namespace: n}}\nclusters:\n- name: k\n  \
             cluster: {{{cluster}}}\nusers:\n- name: u\n  user: {{{user}}}\n"
        );
        Access::parse(&text, Path::new("/home/a"))
    }

    #[test]
    fn files_of_kubectl() {
        let access = file(
            "server: \"https://k:6443/\", certificate-authority: ca.crt",
            "tokenFile: /run/token, token: old",
        );
        let access = access.unwrap();
        assert_eq!(access.server, "https://k:6443");
        assert_eq!(access.authorities, Some(Held::File("/home/a/ca.crt".into())));
        assert_eq!(access.token, Some(Held::File("/run/token".into())));
        let access = file(
            "server: \"http://127.0.0.1:8001\", certificate-authority-data: YWI=",
            "client-certificate-data: YQ==, client-key-data: Yg==",
        );
        let access = access.unwrap();
        assert_eq!(access.authorities, Some(Held::Here(b"ab".to_vec())));
        let client = (Held::Here(b"a".to_vec()), Held::Here(b"b".to_vec()));
        assert_eq!((access.client, access.token), (Some(client.clone()), None));
        assert!(!format!("{client:?}").contains("97"), "keys are never shown");
    }

    #[test]
    fn what_is_not_done_is_refused() {
        let server = "server: \"https://k\"";
        for (cluster, user, why) in [
            ("server: k", "", "is no address"),
            (&format!("{server}, insecure-skip-tls-verify: true"), "", "certificate-authority"),
            (&format!("{server}, proxy-url: \"socks5://p\""), "", "proxy-url"),
            (server, "exec: {command: aws}", "not supported"),
            (&format!("{server}, certificate-authority-data: \"%\""), "", "data:"),
        ] {
            let refused = file(cluster, user).unwrap_err();
            assert!(refused.contains(why), "{cluster} {user}: {refused}");
        }
        let refused = Access::parse("current-context: x", Path::new("")).unwrap_err();
        assert!(refused.contains("'x' is not there"), "{refused}");
    }

    #[test]
    fn pods_know_their_server() {
        let of = |host: &str, port: &str| {
            let variables = [("KUBERNETES_SERVICE_HOST", host), ("KUBERNETES_SERVICE_PORT", port)];
            let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
            Access::of_pod(&variables).map(|access| access.server)
        };
        assert_eq!(of("10.0.0.1", "6443").unwrap(), "https://10.0.0.1:6443");
        assert_eq!(of("fd00::1", "").unwrap(), "https://[fd00::1]:443");
        assert!(of("", "443").is_err());
    }
}
