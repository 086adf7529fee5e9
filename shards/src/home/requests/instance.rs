//! `InstanceRequest`, `PersistentInstanceRequest`, `BatchInstanceRequest`: (de)register instances.

use super::{Outcome, UnaryCall, UnaryRequest};
use crate::application::longest_pause_ms;
use crate::auth::request::service_permission;
use crate::auth::resource::{Action, Resource, for_service};
use crate::config::change::observation::SignalKind;
use crate::home::HomeState;
use crate::home::consumers::Consumers;
use crate::home::turn::Turn;
use crate::key::ServiceKey;
use crate::limits::PUBLISHED_PER_CONNECTION_MAX;
use crate::message::checked_call::CheckedCall;
use crate::message::inspection::clients::Address;
use crate::message::waiter::{Purpose, Waiter};
use crate::message::{CoreRequest, RetainReason};
use crate::naming::check;
use crate::naming::check::Params;
use crate::naming::host::{HeartbeatTimes, Host, IdGenerator, Publication};
use crate::naming::rules::NamingSettings;
use crate::problems::{self, Report};
use crate::response::naming::{GrpcRejection, over_limit_rejection, register_response};
use crate::settings::PlantedBug;
use crate::time::Now;
use crate::validate::naming::{
    RawServiceName, check_params, check_stored_field_limits, missing_param,
};
use crate::validate::{replicated, source};
use nacre_proto::naming::{BatchInstanceRequest, Instance, InstanceRequest};
use nacre_proto::request::Kind;

impl UnaryRequest for InstanceRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        service_permission(Action::Write, &self.namespace, &self.group_name, &self.service_name)
    }

    fn creates_subscription(&self) -> bool {
        false
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        let waiter = call.waiter;
        if self.operation.as_deref() == Some("deregisterInstance") {
            signal_deregistration(home, waiter, turn);
        }
        if call.kind == Kind::PersistentInstance {
            return handle_persistent_request(self, home, waiter, turn);
        }
        match check_ephemeral(self, &home.cx.env.settings.naming, turn.now, &mut home.ids)? {
            InstanceOp::Register { service, publication } => {
                register_publication(home, waiter, service, publication, turn)
            }
            InstanceOp::Deregister { service } => {
                let owner = home.owner_unless_busy(&service, turn)?;
                home.query_cache.evict(&service);
                Consumers::record_deregistration(
                    &mut home.cx,
                    &mut home.subscriptions,
                    waiter.conn,
                    &service,
                    turn.now.tick_ms,
                );

                let published =
                    home.cx.conns.resources_mut(waiter).map(|resources| &mut resources.published);
                let request =
                    match (published.filter(|set| set.contains(&service)), requested_address(self))
                    {
                        (Some(published), _) => {
                            published.remove(&service);
                            home.cx.env.counters.published -= 1;
                            CoreRequest::Deregister { waiter, service }
                        }
                        (None, Some(address)) => CoreRequest::Release { waiter, service, address },
                        (None, None) => CoreRequest::Deregister { waiter, service },
                    };
                home.cx.env.queues.send(owner, request, turn);
                Ok(None)
            }
        }
    }
}

impl UnaryRequest for BatchInstanceRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        service_permission(Action::Write, &self.namespace, &self.group_name, &self.service_name)
    }

    fn creates_subscription(&self) -> bool {
        false
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        let (service, publication) =
            check_batch_request(self, &home.cx.env.settings.naming, turn.now, &mut home.ids)?;
        if publication.hosts().is_empty() {
            signal_deregistration(home, call.waiter, turn);
        }
        register_publication(home, call.waiter, service, publication, turn)
    }
}

/// Responds to a registration that has replaced the connection's instance, and reports that.
#[cold]
pub(crate) fn on_replaced(
    home: &mut HomeState,
    waiter: Waiter,
    service: &ServiceKey,
    [previous, next]: &[Address; 2],
    turn: &mut Turn<'_>,
) {
    if let Some(client) = home.cx.conns.client(waiter.conn) {
        let report = Report {
            kind: problems::Kind::ReplacedInstance,
            client,
            resource: Some(for_service(service)),
            detail: &format!("{previous}, {next}"),
        };
        home.cx.env.tables.local().problems().record(&report, turn.now.unix_ms);
    }
    home.cx.conns.respond(waiter, register_response(), turn);
}

/// Applies the namespace's networks. A connection may still change what it has registered, because
/// that is how SDKs disable an instance or remove one from a batch.
fn check_network(
    home: &HomeState,
    waiter: Waiter,
    service: &ServiceKey,
    now: Now,
) -> Result<(), GrpcRejection> {
    let tables = &home.cx.env.tables;
    if tables.networks().get(service.namespace()).is_none() {
        return Ok(());
    }

    let resources = home.cx.conns.get(waiter.conn).and_then(|it| it.resources.as_ref());
    if resources.is_some_and(|it| it.published.contains(service)) {
        return Ok(());
    }

    let client = home.cx.conns.client(waiter.conn).expect("checked by the caller");
    source::admit(tables, client, service, now.unix_ms).map_err(|error| GrpcRejection {
        error_code: error.reason.http_status().into(),
        ..GrpcRejection::typed_invalid(error.text)
    })
}

fn signal_deregistration(home: &mut HomeState, waiter: Waiter, turn: &Turn<'_>) {
    home.history.record_withdrawal(&home.cx, waiter.conn, false);
    if home.cx.env.tables.changes().has_rollouts()
        && let Some(connection) = home.cx.conns.get(waiter.conn)
    {
        home.signals.record(SignalKind::Deregistered, connection.client_id(), turn.now.unix_ms);
    }
}

fn requested_address(request: &InstanceRequest<'_>) -> Option<Box<(Box<str>, i32)>> {
    let instance = request.instance.as_ref()?;
    Some(Box::new((instance.ip.as_deref()?.into(), i32::try_from(instance.port).ok()?)))
}

/// Handles a `PersistentInstanceRequest` (`naming.md` 3.3). The owner core checks for conflicts
/// with ephemeral instances, and the replicated state checks the rest. Clients of any module may
/// send it, because the instance outlives the connection.
fn handle_persistent_request(
    request: &InstanceRequest<'_>,
    home: &mut HomeState,
    waiter: Waiter,
    turn: &mut Turn<'_>,
) -> Outcome {
    let call =
        check_persistent_request(request, &home.cx.env.settings.naming, turn.now, &mut home.ids)?;
    let service = call.service().expect("the call names a service");
    if request.operation.as_deref() == Some("registerInstance") {
        check_network(home, waiter, service, turn.now)?;
        if let Some((client, instance)) =
            home.cx.conns.client(waiter.conn).zip(request.instance.as_ref())
        {
            let address = (instance.ip.as_deref().unwrap_or_default(), instance.port);
            source::record_local_address(
                &home.cx.env.tables,
                client,
                service,
                address,
                turn.now.unix_ms,
            );
        }
    }

    let owner = home.owner_unless_busy(service, turn)?;
    home.cx.env.queues.send(owner, CoreRequest::ApiCall { waiter, call: Box::new(call) }, turn);
    Ok(None)
}

fn register_publication(
    home: &mut HomeState,
    waiter: Waiter,
    service: ServiceKey,
    publication: Box<Publication>,
    turn: &mut Turn<'_>,
) -> Outcome {
    home.cx.conns.check_naming_client(&mut home.cx.env, waiter)?;
    check_network(home, waiter, &service, turn.now)?;
    let owner = home.owner_unless_busy(&service, turn)?;
    let connection = home.cx.conns.get_mut(waiter.conn).expect("checked by the caller");
    let resources = connection.resources.get_or_insert_default();
    let published = &mut resources.published;
    if published.len() >= PUBLISHED_PER_CONNECTION_MAX && !published.contains(&service) {
        home.cx.env.counters.rejections.published += 1;
        return Err(over_limit_rejection("Too many services published by this connection."));
    }
    let before = published.len();
    published.insert(&service, &home.hasher);
    home.cx.env.counters.published += (published.len() - before) as u64;
    resources.former_service = None;
    home.query_cache.evict(&service);
    let profile = connection.profile;
    let age_ms = (turn.run_time_ms as u32).wrapping_sub(connection.accepted_ms);
    let profile = home.cx.conns.profiles().get(profile);
    let is_slow = match home.cx.env.settings.has_bug(PlantedBug::RustReturnsPromptly) {
        true => profile.reregisters_slowly(),
        false => longest_pause_ms(&profile.client_version) > 0,
    };
    let slow = is_slow.then(|| service.clone());
    let request = CoreRequest::Register { waiter, service, publication, age_ms };
    home.cx.env.queues.send(owner, request, turn);
    if let Some(service) = slow {
        let request =
            CoreRequest::Retain { conn: waiter.conn, service, reason: RetainReason::SlowRedo };
        home.cx.env.queues.send_mandatory(owner, request, turn);
    }
    Ok(None)
}

#[derive(Debug, PartialEq)]
pub enum InstanceOp {
    Register { service: ServiceKey, publication: Box<Publication> },
    Deregister { service: ServiceKey },
}

/// Validates a request for an ephemeral instance. `ids` generates snowflake instance ids.
pub fn check_ephemeral(
    request: &InstanceRequest<'_>,
    rules: &NamingSettings,
    now: Now,
    ids: &mut IdGenerator,
) -> Result<InstanceOp, GrpcRejection> {
    let name = RawServiceName::new(&request.namespace, &request.group_name, &request.service_name);
    let instance = request.instance.as_ref();
    check_params(&name.params_with_instance(instance), rules)?;
    let service = name.required_key()?;
    match request.operation.as_deref() {
        Some("registerInstance") => {
            let instance = instance.ok_or_else(|| missing_param("instance"))?;
            check_stored_field_limits(instance)?;
            check_registration(instance)?;
            let host = Host::new(instance, &service, ids, now);
            let publication = Box::new(Publication::One(host));
            Ok(InstanceOp::Register { service, publication })
        }
        // Removes all instances that the connection has in the service (`naming.md` 3.1).
        Some("deregisterInstance") => Ok(InstanceOp::Deregister { service }),
        other => Err(GrpcRejection::unsupported(other)),
    }
}

/// Validates a request for a persistent instance, and builds the call that the owner core checks
/// before proposing it. The checks for ephemeral instances do not apply (`grpc-protocol.md` 9.5).
pub fn check_persistent_request(
    request: &InstanceRequest<'_>,
    rules: &NamingSettings,
    now: Now,
    ids: &mut IdGenerator,
) -> Result<CheckedCall, GrpcRejection> {
    let name = RawServiceName::new(&request.namespace, &request.group_name, &request.service_name);
    let instance = request.instance.as_ref();
    check_params(&name.params_with_instance(instance), rules)?;
    let service = name.required_key()?;
    let operation = request.operation.as_deref();
    let purpose = match operation {
        Some("registerInstance") => Purpose::Register,
        Some("deregisterInstance") => Purpose::Deregister,
        other => return Err(GrpcRejection::unsupported(other)),
    };
    let instance = instance.ok_or_else(|| missing_param("instance"))?;
    check_stored_field_limits(instance)?;
    Ok(match purpose {
        Purpose::Register => {
            let host = Host::new(instance, &service, ids, now);
            replicated::register_persistent(service, &host, purpose)
        }
        _ => {
            let ip = instance.ip.as_deref().unwrap_or_default();
            let port = i32::try_from(instance.port).unwrap_or_default();
            replicated::deregister_persistent(service, ip, port, purpose)
        }
    })
}

/// Validates a batch, whose instances replace those that the connection has in the service.
pub fn check_batch_request(
    request: &BatchInstanceRequest<'_>,
    rules: &NamingSettings,
    now: Now,
    ids: &mut IdGenerator,
) -> Result<(ServiceKey, Box<Publication>), GrpcRejection> {
    let name = RawServiceName::new(&request.namespace, &request.group_name, &request.service_name);
    check_params(&name.params(), rules)?;
    let instances = request.instances.as_deref();
    for instance in instances.unwrap_or_default() {
        let params = Params {
            service: instance.service_name.as_deref(),
            ip: instance.ip.as_deref(),
            port: Some(instance.port),
            cluster: instance.cluster_name.as_deref(),
            metadata: Some(&instance.metadata),
            ..Params::default()
        };
        check_params(&params, rules)?;
    }
    let service = name.required_key()?;
    if request.operation.as_deref() != Some("batchRegisterInstance") {
        return Err(GrpcRejection::unsupported(request.operation.as_deref()));
    }
    let instances = instances.ok_or_else(|| missing_param("instances"))?;
    instances.iter().try_for_each(check_stored_field_limits)?;
    let hosts = instances.iter().map(|instance| Host::new(instance, &service, ids, now)).collect();
    Ok((service, Box::new(Publication::Batch(hosts))))
}

/// Validates a single registration. Nacos does not apply these checks to batches.
fn check_registration(instance: &Instance<'_>) -> Result<(), GrpcRejection> {
    let cluster = instance.cluster_name.as_deref().unwrap_or("");
    check::validate_registration(HeartbeatTimes::from_metadata(&instance.metadata), cluster)
        .map_err(|error| GrpcRejection::typed_invalid(error.to_string()))
}
