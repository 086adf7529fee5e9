//! Reports long-polling clients that were notified of a config change but have not confirmed it.

use crate::controllers::gather;
use nacre_api::http_api::Api;
use nacre_control::query::NodeQuery;
use nacre_messages::delivery::OutdatedPolls;
use nacre_node::reactor::scan;
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::inspection::PollReceipt;
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Maximum client addresses in a report. The reported count still includes all clients.
const ADDRESSES_MAX: usize = 100;

/// Maximum receipts (about 130 bytes each) in a node's response; the oldest are omitted.
const RECEIPTS_MAX: usize = 65_536;

/// A serialized [`PollReceipt`]: the notification counts of one client for one config version.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct WireReceipt {
    ip: String,
    tag: String,
    version: u64,
    changed_ms: u64,
    notified: u32,
    returned: u32,
    held: u32,
    has_outdated_poll: bool,
}

/// Counts the long polls for a config since each of its recent changes.
#[derive(Serialize, Deserialize)]
pub struct PollReceiptsQuery(ResourceName);

impl NodeQuery for PollReceiptsQuery {
    const NAME: &str = "PollReceipts";
    const HAS_LARGE_REPLY: bool = true;
    type State = Api;
    type Reply = Vec<WireReceipt>;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        collect_local_receipts(api, &self.0).await
    }
}

async fn collect_local_receipts(
    api: &Api,
    ResourceName { namespace, group, name: data_id }: &ResourceName,
) -> Result<Vec<WireReceipt>, CallError> {
    let config = ConfigKey::new(ConfigName { data_id, group, namespace })?;
    let mut all = Vec::new();
    for config in api.tables.served_names(config) {
        let mut pages = api.core_query.scan(scan::PollReceipts { config });
        while let Some(receipts) = pages.next_page().await? {
            all.extend(receipts);
        }
    }
    all.sort_by_key(|receipt| Reverse(receipt.changed_ms));
    let receipts = all.into_iter().take(RECEIPTS_MAX).map(|receipt| {
        let PollReceipt {
            version, changed_ms, notified, returned, held, has_outdated_poll, ..
        } = receipt;
        let (ip, tag) = (receipt.ip.into(), receipt.tag.into());
        WireReceipt { ip, tag, version, changed_ms, notified, returned, held, has_outdated_poll }
    });
    Ok(receipts.collect())
}

/// Reports the outdated long-polling clients of all nodes, and counts the up-to-date ones. Returns
/// `None` if more than `unreachable` nodes fail, e.g. because their release lacks this query.
pub async fn find_outdated_clients(
    api: &Api,
    name: ResourceName,
    unreachable: usize,
) -> Result<Option<OutdatedPolls>, CallError> {
    let (replies, missing) = gather(api, &PollReceiptsQuery(name)).await?.into_parts();
    if missing.len() > unreachable {
        return Ok(None);
    }

    let receipts: Vec<_> = replies.into_iter().flat_map(|(_, receipts)| receipts).collect();
    let outdated = count_outdated_clients(&receipts);
    let addresses: Vec<_> = outdated.keys().take(ADDRESSES_MAX).map(ToString::to_string).collect();
    let current: u32 = receipts.iter().map(|receipt| receipt.held).sum();
    let count: u32 = outdated.values().sum();
    Ok(Some(OutdatedPolls { count, addresses, current }))
}

/// Counts the outdated clients by address. A poll confirms notifications only up to its version.
fn count_outdated_clients(receipts: &[WireReceipt]) -> BTreeMap<&str, u32> {
    let mut clients = BTreeMap::<_, BTreeMap<u64, WireReceipt>>::new();
    for receipt in receipts {
        let versions = clients.entry((&*receipt.ip, &*receipt.tag)).or_default();
        let empty = WireReceipt { changed_ms: u64::MAX, ..WireReceipt::default() };
        let sum = versions.entry(receipt.version).or_insert(empty);
        sum.changed_ms = sum.changed_ms.min(receipt.changed_ms);
        sum.notified += receipt.notified;
        sum.returned += receipt.returned;
        sum.has_outdated_poll |= receipt.has_outdated_poll;
    }
    let mut outdated = BTreeMap::new();
    for ((ip, _), versions) in clients {
        let mut versions: Vec<_> = versions.into_values().collect();
        versions.sort_by_key(|sum| sum.changed_ms);
        let count = versions.iter().fold(0, |before, sum| {
            let expected = (before + sum.notified).max(u32::from(sum.has_outdated_poll));
            expected.saturating_sub(sum.returned)
        });
        if count > 0 {
            *outdated.entry(ip).or_default() += count;
        }
    }
    outdated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_poll_confirms_only_notifications_up_to_its_version() {
        // Each tuple is one core's receipt: (version, notified, returned, has_outdated_poll).
        for (counts, expected) in [
            (&[(1, 1, 0, false), (1, 0, 1, false)][..], None),
            (&[(1, 2, 0, false), (1, 0, 1, false)], Some(1)),
            (&[(1, 0, 1, false), (2, 1, 0, false)], Some(1)),
            (&[(1, 1, 0, false), (2, 0, 1, false)], None),
            (&[(1, 2, 1, false), (2, 1, 1, false)], Some(1)),
            (&[(1, 0, 0, true)], Some(1)),
            (&[(1, 1, 1, false), (1, 0, 0, true)], None),
        ] {
            let receipt = |&(version, notified, returned, has_outdated_poll)| WireReceipt {
                version,
                changed_ms: version,
                notified,
                returned,
                has_outdated_poll,
                ..WireReceipt::default()
            };
            let receipts: Vec<_> = counts.iter().map(receipt).collect();
            assert_eq!(count_outdated_clients(&receipts).get("").copied(), expected, "{counts:?}");
        }
    }
}
