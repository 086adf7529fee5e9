//! The address server (`http-api.md` 10.3): the servers of a product as text, one `ip:port` per
//! line. In Nacos it is a separate process; here every node serves it from the registry. A list is
//! the persistent service `nacos.as.<product>`, and the list's clusters are the service's clusters.
//!
//! Reading needs no permission, because clients fetch the list before they log in; changing it
//! does. `/serverlist` returns this node if no list was set. Under the context path, an unknown
//! list gives the same 404 as any unknown path, as on a Nacos server without that module.

use super::input::Input;
use super::{Api, CallError, Outcome, member_list, response};
use nacre_proto::code::Code;
use nacre_proto::list;
use nacre_proto::naming::Instance;
use nacre_proto::text::Pairs;
use nacre_shards::key::PUBLIC;
use nacre_shards::message::call::{
    Call, ExistenceCheck, RawAddress, RawCluster, RawName, RawSettings,
};
use nacre_shards::message::result::ErrorKind;
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::reply::{self, Reply};
use serde::Deserialize;
use std::borrow::Cow;
use std::net::IpAddr;

const DEFAULT_PRODUCT: &str = "nacos";
const PRODUCT_SERVICE: &str = "nacos.as.default";

const DEFAULT_LIST: &str = "serverlist";

const DEFAULT_PORT: u16 = 8_848;

/// Maximum addresses that one request may add or remove. Each is a separate disk write.
const ADDRESSES_MAX: usize = 256;

const NO_HEALTH_CHECK: &str = r#"{"type":"NONE"}"#;

/// Nacos' default health check port. Unused, because health checks are off.
const CHECK_PORT: i64 = 80;

#[derive(Debug, Clone, Copy)]
struct ServerListKey<'a> {
    product: &'a str,
    cluster: &'a str,
}

impl<'a> ServerListKey<'a> {
    fn from_input(input: &'a Input<'_>) -> Self {
        Self {
            product: input.get("product").unwrap_or(DEFAULT_PRODUCT),
            cluster: input.get("cluster").unwrap_or(DEFAULT_LIST),
        }
    }

    fn service_name(self) -> RawName {
        let service = match self.product {
            DEFAULT_PRODUCT => PRODUCT_SERVICE.to_owned(),
            product => format!("nacos.as.{product}"),
        };
        RawName { namespace: String::new(), group: String::new(), service }
    }

    fn product_not_found_error(self) -> CallError {
        let text = format!("product={} not found.", response::truncate_path(self.product));
        CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text)
    }

    fn respond(self, lookup: ListLookupResult) -> Outcome {
        match lookup {
            ListLookupResult::Servers(servers) => Ok(reply::text(StatusCode::OK, servers)),
            ListLookupResult::NoProduct => Err(self.product_not_found_error()),
            ListLookupResult::NoCluster => {
                let (product, cluster) =
                    (response::truncate_path(self.product), response::truncate_path(self.cluster));
                let text = format!("product={product},cluster={cluster} not found.");
                Err(CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text))
            }
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum ListLookupResult {
    /// The list as text, one server per line; empty if all servers were removed.
    Servers(String),
    NoProduct,
    NoCluster,
}

fn is_not_found_or_invalid(error: &CallError) -> bool {
    matches!(error.reason, ErrorKind::Invalid | ErrorKind::NotFound)
}

#[derive(Debug, Deserialize)]
struct Server<'a> {
    #[serde(borrow)]
    ip: Cow<'a, str>,
    port: u16,
}

/// Handles `/{product}/{cluster}`, with any method.
pub(super) async fn get_server_list(api: &Api, input: &Input<'_>) -> Outcome {
    let key = ServerListKey::from_input(input);
    match lookup_list(api, key).await? {
        ListLookupResult::NoProduct if product_is_context_path(api, input) => {
            Ok(api.not_found(&input.method, input.path))
        }
        lookup => key.respond(lookup),
    }
}

/// Whether the path segment that matched `{product}` is actually the server's context path.
fn product_is_context_path(api: &Api, input: &Input<'_>) -> bool {
    let suffix = input.path.strip_prefix(&*api.info.context_path);
    !api.info.context_path.is_empty() && suffix.is_some_and(|suffix| suffix.starts_with('/'))
}

/// Handles `/serverlist`: returns the default list or, if that is empty, this cluster's members.
pub(super) async fn get_default_server_list(api: &Api, input: &Input<'_>) -> Outcome {
    let servers =
        match lookup_list(api, ServerListKey { product: DEFAULT_PRODUCT, cluster: DEFAULT_LIST })
            .await?
        {
            ListLookupResult::Servers(servers) if !servers.is_empty() => servers,
            _ => member_list::member_addresses(api, input)
                .into_iter()
                .map(|address| address + "\n")
                .collect(),
        };
    Ok(reply::text(StatusCode::OK, servers))
}

/// Handles `GET /v1/as/nodes`, a nacre extension that returns the current list to administrators.
pub(super) async fn get_nodes(api: &Api, input: &Input<'_>) -> Outcome {
    let key = ServerListKey::from_input(input);
    key.respond(lookup_list(api, key).await?)
}

/// Looks up a list. Invalid names count as unknown.
async fn lookup_list(api: &Api, key: ServerListKey<'_>) -> Result<ListLookupResult, CallError> {
    let (name, clusters) = (key.service_name(), key.cluster.to_owned());
    let (needs, poller) = (ExistenceCheck::Cluster, None);
    let call = Call::List { name, clusters, healthy_only: false, needs, poller };
    // Reject commas, which the shard would treat as separators between several clusters.
    let result = match key.cluster.contains(',') {
        true => Err(CallError::invalid("not a valid cluster name")),
        false => api.encode_instances(call, |view, filter| view.hosts_body(filter, false)).await,
    };
    let json = match result {
        Ok(hosts) => hosts,
        Err(error) if !is_not_found_or_invalid(&error) => return Err(error),
        Err(_) if product_exists(api, key).await? => return Ok(ListLookupResult::NoCluster),
        Err(_) => return Ok(ListLookupResult::NoProduct),
    };
    let servers: Vec<Server<'_>> = serde_json::from_slice(&json).map_err(|_| {
        CallError::new(ErrorKind::Failed, Code::ServerError, "an instance has no address")
    })?;
    let line = |Server { ip, port }: &Server<'_>| match ip.contains(':') && !ip.starts_with('[') {
        true => format!("[{ip}]:{port}\n"),
        false => format!("{ip}:{port}\n"),
    };
    Ok(ListLookupResult::Servers(servers.iter().map(line).collect()))
}

/// Whether the service that stores the product's server lists exists, even if it has no servers.
async fn product_exists(api: &Api, key: ServerListKey<'_>) -> Result<bool, CallError> {
    let call = Call::Service { name: key.service_name(), with_instances: false };
    match api.call_shard(call).await {
        Ok(_) => Ok(true),
        Err(error) if is_not_found_or_invalid(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

pub(super) async fn add_nodes(api: &Api, input: &Input<'_>) -> Outcome {
    let list_key = ServerListKey::from_input(input);
    let addresses = match parse_addresses(input)? {
        Ok(addresses) => addresses,
        Err(reply) => return Ok(reply),
    };
    // Validate first, so that no service is created for instances that would be rejected.
    if !list_key.cluster.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        let cluster = response::truncate_path(list_key.cluster);
        let text = format!(
            "Instance 'clusterName' should be characters with only 0-9a-zA-Z-. (current: {cluster})"
        );
        return Err(CallError::invalid(text));
    }
    for (ip, port) in &addresses {
        let host = ip.to_string();
        if let Some(registrant) = super::instance::registrant(api, input, &host) {
            registrant.admit(&list_key.service_name(), (&host, i64::from(*port)))?;
        }
    }

    if !matches!(lookup_list(api, list_key).await?, ListLookupResult::Servers(_)) {
        create_list(api, list_key).await?;
    }
    for (ip, port) in &addresses {
        let metadata = [("app", list_key.product), ("tenant", PUBLIC)];
        let metadata = metadata.map(|(key, text)| (key.into(), text.to_owned().into()));
        let instance = Instance {
            ip: Some(ip.to_string().into()),
            port: i64::from(*port),
            weight: 1.0,
            healthy: true,
            enabled: true,
            ephemeral: false,
            cluster_name: Some(list_key.cluster.to_owned().into()),
            metadata: Pairs(metadata.into()),
            ..Instance::default()
        };
        api.call_write(Call::Register { name: list_key.service_name(), instance }).await?;
    }
    let ServerListKey { product, cluster } = list_key;
    let size = addresses.len();
    let text = format!("product={product},cluster={cluster}; put success with size={size}");
    Ok(reply::text(StatusCode::OK, text))
}

async fn create_list(api: &Api, key: ServerListKey<'_>) -> Result<(), CallError> {
    let (name, settings) = (key.service_name(), RawSettings::default());
    match api.call_write(Call::Create { name, settings, ephemeral: false }).await {
        Err(error) if error.code != Code::ServiceAlreadyExist => return Err(error),
        _ => {}
    }
    let cluster = RawCluster {
        name: key.cluster.to_owned(),
        check_port: CHECK_PORT,
        use_instance_port: true,
        checker: NO_HEALTH_CHECK.to_owned(),
        metadata: String::new(),
    };
    super::service::keep_persistent(api, &key.service_name()).await?;
    api.call_write(Call::SetCluster { name: key.service_name(), cluster }).await
}

pub(super) async fn remove_nodes(api: &Api, input: &Input<'_>) -> Outcome {
    let key = ServerListKey::from_input(input);
    if input.verbatim("ips").is_some() && !product_exists(api, key).await? {
        return Err(key.product_not_found_error());
    }
    let addresses = match parse_addresses(input)? {
        Ok(addresses) => addresses,
        Err(reply) => return Ok(reply),
    };
    for (ip, port) in addresses {
        let (ip, port, cluster) = (ip.to_string(), i64::from(port), key.cluster.to_owned());
        let address = RawAddress { ip, port, cluster };
        api.call_write(Call::Deregister { name: key.service_name(), address, ephemeral: false })
            .await?;
    }
    let ServerListKey { product, cluster } = key;
    let text = format!("product={product}, cluster={cluster} delete success.");
    Ok(reply::text(StatusCode::OK, text))
}

/// Parses `ips`. A blank value is rejected, whereas Nacos creates an empty list on POST.
///
/// # Errors
/// `ips` is blank, too long, or contains an invalid address. If it is missing, the inner error is
/// the response of Nacos' web framework.
fn parse_addresses(input: &Input<'_>) -> Result<Result<Vec<(IpAddr, u16)>, Reply>, CallError> {
    let Some(text) = input.verbatim("ips") else {
        const MESSAGE: &str =
            "Required request parameter 'ips' for method parameter type String is not present";
        return Ok(Err(response::framework_error(StatusCode::BAD_REQUEST, MESSAGE, input.path)));
    };
    if list::words(text).next().is_none() {
        return Err(CallError::invalid("ips must not be empty."));
    }
    if list::words(text).count() > ADDRESSES_MAX {
        return Err(CallError::invalid(format!("more than {ADDRESSES_MAX} ips")));
    }
    let (mut addresses, mut illegal) = (Vec::new(), Vec::new());
    for text in list::words(text) {
        match parse_address(text) {
            Some(address) => addresses.push(address),
            None => illegal.push(text),
        }
    }
    if illegal.is_empty() {
        return Ok(Ok(addresses));
    }
    let illegal = illegal.join(",");
    Err(CallError::invalid(format!("illegal ip: {}", response::truncate_path(&illegal))))
}

/// Parses an address with or without a port; IPv6 with a port needs brackets.
fn parse_address(text: &str) -> Option<(IpAddr, u16)> {
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    if let Ok(ip) = bare.parse() {
        return Some((ip, DEFAULT_PORT));
    }
    let address: std::net::SocketAddr = text.parse().ok()?;
    (address.port() > 0).then(|| (address.ip(), address.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_addresses_with_default_port() {
        for (text, expected) in [
            ("10.0.0.1", Some("10.0.0.1:8848")),
            ("10.0.0.1:1", Some("10.0.0.1:1")),
            ("fe80::1", Some("[fe80::1]:8848")),
            ("[fe80::1]", Some("[fe80::1]:8848")),
            ("[fe80::1]:80", Some("[fe80::1]:80")),
            ("", None),
            ("10.0.0.1:", None),
            ("10.0.0.1:0", None),
            ("10.0.0.1:65536", None),
            ("10.0.0.256", None),
            ("10.0.0", None),
            ("[10.0.0.1", None),
            ("shop.example", None),
            ("10.0.0.1 10.0.0.2", None),
        ] {
            let address = parse_address(text).map(|(ip, port)| std::net::SocketAddr::new(ip, port));
            assert_eq!(address.map(|address| address.to_string()).as_deref(), expected, "{text}");
        }
    }
}
