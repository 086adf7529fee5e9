//! Opens the DNS port, if the build has the feature and a port is configured.

use crate::settings::Settings;
use crate::startup::shared::NodeContext;
use nacre_node::reactor::turn::Reactor;
use nacre_runtime::process::failure::FatalError;

pub(super) struct DnsSockets(#[cfg(feature = "dns")] nacre_dns::sockets::Sockets);

#[cfg(feature = "dns")]
impl DnsSockets {
    pub fn check_udp_free(settings: &Settings) -> Result<(), FatalError> {
        settings.dns_addresses().iter().try_for_each(|&address| {
            let checked = nacre_dns::sockets::check_udp_free(address);
            checked.map_err(|error| crate::startup::ports::DNS.listen_error(address, &error))
        })
    }

    pub fn open(settings: &Settings) -> Result<Self, String> {
        let sockets = nacre_dns::sockets::Sockets::open(settings.dns_addresses());
        sockets.map(Self).map_err(|error| error.to_string())
    }

    pub fn serve(self, reactor: &Reactor, shared: &NodeContext) {
        let Some(settings) = shared.settings.dns.clone() else { return };
        let (core, time) = (&reactor.core_state, (shared.epoch, shared.redo.clone()));
        let tables = shared.policy.clients.then(|| shared.tables.clone());
        let (shard_client, metrics) = (core.shard_client.clone(), core.metrics.clone());
        let dns = nacre_dns::Dns::new(settings, shard_client, time, metrics, tables);
        let dns = dns.with_problems(shared.tables.clone());
        self.0.serve(dns.with_readiness(shared.readiness.clone()).into());
    }
}

/// No-op stubs. Without the `dns` feature, the settings reject a DNS port.
#[cfg(not(feature = "dns"))]
impl DnsSockets {
    pub fn check_udp_free(_: &Settings) -> Result<(), FatalError> {
        Ok(())
    }

    pub fn open(_: &Settings) -> Result<Self, String> {
        Ok(Self())
    }

    pub fn serve(self, _: &Reactor, _: &NodeContext) {}
}
