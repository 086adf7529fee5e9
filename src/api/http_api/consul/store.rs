//! Registers and deregisters instances for the Consul API.

use super::ConsulSettings;
use super::instance::{self, CLUSTER_PREFIX, ID_KEY, OWNER_KEY, REGISTERED_KEY, TAGS_KEY};
use super::registration::Registration;
use super::request::Request;
use crate::http_api::{Api, body_rejection};
use crate::registration::Registrant;
use nacre_node::audit::scope;
use nacre_proto::code::Code;
use nacre_proto::naming::Instance;
use nacre_proto::text::Pairs;
use nacre_shards::auth::Action;
use nacre_shards::durable::answer::CommitError;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::call::{self, Call, RawName};
use nacre_shards::message::result::UnavailableCause;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::host::Host;
use nacre_shards::naming::replicated::{Cluster, Entry};
use nacre_shards::problems::Client;
use nacre_transport::http1::{Incoming, body};
use std::collections::HashSet;
use std::net::IpAddr;
use std::pin::pin;

/// Size limit of a registration. Dapr's has about 400 bytes.
pub const BODY_BYTES_MAX: usize = 64 * 1024;

/// Once a service has this many clusters, empty ones are reused. They would otherwise pile up:
/// settings are removed only with the service, and each `dapr run` picks a new check port.
const CLUSTER_REUSE_THRESHOLD: usize = 256;

/// Errors that resolve once a leader is elected.
const TRANSIENT_ERRORS: [Option<UnavailableCause>; 4] = [
    Some(UnavailableCause::Write(CommitError::NoLeader)),
    Some(UnavailableCause::Write(CommitError::Unknown)),
    Some(UnavailableCause::Write(CommitError::Full)),
    Some(UnavailableCause::UnconfirmedRead),
];

pub async fn register(
    request: &Request<'_>,
    settings: &ConsulSettings,
    body: Incoming,
) -> Result<(), CallError> {
    let body = body::read_budgeted(body, BODY_BYTES_MAX, &request.api.body_budget).await;
    let body = body.map_err(|error| body_rejection(error, BODY_BYTES_MAX))?;
    let registration = Registration::parse(body.bytes(), &settings.probes);
    let registration = registration.map_err(|error| CallError::invalid(error.to_string()))?;
    let key = request.service_key(&registration.service)?;
    request.authorize(Action::Write, &key).await?;

    let registrant = Registrant {
        tables: &request.api.tables,
        client: Client { user: request.user_name(), ..Client::at(request.source) },
        now_ms: request.api.authenticator.now().unix_ms,
    };
    let host = registration.address.ip().to_string();
    registrant.admit(&RawName::from_key(&key), (&host, registration.address.port().into()))?;

    loop {
        let attempt = pin!(write_registration(request, &key, &registration));
        match scope(request.audit.clone(), attempt).await {
            Err(error) if TRANSIENT_ERRORS.contains(&error.cause) && request.backoff().await => {}
            result => return result,
        }
    }
}

/// Stores the instance and its health check, and removes the instance that it replaces. Idempotent.
async fn write_registration(
    request: &Request<'_>,
    key: &ServiceKey,
    registration: &Registration,
) -> Result<(), CallError> {
    let api = request.api;
    wait_for_acked_writes(api).await?;
    let entry = api.tables.services().get(key);
    let (ip, port) = (registration.address.ip().to_string(), registration.address.port().into());
    let previous = entry.as_ref().and_then(|entry| entry.instance(&ip, port)).map(|it| &it.host);
    if previous.is_some_and(|host| !instance::is_consul_instance(host)) {
        let address = registration.address;
        let text = format!("{address} is already registered in this service through another API");
        return Err(CallError::new(ErrorKind::Conflict, Code::InvalidParam, text));
    }
    let has_id = |host: &Host| instance::has_consul_metadata(host, ID_KEY, &registration.id);
    // As in Consul, a new instance is critical until its check passes.
    let healthy = registration.is_passing
        || previous.is_some_and(|host| has_id(host) && host.healthy())
        || !api.tables.switches().load().health_check_enabled;
    let cluster = choose_cluster_name(entry.as_deref(), registration);
    let instance = Instance {
        ip: Some(ip.clone().into()),
        port: port.into(),
        healthy,
        ephemeral: false,
        cluster_name: Some(cluster.clone().into()),
        metadata: registration_metadata(request, registration),
        ..Instance::default()
    };
    // Register the instance first, because cluster settings would make an empty service ephemeral.
    api.call_write(Call::Register { name: RawName::from_key(key), instance }).await?;
    let Some(entry) = api.tables.services().get(key) else { return Ok(()) };
    if !entry.cluster(&cluster).is_some_and(|cluster| has_same_check(cluster, registration)) {
        let cluster = call::RawCluster {
            name: cluster,
            check_port: registration.check_port.into(),
            use_instance_port: false,
            checker: registration.checker.clone(),
            metadata: String::new(),
        };
        api.call_write(Call::SetCluster { name: RawName::from_key(key), cluster }).await?;
    }
    // Remove this sidecar's old instance at another port, or its check would keep passing.
    for host in entry.instances.iter().map(|it| &it.host) {
        if host.ip() == ip && host.port() != port && has_id(host) {
            api.call_write(instance::deregister_call(key, host)).await?;
        }
    }
    Ok(())
}

pub async fn wait_for_acked_writes(api: &Api) -> Result<(), CallError> {
    if let Some(barrier) = &api.read_barrier {
        barrier.wait().await?;
    }
    Ok(())
}

fn registration_metadata(request: &Request<'_>, registration: &Registration) -> Pairs<'static> {
    let reserved = [
        (ID_KEY, registration.id.clone()),
        (OWNER_KEY, instance::owner_id(request.user_name())),
        (REGISTERED_KEY, request.api.clock.unix_ms().to_string()),
    ];
    let tags = Some(&registration.tags).filter(|tags| !tags.is_empty());
    let tags = tags.map(|tags| (TAGS_KEY, serde_json::json!(tags).to_string()));
    let reserved = reserved.into_iter().chain(tags).map(|(key, value)| (key.to_owned(), value));
    let pairs = registration.meta.clone().into_iter().chain(reserved);
    Pairs(pairs.map(|(key, value)| (key.into(), value.into())).collect())
}

fn has_same_check(cluster: &Cluster, registration: &Registration) -> bool {
    !cluster.use_instance_port
        && cluster.check_port == i32::from(registration.check_port)
        && *cluster.checker == registration.checker
}

/// Chooses the cluster that stores a registration's health check. The name is derived from the
/// check, so that concurrent registrations on different nodes cannot overwrite each other's check.
fn choose_cluster_name(entry: Option<&Entry>, registration: &Registration) -> String {
    let Registration { check_port, checker, .. } = registration;
    let digest = instance::stable_hash(format!("{check_port} {checker}").as_bytes());
    let derived = format!("{CLUSTER_PREFIX}{digest:012x}");
    let Some((entry, explicit)) = entry.and_then(|it| Some((it, it.explicit.as_ref()?))) else {
        return derived;
    };
    let clusters = || explicit.clusters.iter().filter(|it| it.name.starts_with(CLUSTER_PREFIX));
    if let Some(cluster) = clusters().find(|cluster| has_same_check(cluster, registration)) {
        return cluster.name.to_string();
    }
    if explicit.clusters.len() >= CLUSTER_REUSE_THRESHOLD {
        let used: HashSet<&str> = entry.instances.iter().map(|it| it.host.cluster()).collect();
        let unused: Vec<_> = clusters().filter(|cluster| !used.contains(&*cluster.name)).collect();
        if let Some(index) = (digest as usize).checked_rem(unused.len()) {
            return unused[index].name.to_string();
        }
    }
    // Append a number if another check's cluster already has the derived name.
    let names = (1..).map(|attempt| format!("{derived}-{attempt}"));
    let mut names = std::iter::once(derived.clone()).chain(names);
    names.find(|name| entry.cluster(name).is_none()).expect("the clusters are finite")
}

pub async fn deregister(request: &Request<'_>, id: &str) -> Result<(), CallError> {
    let api = request.api;
    let (any_service, owner) =
        (request.service_key("any")?, instance::owner_id(request.user_name()));
    wait_for_acked_writes(api).await?;
    let services = instance::list_persistent_services(api).await;
    let mut candidates = Vec::new();
    for entry in services.iter().filter(|entry| entry.key.namespace() == any_service.namespace()) {
        let hosts = entry.instances.iter().map(|it| &it.host);
        let hosts = hosts.filter(|host| instance::has_consul_metadata(host, ID_KEY, id));
        let hosts = hosts.filter(|host| instance::has_consul_metadata(host, OWNER_KEY, &owner));
        candidates.extend(hosts.map(|host| (&entry.key, host)));
    }
    if candidates.is_empty() {
        let text = "unknown service ID: this user has no such registration in this namespace";
        return Err(CallError::new(ErrorKind::NotFound, Code::InstanceNotFound, text));
    }
    // A Consul ID is unique only per host, so disambiguate by the caller's address.
    if candidates.len() > 1 {
        candidates.retain(|(_, host)| host.ip().parse::<IpAddr>() == Ok(request.source));
    }
    let [(service, host)] = candidates[..] else {
        let text = "ambiguous service ID: several instances have it; send the request from the \
                    instance's address, or register unique IDs";
        return Err(CallError::new(ErrorKind::Conflict, Code::InvalidParam, text));
    };
    request.authorize(Action::Write, service).await?;
    let removal = pin!(async { api.call_write(instance::deregister_call(service, host)).await });
    scope(request.audit.clone(), removal).await
}
