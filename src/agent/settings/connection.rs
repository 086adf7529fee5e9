//! Server addresses, TLS and credentials.

use super::input;
use super::options::ConnectionOptions;
use nacre_proto::list;
use nacre_transport::outbound::{Endpoint, TrustRoots};
use std::path::{Path, PathBuf};
use std::time::Duration;

const DEFAULT_PORT: u16 = 8848;
const GRPC_PORT_OFFSET: u16 = 1000;

/// The request timeout. It allows two failovers before a default lease marks an instance unhealthy.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(3);

/// Environment variables that hold credentials. Commands and the child do not inherit them.
pub const SECRET_VARIABLES: [&str; 2] = ["NACRE_PASSWORD", "NACRE_TOKEN"];

pub struct ConnectionSettings {
    pub servers: Vec<ServerEndpoint>,
    pub login: Login,
    pub timeout: Duration,
    pub namespace: String,
}

pub struct ServerEndpoint {
    /// The HTTP endpoint. Its request path is the context path, without a trailing slash.
    pub endpoint: Endpoint,
    pub grpc_port: u16,
    /// The trust roots; `None` if TLS is disabled.
    pub trust: Option<TrustRoots>,
}

pub enum Login {
    None,
    Token(Secret),
    Password { user: String, password: Secret },
}

/// A password or token. A file is re-read for each login, so that the secret can be rotated.
pub enum Secret {
    Value(String),
    File(PathBuf),
}

impl Secret {
    /// The secret in `file`, which must be readable, or else `value`.
    pub fn new(file: Option<&Path>, value: String) -> Result<Self, String> {
        let secret = file.map_or(Self::Value(value), |path| Self::File(path.to_owned()));
        secret.read().map(|_| secret)
    }

    pub fn read(&self) -> Result<String, String> {
        match self {
            Self::Value(value) => Ok(value.clone()),
            Self::File(path) => input::read_secret(path),
        }
    }
}

/// The values for options that are not set, by the names of their environment variables.
pub struct Defaults {
    pub variables: Vec<(String, String)>,
    pub is_from_context: bool,
    /// Chooses the login, given the completed options and `variables`.
    pub select_login: SelectLogin,
}

type SelectLogin = fn(&ConnectionOptions, &[(String, String)]) -> Result<Login, String>;

/// Chooses between the environment and a context, as for every other command.
pub type SelectDefaults<'a> = &'a dyn Fn(&ConnectionOptions) -> Result<Defaults, String>;

impl Defaults {
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        let (_, value) = self.variables.iter().find(|(other, _)| other == name)?;
        (!value.is_empty()).then(|| value.clone())
    }

    pub(crate) fn fill<T: From<String>>(&self, option: &mut Option<T>, name: &str) {
        *option = option.take().or_else(|| self.get(name).map(T::from));
    }

    pub(crate) fn apply(&self, options: &mut ConnectionOptions) {
        self.fill(&mut options.server, "NACRE_SERVER");
        self.fill(&mut options.context_path, "NACRE_CONTEXT_PATH");
        self.fill(&mut options.ca_file, "NACRE_CA_FILE");
        if options.token_file.is_none() {
            self.fill(&mut options.user, "NACRE_USER");
        }
    }
}

impl ConnectionSettings {
    pub fn new(
        options: &ConnectionOptions,
        defaults: &Defaults,
        namespace: Option<&str>,
    ) -> Result<Self, String> {
        let addresses =
            list::words_or_whole_input(options.server.as_deref().unwrap_or("127.0.0.1"));
        let servers = addresses.map(|address| parse_server(address, options));
        let servers = servers.collect::<Result<_, _>>();
        Ok(Self {
            servers: servers.map_err(|reason| format!("invalid server address: {reason}"))?,
            login: (defaults.select_login)(options, &defaults.variables)?,
            timeout: options.timeout.map_or(DEFAULT_TIMEOUT, |timeout| timeout.0),
            namespace: namespace.unwrap_or("public").to_owned(),
        })
    }

    pub fn exposes_credentials(&self) -> bool {
        let mut plain = self.servers.iter().filter(|server| server.trust.is_none());
        !matches!(self.login, Login::None) && plain.any(|server| !server.endpoint.is_loopback())
    }
}

fn parse_server(address: &str, options: &ConnectionOptions) -> Result<ServerEndpoint, String> {
    let ca_file = options.ca_file.as_deref();
    let scheme = if ca_file.is_some() { "https" } else { "http" };
    let is_url = address.contains("://");
    let url = if is_url { address.to_owned() } else { format!("{scheme}://{address}") };
    let mut endpoint = Endpoint::parse(&url).map_err(|error| error.to_string())?;
    let (name, is_tls) = (endpoint.authority(), endpoint.scheme == "https");
    if endpoint.has_credentials {
        return Err(format!("{name}: a URL must not contain credentials; use --user"));
    }
    if !endpoint.is_http() || ca_file.is_some() && !is_tls {
        return Err(format!("{name}: expected https, or http without a CA file"));
    }
    let path = match &*endpoint.target {
        "/" => options.context_path.as_deref().unwrap_or("nacos"),
        path => path,
    };
    endpoint.target = format!("/{}", path.trim_matches('/')).trim_end_matches('/').to_owned();
    let port = *endpoint.port.get_or_insert(match (is_url, is_tls) {
        (false, _) => DEFAULT_PORT,
        (true, false) => 80,
        (true, true) => 443,
    });
    let grpc_port = port.checked_add(GRPC_PORT_OFFSET);
    let grpc_port = grpc_port.ok_or(format!("{name}: expected the HTTP port, at most 64535"))?;
    Ok(ServerEndpoint {
        endpoint,
        grpc_port,
        trust: is_tls.then(|| load_trust(ca_file)).transpose()?,
    })
}

fn load_trust(ca_file: Option<&Path>) -> Result<TrustRoots, String> {
    let Some(path) = ca_file else {
        return TrustRoots::system().map_err(|error| format!("system trust store: {error}"));
    };
    let trust = TrustRoots::from_file_content(&input::read_bytes(path)?)
        .map_err(|error| format!("{}: {error}", path.display()))?;

    let now_s = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    if let Some(deadline) = trust.deadline().filter(|it| it.expires_s < now_s + it.warning_s) {
        tracing::warn!(
            target: "nacre::agent",
            file = %path.display(),
            expiry = nacre_transport::tls::format_date(deadline.expires_s),
            "a CA expires soon or has expired; replace it"
        );
    }
    Ok(trust)
}
