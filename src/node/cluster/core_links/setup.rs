//! The handshake that sets up a link between cores of two nodes; it runs on the Raft core. It is an
//! ordinary peer connection whose only request names the slots. HTTP/2 follows the response.

use super::LinkError;
use crate::cluster::links::{Links, Service};
use crate::cluster::stream::{DetachedStream, PeerStream};
use crate::cluster::wire::{MessageReader, send};
use bytes::Bytes;
use nacre_shards::distro::item::RunId;
use nacre_shards::distro::link::SlotRange;
use nacre_storage::raft::network::PeerChannel;

/// The response to an accepted link request. A rejection closes the connection instead.
const ACCEPTED: &[u8] = &[1];

/// The call number of the link request, the only request on its connection.
const LINK_CALL_ID: u32 = 1;

/// Opens a link to the node at `address`, provided that its incarnation is `run`.
pub(in crate::cluster) async fn connect(
    links: &Links,
    address: &str,
    run: RunId,
    slots: SlotRange,
) -> Result<DetachedStream, LinkError> {
    // Use the bulk channel: closing a `Changes` connection would signal this node's departure.
    let (stream, mut reader, hello) =
        links.open_dedicated_stream(address, PeerChannel::Bulk).await?;
    if hello.run_id() != Some(run) {
        return Err(LinkError::Rejected);
    }
    send(&stream, LINK_CALL_ID, &[&[Service::Link as u8], &slots.encode()[..]].concat()).await?;
    if reader.read(&stream).await?.1 != ACCEPTED {
        return Err(LinkError::Rejected);
    }
    Ok(stream.detach(reader.into_unread())?)
}

/// An authenticated connection on which a peer has requested a link.
pub struct IncomingLinkRequest {
    pub(in crate::cluster) stream: PeerStream,
    pub(in crate::cluster) reader: MessageReader,
    pub(in crate::cluster) call: u32,
    pub(in crate::cluster) request: Bytes,
}

impl IncomingLinkRequest {
    pub(in crate::cluster) fn slots(&self) -> Option<SlotRange> {
        SlotRange::decode(&self.request)
    }

    pub(in crate::cluster) async fn accept(self) -> Result<DetachedStream, LinkError> {
        send(&self.stream, self.call, ACCEPTED).await?;
        Ok(self.stream.detach(self.reader.into_unread())?)
    }
}
