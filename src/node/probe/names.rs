//! Health checks of host names. The policy applies to the address that is dialled, and the name is
//! not resolved again in between, so the owner of a name cannot direct a probe elsewhere.

use super::limits::{
    ADDRESSES_PER_NAME_MAX, CACHED_NAMES_MAX, FAILURE_TTL_MS, LOOKUPS_MAX, NAME_TTL_MS,
};
use super::peer;
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor::resolve;
use nacre_shards::health::check::{NamedTarget, ProbeOutcome};
use nacre_shards::health::policy::Policy;
use nacre_shards::health::probe::{HttpProbe, Probe};
use std::cell::RefCell;
use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The lookups in progress on behalf of all cores.
static LOOKUPS: AtomicUsize = AtomicUsize::new(0);

/// The addresses to probe, or the outcome of a check that has none.
type Resolution = Result<Vec<IpAddr>, ProbeOutcome>;

/// Probes the name's allowed addresses until one passes. Otherwise returns the first failure.
pub(super) async fn run_probe(
    cache: &NameCache,
    target: &NamedTarget,
    probe: &Probe,
) -> ProbeOutcome {
    let addresses = match cache.resolve(target).await {
        Ok(addresses) => addresses,
        Err(outcome) => return outcome,
    };
    let probe = with_host_header(probe, target);

    let mut result = ProbeOutcome::NotSent;
    for ip in addresses {
        match peer::run_probe(SocketAddr::new(ip, target.port), &probe).await {
            ProbeOutcome::Passed => return ProbeOutcome::Passed,
            outcome if result == ProbeOutcome::NotSent => result = outcome,
            _ => {}
        }
    }
    result
}

/// Makes the name the default `Host` of an HTTP check, for servers with virtual hosts.
fn with_host_header(probe: &Probe, target: &NamedTarget) -> Probe {
    let is_printable = target.host.bytes().all(|byte| byte.is_ascii_graphic());
    match probe {
        Probe::Get(get) if get.host.is_none() && is_printable => {
            let host = Some(format!("{}:{}", target.host, target.port).into());
            Probe::Get(Arc::new(HttpProbe { host, ..HttpProbe::clone(get) }))
        }
        other => other.clone(),
    }
}

/// The recent lookups of one core, each with the time of its expiry.
#[derive(Debug)]
pub(super) struct NameCache {
    clock: Epoch,
    entries: RefCell<HashMap<Box<str>, (u64, Resolution)>>,
}

impl NameCache {
    pub(super) fn new(clock: Epoch) -> Self {
        Self { clock, entries: RefCell::default() }
    }

    async fn resolve(&self, target: &NamedTarget) -> Resolution {
        let cached = self.entries.borrow().get(&target.host).cloned();
        let previous = match cached {
            Some((expires_ms, resolution)) if self.clock.elapsed_ms() < expires_ms => {
                return resolution;
            }
            Some((_, resolution)) => resolution,
            None => Err(ProbeOutcome::NotSent),
        };
        let lookup = Lookup::admit(&LOOKUPS, &target.host).ok_or(ProbeOutcome::NotSent)?;

        // Until the lookup ends, other checks of the name use the previous result.
        self.store(&target.host, u64::MAX, previous);
        let resolution = match resolve(lookup).await {
            Ok(addresses) => select_addresses(&addresses, &target.policy),
            Err(error) if error.kind() == ErrorKind::TimedOut => Err(ProbeOutcome::Unresolved),
            Err(_) => Err(ProbeOutcome::NotSent),
        };
        let ttl_ms = if resolution.is_ok() { NAME_TTL_MS } else { FAILURE_TTL_MS };
        self.store(&target.host, self.clock.elapsed_ms() + ttl_ms, resolution.clone());
        resolution
    }

    fn store(&self, host: &str, expires_ms: u64, resolution: Resolution) {
        let mut entries = self.entries.borrow_mut();
        if entries.len() >= CACHED_NAMES_MAX {
            entries.clear();
        }
        entries.insert(host.into(), (expires_ms, resolution));
    }
}

/// Keeps the first allowed addresses. IPv4 comes first, as in Java.
fn select_addresses(addresses: &[SocketAddr], policy: &Policy) -> Resolution {
    if addresses.is_empty() {
        return Err(ProbeOutcome::Unresolved);
    }
    let mut allowed: Vec<_> =
        addresses.iter().map(SocketAddr::ip).filter(|ip| policy.allows(*ip)).collect();
    allowed.sort_by_key(IpAddr::is_ipv6);
    allowed.truncate(ADDRESSES_PER_NAME_MAX);
    allowed.shrink_to_fit();

    if allowed.is_empty() { Err(ProbeOutcome::Forbidden) } else { Ok(allowed) }
}

/// A lookup that counts against [`LOOKUPS_MAX`] until its thread ends, even after a timeout.
struct Lookup {
    host: String,
    running: &'static AtomicUsize,
}

impl Lookup {
    fn admit(running: &'static AtomicUsize, host: &str) -> Option<Self> {
        // Spring Cloud registers an IPv6 address in brackets.
        let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let lookup = Self { host: bracketed.unwrap_or(host).to_owned(), running };
        (running.fetch_add(1, Relaxed) < LOOKUPS_MAX).then_some(lookup)
    }
}

impl Drop for Lookup {
    fn drop(&mut self) {
        self.running.fetch_sub(1, Relaxed);
    }
}

impl ToSocketAddrs for Lookup {
    type Iter = std::vec::IntoIter<SocketAddr>;

    /// Fails only if this node lacks a resource. A name that does not resolve has no addresses.
    fn to_socket_addrs(&self) -> io::Result<Self::Iter> {
        match (self.host.as_str(), 0).to_socket_addrs() {
            Err(error) if error.raw_os_error().is_none() => Ok(Vec::new().into_iter()),
            result => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(ips: &[&str]) -> Result<Vec<String>, ProbeOutcome> {
        let addresses: Vec<_> =
            ips.iter().map(|ip| SocketAddr::new(ip.parse().unwrap(), 0)).collect();
        let selected = select_addresses(&addresses, &Policy::default())?;
        Ok(selected.iter().map(IpAddr::to_string).collect())
    }

    #[test]
    fn only_the_allowed_addresses_of_a_name_are_selected() {
        assert_eq!(select(&[]), Err(ProbeOutcome::Unresolved));
        assert_eq!(select(&["127.0.0.1", "::ffff:224.0.0.1"]), Err(ProbeOutcome::Forbidden));
        assert_eq!(
            select(&["2001:db8::1", "0.0.0.0", "192.0.2.1"]).unwrap(),
            ["192.0.2.1", "2001:db8::1"]
        );
        assert_eq!(select(&["192.0.2.1"; 9]).unwrap().len(), ADDRESSES_PER_NAME_MAX);
    }

    #[test]
    fn lookups_and_the_cache_are_limited() {
        static RUNNING: AtomicUsize = AtomicUsize::new(0);
        let admit = || Lookup::admit(&RUNNING, "[::1]");
        let mut lookups: Vec<_> = (0..2 * LOOKUPS_MAX).filter_map(|_| admit()).collect();
        assert_eq!((lookups.len(), lookups[0].host.as_str()), (LOOKUPS_MAX, "::1"));
        lookups.pop();
        assert!(admit().is_some());

        let cache = NameCache::new(Epoch::now());
        for number in 0..=CACHED_NAMES_MAX {
            cache.store(&number.to_string(), 0, Err(ProbeOutcome::Unresolved));
        }
        assert_eq!(cache.entries.borrow().len(), 1);
    }

    #[test]
    fn an_http_check_names_the_host_unless_it_sets_the_header() {
        let target = NamedTarget { host: "db".into(), port: 81, policy: Policy::default() };
        let sent = |headers| with_host_header(&Probe::http("/", headers).unwrap(), &target);
        assert_eq!(sent(""), Probe::http("/", "Host:db:81").unwrap());
        assert_eq!(sent("Host:own"), Probe::http("/", "Host:own").unwrap());
    }
}
