//! Setup and end of connections (`grpc-protocol.md` 6.2, 6.4).

use crate::containers::slab::END;
use crate::home::HomeState;
use crate::home::conns::ability::abilities;
use crate::home::conns::connection::{Connection, Links, Stage, Waiting};
use crate::home::fuzzy::{Configs, Services};
use crate::home::turn::{Phase, Turn};
use crate::key::ConnKey;
use crate::limits::CLIENT_IP_BYTES_MAX;
use crate::message::effect::{CloseReason, Effect};
use crate::message::profile::{Module, Profile, Source};
use crate::message::waiter::Waiter;
use crate::message::{CoreRequest, Retain};
use crate::response;
use crate::settings::PlantedBug;
use nacre_proto::link::ConnectionSetupRequest;
use nacre_proto::quirks::Quirks;
use std::net::SocketAddr;
use std::num::NonZeroU64;

impl Connection {
    /// Records activity of the client.
    pub fn active(&mut self, now_ms: u64) {
        self.last_active_ms = now_ms;
        if self.waiting == Waiting::Detection {
            self.waiting = Waiting::Nothing;
        }
    }
}

impl HomeState {
    pub(crate) fn connected(
        &mut self,
        conn: ConnKey,
        peer: SocketAddr,
        id_ms: u64,
        turn: &mut Turn<'_>,
    ) {
        self.table.insert(conn, Connection::new(conn, peer, id_ms, turn.lived_ms));
        self.arm_connection(conn.slot, turn.lived_ms);
    }

    /// The client uses a service that needs no setup: the connection may stay open without one.
    pub(crate) fn without_setup(&mut self, conn: ConnKey) {
        let accepted = |connection: &&mut Connection| connection.stage == Stage::Accepted;
        if let Some(connection) = self.table.get_mut(conn).filter(accepted) {
            connection.stage = Stage::WithoutSetup;
        }
    }

    /// Handles the first message on the stream. A second setup changes nothing, but is
    /// acknowledged, too.
    pub(crate) fn set_up(
        &mut self,
        conn: ConnKey,
        client_ip: &str,
        setup: &ConnectionSetupRequest<'_>,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = self.table.get_mut(conn) else { return };
        match connection.stage {
            Stage::Closing => return,
            Stage::Registered => {}
            Stage::Accepted | Stage::WithoutSetup => {
                let profile = Profile::read(setup);
                if profile.source == Source::Sdk && self.phase == Phase::Starting {
                    return self.close(conn, CloseReason::Starting, turn);
                }
                connection.stage = Stage::Registered;
                connection.last_active_ms = turn.lived_ms;
                connection.naming = profile.module.is_naming();
                connection.quirks = Quirks::new(&profile.client_version);
                let known = client_ip.is_empty()
                    || client_ip.len() > CLIENT_IP_BYTES_MAX
                    || client_ip.parse() == Ok(connection.peer_ip());
                connection.client_ip = (!known).then(|| client_ip.into());
                if profile.module == Module::Lock {
                    let first = NonZeroU64::MIN.saturating_add(self.config_tables.lock_counter());
                    connection.links.get_or_insert_default().first_lock_token = Some(first);
                }
                self.counters.modules[place(profile.module)] += 1;
                connection.profile = self.profiles.take(profile);
                self.storm.arrival(turn.lived_ms);
            }
        }
        if setup.ability_table.is_some() {
            let body = response::naming::setup_ack(&abilities(self.settings.has_ai));
            turn.effects.push(Effect::Push { conn, body });
        }
        if self.phase == Phase::Stopping {
            self.send_reset(conn, turn);
        } else {
            self.arm_connection(conn.slot, turn.lived_ms);
        }
    }

    /// The transport is closed. Everything the connection holds is withdrawn, unless the server is
    /// stopping: then the server caused the disconnect, and service lists must not change.
    pub(crate) fn disconnected(&mut self, conn: ConnKey, turn: &mut Turn<'_>) {
        // A client that leaves because of this server keeps its locks, and uses them elsewhere.
        let is_undisturbed =
            self.phase == Phase::Serving && turn.lived_ms >= self.stall_window_until_ms;
        let release_locks = self.table.get(conn).is_some_and(|connection| {
            connection.stage == Stage::Registered
                && !connection.is_redirected()
                && self.profiles.get(connection.profile).module == Module::Lock
        });
        self.end_lock_session(conn, is_undisturbed && release_locks, turn);
        self.release(conn, turn);
        self.table.remove(conn);
    }

    /// Closes a connection from this side. Everything it holds is withdrawn at once.
    pub(crate) fn close(&mut self, conn: ConnKey, reason: CloseReason, turn: &mut Turn<'_>) {
        if self.table.get(conn).is_none_or(|connection| connection.stage == Stage::Closing) {
            return;
        }
        let closes = &mut self.counters.closes;
        *match reason {
            CloseReason::Ejected => &mut closes.ejected,
            CloseReason::NeverSetUp => &mut closes.never_set_up,
            CloseReason::Starting => &mut closes.starting,
            CloseReason::TooSlow => &mut closes.too_slow,
            CloseReason::Redirected => &mut closes.redirected,
            CloseReason::Revoked => &mut closes.revoked,
            CloseReason::Stopping => &mut closes.stopping,
        } += 1;
        self.end_lock_session(conn, false, turn);
        self.release(conn, turn);
        turn.effects.push(Effect::Close { conn, reason });
    }

    /// Withdraws everything the connection publishes and subscribes to; the instances of a
    /// redirected client are retained instead. Its record stays, as `Closing`.
    fn release(&mut self, conn: ConnKey, turn: &mut Turn<'_>) {
        let Some(connection) = self.table.get_mut(conn) else { return };
        connection.stage = Stage::Closing;
        let profile = std::mem::replace(&mut connection.profile, END);
        let user = std::mem::replace(&mut connection.user, END);
        let links = connection.links.take();
        let is_stall_victim = self.settings.has_peers && turn.lived_ms < self.stall_window_until_ms;
        let is_redirected = (connection.is_redirected() || is_stall_victim)
            && !self.settings.has_bug(PlantedBug::RedirectWithdraws);
        if profile != END {
            self.counters.modules[place(self.profiles.get(profile).module)] -= 1;
            self.profiles.give_back(profile);
        }
        self.connection_users.forget(user);
        self.unfollow_all(conn, turn);
        if let Some(links) = links {
            self.withdraw_all(conn, *links, is_redirected, turn);
        }
    }

    fn withdraw_all(
        &mut self,
        conn: ConnKey,
        links: Links,
        is_redirected: bool,
        turn: &mut Turn<'_>,
    ) {
        let waiter = Waiter { conn, stream: 0 };
        self.unlisten_all(links.listeners);
        if let Some(fuzzy) = links.config_fuzzy {
            self.leave_patterns::<Configs>(conn.slot, *fuzzy);
        }
        let watches = links.fuzzy.map(|fuzzy| self.leave_patterns::<Services>(conn.slot, *fuzzy));
        if self.phase == Phase::Stopping {
            return;
        }
        for service in links.published.into_list() {
            let owner = self.map.owner(&service);
            if self.settings.has_bug(PlantedBug::WithdrawIsRefusable)
                && !self.lanes.has_room(owner, turn)
            {
                continue;
            }
            let request = match is_redirected {
                true => CoreRequest::Retain { conn, service, why: Retain::Disconnected },
                false => CoreRequest::Withdraw { waiter, service },
            };
            self.lanes.send_or_queue(owner, request, turn);
        }
        for (namespace, pattern) in watches.into_iter().flatten() {
            let directory = self.map.directory(&namespace);
            self.lanes.send_or_queue(directory, CoreRequest::Unwatch { waiter, pattern }, turn);
        }
    }
}

fn place(module: Module) -> usize {
    Module::ALL.iter().position(|listed| *listed == module).expect("`ALL` contains every module")
}

#[cfg(test)]
mod tests;
