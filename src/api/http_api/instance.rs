//! Instances: `/v1|v2/ns/instance` and `/v3/client/ns/instance` (`http-api.md` 3.1, 3.4, 5, 6).
//!
//! `PUT` stores an override in the replicated log for any address of a known service, and `PATCH`
//! for existing instances only. An override takes precedence over what the client has registered,
//! and is deleted a minute after the instance has gone. `PATCH` keeps omitted fields, whereas in
//! Nacos an instance's first `PATCH` sets weight to 1 and enabled to true.

use super::input::Input;
use super::response;
use super::route::Version;
use super::{Api, Reply};
use crate::changes::record_signal;
use crate::registration::{Registrant, depends_on_source};
use nacre_node::audit;
use nacre_node::audit::action::{Action, InstanceAction, InstanceAddress};
use nacre_node::reactor::proposal::propose;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_proto::code::Code;
use nacre_proto::json;
use nacre_proto::naming::Instance;
use nacre_proto::open_api::{self, HeartbeatParam};
use nacre_shards::auth::resource::for_service;
use nacre_shards::config::change::observation::SignalKind;
use nacre_shards::durable::drain::{DrainCommand, Target};
use nacre_shards::durable::naming::EditMode;
use nacre_shards::limits;
use nacre_shards::message::call::{Call, ExistenceCheck, Poller, RawAddress, RawName};
use nacre_shards::message::checked_call::InstanceAddr;
use nacre_shards::message::inspection::clients::Address;
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::naming::host::{Edit, EscapedName, cluster_or_default};
use nacre_shards::naming::view::View;
use nacre_shards::problems::Kind;
use nacre_shards::validate;
use nacre_transport::http1::{StatusCode, pause, reply};
use std::net::SocketAddr;
use std::time::Duration;

type Outcome = Result<Reply, CallError>;

pub(super) async fn register(api: &Api, input: &Input<'_>) -> Outcome {
    let (name, instance) = (input.service_name()?, instance_from_params(api, input)?);
    let address = input.instance_address()?;
    if let Some(registrant) = registrant(api, input, &address.ip) {
        registrant.admit(&name, (&address.ip, address.port))?;
    }

    if instance.enabled && input.is_from_sdk() {
        end_if_restarted(api, &name, &address).await;
    }
    api.call_write(Call::Register { name, instance }).await?;

    record_signal(&api.tables, &api.shard_client, SignalKind::Registered, &address.ip).await;
    record_origin(api, input, address).await;
    Ok(response::ok_reply(input.version))
}

/// The sender of a request for an instance at `host`; `None` if it does not matter.
pub(super) fn registrant<'a>(
    api: &'a Api,
    input: &'a Input<'_>,
    host: &str,
) -> Option<Registrant<'a>> {
    depends_on_source(&api.tables, host).then(|| Registrant {
        tables: &api.tables,
        client: input.client(),
        now_ms: api.authenticator.now().unix_ms,
    })
}

/// Remembers who sends the requests for a valid instance, so that a rollout can match the two.
async fn record_origin(api: &Api, input: &Input<'_>, address: RawAddress) {
    if address.ip.parse() != Ok(input.source) {
        let instance = Address { ip: address.ip.into(), port: address.port as i32 };
        api.shard_client.call(Call::RecordOrigin { instance, source: input.source }).await;
    }
}

/// Sends a heartbeat to its shard. During a rollout it refreshes the instance's origin, which this
/// node may have forgotten or never seen.
async fn send_heartbeat(
    api: &Api,
    input: &Input<'_>,
    (name, address): (RawName, RawAddress),
    mut instance: Option<Instance<'static>>,
) -> Result<CallResult, CallError> {
    // From a refused network, a heartbeat renews an instance but does not register one.
    let mut refused = None;
    if let Some(registrant) = registrant(api, input, &address.ip) {
        registrant.on_heartbeat(&name, (&address.ip, address.port));
        if instance.take_if(|_| registrant.is_refused(&name)).is_some() {
            refused = Some(Box::new((registrant, name.clone(), address.clone())));
        }
    }

    let origin = api.tables.changes().has_rollouts().then(|| address.clone());
    let reply = api.call_shard(Call::Heartbeat { name, address, instance }).await?;
    if let (Some((registrant, name, address)), CallResult::UnknownInstance) =
        (refused.as_deref(), &reply)
    {
        registrant.admit(name, (&address.ip, address.port))?;
    }
    if let (Some(address), CallResult::Heartbeat { .. }) = (origin, &reply) {
        record_origin(api, input, address).await;
    }
    Ok(reply)
}

/// The instance that the parameters describe. v1 also accepts `enable` and `cluster`.
fn instance_from_params(api: &Api, input: &Input<'_>) -> Result<Instance<'static>, CallError> {
    let RawAddress { ip, port, cluster } = input.instance_address()?;
    let enabled = match input.flag("enabled")? {
        Some(enabled) => Some(enabled),
        None => input.flag("enable")?,
    };
    Ok(Instance {
        ip: Some(ip.into()),
        port,
        weight: input.float("weight")?.unwrap_or(1.0),
        healthy: input.flag("healthy")?.unwrap_or(true),
        enabled: enabled.unwrap_or(true),
        ephemeral: ephemeral_param_or_default(api, input)?,
        cluster_name: Some(cluster_or_default(&cluster).to_owned().into()),
        metadata: input.metadata()?.unwrap_or_default(),
        ..Instance::default()
    })
}

pub(super) async fn deregister(api: &Api, input: &Input<'_>) -> Outcome {
    let (name, address) = (input.service_name()?, input.instance_address()?);
    let ephemeral = ephemeral_param_or_default(api, input)?;
    let ip = address.ip.clone();
    let port = address.port;

    if input.flag("mirrorOnly")? == Some(true) {
        api.call_write(Call::DeregisterMirror { name, address }).await?;
    } else {
        api.call_write(Call::Deregister { name, address, ephemeral }).await?;
        if ephemeral {
            audit::observe_ephemeral(|| {
                Action::Instance(InstanceAction::Deregister(InstanceAddress::new(&ip, port)))
            });
        }
    }

    record_signal(&api.tables, &api.shard_client, SignalKind::Deregistered, &ip).await;
    Ok(response::ok_reply(input.version))
}

/// Removes a persistent instance. An ephemeral one belongs to its client, which would restore it.
pub(super) async fn deregister_persistent(api: &Api, input: &Input<'_>) -> Outcome {
    let (name, address) = (input.service_name()?, input.instance_address()?);
    if input.flag("ephemeral")? == Some(true) {
        let text = "only persistent instances can be deleted here; disable an ephemeral instance, \
                    or stop its client";
        return Err(CallError::invalid(text));
    }

    api.call_write(Call::Deregister { name, address, ephemeral: false }).await?;
    Ok(response::ok_reply(input.version))
}

/// Replaces an instance's weight, `enabled` and metadata; omitted fields get their defaults.
pub(super) async fn update_instance(api: &Api, input: &Input<'_>) -> Outcome {
    let (name, address) = (input.service_name()?, input.instance_address()?);
    let Instance { weight, enabled, metadata, .. } = instance_from_params(api, input)?;
    let edit = Edit { weight: Some(weight), enabled: Some(enabled), metadata: Some(metadata) };
    api.call_write(Call::Edit { name, address, edit, mode: EditMode::Replace }).await?;
    Ok(response::ok_reply(input.version))
}

pub(super) async fn patch_instance(api: &Api, input: &Input<'_>) -> Outcome {
    let (name, address) = (input.service_name()?, input.instance_address()?);
    let enabled = match input.flag("enabled")? {
        Some(enabled) => Some(enabled),
        None => input.flag("enable")?,
    };
    let edit = Edit { weight: input.float("weight")?, enabled, metadata: input.metadata()? };
    api.call_write(Call::Edit { name, address, edit, mode: EditMode::Patch }).await?;
    // Even in v2, this route responds without the `{code, message, data}` envelope.
    Ok(response::ok_reply(Version::V1))
}

pub(super) async fn get_instance(api: &Api, input: &Input<'_>) -> Outcome {
    let (name, address) = (input.service_name()?, input.instance_address()?);
    let (service, host) = match api.call_shard(Call::GetInstance { name, address }).await? {
        CallResult::Instance { service, host } => (service, host),
        other => return Err(unexpected_result(&other)),
    };
    let (grouped, mut out) = (EscapedName::new(&service), Vec::new());
    match input.version {
        Version::V1 => host.write_detail_json("service", &grouped, &mut out),
        Version::V2 => host.write_detail_json("serviceName", &grouped, &mut out),
        Version::V3 => host.write_json(&grouped, &mut out),
    }
    Ok(response::json_for_version(input.version, out.into()))
}

pub(super) async fn list_service_instances(api: &Api, input: &Input<'_>) -> Outcome {
    let clusters = match input.version {
        Version::V1 => input.string("clusters"),
        Version::V2 | Version::V3 => input.string("clusterName"),
    };
    let healthy_only = match input.flag("healthyOnly") {
        // Clients of v1 send `null` for an unset value, and Nacos takes any unknown text as false.
        Err(_) if input.version == Version::V1 => false,
        flag => flag?.unwrap_or(false),
    };
    let (name, poller) = (input.service_name()?, udp_subscriber(input)?);
    let call = Call::List { name, clusters, healthy_only, needs: ExistenceCheck::Nothing, poller };
    let list = api
        .encode_instances(call, |view, filter| {
            record_if_empty(api, input, view);
            view.grouped_body(filter)
        })
        .await?;
    Ok(response::json_for_version(input.version, list))
}

fn record_if_empty(api: &Api, input: &Input<'_>, view: &View) {
    if view.is_empty() {
        super::client_problems::record_miss(
            api,
            input,
            Kind::NoProviders,
            for_service(view.service()),
        );
    }
}

/// Returns where a 1.x client wants UDP pushes: `udpPort` at the request's source address.
/// `clientIP` is ignored, because it would let a client direct datagrams at any host.
fn udp_subscriber(input: &Input<'_>) -> Result<Option<Poller>, CallError> {
    if input.version != Version::V1 {
        return Ok(None);
    }
    let port = input.integer("udpPort", 0)?;
    let port = u16::try_from(port).map_err(|_| {
        let text = "Param 'port' is illegal, the value should be between 0 and 65535.";
        CallError { is_plain_text: true, ..CallError::invalid(text) }
    })?;
    let wants_udp = port > 0 && validate::call::accepts_udp_pushes(input.agent);
    let user = input.claims.as_ref().map(|claims| Box::new(claims.user.clone()));
    let agent = &input.agent[..input.agent.floor_char_boundary(limits::AGENT_BYTES_MAX)];
    let to = SocketAddr::new(input.source, port);
    Ok(wants_udp.then(|| Poller { to, user, agent: agent.into() }))
}

/// Lists a service's instances for the v3 client API. Without a cluster, lists all of them.
pub(super) async fn list_hosts(api: &Api, input: &Input<'_>) -> Outcome {
    let name = input.service_name()?;
    let clusters = input.string("clusterName");
    let call = Call::List {
        name,
        clusters,
        healthy_only: false,
        needs: ExistenceCheck::Nothing,
        poller: None,
    };
    let hosts = api.encode_instances(call, |view, filter| view.hosts_body(filter, true)).await?;
    Ok(response::json_for_version(input.version, hosts))
}

/// Like [`list_hosts`], but for v3 admins. Responds with 404 to an unknown service or cluster.
pub(super) async fn list_hosts_with_disabled(api: &Api, input: &Input<'_>) -> Outcome {
    let name = input.service_name()?;
    let clusters = input.string("clusterName");
    let healthy_only = input.flag("healthyOnly")?.unwrap_or(false);
    let (needs, poller) = (ExistenceCheck::Service, None);
    let call = Call::List { name, clusters, healthy_only, needs, poller };
    let hosts = api.encode_instances(call, |view, filter| view.hosts_body(filter, false)).await?;
    Ok(response::json_for_version(input.version, hosts))
}

/// Registers an instance for the v3 client API, or with `heartBeat=true` only renews it.
pub(super) async fn register_or_heartbeat(api: &Api, input: &Input<'_>) -> Outcome {
    if !input.flag("heartBeat")?.unwrap_or(false) {
        return register(api, input).await;
    }
    let (name, address) = (input.service_name()?, input.instance_address()?);
    match send_heartbeat(api, input, (name, address), None).await? {
        CallResult::UnknownInstance => {
            Ok(response::error_envelope(StatusCode::OK, Code::InstanceNotFound, None))
        }
        _ => Ok(response::ok_reply(input.version)),
    }
}

pub(super) async fn handle_heartbeat(api: &Api, input: &Input<'_>) -> Outcome {
    let name = input.service_name()?;
    let cluster = input.get_or_alias("clusterName", "cluster").unwrap_or_default().to_owned();
    let parsed = match input.get("beat") {
        Some(text) => HeartbeatParam::parse(text)
            .map_err(|error| CallError::invalid(format!("Param 'beat' is illegal: {error}")))?,
        None => None,
    };
    let (address, instance) = match parsed {
        Some(beat) => {
            let named = beat.cluster.as_deref().filter(|named| !named.trim().is_empty());
            let cluster = named.unwrap_or(&cluster).to_owned();
            let ip = beat.ip.as_deref().unwrap_or_default().to_owned();
            let instance = Instance {
                ip: Some(ip.clone().into()),
                port: beat.port,
                weight: beat.weight,
                cluster_name: Some(cluster_or_default(&cluster).to_owned().into()),
                metadata: beat.metadata.into_owned(),
                ..Instance::default()
            };
            (RawAddress { ip, port: instance.port, cluster }, Some(instance))
        }
        None => {
            let (ip, port) = (input.string("ip"), input.integer("port", 0)?);
            (RawAddress { ip, port, cluster }, None)
        }
    };
    let reply = send_heartbeat(api, input, (name, address), instance).await?;
    // An isolated node cannot share the heartbeat, so return an error to make the SDK fail over.
    if matches!(reply, CallResult::Heartbeat { .. }) {
        require_quorum_for_sdk(api, input)?;
    }
    Ok(heartbeat_response(api, &reply))
}

/// Rejects an SDK's request while this node is partitioned from a quorum that may still be running.
pub(super) fn require_quorum_for_sdk(api: &Api, input: &Input<'_>) -> Result<(), CallError> {
    if input.is_from_sdk() { require_quorum(api) } else { Ok(()) }
}

pub(super) fn require_quorum(api: &Api) -> Result<(), CallError> {
    match api.info.members.health().is_some_and(|health| health.hides_heartbeats) {
        true => Err(CallError::busy("this node has no quorum; use another node")),
        false => Ok(()),
    }
}

fn ephemeral_param_or_default(api: &Api, input: &Input<'_>) -> Result<bool, CallError> {
    let flag = input.flag("ephemeral")?;
    Ok(flag.unwrap_or_else(|| api.tables.switches().load().default_instance_ephemeral))
}

/// Builds the heartbeat response, which has no `{code, message, data}` envelope in any API version.
fn heartbeat_response(api: &Api, result: &CallResult) -> Reply {
    let switches = api.tables.switches().load();
    let (interval_ms, code) = match result {
        CallResult::Heartbeat { interval_ms } => (*interval_ms, Code::NamingOk),
        _ => {
            let interval_ms = u32::try_from(switches.client_beat_interval_ms);
            (interval_ms.unwrap_or(u32::MAX), Code::NamingNotFound)
        }
    };
    let mut out = b"{\"clientBeatInterval\":".to_vec();
    json::write_i64(&mut out, i64::from(interval_ms));
    out.extend_from_slice(b",\"code\":");
    json::write_i64(&mut out, i64::from(code.number()));
    out.extend_from_slice(b",\"lightBeatEnabled\":");
    json::write_bool(&mut out, switches.light_beat_enabled);
    out.push(b'}');
    reply::json(StatusCode::OK, out)
}

/// Adds the keys of `metadata` to instances, or removes them (`http-api.md` 3.1).
pub(super) async fn edit_metadata(api: &Api, input: &Input<'_>, mode: EditMode) -> Outcome {
    let name = input.service_name()?;
    input.required("metadata")?;
    let metadata = input.metadata()?.unwrap_or_default();
    let ephemeral = match input.get("consistencyType") {
        Some("persist") => Some(false),
        Some("ephemeral") => Some(true),
        _ => None,
    };
    let requested = parse_instances(input.get("instances"))?;
    let call = Call::InstanceRefs { name: name.clone(), addresses: requested, ephemeral };
    let addresses = match api.call_shard(call).await? {
        CallResult::InstanceRefs(addresses) => addresses,
        other => return Err(unexpected_result(&other)),
    };
    let mut out = b"{\"updated\":[".to_vec();
    for (at, (address, ephemeral)) in addresses.iter().enumerate() {
        let kind = if *ephemeral { "ephemeral" } else { "persist" };
        let InstanceAddr { ip, port, cluster } = address;
        if at > 0 {
            out.push(b',');
        }
        json::write_string(&mut out, &format!("{ip}:{port}:unknown:{cluster}:{kind}"));
    }
    out.extend_from_slice(b"]}");
    if !addresses.is_empty() {
        let addresses = addresses.into_iter().map(|(address, _)| address).collect();
        let edit = Edit { metadata: Some(metadata), ..Edit::default() };
        api.call_write(Call::EditMany { name, instances: addresses, edit, mode }).await?;
    }
    Ok(response::json_for_version(input.version, out.into()))
}

/// Parses the addresses in the `instances` parameter. An empty result means all instances.
pub fn parse_instances(text: Option<&str>) -> Result<Vec<InstanceAddr>, CallError> {
    let Some(text) = text else { return Ok(Vec::new()) };
    let invalid = |reason: &dyn std::fmt::Display| {
        CallError::invalid(format!("Param 'instances' is illegal: {reason}"))
    };
    let instances = open_api::parse_instances(text).map_err(|error| invalid(&error))?;
    let to_address = |instance: Instance<'_>| {
        let port = i32::try_from(instance.port).map_err(|_| invalid(&"port"))?;
        Ok(InstanceAddr {
            ip: instance.ip.as_deref().unwrap_or_default().into(),
            port,
            cluster: cluster_or_default(instance.cluster_name.as_deref().unwrap_or("")).into(),
        })
    };
    instances.unwrap_or_default().into_iter().map(to_address).collect()
}

/// Sets an unchecked persistent instance's health (`naming.md` 10). v1 also accepts `valid`.
pub(super) async fn set_health(api: &Api, input: &Input<'_>) -> Outcome {
    let healthy = match input.flag("healthy")? {
        None => input.flag("valid")?,
        value => value,
    };
    let healthy = healthy.ok_or_else(|| {
        CallError::new(ErrorKind::Invalid, Code::HealthyParamMiss, "Param 'healthy' is required.")
    })?;
    let (name, address) = (input.service_name()?, input.instance_address()?);
    api.call_write(Call::SetHealth { name, address, healthy }).await?;
    Ok(response::ok_reply(input.version))
}

/// Updates an instance (v3). Omitted metadata is kept; omitted weight and `enabled` are reset.
pub(super) async fn partial_update(api: &Api, input: &Input<'_>) -> Outcome {
    let (name, address) = (input.service_name()?, input.instance_address()?);
    let Instance { weight, enabled, .. } = instance_from_params(api, input)?;
    let edit = Edit { weight: Some(weight), enabled: Some(enabled), metadata: input.metadata()? };
    api.call_write(Call::Edit { name, address, edit, mode: EditMode::Patch }).await?;
    Ok(response::ok_reply(input.version))
}

/// Called before an HTTP SDK registers. If the instance still exists, the caller is a new process:
/// the old one would send heartbeats.
async fn end_if_restarted(api: &Api, name: &RawName, address: &RawAddress) {
    let Ok(key) = name.required_key() else { return };
    let entry = api.tables.services().get(&key);
    let cluster = cluster_or_default(&address.cluster);
    let stored = entry
        .as_ref()
        .and_then(|it| it.instance_override(&address.ip, address.port as i32, cluster));
    let drain = stored.and_then(|it| it.drain.as_ref());
    let Some(drain) = drain.filter(|drain| !drain.is_maintenance) else { return };

    let call = Call::GetInstance { name: name.clone(), address: address.clone() };
    if let Ok(CallResult::Instance { host, .. }) = api.call_shard(call).await {
        // A registration must succeed without a quorum, too.
        let command = DrainCommand::to_end(&key, vec![Target::new(&host, drain.revision)]);
        let committed =
            async { _ = propose(&api.shard_client, &api.metrics, command.encode()).await };
        futures_lite::future::or(committed, pause(Duration::from_secs(1))).await;
    }
}
