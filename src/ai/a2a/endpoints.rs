//! Live endpoints of an agent's version: ephemeral instances, described by their metadata.

use super::{card, layout};
use crate::document::JsonType::{self, Bool, List, Object, Str};
use crate::document::{self, items, text, without_nulls};
use crate::store::{Instance, Service};
use crate::{Context, Error, Result, work};
use nacre_transport::outbound::authority;
use serde_json::{Value, json};

const BATCH_MAX: usize = 1000;

/// Memory reserved per instance for converting it to an agent card's interface.
const INSTANCE_BYTES: usize = 4_096;

pub const ADDRESS_FIELDS: [&str; 5] =
    ["url", "preferredTransport", "protocolVersion", "supportedInterfaces", "additionalInterfaces"];

const ENDPOINT: JsonType = Object(&[
    ("version", Str),
    ("transport", Str),
    ("path", Str),
    ("protocol", Str),
    ("query", Str),
    ("protocolVersion", Str),
    ("tenant", Str),
    ("supportTls", Bool),
]);

fn metadata_key(member: &str) -> String {
    format!("__nacos.agent.endpoint.{member}__")
}

fn service_for_version(cx: &Context, name: &str, version: &str) -> Service {
    let name = format!("{}::{version}", layout::encode_name(name));
    Service::new(cx.namespace(), "agent-endpoints", name)
}

/// Returns the service for registering an agent endpoint. As in Nacos, no agent card is required.
fn endpoint_service(cx: &Context, endpoint: &Value) -> Result<Service> {
    let name = cx.required("agentName")?;
    let version = text(&endpoint["version"]).ok_or_else(|| Error::required("endpoint.version"))?;
    card::check_agent_name(name)?;
    document::check_version(version)?;
    Ok(service_for_version(cx, name, version))
}

fn parse_instance(endpoint: &Value) -> Result<Instance> {
    let host = document::parse_host("endpoint.address", &endpoint["address"])?;
    let mut instance =
        Instance::new(&host, document::parse_port("endpoint.port", &endpoint["port"])?);
    let tls = if endpoint["supportTls"] == true { "true" } else { "false" };
    let transport = text(&endpoint["transport"]).unwrap_or("JSONRPC");
    let optional = ["path", "protocol", "query", "protocolVersion", "tenant"]
        .map(|member| (member, text(&endpoint[member]).unwrap_or_default()));
    let members = optional.into_iter().chain([("supportTls", tls), ("transport", transport)]);
    instance.metadata.extend(members.map(|(name, value)| (metadata_key(name), value.to_owned())));
    Ok(instance)
}

/// Replaces or removes the endpoints that this connection has for one version of an agent.
pub async fn handle_endpoint_request(cx: &Context) -> Result<Value> {
    let endpoint =
        ENDPOINT.parse_param(cx, "endpoint").await?.ok_or_else(|| Error::required("endpoint"))?;
    let (service, kind) = (endpoint_service(cx, &endpoint)?, cx.required("type")?);
    match kind {
        "registerEndpoint" => {
            cx.register_endpoints(&service, vec![parse_instance(&endpoint)?]).await?
        }
        "deregisterEndpoint" => cx.deregister_endpoints(&service).await?,
        _ => {
            return Err(Error::invalid(
                "`type` must be `registerEndpoint` or `deregisterEndpoint`",
            ));
        }
    }
    Ok(json!({"type": kind}))
}

/// Replaces the endpoints that this connection has registered for one version of an agent.
pub async fn register_batch(cx: &Context) -> Result<Value> {
    let endpoints = List(&ENDPOINT).parse_param(cx, "endpoints").await?.unwrap_or_default();
    let endpoints = items(&endpoints);
    let first = endpoints.first().ok_or_else(|| Error::required("endpoints"))?;
    if endpoints.len() > BATCH_MAX {
        crate::metrics::count_limit_reached("agent_endpoints");
        return Err(Error::invalid(format!("a batch can have {BATCH_MAX} endpoints")));
    }
    if endpoints.iter().any(|endpoint| endpoint["version"] != first["version"]) {
        return Err(Error::invalid("all endpoints of a batch must have the same version"));
    }
    let instances = endpoints.iter().map(parse_instance).collect::<Result<_>>()?;
    cx.register_endpoints(&endpoint_service(cx, first)?, instances).await?;
    Ok(json!({"type": "batchRegisterEndpoint"}))
}

fn to_agent_interface(instance: &Instance, card: &Value) -> Value {
    let member = |name| {
        instance.metadata.get(&metadata_key(name)).map(String::as_str).filter(|it| !it.is_empty())
    };
    let scheme = match member("protocol").unwrap_or("http").to_ascii_lowercase() {
        scheme if scheme == "http" && member("supportTls") == Some("true") => "https".to_owned(),
        scheme => scheme,
    };
    let mut url = format!("{scheme}://{}", authority(&instance.ip, Some(instance.port)));
    for (separator, part) in [('/', member("path")), ('?', member("query"))] {
        if let Some(part) = part {
            url.push(separator);
            url.push_str(part.strip_prefix(separator).unwrap_or(part));
        }
    }
    let transport = member("transport").unwrap_or("JSONRPC");
    without_nulls(json!({
        "url": url,
        "transport": transport,
        "protocolBinding": transport,
        "protocolVersion": member("protocolVersion").or(card["protocolVersion"].as_str()),
        "tenant": member("tenant"),
    }))
}

/// Replaces the addresses in an agent card with the agent's live endpoints, if it has any.
pub async fn use_live_endpoints(
    cx: &Context,
    name: &str,
    version: &str,
    card: &mut Value,
) -> Result<()> {
    let instances = cx.store().instances(&service_for_version(cx, name, version)).await?;
    let healthy = instances.iter().filter(|instance| instance.healthy);
    let _reservation = work::reserve(instances.len() * INSTANCE_BYTES)?;
    let mut interfaces: Vec<_> =
        healthy.map(|instance| to_agent_interface(instance, card)).collect();
    if interfaces.is_empty() {
        return Ok(());
    }
    let preferred = card["preferredTransport"].as_str().unwrap_or_default();
    let is_other = |interface: &Value| {
        !interface["transport"]
            .as_str()
            .is_some_and(|transport| transport.eq_ignore_ascii_case(preferred))
    };
    // A2A 1.0 clients use the first interface they support, so sort the preferred transport first.
    interfaces.sort_by_cached_key(|interface| (is_other(interface), interface.to_string()));
    interfaces.dedup();
    // A2A 0.x clients use only the card's `url`, so pick it at random to spread the load.
    let candidates = interfaces.partition_point(|it| is_other(it) == is_other(&interfaces[0]));
    let chosen = &interfaces[rand::random_range(0..candidates)];
    let members = json!({
        "url": chosen["url"],
        "preferredTransport": chosen["transport"],
        "protocolVersion": chosen["protocolVersion"],
        "supportedInterfaces": interfaces,
        "additionalInterfaces": interfaces,
    });
    document::merge_non_null(card, members);
    Ok(())
}
