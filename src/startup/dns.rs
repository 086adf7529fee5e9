//! Opens the DNS port, if the build has the feature and a port is configured.

use crate::settings::Settings;
use crate::startup::shared::Shared;
use nacre_node::reactor::turn::Turn;
use nacre_runtime::process::failure::Failure;

/// The DNS sockets of one core.
pub(super) struct DnsSockets(#[cfg(feature = "dns")] nacre_dns::sockets::Sockets);

#[cfg(feature = "dns")]
impl DnsSockets {
    pub fn check_free(settings: &Settings) -> Result<(), Failure> {
        settings.dns_addresses().iter().try_for_each(|address| {
            nacre_dns::sockets::check_free(*address).map_err(|error| {
                let text = format!("cannot listen on the DNS port {address}: {error}");
                let exit = nacre_runtime::process::failure::exit::ADDRESS;
                let hint = "choose another nacre.dns.port or nacos.naming.dns.port";
                Failure::new(exit, format!("{text}; {hint}"))
            })
        })
    }

    pub fn open(settings: &Settings) -> Result<Self, String> {
        let sockets = nacre_dns::sockets::Sockets::open(settings.dns_addresses());
        sockets.map(Self).map_err(|error| error.to_string())
    }

    pub fn serve(self, turn: &Turn, shared: &Shared) {
        let Some(settings) = shared.settings.dns.clone() else { return };
        let (core, time) = (&turn.core_state, (shared.epoch, shared.redo.clone()));
        let dns =
            nacre_dns::Dns::new(settings, core.shard_client.clone(), time, core.metrics.clone());
        self.0.serve(dns.into());
    }
}

/// The settings reject a DNS port in such a build.
#[cfg(not(feature = "dns"))]
impl DnsSockets {
    pub fn check_free(_: &Settings) -> Result<(), Failure> {
        Ok(())
    }

    pub fn open(_: &Settings) -> Result<Self, String> {
        Ok(Self())
    }

    pub fn serve(self, _: &Turn, _: &Shared) {}
}
