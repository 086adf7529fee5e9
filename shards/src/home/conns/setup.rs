//! Connection setup and teardown (`grpc-protocol.md` 6.2, 6.4).

use crate::containers::slab::END;
use crate::home::conns::ability::server_abilities;
use crate::home::conns::connection::{Connection, ConnectionResources, ExpectedResponse, Stage};
use crate::home::conns::{Connections, MustClose};
use crate::home::env::Env;
use crate::home::turn::{Phase, Turn};
use crate::key::{ConnKey, ServiceKey};
use crate::limits::{CLIENT_IP_BYTES_MAX, WITHDRAWALS_PER_TURN_MAX};
use crate::message::effect::{CloseReason, Effect};
use crate::message::profile::{ClientProfile, ClientSource, Module};
use crate::message::waiter::Waiter;
use crate::message::{CoreRequest, RetainReason};
use crate::response;
use crate::settings::PlantedBug;
use nacre_proto::link::ConnectionSetupRequest;
use nacre_proto::quirks::Quirks;
use std::net::SocketAddr;
use std::num::NonZeroU64;

pub(super) struct Withdrawal {
    conn: ConnKey,
    services: std::vec::IntoIter<ServiceKey>,
    retention: Option<RetainReason>,
}

impl Connection {
    pub fn record_activity(&mut self, now_ms: u64) {
        self.active_ms = now_ms as u32;
        if self.expected == ExpectedResponse::Detection {
            self.expected = ExpectedResponse::Nothing;
        }
    }
}

impl Connections {
    pub(crate) fn on_connected(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        peer: SocketAddr,
        id_ms: u64,
        turn: &mut Turn<'_>,
    ) {
        let mut connection = Connection::new(conn, peer, id_ms, turn.run_time_ms);
        connection.sharing_epoch = env.tables.sharing().epoch();
        self.table.insert(conn, connection);
        self.arm_connection_timer(env, conn.slot, turn.run_time_ms);
    }

    /// Lets the connection stay open without a setup request, which its gRPC service does not need.
    pub(crate) fn allow_without_setup(&mut self, conn: ConnKey) {
        let accepted = |connection: &&mut Connection| connection.stage == Stage::Accepted;
        if let Some(connection) = self.table.get_mut(conn).filter(accepted) {
            connection.stage = Stage::WithoutSetup;
        }
    }

    /// Handles the stream's first message. A repeated setup is acknowledged but changes nothing.
    pub(crate) fn on_setup(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        client_ip: &str,
        setup: &ConnectionSetupRequest<'_>,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        let Some(connection) = self.table.get_mut(conn) else { return Ok(()) };
        match connection.stage {
            Stage::Closing => return Ok(()),
            Stage::Registered => {}
            Stage::Accepted | Stage::WithoutSetup => {
                let profile = ClientProfile::from_setup(setup);
                if profile.source == ClientSource::Sdk && env.phase == Phase::Starting {
                    return Err(MustClose(conn, CloseReason::Starting));
                }
                connection.stage = Stage::Registered;
                self.proxied.on_setup(conn);
                connection.active_ms = turn.run_time_ms as u32;
                connection.record_request(turn.now.tick_ms, &env.lateness);
                connection.is_naming = profile.module.is_naming();
                connection.quirks = Quirks::new(&profile.client_version);
                let is_redundant = client_ip.is_empty()
                    || client_ip.len() > CLIENT_IP_BYTES_MAX
                    || client_ip.parse() == Ok(connection.peer_ip());
                connection.client_ip = (!is_redundant).then(|| client_ip.into());
                if profile.module == Module::Lock {
                    let first = NonZeroU64::MIN.saturating_add(env.tables.lock_counter());
                    connection.resources.get_or_insert_default().first_lock_token = Some(first);
                }
                env.counters.modules[module_index(profile.module)] += 1;
                connection.profile = self.profiles.intern(profile);
                env.tables
                    .local()
                    .storm()
                    .record_setup(turn.now.tick_ms, env.settings.storm_arrivals);
            }
        }
        if setup.ability_table.is_some() {
            let body = response::naming::setup_ack_push(&server_abilities(env.settings.has_ai));
            turn.effects.push(Effect::Push { conn, body });
        }
        if env.phase == Phase::Stopping {
            self.redirect_at_shutdown(env, conn, turn);
        } else {
            self.arm_connection_timer(env, conn.slot, turn.run_time_ms);
        }
        Ok(())
    }

    /// Retains a closed connection's instances for the given reason, or else removes them.
    pub(crate) fn withdraw_instances(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        services: Vec<ServiceKey>,
        retention: Option<RetainReason>,
        turn: &mut Turn<'_>,
    ) {
        if env.phase != Phase::Stopping {
            let services = services.into_iter();
            self.withdraw_batch(env, Withdrawal { conn, services, retention }, turn);
        }
    }

    pub(crate) fn has_withdrawals(&self) -> bool {
        !self.withdrawals.is_empty()
    }

    pub(crate) fn continue_withdrawals(&mut self, env: &mut Env, turn: &mut Turn<'_>) {
        if let Some(withdrawal) = self.withdrawals.pop_front() {
            self.withdraw_batch(env, withdrawal, turn);
        }
    }

    fn withdraw_batch(&mut self, env: &mut Env, mut rest: Withdrawal, turn: &mut Turn<'_>) {
        let Withdrawal { conn, retention, .. } = rest;
        let waiter = Waiter::without_response(conn);
        for service in rest.services.by_ref().take(WITHDRAWALS_PER_TURN_MAX) {
            let owner = env.map.owner(&service);
            if env.settings.has_bug(PlantedBug::WithdrawIsRefusable)
                && !env.queues.has_capacity(owner, turn)
            {
                continue;
            }
            let request = match retention {
                Some(reason) => CoreRequest::Retain { conn, service, reason },
                None => CoreRequest::Deregister { waiter, service },
            };
            env.queues.send_mandatory(owner, request, turn);
        }
        if !rest.services.as_slice().is_empty() {
            self.withdrawals.push_back(rest);
        }
    }

    pub(crate) fn count_close(env: &mut Env, reason: CloseReason) {
        let closes = &mut env.counters.closes;
        *match reason {
            CloseReason::Ejected => &mut closes.ejected,
            CloseReason::NeverSetUp => &mut closes.never_set_up,
            CloseReason::Starting => &mut closes.starting,
            CloseReason::TooSlow => &mut closes.too_slow,
            CloseReason::Redirected => &mut closes.redirected,
            CloseReason::Revoked => &mut closes.revoked,
            CloseReason::Stopping => &mut closes.stopping,
        } += 1;
    }

    /// Marks a connection as `Closing`, and returns its resources.
    pub(crate) fn detach_resources(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
    ) -> Option<Box<ConnectionResources>> {
        self.detach_from_proxy(conn);

        let connection = self.table.get_mut(conn)?;
        connection.stage = Stage::Closing;
        let profile = std::mem::replace(&mut connection.profile, END);
        let user = std::mem::replace(&mut connection.user, END);
        let resources = connection.resources.take();
        env.counters.published -= resources.as_ref().map_or(0, |it| it.published.len() as u64);
        if profile != END {
            env.counters.modules[module_index(self.profiles.get(profile).module)] -= 1;
            self.profiles.release_reference(profile);
        }
        self.connection_users.release_user(user);
        resources
    }
}

fn module_index(module: Module) -> usize {
    Module::ALL.iter().position(|listed| *listed == module).expect("`ALL` contains every module")
}

#[cfg(test)]
mod tests;
