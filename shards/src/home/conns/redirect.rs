//! Sends clients to other servers: all of them when this one stops, and some on request.

use crate::application::{accepts_redirect_target, deadlocks_on_early_redirect};
use crate::home::conns::connection::{Connection, ExpectedResponse, Stage};
use crate::home::conns::{Connections, MustClose};
use crate::home::env::Env;
use crate::home::push::id;
use crate::home::turn::{Phase, Turn};
use crate::key::{ConnKey, splitmix64};
use crate::limits::{
    EARLY_REDIRECT_MS, INSPECTION_ROWS_MAX, OPTIONAL_REDIRECT_MS, REBALANCE_SAMPLES_MAX,
    REDIRECT_TIMEOUT_MS,
};
use crate::message::effect::{CloseReason, Effect};
use crate::message::profile::Module;
use crate::message::reset::{Destination, Redirect, RedirectScope, ServerAddr, Target};
use crate::message::{CoreRequest, RetainReason};
use crate::response;
use std::collections::BTreeSet;

/// Divides clients among targets, so that each gets its share of their work.
#[derive(Debug, Default)]
pub(super) struct TargetPicker {
    /// Each target, and the work that it has got.
    targets: Vec<(Target, u64)>,
}

impl TargetPicker {
    fn new(targets: Vec<Target>, env: &Env) -> Self {
        let mut picker = Self { targets: targets.into_iter().map(|it| (it, 0)).collect() };
        // Each core begins at another point, in case that it has only one client.
        (0..env.home.0.0).for_each(|_| _ = picker.pick(1));
        picker
    }

    /// Chooses the target that is furthest below its share once it has `work` more.
    fn pick(&mut self, work: u64) -> Option<&Target> {
        let fill = |(target, got): &(Target, u64)| (got + work) as f64 / target.share as f64;
        let (target, got) = self.targets.iter_mut().min_by(|a, b| fill(a).total_cmp(&fill(b)))?;
        *got += work;
        Some(target)
    }
}

/// The shutdown.
impl Connections {
    pub(crate) fn begin_redirecting_all(&mut self, env: &Env, targets: Vec<Target>) {
        self.reset_cursor = 0;
        self.stop_targets = TargetPicker::new(targets, env);
    }

    pub(crate) fn has_pending_resets(&self) -> bool {
        self.reset_cursor < self.table.slot_count()
    }

    /// Redirects up to `left` clients. A connection without a completed setup must be closed.
    pub(crate) fn send_reset_requests(
        &mut self,
        env: &mut Env,
        left: &mut usize,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        while *left > 0 && self.has_pending_resets() {
            let slot = self.reset_cursor;
            self.reset_cursor += 1;
            let Some(conn) = self.table.key_at_slot(slot) else { continue };

            *left -= 1;
            let stage = self.table.get(conn).map(|connection| connection.stage);
            if matches!(stage, Some(Stage::Accepted | Stage::WithoutSetup)) {
                return Err(MustClose(conn, CloseReason::Stopping));
            }
            self.redirect_at_shutdown(env, conn, turn);
        }
        Ok(())
    }

    pub(super) fn redirect_at_shutdown(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        turn: &mut Turn<'_>,
    ) {
        let mut picker = std::mem::take(&mut self.stop_targets);
        let to = self.pick_target(&mut picker, conn);
        self.send_reset_to(env, conn, to, turn);
        self.stop_targets = picker;
    }
}

/// Redirects on request.
impl Connections {
    /// Returns the number of clients that it has chosen.
    pub(crate) fn redirect(&mut self, env: &mut Env, reset: Redirect, turn: &mut Turn<'_>) -> u64 {
        let conns = self.choose_clients(env, &reset, turn.run_time_ms);
        let (mut picker, address) = match reset.to {
            Destination::Members(targets) => (TargetPicker::new(targets, env), None),
            Destination::Address(address) => (TargetPicker::default(), Some(address)),
        };

        for &conn in &conns {
            let to = address.as_ref().or(self.pick_target(&mut picker, conn));
            match reset.clients {
                RedirectScope::Optional => self.send_ignorable_redirect(env, conn, to, turn),
                _ => self.send_reset_to(env, conn, to, turn),
            }
        }
        conns.len() as u64
    }

    fn choose_clients(&mut self, env: &Env, reset: &Redirect, now_ms: u64) -> Vec<ConnKey> {
        let is_subscriber = |_: &Self, it: &Connection| {
            it.subscriptions.count > 0
                || it.resources.as_ref().is_some_and(|resources| resources.service_fuzzy.is_some())
        };
        // Without a target, this node cannot write, so lock clients cannot renew their locks here.
        let moves_locks = reset.to == Destination::NEXT_SERVER;

        match &reset.clients {
            RedirectScope::Listed(conns) => {
                let is_client = |conn: &&ConnKey| self.registered(**conn).is_some();
                conns.iter().take(INSPECTION_ROWS_MAX).filter(is_client).copied().collect()
            }
            RedirectScope::Any(count) => self.next_clients(*count, |_, _| true),
            RedirectScope::Subscribers => self.next_clients(usize::MAX, is_subscriber),
            RedirectScope::Optional => {
                self.next_clients(usize::MAX, |conns, it| moves_locks || !conns.is_lock_client(it))
            }
            RedirectScope::Work { wanted, max } => self.sample_clients(env, *wanted, *max, now_ms),
        }
    }

    /// Returns up to `count` eligible clients, and continues after them in the next call.
    fn next_clients(
        &mut self,
        count: usize,
        is_eligible: impl Fn(&Self, &Connection) -> bool,
    ) -> Vec<ConnKey> {
        let mut found = Vec::new();
        for _ in 0..self.table.slot_count() {
            if found.len() >= count.min(INSPECTION_ROWS_MAX) {
                break;
            }
            let slot = self.reset_cursor % self.table.slot_count();
            self.reset_cursor = slot + 1;
            let is_wanted =
                |conn: &ConnKey| self.registered(*conn).is_some_and(|it| is_eligible(self, it));
            found.extend(self.table.key_at_slot(slot).filter(is_wanted));
        }
        found
    }

    /// The choice is random, because clients of one kind often have neighbouring slots.
    fn sample_clients(&self, env: &Env, wanted: u64, max: u64, now_ms: u64) -> Vec<ConnKey> {
        let slots = u64::from(self.table.slot_count());
        let (mut found, mut work) = (BTreeSet::new(), 0);

        for sample in 0..REBALANCE_SAMPLES_MAX.min(4 * slots) {
            if work >= wanted {
                break;
            }
            let slot = (splitmix64(splitmix64(now_ms) ^ sample) % slots) as u32;
            let Some(conn) = self.table.key_at_slot(slot) else { continue };
            let Some(connection) = self.registered(conn) else { continue };

            let is_movable = !connection.is_being_redirected()
                && !self.is_lock_client(connection)
                && !self.is_too_early_to_redirect(env, conn, now_ms);
            if is_movable && work + connection.work() <= max && found.insert(slot) {
                work += connection.work();
            }
        }
        found.into_iter().filter_map(|slot| self.table.key_at_slot(slot)).collect()
    }

    fn registered(&self, conn: ConnKey) -> Option<&Connection> {
        self.table.get(conn).filter(|it| it.stage == Stage::Registered)
    }

    fn is_lock_client(&self, connection: &Connection) -> bool {
        self.profile(connection).module == Module::Lock
    }
}

/// Redirecting one client.
impl Connections {
    /// No member is named to a client that could use it to go around its load balancer.
    fn pick_target<'a>(
        &self,
        picker: &'a mut TargetPicker,
        conn: ConnKey,
    ) -> Option<&'a ServerAddr> {
        let connection = self.registered(conn).filter(|_| !self.proxied.contains(conn))?;
        if !accepts_redirect_target(&self.profile(connection).client_version) {
            return None;
        }

        picker.pick(connection.work()).map(|target| &target.address)
    }

    /// Sends a redirect that the client may ignore, because it may have no other server address.
    /// The client's instances are retained only if it disconnects.
    fn send_ignorable_redirect(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        to: Option<&ServerAddr>,
        turn: &mut Turn<'_>,
    ) {
        if self.is_too_early_to_redirect(env, conn, turn.run_time_ms) {
            return;
        }

        let is_free =
            |it: &&mut Connection| it.expected == ExpectedResponse::Nothing && !it.congested;
        let Some(connection) = self.table.get_mut(conn).filter(is_free) else { return };
        let number = connection.next_request_number();
        connection.expected = ExpectedResponse::OptionalReset;
        connection.expected_number = number as u32;
        connection.expected_by = (turn.run_time_ms as u32).wrapping_add(OPTIONAL_REDIRECT_MS);
        push_reset(conn, number, to, turn);
        self.arm_connection_timer(env, conn.slot, turn.run_time_ms);
    }

    pub(super) fn send_reset_to(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        to: Option<&ServerAddr>,
        turn: &mut Turn<'_>,
    ) {
        let now_ms = turn.run_time_ms;
        let Some(connection) = self.table.get_mut(conn) else { return };
        if connection.stage != Stage::Registered || connection.expected == ExpectedResponse::Reset {
            return;
        }
        let number = connection.next_request_number();
        connection.expected = ExpectedResponse::Reset;
        connection.expected_number = number as u32;
        let needs_handover = env.settings.has_peers && connection.loses_state_on_close();
        let timeout_ms = if needs_handover { REDIRECT_TIMEOUT_MS } else { env.settings.stop_ms };
        connection.expected_by = (now_ms as u32).wrapping_add(timeout_ms);
        // A stopping node skips this: its shutdown notice makes peers retain all its instances.
        let resources = connection.resources.as_deref().filter(|_| env.phase != Phase::Stopping);
        for service in resources.into_iter().flat_map(|resources| resources.published.iter()) {
            let reason = RetainReason::Redirected;
            let request = CoreRequest::Retain { conn, service: service.clone(), reason };
            env.queues.send_mandatory(env.map.owner(service), request, turn);
        }
        // A client that is sent nothing is disconnected at the deadline.
        if !connection.congested && !self.is_too_early_to_redirect(env, conn, now_ms) {
            push_reset(conn, number, to, turn);
        }
        self.arm_connection_timer(env, conn.slot, now_ms);
    }

    /// Whether a redirect could deadlock the client's SDK now.
    fn is_too_early_to_redirect(&self, env: &Env, conn: ConnKey, now_ms: u64) -> bool {
        let Some(connection) = self.table.get(conn) else { return false };
        let age_ms = (now_ms as u32).wrapping_sub(connection.accepted_ms);

        env.settings.has_peers
            && connection.is_naming
            && age_ms < EARLY_REDIRECT_MS
            && deadlocks_on_early_redirect(&self.profiles.get(connection.profile).client_version)
    }
}

fn push_reset(conn: ConnKey, number: u64, to: Option<&ServerAddr>, turn: &mut Turn<'_>) {
    let to = to.map(|to| response::naming::Redirect { ip: &to.ip, port: &to.port });
    let body = response::naming::connect_reset_push(id::for_connection_push(number), to, None);
    turn.effects.push(Effect::Push { conn, body });
}

#[cfg(test)]
mod tests;
