//! The rules that name an application, and that relate its connections and instances.

use nacre_types::absence::{
    GO_RELISTEN_MS, PYTHON_PAUSE_MS, RECONNECT_MS, RESUBSCRIBE_MS, RUST_PAUSE_MS, RUST_RELISTEN_MS,
};
use std::collections::HashMap;
use std::net::IpAddr;

/// Returns the name in a client's `AppName` label, unless that is an SDK's placeholder.
pub fn reported_name(label: &str) -> Option<&str> {
    (!matches!(label, "" | "-") && !label.eq_ignore_ascii_case("unknown")).then_some(label)
}

/// Whether the SDK labels all its connections with a configured name. Go, Python and Java before
/// 2.3.0 label only those for configs.
pub fn names_all_connections(sdk: &str) -> bool {
    let Some(version) = sdk.strip_prefix("Nacos-Java-Client") else { return false };
    ![":v1.", ":v2.0.", ":v2.1.", ":v2.2."].iter().any(|old| version.starts_with(old))
}

/// Whether the SDK may need more than 30 s to register again after a reconnect.
pub fn reregisters_slowly(sdk: &str) -> bool {
    sdk.starts_with("Nacos-Python-Client")
}

/// The SDK's longest pause before it registers again; 0 if that is only a few seconds.
pub fn longest_pause_ms(sdk: &str) -> u64 {
    match sdk {
        _ if reregisters_slowly(sdk) => PYTHON_PAUSE_MS,
        _ if sdk.starts_with("Nacos-Rust-Client") => RUST_PAUSE_MS,
        _ => 0,
    }
}

/// How long the SDK may need after a reconnect to listen to its configs again.
pub fn relisten_ms(sdk: &str) -> u64 {
    match sdk.split(':').next() {
        Some("Nacos-Java-Client") => RESUBSCRIBE_MS,
        Some("Nacos-Rust-Client") => RUST_RELISTEN_MS,
        Some("Nacos-Go-Client") => GO_RELISTEN_MS,
        _ => RECONNECT_MS,
    }
}

/// Whether the SDK cancels its stream when it shuts down, instead of ending it.
pub fn resets_stream_on_shutdown(sdk: &str) -> bool {
    sdk.starts_with("Nacos-Python-Client")
}

/// Whether several tasks of the SDK may reconnect at the same time. It then sends keepalives on a
/// connection that it is replacing, and may replace the new one too.
pub fn reconnects_concurrently(sdk: &str) -> bool {
    sdk.starts_with("Nacos-Python-Client")
}

/// Whether the SDK can deadlock if it is redirected and then disconnected while it is still
/// subscribing again after an earlier reconnect.
pub fn deadlocks_on_early_redirect(sdk: &str) -> bool {
    sdk.starts_with("Nacos-Go-Client")
}

/// Whether a redirect may name a member to the SDK. Java follows it only if its own list has the
/// host, so it never goes around a load balancer. Go follows it too, but then tries no other
/// server, and would lose its instances if it cannot reach that one.
pub fn accepts_redirect_target(sdk: &str) -> bool {
    sdk.starts_with("Nacos-Java-Client")
}

pub fn is_dubbo_interface(service: &str) -> bool {
    service.starts_with("providers:") || service.starts_with("consumers:")
}

/// Chooses the registered service after which an application is named. The choice does not depend
/// on their order, which changes with a reconnect.
pub fn main_service<'a, T>(
    services: impl Iterator<Item = T>,
    name_of: impl Fn(&T) -> &'a str,
) -> Option<T> {
    let own = services.filter(|it| !is_dubbo_interface(name_of(it)));
    own.min_by_key(|it| (name_of(it).len(), name_of(it)))
}

/// Returns the Dubbo application of an instance, given its stored JSON metadata.
pub fn name_in_dubbo_instance<'a>(service: &'a str, metadata: &'a str) -> Option<&'a str> {
    if !is_dubbo_interface(service) {
        return metadata.contains(r#""dubbo.metadata"#).then_some(service);
    }

    let (_, rest) = metadata.split_once(r#""application":""#)?;
    let (name, _) = rest.split_once('"')?;
    reported_name(name).filter(|name| !name.contains('\\'))
}

/// A Dubbo consumer may register nothing, but it listens to its own migration rule.
pub fn name_in_dubbo_config<'a>(group: &str, data_id: &'a str) -> Option<&'a str> {
    data_id.strip_suffix(".migration").filter(|_| group == "DUBBO_SERVICEDISCOVERY_MIGRATION")
}

/// Finds the process that a connection or an instance belongs to, by its addresses.
pub struct HostIndex<'a, T> {
    by_both: HashMap<(&'a str, Option<IpAddr>), T>,
    /// `None` marks an address that several processes have.
    by_address: HashMap<&'a str, Option<T>>,
    by_source: HashMap<IpAddr, Option<T>>,
}

impl<'a, T: Copy + PartialEq> HostIndex<'a, T> {
    /// Takes each process with the address that it reports, and its source address if that differs.
    pub fn new(processes: impl Iterator<Item = (T, &'a str, Option<IpAddr>)>) -> Self {
        let mut index =
            Self { by_both: HashMap::new(), by_address: HashMap::new(), by_source: HashMap::new() };

        for (process, address, source) in processes {
            let keep_if_same = |known: &mut Option<T>| *known = known.filter(|it| *it == process);
            index.by_both.insert((address, source), process);
            index.by_address.entry(address).and_modify(keep_if_same).or_insert(Some(process));
            if let Some(source) = source.or_else(|| address.parse().ok()) {
                index.by_source.entry(source).and_modify(keep_if_same).or_insert(Some(process));
            }
        }
        index
    }

    /// Returns the process with both addresses of a connection, or else the only one that reports
    /// `host`. The connections of one process may pass through different load balancers.
    pub fn find_connection(
        &self,
        address: &'a str,
        source: Option<IpAddr>,
        host: &str,
    ) -> Option<T> {
        self.by_both.get(&(address, source)).copied().or_else(|| *self.by_address.get(host)?)
    }

    /// Returns the process of an instance without a connection. `source` is that of its requests.
    pub fn find_instance(&self, host: &str, source: Option<IpAddr>) -> Option<T> {
        let same_source = || *self.by_source.get(&source.or_else(|| host.parse().ok())?)?;
        self.by_address.get(host).copied().flatten().or_else(same_source)
    }
}
