//! Decides why an SDK's connection has ended. Instances, locks, drains, rollouts, outages and
//! restart reports read the [`Departure`].
//!
//! An SDK closes a connection in the same way whether it shuts down or gives up on a slow server
//! (`grpc-protocol.md` 15.7). So a close shows an exit only if the connection was served on time.

use crate::application::{longest_pause_ms, reconnects_concurrently, resets_stream_on_shutdown};
use crate::home::conns::Connections;
use crate::home::conns::connection::{Connection, Stage};
use crate::home::env::Env;
use crate::home::turn::Phase;
use crate::key::ConnKey;
use crate::message::effect::CloseReason;
use crate::message::{Ending, RetainReason};
use crate::presence::{Departure, LossCause, Symptom};
use crate::settings::PlantedBug;
use crate::time::{Lateness, expand_past};
use nacre_types::absence::{RECONNECT_MS, REPLACEMENT_MS, SHUTDOWN_MS};

/// What has ended a connection.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Trigger {
    /// The peer has closed the socket, and nothing else is known.
    SocketClosed,
    Transport(Ending),
    Shard(CloseReason),
}

/// The latest `tick_ms` at which a client had not given up on its connection. It wraps around. The
/// lowest bit is set instead if the node was late when it read the client's latest request.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LastUse(u32);

impl LastUse {
    fn new(tick_ms: u64, was_served_late: bool) -> Self {
        Self(tick_ms as u32 & !1 | u32::from(was_served_late))
    }

    fn time_ms(self, tick_ms: u64) -> u64 {
        expand_past(self.0 & !1, tick_ms)
    }

    fn was_served_late(self) -> bool {
        self.0 & 1 == 1
    }
}

impl Connection {
    /// An SDK makes no request on a connection on which it has given up.
    pub(crate) fn record_request(&mut self, tick_ms: u64, lateness: &Lateness) {
        self.last_use = LastUse::new(tick_ms, lateness.is_late());
    }

    /// An SDK also acknowledges on a connection on which it has given up, until it has a new one.
    ///
    /// But Java sends no keepalives while it receives pushes, so these must count soon. It gives up
    /// only after a request has timed out.
    pub(crate) fn record_ack(&mut self, tick_ms: u64, is_push: bool) {
        let was_served_late = self.last_use.was_served_late();
        let doubt_ms = if is_push && !was_served_late { RECONNECT_MS } else { REPLACEMENT_MS };

        let in_use_ms = self.last_use.time_ms(tick_ms).max(tick_ms.saturating_sub(doubt_ms));
        self.last_use = LastUse::new(in_use_ms, was_served_late);
    }

    /// The latest time at which the client cannot have given up.
    fn in_use_ms(&self, sdk: &str, tick_ms: u64) -> u64 {
        let margin_ms = if reconnects_concurrently(sdk) { RECONNECT_MS } else { 0 };
        self.last_use.time_ms(tick_ms).saturating_sub(margin_ms)
    }

    /// Whether the client has recently deregistered its last instance.
    pub(crate) fn is_shutting_down(&self, tick_ms: u64) -> bool {
        let Some(resources) = &self.resources else { return false };
        let age_ms = resources.deregistered_ms.map(|ms| (tick_ms as u32).wrapping_sub(ms.get()));
        resources.published.is_empty() && age_ms.is_some_and(|ms| u64::from(ms) < SHUTDOWN_MS)
    }
}

impl Connections {
    /// Returns `None` if the connection has departed before.
    pub(crate) fn classify_departure(
        &self,
        env: &Env,
        conn: ConnKey,
        trigger: Trigger,
        tick_ms: u64,
    ) -> Option<Departure> {
        let connection = self.get(conn).filter(|it| it.stage != Stage::Closing)?;
        let sdk = self.try_profile(connection).map_or("", |it| &it.client_version);
        let is_orderly = match trigger {
            Trigger::Transport(Ending::StreamEnded) => true,
            // An HTTP/2 proxy also resets the stream of a client that has crashed.
            Trigger::Transport(Ending::StreamReset) => resets_stream_on_shutdown(sdk),
            _ => false,
        };

        let in_use_ms = connection.in_use_ms(sdk, tick_ms);
        let may_have_given_up = connection.stage == Stage::Registered
            && match trigger {
                Trigger::Shard(CloseReason::Revoked) => false,
                // Short delays do not explain why a client has not responded at all.
                Trigger::Shard(CloseReason::Ejected) => {
                    env.lateness.was_overloaded_since(in_use_ms)
                }
                _ => env.lateness.was_late_since(in_use_ms),
            };
        let is_redirected = (connection.is_being_redirected() || env.phase == Phase::Stopping)
            && !env.settings.has_bug(PlantedBug::RedirectWithdraws);

        Some(match trigger {
            _ if may_have_given_up => Departure::Lost(LossCause::Lateness),
            _ if is_redirected && is_orderly => Departure::Lost(LossCause::Moved),
            _ if is_redirected => Departure::Lost(LossCause::Redirected),
            Trigger::Shard(CloseReason::Ejected | CloseReason::TooSlow) => {
                Departure::Crashed(Symptom::Unresponsive)
            }
            Trigger::Shard(_) | Trigger::Transport(Ending::Aborted) => {
                Departure::Crashed(Symptom::Expelled)
            }
            _ if is_orderly || connection.is_shutting_down(tick_ms) => Departure::Left,
            _ => Departure::Crashed(Symptom::Closed),
        })
    }

    /// Why the instances of a departing connection are retained; `None` if they are not.
    pub(crate) fn retain_reason(
        &self,
        env: &Env,
        conn: ConnKey,
        (departure, trigger): (Departure, Trigger),
        tick_ms: u64,
    ) -> Option<RetainReason> {
        let connection = self.get(conn).filter(|_| departure.retains_instances())?;
        if connection.is_being_redirected() || matches!(trigger, Trigger::Shard(_)) {
            return Some(RetainReason::Disconnected);
        }

        let sdk = self.try_profile(connection).map_or("", |it| &it.client_version);
        let was_overloaded = env.lateness.was_overloaded_since(connection.in_use_ms(sdk, tick_ms));
        Some(RetainReason::Abandoned { pause_ms: longest_pause_ms(sdk) as u32, was_overloaded })
    }
}

#[cfg(test)]
mod tests;
