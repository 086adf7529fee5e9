//! The endpoints of an MCP server, which are the instances of a service.

use super::spec::Content;
use crate::document::{self, text, without_nulls};
use crate::record::{Record, Version};
use crate::store::{FixedAddressService, Instance, Service};
use crate::{Action, Context, Error, Result, work};
use nacre_shards::config::class::MCP_SERVICE_GROUP as GROUP;
use serde_json::{Value, json};

/// The metadata that marks a service as holding an MCP version's configured address.
const FIXED_METADATA: &[(&str, &str)] = &[("__nacos.ai.mcp.service__", "true")];

fn dedicated_service(namespace: &str, name: &str, version: &str) -> Service {
    Service::new(namespace, GROUP, format!("{name}::{version}"))
}

/// Resolves a service reference. Returns `None` if it points outside the MCP server's namespace.
fn referenced_service(namespace: &str, reference: &Value) -> Option<Service> {
    let group = text(&reference["groupName"]).unwrap_or("DEFAULT_GROUP");
    let is_inside = text(&reference["namespaceId"]).is_none_or(|named| named == namespace);
    let name = text(&reference["serviceName"]).filter(|_| is_inside)?;
    Some(Service::new(namespace, group, name))
}

/// Applies an endpoint specification. Without one, a remote MCP server gets a dedicated service.
pub(super) fn apply_endpoint_spec(
    namespace: &str,
    name: &str,
    version: &str,
    endpoint: &Value,
    content: &mut Content,
) -> Result<()> {
    if content.is_stdio() {
        if let Some(config) = content.server.get_mut("remoteServerConfig") {
            document::take_field(config, "serviceRef");
        }
        return Ok(());
    }
    let data = &endpoint["data"];
    let service = match text(&endpoint["type"]).map(str::to_ascii_uppercase).as_deref() {
        None => dedicated_service(namespace, name, version),
        Some("DIRECT") => {
            let host =
                document::parse_host("endpointSpecification.data.address", &data["address"])?;
            let port = document::parse_port("endpointSpecification.data.port", &data["port"])?;
            content.address = Some((host, port));
            dedicated_service(namespace, name, version)
        }
        // As in Nacos, the namespace in the service reference is ignored.
        Some("REF") => referenced_service(
            namespace,
            &document::pick_fields(data, &["groupName", "serviceName"]),
        )
        .ok_or_else(|| Error::required("endpointSpecification.data.serviceName"))?,
        Some(_) => {
            return Err(Error::invalid("`endpointSpecification.type` must be `REF` or `DIRECT`"));
        }
    };
    content.server["remoteServerConfig"]["serviceRef"] = without_nulls(json!({
        "namespaceId": namespace,
        "groupName": service.group,
        "serviceName": service.name,
        "transportProtocol": data["transportProtocol"],
    }));
    content.front_endpoints().iter().try_for_each(|it| FrontendSource::new(namespace, it).map(drop))
}

enum FrontendSource {
    Service(Service),
    Address(String, u16),
    Backend,
}

impl FrontendSource {
    fn new(namespace: &str, config: &Value) -> Result<Self> {
        const PATH: &str = "frontEndpointConfigList[].endpointData";
        let data = &config["endpointData"];
        match config["endpointType"].as_str() {
            Some("REF") => {
                referenced_service(namespace, data).map(Self::Service).ok_or_else(|| {
                    Error::invalid(format!(
                        "`{PATH}` must name a service in the server's namespace"
                    ))
                })
            }
            Some("DIRECT") => {
                let address = data.as_str().unwrap_or_default();
                let has_port =
                    |(host, _): &(&str, &str)| host.ends_with(']') || !host.contains(':');
                let default = if config["protocol"] == "http" { "80" } else { "443" };
                let (host, port) =
                    address.rsplit_once(':').filter(has_port).unwrap_or((address, default));
                let host = document::parse_host(PATH, &host.into())?;
                Ok(Self::Address(host, document::parse_port(PATH, &port.into())?))
            }
            _ => Ok(Self::Backend),
        }
    }
}

fn frontend_services<'a>(
    namespace: &'a str,
    content: &'a Content,
) -> impl Iterator<Item = Service> {
    content.front_endpoints().iter().filter_map(|config| {
        match FrontendSource::new(namespace, config) {
            Ok(FrontendSource::Service(service)) => Some(service),
            _ => None,
        }
    })
}

pub(super) fn referenced_services(namespace: &str, content: &Content) -> Vec<Service> {
    frontend_services(namespace, content)
        .chain(referenced_service(namespace, content.service_ref()))
        .collect()
}

/// Checks the naming permission for a service, unless the service belongs to the MCP server `name`.
pub(super) async fn authorize_service_access(
    cx: &Context,
    action: Action,
    name: &str,
    service: &Service,
) -> Result<()> {
    let is_own = service.name.strip_prefix(name).is_some_and(|rest| rest.starts_with("::"));
    match is_own && service.group == GROUP {
        true => Ok(()),
        false => cx.authorize_service(action, service).await,
    }
}

/// Checks that the caller may read the services whose instances the version would expose.
pub(super) async fn authorize_references(
    cx: &Context,
    name: &str,
    content: &Content,
) -> Result<()> {
    for service in referenced_services(cx.namespace(), content) {
        authorize_service_access(cx, Action::Read, name, &service).await?;
    }
    Ok(())
}

/// Returns the service in which running MCP servers register. For a REST API behind a gateway, this
/// is the gateway's service.
pub(super) fn registration_service(namespace: &str, content: &Content) -> Option<Service> {
    match content.server["protocol"] == "http" {
        true => frontend_services(namespace, content).next(),
        false => referenced_service(namespace, content.service_ref()),
    }
}

/// Returns the persistent service that holds an MCP version's address. It has no instances if the
/// version refers to that service but stores no address, as versions written by Nacos do.
pub(super) fn fixed_address_service(
    record: &Record,
    version: &Version,
    content: &Content,
) -> Option<FixedAddressService> {
    let service = dedicated_service(&record.namespace, &record.name, &version.version);
    let backend = referenced_service(&record.namespace, content.service_ref())?;
    let instances = content.address.iter().map(|(host, port)| Instance::new(host, *port)).collect();
    (backend.group == service.group && backend.name == service.name)
        .then_some(FixedAddressService { service, metadata: FIXED_METADATA, instances })
}

pub(super) fn endpoint_specification(content: &Content) -> Value {
    match (&content.address, content.service_ref()) {
        (_, Value::Null) => Value::Null,
        (None, reference) => json!({"type": "REF", "data": reference}),
        (Some((host, port)), reference) => {
            let protocol = &reference["transportProtocol"];
            let data =
                json!({"address": host, "port": port.to_string(), "transportProtocol": protocol});
            json!({"type": "DIRECT", "data": without_nulls(data)})
        }
    }
}

async fn healthy_addresses(cx: &Context, service: &Service) -> Result<Vec<(String, u16)>> {
    let instances = cx.store().instances(service).await?;
    let mut addresses: Vec<_> =
        instances.into_iter().filter(|it| it.healthy).map(|it| (it.ip, it.port)).collect();
    // Subscribers compare whole responses, so the order must be stable.
    addresses.sort();
    addresses.dedup();
    Ok(addresses)
}

/// The backend and the frontend endpoints, each as Nacos' `McpEndpointInfo`.
pub(crate) async fn list_endpoints(
    cx: &Context,
    record: &Record,
    content: &Content,
) -> Result<(Vec<Value>, Vec<Value>)> {
    let describe = |addresses: Vec<(String, u16)>, common: Value| -> Result<Vec<Value>> {
        let each = work::estimate_tree_bytes(common.to_string().as_bytes());
        let _reservation = work::reserve(each * addresses.len() * work::TREE_COPIES_MAX)?;
        let to_endpoint = |(host, port): (String, u16)| {
            let mut endpoint = json!({"address": host, "port": port});
            document::merge_non_null(&mut endpoint, common.clone());
            endpoint
        };
        Ok(addresses.into_iter().map(to_endpoint).collect())
    };
    let addresses = match referenced_service(&record.namespace, content.service_ref()) {
        Some(service) => healthy_addresses(cx, &service).await?,
        None => Vec::new(),
    };
    let path = &content.server["remoteServerConfig"]["exportPath"];
    let protocol = &content.service_ref()["transportProtocol"];
    let defaults = json!({"protocol": protocol, "path": path});
    let backend = describe(addresses.clone(), defaults.clone())?;
    let mut frontend = Vec::new();
    for config in content.front_endpoints() {
        let common = document::pick_fields(config, &["type", "protocol", "path", "headers"]);
        frontend.extend(match FrontendSource::new(&record.namespace, config) {
            Ok(FrontendSource::Service(service)) => {
                describe(healthy_addresses(cx, &service).await?, common)?
            }
            Ok(FrontendSource::Address(host, port)) => describe(vec![(host, port)], common)?,
            Ok(FrontendSource::Backend) => describe(addresses.clone(), defaults.clone())?,
            // Writes are validated, so only another program can have stored an invalid endpoint.
            Err(_) => Vec::new(),
        });
    }
    Ok((backend, frontend))
}
