//! Connections through a trusted proxy. When one is lost, its instances and locks stay until
//! the proxy's other connections show whether the client has exited or the proxy has restarted.

use crate::home::conns::Connections;
use crate::home::conns::connection::Stage;
use crate::home::conns::lock_session::EndedLockSession;
use crate::home::env::Env;
use crate::home::turn::Turn;
use crate::key::{ConnKey, ServiceKey};
use crate::limits::{PROXY_WINDOW_MS, RETAINED_CAPACITY};
use crate::message::RetainReason;
use crate::presence::{Departure, LossCause, Symptom};
use crate::proxies::{Proxy, ProxyLoss};
use crate::settings::PlantedBug;
use crate::wheel::Timer;
use ahash::RandomState;
use nacre_types::absence::RECONNECT_MS;
use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

#[derive(Default)]
pub(super) struct ProxiedConnections {
    /// The proxy of each connection. It counts those that have completed their setup, so that its
    /// health checks have no weight.
    proxies: HashMap<ConnKey, Arc<Proxy>, RandomState>,
    /// Oldest first, with one [`Timer::ProxyWindow`] each.
    lost: VecDeque<LostClient>,
}

struct LostClient {
    conn: ConnKey,
    services: Vec<ServiceKey>,
    lock_session: Option<EndedLockSession>,
    /// Why the connection has ended, if its proxy is still running.
    departure: Departure,
    proxy: Arc<Proxy>,
    lost_ms: u64,
}

impl ProxiedConnections {
    pub fn contains(&self, conn: ConnKey) -> bool {
        self.proxies.contains_key(&conn)
    }

    pub fn on_setup(&self, conn: ConnKey) {
        if let Some(proxy) = self.proxies.get(&conn) {
            proxy.on_opened();
        }
    }
}

impl Connections {
    /// Replaces the address of a new connection with the one that its proxy has reported.
    pub(crate) fn on_proxied(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        client: SocketAddr,
        now_ms: u64,
    ) {
        let Some(connection) = self.table.get_mut(conn) else { return };
        match env.tables.local().proxies().get_or_insert(connection.peer_ip(), now_ms) {
            Some(proxy) => _ = self.proxied.proxies.insert(conn, proxy),
            None => env.counters.untracked_proxies += 1,
        }
        connection.set_peer(client);
    }

    /// Stops counting a connection that its client or this server has ended.
    pub(super) fn detach_from_proxy(&mut self, conn: ConnKey) {
        if let Some(proxy) = self.take_counting_proxy(conn) {
            proxy.on_closed();
        }
    }

    fn take_counting_proxy(&mut self, conn: ConnKey) -> Option<Arc<Proxy>> {
        let proxy = self.proxied.proxies.remove(&conn)?;
        (self.table.get(conn)?.stage == Stage::Registered).then_some(proxy)
    }

    /// Takes over the publications and locks of a connection that its proxy may have closed.
    pub(crate) fn hold_if_proxied(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        departure: Departure,
        turn: &mut Turn<'_>,
    ) {
        let Some(proxy) = self.take_counting_proxy(conn) else { return };
        let will_reconnect = departure.retains_instances();
        let Some(connection) = self.table.get_mut(conn) else { return };

        let resources = connection.resources.as_mut().filter(|_| !will_reconnect);
        let published = resources.map(|resources| std::mem::take(&mut resources.published));
        let services = published.unwrap_or_default().into_list();
        env.counters.published -= services.len() as u64;
        let lost_ms = turn.now.tick_ms;
        proxy.on_lost(connection.peer_ip(), !services.is_empty(), lost_ms);
        if proxy.loss_around(lost_ms) != ProxyLoss::Client {
            env.tables.local().proxies().record_emptied(&proxy, lost_ms);
        }
        if !will_reconnect && proxy.loss_around(lost_ms) == ProxyLoss::Restart {
            env.tables.local().absences().expect_resubscriptions_until(lost_ms + RECONNECT_MS);
        }
        let holds_locks = !will_reconnect && !env.settings.has_bug(PlantedBug::ProxyFreesLocks);
        let lock_session = holds_locks.then(|| self.take_lock_session(conn)).flatten();
        if services.is_empty() && lock_session.is_none() {
            return;
        }

        // Mark them now, so that a client that returns within the window supersedes them.
        self.withdraw_instances(env, conn, services.clone(), Some(RetainReason::Redirected), turn);
        let lost = LostClient { conn, services, lock_session, departure, proxy, lost_ms };
        self.proxied.lost.push_back(lost);
        env.wheel.insert(turn.run_time_ms + PROXY_WINDOW_MS, Timer::ProxyWindow);
    }

    /// Classifies the end of the connection that was lost first.
    pub(crate) fn on_proxy_window_end(&mut self, env: &mut Env, turn: &mut Turn<'_>) {
        let Some(lost) = self.proxied.lost.pop_front() else { return };
        if self.proxied.lost.is_empty() {
            self.proxied.lost.shrink_to(RETAINED_CAPACITY);
        }

        let departure = match lost.proxy.loss_around(lost.lost_ms) {
            ProxyLoss::Restart => Departure::Lost(LossCause::ProxyRestart),
            ProxyLoss::OnlyApplication => Departure::Crashed(Symptom::Expelled),
            ProxyLoss::Client => lost.departure,
        };
        if let Some(session) = lost.lock_session {
            session.end(env, departure, turn);
        }

        let retention = departure.retains_instances().then_some(RetainReason::Disconnected);
        env.counters.retained_for_proxies +=
            u64::from(retention.is_some() && !lost.services.is_empty());
        self.withdraw_instances(env, lost.conn, lost.services, retention, turn);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::home::fixture::{Fixture, requests, service};
    use crate::message::effect::Effect;
    use crate::message::lock::LockCall;
    use crate::message::{CoreRequest, Ending, Message};
    use crate::settings::Settings;

    fn providers_behind_a_proxy() -> (Fixture, [ConnKey; 3]) {
        let mut core = Fixture::new(Settings::default());
        let conns = [1, 2, 3].map(|slot| {
            let conn = core.connect(slot);
            core.handle(Message::Proxied { conn, client: "192.0.2.1:80".parse().unwrap() });
            core.set_up(conn, "naming", false);
            core.register(conn, &service(0), "registerInstance");
            conn
        });
        (core, conns)
    }

    /// `None` is a removal.
    fn retentions(effects: &[Effect]) -> Vec<Option<RetainReason>> {
        let retention = |request: &CoreRequest| match request {
            CoreRequest::Retain { reason, .. } => Some(*reason),
            CoreRequest::Deregister { .. } => None,
            other => panic!("{other:?}"),
        };
        requests(effects).into_iter().map(retention).collect()
    }

    #[test]
    fn single_exit_is_removed_within_200_ms() {
        let (mut core, [conn, ..]) = providers_behind_a_proxy();

        let effects = core.handle(Message::Disconnected { conn });
        assert_eq!(retentions(&effects), [Some(RetainReason::Redirected)]);
        assert_eq!(retentions(&core.advance(200)), [None]);
    }

    #[test]
    fn connections_that_end_together_are_retained() {
        let (mut core, conns) = providers_behind_a_proxy();
        for conn in conns {
            core.handle(Message::Disconnected { conn });
            assert_eq!(core.advance(30), []);
        }

        assert_eq!(retentions(&core.advance(200)), [Some(RetainReason::Disconnected); 3]);
        assert!(core.home.cx.conns.proxied.proxies.is_empty());
    }

    #[test]
    fn locks_are_released_only_if_the_proxy_keeps_other_connections() {
        for (others, is_released) in [(0, false), (3, true)] {
            let mut core = Fixture::new(Settings::default());
            let conns = Vec::from_iter((0..=others).map(|slot| {
                let conn = core.connect(slot);
                core.handle(Message::Proxied { conn, client: "192.0.2.1:80".parse().unwrap() });
                core.set_up(conn, "lock", false);
                conn
            }));
            let holder = core.home.cx.conns.get_mut(conns[0]).unwrap();
            holder.resources.get_or_insert_default().first_lock_token = std::num::NonZero::new(1);

            assert!(requests(&core.handle(Message::Disconnected { conn: conns[0] })).is_empty());
            let effects = core.advance(200);
            let [CoreRequest::Lock { call, .. }] = requests(&effects)[..] else { panic!() };
            assert!(
                matches!(**call, LockCall::Disconnected { release, .. } if release == is_released)
            );
        }
    }

    #[test]
    fn clients_that_shut_down_together_are_removed_immediately() {
        let (mut core, conns) = providers_behind_a_proxy();
        for conn in conns {
            let effects = core.handle(Message::Ended { conn, ending: Ending::StreamEnded });
            assert_eq!(retentions(&effects), [None]);
        }
    }
}
