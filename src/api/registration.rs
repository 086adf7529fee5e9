//! Judges the source of a registration that belongs to no SDK's gRPC connection. Every API calls
//! [`Registrant::admit`] before it registers an instance for a client.

use nacre_shards::config::table::Tables;
use nacre_shards::message::call::RawName;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::networks;
use nacre_shards::problems::Client;
use nacre_shards::validate::call::validated_key;
use nacre_shards::validate::source;

/// Whether a registration of this host needs a [`Registrant`]. Most need none.
pub(crate) fn depends_on_source(tables: &Tables, host: &str) -> bool {
    !tables.networks().is_empty() || networks::is_local_address(host)
}

/// A client that registers an instance or sends its heartbeat.
#[derive(Debug, Clone, Copy)]
pub struct Registrant<'a> {
    pub tables: &'a Tables,
    pub client: Client<&'a str>,
    /// The Unix time.
    pub now_ms: u64,
}

impl Registrant<'_> {
    /// Checks the registration of a host and port, and records its problems.
    ///
    /// # Errors
    /// The namespace does not accept the client's network. An invalid name is left to the shard.
    pub fn admit(&self, name: &RawName, address: (&str, i64)) -> Result<(), CallError> {
        if let Ok(service) = validated_key(name, false) {
            source::admit(self.tables, self.client, &service, self.now_ms)?;
        }

        self.on_heartbeat(name, address);
        Ok(())
    }

    /// Whether [`Self::admit`] would fail. Records nothing.
    pub(crate) fn is_refused(&self, name: &RawName) -> bool {
        let rules = self.tables.networks();
        let rule = validated_key(name, false).ok().and_then(|it| rules.get(it.namespace()));
        rule.is_some_and(|it| !it.allows(self.client.address))
    }

    /// Keeps the problem of an address that other hosts cannot call listed.
    pub(crate) fn on_heartbeat(&self, name: &RawName, address: (&str, i64)) {
        if networks::is_uncallable(address.0, self.client.address)
            && let Ok(service) = validated_key(name, false)
        {
            source::record_local_address(self.tables, self.client, &service, address, self.now_ms);
        }
    }
}
