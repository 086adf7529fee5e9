//! Registers instances with a lease, renews it, and deregisters them.

use crate::LOG;
use crate::client::Connection;
use crate::client::grpc::{CallError, NOT_FOUND};
use crate::context::{Context, set_if_changed, wait_for};
use crate::error::Error;
use crate::report::{Component, Event};
use crate::settings::Settings;
use crate::settings::service::RegistrationSettings;
use crate::watch;
use nacre_proto::typed::naming::RegisterInstanceRequest;
use nacre_transport::outbound::Backoff;
use std::collections::BTreeSet;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::rc::Rc;
use tokio::time::{Instant, sleep, timeout};

const REGISTER: &str = "/nacre.naming.v1.NamingService/RegisterInstance";
const RENEW: &str = "/nacre.naming.v1.NamingService/RenewLease";
const DEREGISTER: &str = "/nacre.naming.v1.NamingService/DeregisterInstance";

/// Renewals per lease. An instance turns unhealthy after half its lease, so two may be lost.
const RENEWALS_PER_LEASE: u32 = 6;

/// How long shutdown waits for deregistration, in request timeouts: enough for one failover.
const DEREGISTER_TIMEOUTS: u32 = 3;

/// Claims the instances for this agent, so that two agents cannot register the same instance and
/// deregister it for each other on exit. A claim is an abstract socket, so it is scoped to the
/// network namespace and ends with the process.
pub fn claim_instances(settings: &Settings) -> Result<Vec<UnixDatagram>, Error> {
    let connection = &settings.connection;
    let servers: BTreeSet<_> =
        connection.servers.iter().map(|it| it.endpoint.authority()).collect();
    let claim = |service: &RegistrationSettings| {
        let (label, instance) = (service.label(), &service.instance);
        let identity = (&servers, &connection.namespace, &label, &instance.ip, &instance.cluster);
        let checksum = crc32c::crc32c(format!("{identity:?}").as_bytes());
        let name = format!("nacre-agent-{}-{checksum:08x}", instance.port);
        match UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name)?) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => Err(Error::Settings(
                format!("another agent on this host registers {label}; stop it first"),
            )),
            result => Ok(result?),
        }
    };
    settings.services.iter().filter(|_| settings.once.is_none()).map(claim).collect()
}

/// Whether a server has acknowledged the instance, and its lease has not run out since.
pub fn is_registered(context: &Context, index: usize) -> bool {
    let (state, lease) = (&context.registrations[index], context.settings.services[index].lease);
    *state.confirmed_state.borrow() == Some(true)
        && state.renewed_at.get().is_some_and(|at| at.elapsed() < lease)
}

pub async fn keep_registered(context: Rc<Context>, index: usize) {
    loop {
        let connection = context.client.wait_for_connection().await;
        tokio::select! {
            biased;
            () = context.client.wait_until_replaced(&connection) => {}
            () = renew_on_connection(&context, index, &connection) => {}
        }
    }
}

async fn renew_on_connection(context: &Context, index: usize, connection: &Connection) {
    let (service, state) = (&context.settings.services[index], &context.registrations[index]);
    let mut instance = service.instance.clone();
    if instance.ip.is_empty() {
        instance.ip = context.client.local_ip(connection).to_string();
    }
    // Renewals and deregistrations reuse this request; the server ignores its lease in those calls.
    let request = RegisterInstanceRequest {
        service: Some(watch::qualified_service(context, &service.key)),
        instance: Some(instance),
        lease_ms: service.lease.as_millis() as u32,
    };
    let (label, interval) = (service.label(), service.lease / RENEWALS_PER_LEASE);
    let mut backoff = Backoff::short();

    // A lease outlasts its connection. Registering again would end a drain, like a new process.
    let mut has_lease = is_registered(context, index);
    let mut is_resuming = has_lease;
    loop {
        let (desired, confirmed_state) = (*state.desired.borrow(), *state.confirmed_state.borrow());
        let result = match desired {
            Some(true) if has_lease => context.client.call(connection, RENEW, &request).await,
            Some(true) => register_or_deregister(context, index, connection, &request, true).await,
            Some(false) if confirmed_state != desired => {
                register_or_deregister(context, index, connection, &request, false).await
            }
            _ => Ok(()),
        };
        let had_lease = has_lease;
        has_lease = match &result {
            Ok(()) => desired == Some(true),
            Err(CallError::Status(NOT_FOUND, _)) => false,
            Err(_) => had_lease && is_registered(context, index),
        };
        is_resuming &= has_lease;
        if has_lease && result.is_ok() {
            state.renewed_at.set(Some(Instant::now()));
            if std::mem::take(&mut is_resuming) {
                context.report.record_event(Event::Registered, &label);
            }
        }

        let delay = match result {
            Ok(()) => {
                context.report.mark_recovered(Component::Registration, &label);
                backoff = Backoff::short();
                interval
            }
            Err(CallError::Status(NOT_FOUND, _)) if had_lease => continue,
            Err(error) => {
                context.report.failure(Component::Registration, &label, error);
                backoff.next_delay().min(interval)
            }
        };
        let _ = timeout(delay, wait_for(&state.desired, |now| *now != desired)).await;
    }
}

async fn register_or_deregister(
    context: &Context,
    index: usize,
    connection: &Connection,
    request: &RegisterInstanceRequest,
    registers: bool,
) -> Result<(), CallError> {
    let confirmed_state = &context.registrations[index].confirmed_state;
    let (path, event) =
        if registers { (REGISTER, Event::Registered) } else { (DEREGISTER, Event::Deregistered) };
    // Re-registering does not reset the state of a registered instance to unknown.
    if *confirmed_state.borrow() != Some(registers) {
        set_if_changed(confirmed_state, None);
    }
    context.client.call(connection, path, request).await?;
    set_if_changed(confirmed_state, Some(registers));
    context.report.record_event(event, &context.settings.services[index].label());
    Ok(())
}

/// Stops health checks and deregisters all instances. Returns whether any may have been listed.
pub async fn deregister_all(context: &Context) -> bool {
    set_if_changed(&context.is_active, false);
    // Skip instances never health-checked in this run: another process may own their address.
    let states = || context.registrations.iter().filter(|it| it.desired.borrow().is_some());
    let mut was_listed = false;
    for state in states() {
        let desired = state.desired.send_replace(Some(false));
        was_listed |= desired == Some(true) || *state.confirmed_state.borrow() != desired;
    }
    let deregistered = async {
        for state in states() {
            wait_for(&state.confirmed_state, |confirmed_state| *confirmed_state == Some(false))
                .await;
        }
    };
    let limit = context.settings.connection.timeout * DEREGISTER_TIMEOUTS;
    if timeout(limit, deregistered).await.is_err() {
        tracing::warn!(target: LOG, "failed to deregister; the instances expire with their leases");
    }
    was_listed
}

/// Deregisters all instances, then waits so that their clients can notice the removal.
pub async fn drain_instances(context: &Context) {
    if deregister_all(context).await {
        sleep(context.settings.drain).await;
    }
}
