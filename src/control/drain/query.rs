//! What a node asks the others about a drain.

use nacre_shards::message::inspection::drain::{DrainAddress, ServiceAtAddress};
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct DeliveryQuery {
    pub(super) ip: String,
    pub(super) port: Option<u16>,
    pub(super) services: Vec<ResourceName>,
    /// Whether `ip` is the source of the request, which a proxy's clients would share.
    pub(super) is_source: bool,
    /// By node, the results of the previous round, so that later changes need no acknowledgement.
    pub(super) revisions: BTreeMap<String, Vec<(usize, ResourceName, u64)>>,
}

impl DeliveryQuery {
    pub fn new(address: &DrainAddress, services: &[ServiceAtAddress]) -> Self {
        let services = services.iter().map(|it| it.key.parts().into()).collect();
        Self { ip: address.ip.clone(), port: address.port, services, ..Self::default() }
    }
}
