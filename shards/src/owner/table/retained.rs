//! Counts the instances that are listed although their clients may have no connection.

use crate::key::{ClientKey, PeerId};
use crate::naming::publishers::Publishers;
use crate::naming::version::Flags;

/// Subtract a publication before it changes, and add it afterwards.
#[derive(Debug, Default)]
pub struct RetainedCounts {
    /// The instances with [`Flags::RETAINED`].
    flagged: usize,
    /// The other instances of each peer, by its ID. They are retained once it has departed.
    by_peer: Vec<usize>,
}

impl RetainedCounts {
    pub(super) fn add(&mut self, publishers: &Publishers, client: ClientKey) {
        if let Some((count, instances)) = self.find(publishers, client) {
            *count += instances;
        }
    }

    pub(super) fn subtract(&mut self, publishers: &Publishers, client: ClientKey) {
        if let Some((count, instances)) = self.find(publishers, client) {
            *count -= instances;
        }
    }

    pub fn total(&self, departed: impl Iterator<Item = PeerId>) -> usize {
        let of_peers = departed.filter_map(|peer| self.by_peer.get(usize::from(peer.0)));
        self.flagged + of_peers.sum::<usize>()
    }

    /// Returns the count that includes a client's publication, and its number of instances.
    fn find(&mut self, publishers: &Publishers, client: ClientKey) -> Option<(&mut usize, usize)> {
        let peer = match client {
            ClientKey::Remote { peer, .. } => Some(usize::from(peer.0)),
            _ if publishers.retained_count() == 0 => return None,
            _ => None,
        };

        let (version, publication) = publishers.get_with_version(client)?;
        let instances = publication.hosts().len();
        if Flags::RETAINED.are_set_in(version) {
            return Some((&mut self.flagged, instances));
        }

        let peer = peer?;
        if peer >= self.by_peer.len() {
            self.by_peer.resize(peer + 1, 0);
        }
        Some((&mut self.by_peer[peer], instances))
    }
}
