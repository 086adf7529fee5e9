//! Tells the restart of a load balancer from the exit of a client behind it.
//!
//! Both close connections in the same way, so the difference is how many close together. A proxy's
//! connections are spread over all cores, which therefore share its counts.

use crate::limits::{PROXIES_MAX, PROXY_RESTART_CLOSES, PROXY_WINDOW_MS};
use arc_swap::ArcSwap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

#[derive(Debug, Default)]
pub struct Proxies {
    /// The trusted proxies that have connections to this node.
    live: ArcSwap<Vec<(IpAddr, Weak<Proxy>)>>,
    /// When proxies last lost most of their connections, oldest first.
    emptied: ArcSwap<Vec<(IpAddr, u64)>>,
}

impl Proxies {
    /// The record of a proxy, which lasts while it is in use. `None` above [`PROXIES_MAX`].
    pub(crate) fn get_or_insert(&self, address: IpAddr, now_ms: u64) -> Option<Arc<Proxy>> {
        let find = |all: &[(IpAddr, Weak<Proxy>)]| {
            all.iter().find(|(known, _)| *known == address)?.1.upgrade()
        };
        let mut proxy = find(&self.live.load());
        if proxy.is_some() {
            return proxy;
        }

        self.live.rcu(|all| {
            proxy = find(all);
            let mut live = Vec::clone(all);
            live.retain(|(_, proxy)| proxy.strong_count() > 0);
            if proxy.is_none() && live.len() < PROXIES_MAX {
                let new = Proxy { address, since_ms: now_ms, state: ArcSwap::default() };
                live.push((address, Arc::downgrade(proxy.insert(Arc::new(new)))));
            }
            live
        });
        proxy
    }

    pub(crate) fn record_emptied(&self, proxy: &Proxy, now_ms: u64) {
        let is_recent = |(address, at_ms): &(IpAddr, u64)| {
            *address == proxy.address && at_ms + PROXY_WINDOW_MS > now_ms
        };
        if self.emptied.load().iter().any(is_recent) {
            return;
        }

        self.emptied.rcu(|all| {
            let others = all
                .iter()
                .skip(usize::from(all.len() >= PROXIES_MAX))
                .filter(|it| it.0 != proxy.address);
            Vec::from_iter(others.copied().chain([(proxy.address, now_ms)]))
        });
    }

    /// When each proxy last lost most of its connections.
    pub fn emptied(&self) -> Vec<(IpAddr, u64)> {
        self.emptied.load().to_vec()
    }

    /// The proxies that have clients here, and since when.
    pub fn in_use(&self) -> Vec<(IpAddr, u64)> {
        let live = self.live.load();
        let used =
            live.iter().filter_map(|(_, it)| it.upgrade()).filter(|it| it.state.load().open > 0);
        used.map(|it| (it.address, it.since_ms)).collect()
    }
}

/// What explains the loss of a proxy's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProxyLoss {
    /// The proxy has kept other connections open, so the client has ended this one.
    Client,
    /// Most connections have ended, but they may all belong to one application that has exited.
    OnlyApplication,
    Restart,
}

/// The SDK connections of one proxy, on all cores.
#[derive(Debug)]
pub(crate) struct Proxy {
    address: IpAddr,
    since_ms: u64,
    state: ArcSwap<ProxyState>,
}

#[derive(Debug, Clone, Copy, Default)]
struct ProxyState {
    open: u32,
    burst: Option<Burst>,
    /// The time of the latest close that was part of a restart.
    restart_ms: Option<u64>,
    /// The time of the latest close with which most connections had ended.
    emptied_ms: Option<u64>,
}

/// The connections that were lost within [`PROXY_WINDOW_MS`] of the first one.
#[derive(Debug, Clone, Copy)]
struct Burst {
    start_ms: u64,
    open_before: u32,
    lost: u32,
    publishers: u32,
    first_client: IpAddr,
    has_other_clients: bool,
}

impl Burst {
    /// One application has several connections, but usually registers on only one of them.
    fn is_restart(&self) -> bool {
        (self.has_other_clients || self.publishers > 1) && self.has_ended_most()
    }

    fn has_ended_most(&self) -> bool {
        let three_quarters = self.open_before - self.open_before / 4;
        self.lost >= three_quarters.min(PROXY_RESTART_CLOSES)
    }
}

impl Proxy {
    pub fn on_opened(&self) {
        self.state.rcu(|state| ProxyState { open: state.open + 1, ..**state });
    }

    /// Records the end of a connection that its client or this server has ended.
    pub fn on_closed(&self) {
        self.state.rcu(|state| ProxyState { open: state.open - 1, ..**state });
    }

    /// Records the end of a connection that either the proxy or its client may have caused.
    pub fn on_lost(&self, client: IpAddr, is_publisher: bool, now_ms: u64) {
        self.state.rcu(|state| {
            let current = state.burst.filter(|it| now_ms < it.start_ms + PROXY_WINDOW_MS);
            let mut burst = current.unwrap_or(Burst {
                start_ms: now_ms,
                open_before: state.open,
                lost: 0,
                publishers: 0,
                first_client: client,
                has_other_clients: false,
            });
            burst.lost += 1;
            burst.publishers += u32::from(is_publisher);
            burst.has_other_clients |= client != burst.first_client;

            let restart_ms = state.restart_ms.max(burst.is_restart().then_some(now_ms));
            let emptied_ms = state.emptied_ms.max(burst.has_ended_most().then_some(now_ms));
            ProxyState { open: state.open - 1, burst: Some(burst), restart_ms, emptied_ms }
        });
    }

    /// Explains a loss at `lost_ms`. The result is final after [`PROXY_WINDOW_MS`].
    pub fn loss_around(&self, lost_ms: u64) -> ProxyLoss {
        let state = self.state.load();
        let covers = |at_ms: Option<u64>| at_ms.is_some_and(|it| it + PROXY_WINDOW_MS >= lost_ms);
        match () {
            () if covers(state.restart_ms) => ProxyLoss::Restart,
            () if covers(state.emptied_ms) => ProxyLoss::OnlyApplication,
            () => ProxyLoss::Client,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(number: u32) -> IpAddr {
        IpAddr::V4(number.into())
    }

    /// Loses connections, each given as its client and whether it publishes.
    fn is_restart(open: u32, interval_ms: u64, lost: impl Iterator<Item = (u32, bool)>) -> bool {
        let proxy = Proxies::default().get_or_insert(address(0), 0).unwrap();
        (0..open).for_each(|_| proxy.on_opened());
        for (step, (client, is_publisher)) in (0..).zip(lost) {
            proxy.on_lost(address(client), is_publisher, step * interval_ms);
        }
        proxy.loss_around(0) == ProxyLoss::Restart
    }

    #[test]
    fn restart_takes_most_connections_within_the_window() {
        let providers = |count| (0..count).map(|client| (client, true));

        assert!(is_restart(2, 1, providers(2)));
        assert!(is_restart(20, 1, providers(15)));
        assert!(!is_restart(20, 1, providers(14)));
        assert!(!is_restart(20, PROXY_WINDOW_MS, providers(20)));
        assert!(is_restart(10_000, 0, providers(PROXY_RESTART_CLOSES)));
        assert!(!is_restart(10_000, 0, providers(PROXY_RESTART_CLOSES - 1)));
    }

    #[test]
    fn exit_of_the_only_application_is_no_restart() {
        assert!(!is_restart(3, 1, [(1, true), (1, false), (1, false)].into_iter()));
        assert!(is_restart(2, 1, [(1, true), (2, false)].into_iter()));
        assert!(is_restart(2, 1, [(1, true), (1, true)].into_iter()));
    }

    #[test]
    fn only_proxies_in_use_count_against_the_limit() {
        let proxies = Proxies::default();
        let insert = |number| proxies.get_or_insert(address(number), 0);
        let mut held = Vec::from_iter((1..=PROXIES_MAX as u32).map(|it| insert(it).unwrap()));

        assert!(insert(0).is_none());
        assert!(Arc::ptr_eq(&insert(1).unwrap(), &held[0]));
        held.pop();
        assert!(insert(0).is_some());
    }
}
