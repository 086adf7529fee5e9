//! Passes a mirror's instances to a starting node of the same site. Without them, its clients
//! would lack them for as long as the origin is unreachable.

use crate::limits::{MESSAGE_BYTES, PEER_SERVICE_BYTES_MAX};
use crate::wire;
use nacre_proto::standard::Message;
use nacre_proto::typed::site::{Checkpoint, WatchExportsResponse};
use nacre_shards::config::table::Tables;
use nacre_shards::key::ServiceKey;

/// The mirror's first services after the group and name `after`. An empty page is the last.
pub fn read_page(tables: &Tables, namespace: &str, after: &[String; 2]) -> WatchExportsResponse {
    let sharing = tables.sharing().load_full();
    let mut page = WatchExportsResponse::default();
    if sharing.rules.mirror(namespace).is_none() {
        return page;
    }

    fn order(key: &ServiceKey) -> [&str; 2] {
        [key.group(), key.service()]
    }
    let mut keys = sharing.copies.keys_in_namespace(namespace);
    keys.retain(|key| order(key) > [&*after[0], &*after[1]]);
    keys.sort_unstable_by_key(|key| order(key));

    let mut bytes = 0;
    for copy in keys.into_iter().filter_map(|key| sharing.copies.get(key)) {
        let service = wire::export_service(copy);
        let size = service.encoded_len();
        if size <= PEER_SERVICE_BYTES_MAX {
            page.services.push(service);
            bytes += size;
        }
        if bytes >= 2 * MESSAGE_BYTES {
            break;
        }
    }
    page
}

/// The response of a node that has no complete copy. nacre 0.3 takes it for the last page.
pub fn unloaded_page() -> WatchExportsResponse {
    let checkpoint = Checkpoint { is_settling: true, ..Checkpoint::default() };
    WatchExportsResponse { checkpoint: Some(checkpoint), ..WatchExportsResponse::default() }
}

/// The position after a page; `None` if it is the last.
pub fn next_position(page: &WatchExportsResponse) -> Option<[String; 2]> {
    let name = page.services.last()?.name.clone()?;
    Some([name.group, name.name])
}
