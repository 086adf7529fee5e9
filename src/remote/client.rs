//! Requests to a cluster: addresses, TLS, login and failover.

use crate::args::{ConnectionArgs, ServiceName};
use crate::error::{Error, format_list};
use crate::explain::DenialReason;
use crate::http::{Auth, ClientLimits, HttpClient, HttpError, Method, Pair};
use crate::output::{Output, note};
use crate::variable::{self, Environment};
use crate::{Context, pasted};
use nacre_messages::expiry::{self, Expiry};
use nacre_messages::requests::{ChangeParams, NamespaceParam, ServiceParams};
use nacre_proto::list;
use nacre_runtime::clock::{Epoch, wall_ms};
use nacre_runtime::escape;
use nacre_shards::durable::answer::UPGRADE_REMEDY;
use nacre_shards::key::PUBLIC;
use nacre_transport::outbound::{Endpoint, TrustRoots, authority};
use nacre_transport::tls::Deadline;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

/// Maximum concurrent requests of one command.
pub const JOBS: usize = 8;

/// The largest page that the server returns.
pub const PAGE_SIZE: usize = 500;

const DEFAULT_PORT: u16 = 8848;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
const CA_FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Nacos' error codes for a failed compare-and-set and for a namespace that already exists.
pub const CONFLICT_CODES: [i64; 2] = [20_005, 22_002];

/// Message fragments for errors about a server that is not nacre.
pub const NO_API: &str = "no nacre API at this address";
pub const NOT_NACRE: &str = "not a nacre server";

pub const STATE_PATH: &str = "/v3/console/server/state";

pub struct Session {
    pub client: Client,
    pub namespace: String,
    pub output: Output,
}

impl Session {
    /// Completes `words`, such as `change rollback 7`, to a command for this session's target.
    pub fn command(&self, words: &str) -> String {
        format!(
            "nacre {words} -n {}{}",
            pasted::quote(&self.namespace),
            self.client.connection_options
        )
    }

    pub fn namespace_param(&self) -> NamespaceParam {
        NamespaceParam::new(&self.namespace)
    }

    pub fn change_params(&self, id: u64) -> ChangeParams {
        ChangeParams { namespace: self.namespace_param(), id }
    }

    pub fn service_params(&self, name: &ServiceName) -> ServiceParams {
        ServiceParams::new(&self.namespace, &name.group, &name.service)
    }

    /// Whether the namespace was created. The server also accepts configs in uncreated namespaces.
    pub fn namespace_exists(&self) -> Result<bool, Error> {
        let pairs = [("customNamespaceId", &*self.namespace)];
        Ok(self.namespace == PUBLIC
            || self.client.get("/v3/console/core/namespace/exist", &pairs)?)
    }
}

/// A client for the nodes of one cluster. Requests go to one node until it fails.
pub struct Client {
    nodes: Vec<ClusterNode>,
    current: AtomicUsize,
    cluster_id: OnceLock<String>,
    /// Authentication is on, but the first administrator has not been created.
    lacks_administrator: AtomicBool,
    has_api_token: bool,
    ca_expiry: Option<Expiry>,
    connection_options: String,
}

struct ClusterNode {
    http: HttpClient,
    /// Whether [`Client::connect`] has succeeded since the last failure.
    is_connected: AtomicBool,
}

impl Client {
    /// Validates the options without connecting. The long-poll time `hold` extends the timeout.
    pub fn new(
        options: &ConnectionArgs,
        context: &Context<'_>,
        hold: Duration,
    ) -> Result<Self, Error> {
        let Context { environment, login, name, .. } = context;
        let (endpoints, trust) = parse_servers(options, environment)?;
        let has_credentials = !matches!(login, Auth::None);
        if has_credentials && endpoints.iter().any(|it| !is_tls(it) && !it.is_loopback()) {
            note("warning: credentials are sent without TLS");
        }
        let timeout = options.timeout.unwrap_or(DEFAULT_TIMEOUT);
        let (limits, clock) =
            (ClientLimits { connections: JOBS, timeout: timeout + hold }, Epoch::now());
        let node = |endpoint: &Endpoint| {
            let (url, login) = (endpoint.url(), login.clone());
            let http =
                HttpClient::with_base(url, trust.as_ref(), "nacre-cli", login, limits, clock);
            ClusterNode { http, is_connected: false.into() }
        };
        let nodes = endpoints.iter().map(node).collect();
        let (cluster_id, lacks_administrator) = (OnceLock::new(), false.into());
        Ok(Self {
            nodes,
            current: 0.into(),
            cluster_id,
            lacks_administrator,
            ca_expiry: trust.as_ref().and_then(ca_expiry),
            has_api_token: login.is_api_token(),
            connection_options: pasted::connection_options(options, environment, *name, &endpoints),
        })
    }

    /// Whether any node has been reached and, if a password is set, has accepted it.
    pub fn is_connected(&self) -> bool {
        self.nodes.iter().any(|node| node.is_connected.load(Ordering::Relaxed))
    }

    /// When the first of the CAs expires that verify the servers.
    pub fn ca_expiry(&self) -> Option<&Expiry> {
        self.ca_expiry.as_ref()
    }

    pub fn servers(&self) -> Vec<&HttpClient> {
        self.nodes.iter().map(|node| &node.http).collect()
    }

    /// Sends a request to the first node that is available. A write is repeated on the next node
    /// if its outcome is unknown, so it must be idempotent or conditional.
    pub fn call<T>(
        &self,
        request: impl Fn(&HttpClient) -> Result<T, HttpError>,
    ) -> Result<T, Error> {
        let (first, mut failures) = (self.current.load(Ordering::Relaxed), Vec::new());
        for index in (first..self.nodes.len()).chain(0..first) {
            let node = &self.nodes[index];
            let send = || {
                let result = node.http.retry_on_other_signing_key(&|| request(&node.http));
                result.map_err(|error| self.classify_error(&node.http, &error))
            };
            match self.connect(node).and_then(|()| send()) {
                // All nodes have the same cluster version.
                Err(Error::Unavailable(reason)) if !reason.contains(UPGRADE_REMEDY) => {
                    node.is_connected.store(false, Ordering::Relaxed);
                    failures.push(reason);
                }
                result => {
                    self.current.store(index, Ordering::Relaxed);
                    return result;
                }
            }
        }
        Err(Error::Unavailable(match failures.len() {
            1 => failures.remove(0),
            _ => format_list("no server is available", &failures),
        }))
    }

    /// Checks that the node is in the same cluster as the nodes contacted earlier, and logs in.
    fn connect(&self, node: &ClusterNode) -> Result<(), Error> {
        if node.is_connected.load(Ordering::Relaxed) {
            return Ok(());
        }
        let (http, base) = (&node.http, node.http.base_url());
        let state = http.get_server_state(STATE_PATH).map_err(|error| match error.status {
            404 => Error::Input(format!(
                "{base}: {NO_API} (HTTP 404); check the context path, and \
                     that this is the HTTP port"
            )),
            _ => self.classify_error(http, &error),
        })?;
        let Some(id) = state["cluster_id"].as_str() else {
            let is_nacre = state.get("cluster_id").is_some();
            let reason = if is_nacre { "the server is starting" } else { NOT_NACRE };
            return Err(Error::Unavailable(format!("{base}: {reason}")));
        };
        self.lacks_administrator.store(state["auth_admin_request"] == "true", Ordering::Relaxed);
        // Standalone servers that share an external database have different cluster IDs.
        let expected = self.cluster_id.get_or_init(|| id.to_owned());
        if expected != id && state["external_database"] != "true" {
            let (id, expected) = (escape::one_line(id), escape::one_line(expected));
            return Err(Error::Input(format!(
                "{base} belongs to another cluster: its ID is {id}, not {expected}; check the \
                 addresses, or run the command again if the server was restored from a backup"
            )));
        }
        if state["auth_enabled"] != "false" || state["login_page_enabled"] != "false" {
            http.log_in_at("/v3/auth/user/login")
                .map_err(|error| self.classify_error(http, &error))?;
        }
        node.is_connected.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn denial_hint(&self, reason: Option<DenialReason>) -> &'static str {
        match reason {
            _ if self.lacks_administrator.load(Ordering::Relaxed) => {
                "; the server has no administrator yet: run `nacre user admin` on its host"
            }
            Some(DenialReason::LoginRequired) => {
                "; use --user, or set NACRE_TOKEN; `nacre context set` saves a login"
            }
            Some(reason) if reason.is_token_rejected() && self.has_api_token => {
                "; an administrator can create a new one with nacre token create"
            }
            Some(DenialReason::TokenInvalid) => {
                "; get a new one with nacre login, and check that all nodes have the same \
                 nacos.core.auth.plugin.nacos.token.secret.key"
            }
            Some(reason) if reason.is_token_rejected() => "; get a new one with nacre login",
            _ => "",
        }
    }

    fn classify_error(&self, http: &HttpClient, error: &HttpError) -> Error {
        let text = escape::one_line(&error.to_string()).into_owned();
        match error.status {
            0 if error.is_too_large() => Error::Request(text),
            0 => Error::Unavailable(text),
            401 | 403 => Error::Denied(format!("{text}{}", self.denial_hint(error.denial))),
            _ if error.is_retryable() => Error::Unavailable(format!("{}: {text}", http.base_url())),
            _ if CONFLICT_CODES.contains(&error.code) => Error::Conflict(text),
            // A 404 without an error code means an unknown route, not a missing resource.
            _ if error.is_not_found() && error.code != 0 => Error::NotFound(text),
            404 if error.text.starts_with("unknown path: HTTP API") => Error::Request(format!(
                "{}: the server lacks this command (HTTP 404); if it runs an earlier release, \
                 upgrade it to nacre {}",
                http.base_url(),
                env!("CARGO_PKG_VERSION")
            )),
            _ => Error::Request(text),
        }
    }

    pub fn get<T: DeserializeOwned>(&self, path: &str, pairs: &[Pair<'_>]) -> Result<T, Error> {
        parse_response(path, self.call(|http| http.json(Method::Get, path, pairs, &[]))?)
    }

    pub fn get_optional<T: DeserializeOwned>(
        &self,
        path: &str,
        pairs: &[Pair<'_>],
    ) -> Result<Option<T>, Error> {
        match self.get(path, pairs) {
            Err(Error::NotFound(_)) => Ok(None),
            result => result.map(Some),
        }
    }

    /// Fetches the first `limit` items of a paged list.
    pub fn get_paged<T: DeserializeOwned>(
        &self,
        path: &str,
        pairs: &[Pair<'_>],
        limit: usize,
    ) -> Result<Vec<T>, Error> {
        let (size, mut items) = (limit.min(PAGE_SIZE) as u64, Vec::new());
        for number in 1_u64.. {
            let paging = [("pageNo", &*number.to_string()), ("pageSize", &*size.to_string())];
            let mut page: Value = self.get(path, &[pairs, &paging].concat())?;
            let more: Vec<T> = parse_response(path, page["pageItems"].take())?;
            items.extend(more);
            if items.len() >= limit || page["totalCount"].as_u64().unwrap_or(0) <= number * size {
                break;
            }
        }
        items.truncate(limit);
        Ok(items)
    }

    pub fn fetch_cluster_id(&self) -> Result<String, Error> {
        self.call(|_| Ok(self.cluster_id.get().cloned().unwrap_or_default()))
    }

    pub fn login_token(&self) -> Result<String, Error> {
        let token = self.call(|http| Ok(http.token()))?.map(|token| token.to_string());
        token.ok_or_else(|| {
            Error::Request(
                "authentication is disabled on the server, so no login is needed".to_owned(),
            )
        })
    }
}

pub(crate) fn parse_response<T: DeserializeOwned>(path: &str, value: Value) -> Result<T, Error> {
    serde_json::from_value(value)
        .map_err(|error| Error::Request(format!("unexpected response to {path}: {error}")))
}

/// Validates a list of server addresses without connecting.
pub fn check_addresses(addresses: &str, has_ca: bool) -> Result<(), Error> {
    list::words_or_whole_input(addresses)
        .try_for_each(|address| parse_endpoint(address, None, has_ca).map(drop))
        .map_err(|reason| Error::Input(format!("invalid server address: {reason}")))
}

fn is_tls(endpoint: &Endpoint) -> bool {
    endpoint.scheme == "https"
}

/// Returns the servers that the options and the environment name, at least one, and their CAs.
pub fn parse_servers(
    options: &ConnectionArgs,
    environment: &Environment,
) -> Result<(Vec<Endpoint>, Option<TrustRoots>), Error> {
    let get = |name| variable::get_variable(environment, name);
    let addresses = options.server.as_deref().or(get(variable::SERVER)).unwrap_or("127.0.0.1");
    let context_path = options.context_path.as_deref().or(get(variable::CONTEXT_PATH));
    let ca_file = options.ca_file.as_deref().or(get(variable::CA_FILE).map(Path::new));
    let parse_address = |address| parse_endpoint(address, context_path, ca_file.is_some());
    let endpoints =
        list::words_or_whole_input(addresses).map(parse_address).collect::<Result<Vec<_>, _>>();
    let endpoints =
        endpoints.map_err(|reason| Error::Input(format!("invalid server address: {reason}")))?;

    let trust = endpoints.iter().any(is_tls).then(|| load_trust_roots(ca_file)).transpose()?;
    trust.iter().for_each(warn_if_ca_expires);
    Ok((endpoints, trust))
}

fn ca_expiry(trust: &TrustRoots) -> Option<Expiry> {
    let Deadline { expires_s, warning_s } = trust.deadline()?;
    Some(Expiry::new(expiry::CA, "--ca-file", expires_s, warning_s, wall_ms() / 1_000))
}

/// Writes to standard error if it is time to replace one of the CAs.
fn warn_if_ca_expires(trust: &TrustRoots) {
    if let Some(expiry) = ca_expiry(trust).filter(|it| it.near) {
        note(&format!("warning: a {expiry}; {}", expiry::CA_REMEDY));
    }
}

/// Parses an address and fills in the default scheme, port and context path. The result's `target`
/// is the context path, without a trailing slash.
fn parse_endpoint(
    address: &str,
    context_path: Option<&str>,
    has_ca: bool,
) -> Result<Endpoint, String> {
    let address = address.trim();
    let is_url = address.contains("://");
    let scheme = if has_ca { "https" } else { "http" };
    let url = if is_url { address.to_owned() } else { format!("{scheme}://{address}") };
    let mut endpoint = Endpoint::parse(&url).map_err(|error| error.to_string())?;
    if endpoint.has_credentials {
        return Err("a URL must not contain credentials; use --user".to_owned());
    }
    let name = authority(&endpoint.host, endpoint.port);
    if !endpoint.is_http() {
        return Err(format!("{name}: expected http or https"));
    }
    if has_ca && endpoint.scheme != "https" {
        return Err(format!("{name}: a CA file is set, but the URL does not use https"));
    }
    let path = match &*endpoint.target {
        "/" => context_path.unwrap_or("nacos"),
        path => path,
    };
    if path.contains(|it: char| !it.is_ascii_graphic() || matches!(it, '?' | '#')) {
        return Err(format!("{name}: invalid context path"));
    }
    endpoint.target = format!("/{}", path.trim_matches('/')).trim_end_matches('/').to_owned();
    endpoint.port = endpoint.port.or((!is_url).then_some(DEFAULT_PORT));
    Ok(endpoint)
}

fn load_trust_roots(ca_file: Option<&Path>) -> Result<TrustRoots, Error> {
    let Some(path) = ca_file else {
        return TrustRoots::system()
            .map_err(|error| Error::Input(format!("system trust store: {error}; use --ca-file")));
    };
    let mut content = Vec::new();
    File::open(path)
        .and_then(|file| file.take(CA_FILE_BYTES_MAX).read_to_end(&mut content))
        .map_err(|error| Error::for_file(path, error))?;
    TrustRoots::from_file_content(&content).map_err(|error| Error::for_file(path, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_get_default_scheme_port_and_context_path() {
        for (address, context_path, has_ca, url) in [
            ("a", None, false, "http://a:8848/nacos"),
            (" [::1]:80 ", None, true, "https://[::1]:80/nacos"),
            ("https://a/", None, false, "https://a/nacos"),
            ("a:1/b/c/", Some("/d"), false, "http://a:1/b/c"),
            ("a:1", Some("d/"), false, "http://a:1/d"),
            ("a:1", Some("/"), false, "http://a:1"),
        ] {
            assert_eq!(parse_endpoint(address, context_path, has_ca).unwrap().url(), url);
        }
    }

    #[test]
    fn invalid_addresses_are_rejected_without_leaking_secrets() {
        for address in ["", "a:b", "ftp://a", "https://u:secret@a", "a/b?secret", "http://a"] {
            assert!(
                !parse_endpoint(address, None, true).unwrap_err().contains("secret"),
                "{address}"
            );
        }
    }
}
