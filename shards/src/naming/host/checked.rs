//! The health checks that an instance requests in its metadata, and their results.

use super::{Host, Publication};
use crate::health::probe::Probe;
use nacre_proto::text::Pairs;
use std::sync::Arc;

const CHECK_KEY: &str = "preserved.health.check";
const GRPC: &str = "grpc";
const PORT_KEY: &str = "preserved.health.grpc.port";
const SERVICE_KEY: &str = "preserved.health.grpc.service";
const TLS_KEY: &str = "preserved.health.grpc.tls";
const TCP_PORT_KEY: &str = "preserved.health.tcp.port";
const HTTP_PORT_KEY: &str = "preserved.health.http.port";
const HTTP_PATH_KEY: &str = "preserved.health.http.path";

/// Metadata keys that mark instances imported from Kubernetes, via settings or `ServiceDiscovery`.
pub const KUBERNETES_METADATA_KEYS: [&str; 2] = ["kubernetes.service", "kubernetes.discovery"];

#[derive(Debug, Clone, Copy)]
enum CheckProtocol {
    Grpc,
    Tcp,
    Http,
}

impl CheckProtocol {
    fn from_metadata(metadata: &Pairs<'_>) -> Option<Self> {
        match metadata.get(CHECK_KEY)? {
            // Checks over TLS are not implemented, and a plaintext check would only fail.
            GRPC if metadata.get(TLS_KEY) != Some("true") => Some(Self::Grpc),
            "tcp" | "TCP" => Some(Self::Tcp),
            "http" | "HTTP" => Some(Self::Http),
            _ => None,
        }
    }
}

/// An instance's opt-in to checks, cached from its metadata as every registration reads it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum CheckOptIn {
    No,
    Yes,
    /// The instance has opted in, and is unhealthy because it has failed its latest check.
    Failing,
    /// The instance has opted in, and has failed so many checks that it is not listed.
    Hidden,
}

impl CheckOptIn {
    pub fn from_metadata(metadata: &Pairs<'_>) -> Self {
        CheckProtocol::from_metadata(metadata).map_or(Self::No, |_| Self::Yes)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckStatus {
    Healthy,
    Unhealthy,
    /// The instance is omitted from instance lists until it responds to a check again.
    Hidden,
}

impl Host {
    /// Returns true if the instance was imported from Kubernetes, which then decides its readiness.
    pub fn is_from_kubernetes(&self) -> bool {
        !self.ephemeral() && {
            let metadata = self.metadata_pairs();
            KUBERNETES_METADATA_KEYS.iter().any(|key| metadata.get(key).is_some())
        }
    }

    pub fn opts_in_to_checks(&self) -> bool {
        self.opt_in != CheckOptIn::No
    }

    pub fn is_hidden_by_check(&self) -> bool {
        self.opt_in == CheckOptIn::Hidden
    }

    /// The result of its checks; `Healthy` if it has failed none, whatever its client reports.
    pub(crate) fn check_status(&self) -> CheckStatus {
        match self.opt_in {
            CheckOptIn::No | CheckOptIn::Yes => CheckStatus::Healthy,
            CheckOptIn::Failing => CheckStatus::Unhealthy,
            CheckOptIn::Hidden => CheckStatus::Hidden,
        }
    }

    /// Returns the port and gRPC service name to health-check, if the instance has opted in.
    pub fn grpc_check_target(&self) -> Option<(i32, Arc<str>)> {
        match self.requested_check()? {
            (port, Some(Probe::Grpc(service))) => Some((port, service)),
            _ => None,
        }
    }

    /// Returns the port and the probe that the metadata requests. An invalid path has no probe.
    pub(crate) fn requested_check(&self) -> Option<(i32, Option<Probe>)> {
        if !self.opts_in_to_checks() {
            return None;
        }

        let metadata = self.metadata_pairs();
        let value = |key: &str| metadata.get(key).unwrap_or_default();
        let (port_key, probe) = match CheckProtocol::from_metadata(&metadata)? {
            CheckProtocol::Grpc => (PORT_KEY, Some(Probe::Grpc(value(SERVICE_KEY).into()))),
            CheckProtocol::Tcp => (TCP_PORT_KEY, Some(Probe::Connect)),
            CheckProtocol::Http => {
                (HTTP_PORT_KEY, Probe::http(value(HTTP_PATH_KEY).trim(), "").ok())
            }
        };

        let port = value(port_key).trim().parse().unwrap_or(self.port());
        Some((port, probe))
    }

    fn set_check_status(&mut self, status: CheckStatus) -> bool {
        let opt_in = match status {
            CheckStatus::Healthy => CheckOptIn::Yes,
            CheckStatus::Unhealthy => CheckOptIn::Failing,
            CheckStatus::Hidden => CheckOptIn::Hidden,
        };
        let before = std::mem::replace(&mut self.opt_in, opt_in);
        self.set_healthy(status == CheckStatus::Healthy) | (before != opt_in)
    }
}

impl Publication {
    pub fn visible_hosts(&self) -> impl Iterator<Item = &Host> {
        self.hosts().iter().filter(|host| !host.is_hidden_by_check())
    }

    /// Sets the check status of the opted-in instance at this address. Returns true if it changed.
    pub fn set_check_status(&mut self, ip: &str, port: i32, status: CheckStatus) -> bool {
        let hosts = self.hosts_mut().iter_mut();
        let checked = hosts.filter(|host| host.opts_in_to_checks() && host.has_addr(ip, port));
        checked.fold(false, |changed, host| changed | host.set_check_status(status))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{Core, ServiceKey};
    use crate::naming::host::IdGenerator;
    use crate::time::Now;
    use nacre_proto::naming::Instance;

    fn host(metadata: &[(&'static str, &'static str)]) -> Host {
        let metadata = metadata.iter().copied().collect();
        let instance =
            Instance { ip: Some("10.0.0.1".into()), port: 80, metadata, ..Instance::default() };
        let (key, now) = (ServiceKey::from_valid("n", "g", "s"), Now { tick_ms: 0, unix_ms: 0 });
        Host::new(&instance, &key, &mut IdGenerator::new(Core(0)), now)
    }

    #[test]
    fn grpc_check_requires_opt_in() {
        let grpc = (CHECK_KEY, GRPC);
        for (metadata, expected) in [
            (&[][..], None),
            (&[(CHECK_KEY, "http")], None),
            (&[(PORT_KEY, "90"), (SERVICE_KEY, "s")], None),
            (&[grpc, (TLS_KEY, "true")], None),
            (&[grpc], Some((80, ""))),
            (
                &[grpc, (TLS_KEY, "false"), (PORT_KEY, " 90 "), (SERVICE_KEY, "a.B")],
                Some((90, "a.B")),
            ),
            (&[grpc, (PORT_KEY, "x")], Some((80, ""))),
        ] {
            let check = host(metadata).grpc_check_target();
            let check = check.as_ref().map(|(port, service)| (*port, &**service));
            assert_eq!(check, expected, "{metadata:?}");
        }
    }

    #[test]
    fn metadata_selects_a_tcp_or_http_check() {
        let http = (CHECK_KEY, "http");
        let get = |path| Probe::http(path, "").ok();

        for (metadata, expected) in [
            (&[(CHECK_KEY, "udp")][..], None),
            (&[(CHECK_KEY, "tcp"), (PORT_KEY, "90")], Some((80, Some(Probe::Connect)))),
            (&[(CHECK_KEY, "TCP"), (TCP_PORT_KEY, "90")], Some((90, Some(Probe::Connect)))),
            (&[http], Some((80, get("/")))),
            (&[http, (HTTP_PORT_KEY, "90"), (HTTP_PATH_KEY, "/up")], Some((90, get("/up")))),
            (&[http, (HTTP_PATH_KEY, "/a\r\nB: c")], Some((80, None))),
        ] {
            assert_eq!(host(metadata).requested_check(), expected, "{metadata:?}");
        }
    }

    #[test]
    fn instance_hidden_by_failed_checks_is_restored_unchanged() {
        let opted_in = host(&[(CHECK_KEY, GRPC)]);
        let mut all = Publication::Batch([opted_in.clone(), host(&[])].into());
        let before = all.clone();
        assert!(!all.set_check_status("10.0.0.2", 80, CheckStatus::Hidden));
        assert!(all.set_check_status("10.0.0.1", 80, CheckStatus::Unhealthy));
        assert!(
            !all.hosts()[0].healthy() && all.hosts()[1].healthy(),
            "only opted-in instances change"
        );
        assert!(all.set_check_status("10.0.0.1", 80, CheckStatus::Hidden));
        assert!(!all.set_check_status("10.0.0.1", 80, CheckStatus::Hidden));
        assert_eq!(all.visible_hosts().count(), 1);
        assert!(all.set_check_status("10.0.0.1", 80, CheckStatus::Healthy));
        assert_eq!(all, before);
    }
}
