//! MCP endpoints of clients without a connection, kept alive by HTTP heartbeats.
//!
//! An endpoint is an ordinary ephemeral instance. A heartbeat names only the client and may reach
//! any node, so each client also has an index service with one instance per endpoint. The index is
//! replicated and expires like the endpoints.
//!
//! Clients that register the same address share one instance. Each holds a lease on the instance,
//! which is removed with the last lease. Leases count toward the quota of the endpoint's namespace.

use super::client::{
    parse_endpoint_request, prepare_endpoint_registration, services_listing_instance,
};
use crate::Action::{Read, Write};
use crate::Verb::{Delete, Post, Put};
use crate::store::{Instance, Service};
use crate::{Context, Error, Response, Result, Route, naming};
use nacre_proto::code::Code;
use nacre_shards::budget::quota::{AI_CLIENTS_NAMESPACE, LEASE_GROUP_PREFIX};
use nacre_shards::message::call::{Call, RawAddress, RawName};
use nacre_shards::message::result::CallResult;
use serde_json::json;

const ENDPOINTS_MAX: usize = 100;

pub fn routes() -> Vec<Route> {
    const ENDPOINT: &str = "mcpName! address! port!:i version @X-Nacos-Client-Id!";
    let endpoint = |route: Route| route.ephemeral().name_param("mcpName").with_params(ENDPOINT);
    vec![
        endpoint(Route::client_api(Post, "/mcp/endpoints", register)),
        endpoint(Route::client_api(Delete, "/mcp/endpoints", deregister)),
        // The heartbeat route is declared as a read, so that it needs no quorum. The handler checks
        // the write permission for each endpoint.
        Route::client_api(Put, "/mcp/endpoints/heartbeat", heartbeat)
            .with_action(Read)
            .authn_only()
            .with_params("@X-Nacos-Client-Id!"),
    ]
}

/// The service that indexes the caller's endpoints. A client is identified by its ID and its user.
fn index_service(cx: &Context) -> Result<Service> {
    let id = cx.header("x-nacos-client-id").ok_or_else(|| Error::required("X-Nacos-Client-Id"))?;
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"._:-".contains(&byte);
    if id.len() > 256 || !id.bytes().all(is_valid) {
        let reason = "X-Nacos-Client-Id must have 1 to 256 letters, digits, `.`, `_`, `:` or `-`";
        return Err(Error::invalid(reason));
    }
    let name = naming::sha256_hex(format!("{id} {}", cx.user()).as_bytes());
    Ok(Service::new(AI_CLIENTS_NAMESPACE, "mcp", name))
}

/// Builds an endpoint's entry in the client's index. Its cluster identifies the endpoint's service.
/// Its host is a hash, as host and port must be unique but MCP servers may share an address.
fn index_entry(server: &str, service: &Service, endpoint: &Instance) -> Instance {
    let target = json!([server, service.namespace, service.group, service.name]).to_string();
    let host = naming::md5_hex(format!("{target} {}", endpoint.ip).as_bytes());
    let mut entry = Instance::new(host, endpoint.port);
    entry.metadata.insert("host".to_owned(), endpoint.ip.clone());
    entry.cluster = naming::md5_hex(target.as_bytes());
    entry.metadata.insert("target".to_owned(), target);
    entry
}

fn parse_index_entry(entry: &Instance) -> Option<(String, Service, Instance)> {
    let [server, namespace, group, name]: [String; 4] =
        serde_json::from_str(entry.metadata.get("target")?).ok()?;
    let endpoint = Instance::new(entry.metadata.get("host")?, entry.port);
    Some((server, Service::new(namespace, group, name), endpoint))
}

fn lease_store(service: &Service, endpoint: &Instance) -> Service {
    let key = json!([service.namespace, service.group, service.name, endpoint.ip, endpoint.port]);
    let group = format!("{LEASE_GROUP_PREFIX}{}", service.namespace);
    Service::new(AI_CLIENTS_NAMESPACE, group, naming::sha256_hex(key.to_string().as_bytes()))
}

fn lease_instance(index: &Service, entry: &Instance) -> Instance {
    Instance::new(naming::md5_hex(format!("{} {}", index.name, entry.ip).as_bytes()), entry.port)
}

fn liveness_response() -> Response {
    Response::data(json!({
        "heartbeatIntervalMillis": 5_000,
        "unhealthyTimeoutMillis": 15_000,
        "expireTimeoutMillis": 30_000,
    }))
}

/// Registers the client's endpoint for an MCP server version, replacing its previous one.
async fn register(cx: &Context) -> Result<Response> {
    let (index, (record, mut endpoint)) = (index_service(cx)?, parse_endpoint_request(cx).await?);
    let service = prepare_endpoint_registration(cx, &record, &mut endpoint).await?;
    cx.store().admit_endpoint(&service, &endpoint)?;

    let entry = index_entry(&record.name, &service, &endpoint);
    let (replaced, others): (Vec<_>, Vec<_>) =
        cx.store().instances(&index).await?.into_iter().partition(|it| it.cluster == entry.cluster);
    if others.len() >= ENDPOINTS_MAX {
        crate::metrics::count_limit_reached("mcp_client_endpoints");
        return Err(Error::invalid(format!("a client can have {ENDPOINTS_MAX} endpoints")));
    }
    let (leases, mut lease) = (lease_store(&service, &endpoint), lease_instance(&index, &entry));
    lease.metadata.clone_from(&endpoint.metadata);
    // Take the lease first, so a concurrent release sees it or ends before the endpoint is added.
    register_instance(cx, &leases, &lease).await?;
    if let Err(error) = register_instance(cx, &service, &endpoint).await {
        if replaced.iter().all(|old| (&old.ip, old.port) != (&entry.ip, entry.port)) {
            deregister_instance(cx, &leases, &lease).await?;
        }
        return Err(error);
    }
    register_instance(cx, &index, &entry).await?;
    for old in replaced.iter().filter(|old| (&old.ip, old.port) != (&entry.ip, entry.port)) {
        release_lease(cx, &index, old).await?;
    }
    Ok(liveness_response())
}

async fn deregister(cx: &Context) -> Result<Response> {
    let (index, (record, endpoint)) = (index_service(cx)?, parse_endpoint_request(cx).await?);
    for service in services_listing_instance(cx, &record, &endpoint).await? {
        super::endpoints::authorize_service_access(cx, Write, &record.name, &service).await?;
        release_lease(cx, &index, &index_entry(&record.name, &service, &endpoint)).await?;
    }
    Ok(Response::data(()))
}

/// Releases the client's lease on an endpoint. The endpoint stays while others hold a lease.
async fn release_lease(cx: &Context, index: &Service, entry: &Instance) -> Result<()> {
    deregister_instance(cx, index, entry).await?;
    let Some((_, service, endpoint)) = parse_index_entry(entry) else { return Ok(()) };
    let (leases, local_lease) = (lease_store(&service, &endpoint), lease_instance(index, entry));
    if !renew_instance(cx, &leases, &local_lease).await? {
        return Ok(());
    }
    deregister_instance(cx, &leases, &local_lease).await?;
    if find_other_lease(cx, &leases, &local_lease).await?.is_some() {
        return Ok(());
    }
    deregister_instance(cx, &service, &endpoint).await?;
    // Restore the instance if another client leased the address while it was being removed.
    match find_other_lease(cx, &leases, &local_lease).await? {
        Some(other) => {
            register_instance(cx, &service, &Instance { metadata: other.metadata, ..endpoint })
                .await
        }
        None => Ok(()),
    }
}

async fn find_other_lease(
    cx: &Context,
    leases: &Service,
    local_lease: &Instance,
) -> Result<Option<Instance>> {
    let is_other = |it: &Instance| it.healthy && it.ip != local_lease.ip;
    Ok(cx.store().instances(leases).await?.into_iter().find(is_other))
}

/// Renews all endpoints of the client. If an endpoint has expired, the client must register again.
async fn heartbeat(cx: &Context) -> Result<Response> {
    let index = index_service(cx)?;
    let entries = cx.store().instances(&index).await?;
    let mut is_complete = !entries.is_empty();
    for entry in &entries {
        let Some((server, service, endpoint)) = parse_index_entry(entry) else { continue };
        // If permission was revoked, let this endpoint expire without affecting the others.
        if cx.in_namespace(&service.namespace).authorize(Write, &server).await.is_err() {
            continue;
        }
        let (leases, lease) = (lease_store(&service, &endpoint), lease_instance(&index, entry));
        let is_renewed = renew_instance(cx, &leases, &lease).await?
            && renew_instance(cx, &service, &endpoint).await?
            && renew_instance(cx, &index, entry).await?;
        if !is_renewed {
            deregister_instance(cx, &index, entry).await?;
            deregister_instance(cx, &leases, &lease).await?;
            is_complete = false;
        }
    }
    let unknown = || {
        Error::not_found("the client's endpoints have expired; register them again")
            .with_code(Code::HttpClientNotFound)
    };
    is_complete.then(liveness_response).ok_or_else(unknown)
}

/// Sends a heartbeat for an instance. Returns false if the instance does not exist.
async fn renew_instance(cx: &Context, service: &Service, instance: &Instance) -> Result<bool> {
    let call = Call::Heartbeat {
        name: raw_service_name(service),
        address: raw_address(instance),
        instance: None,
    };
    Ok(!matches!(cx.store().call_shard(call).await?, CallResult::UnknownInstance))
}

async fn register_instance(cx: &Context, service: &Service, instance: &Instance) -> Result<()> {
    let call = Call::Register { name: raw_service_name(service), instance: instance.to_wire(true) };
    cx.store().call_shard(call).await.map(drop)
}

async fn deregister_instance(cx: &Context, service: &Service, instance: &Instance) -> Result<()> {
    let call = Call::Deregister {
        name: raw_service_name(service),
        address: raw_address(instance),
        ephemeral: true,
    };
    cx.store().call_shard(call).await.map(drop)
}

fn raw_service_name(service: &Service) -> RawName {
    let Service { namespace, group, name } = service.clone();
    RawName { namespace, group, service: name }
}

fn raw_address(instance: &Instance) -> RawAddress {
    let Instance { ip, port, cluster, .. } = instance.clone();
    RawAddress { ip, port: port.into(), cluster }
}
