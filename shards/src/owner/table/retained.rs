//! Counts the instances that are listed although their clients may have no connection.

use crate::key::{ClientKey, PeerId};
use crate::naming::publishers::Publishers;
use crate::naming::version::Flags;

/// Subtract a publication before it changes, and add it afterwards.
#[derive(Debug, Default)]
pub struct RetainedCounts {
    /// The instances of this node's clients that have [`Flags::RETAINED`].
    local: usize,
    /// For each peer's ID, its instances without and with that flag.
    by_peer: Vec<[usize; 2]>,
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

    /// All instances of a peer. They are retained once it has departed.
    pub fn of_peer(&self, peer: PeerId) -> usize {
        self.by_peer.get(usize::from(peer.0)).map_or(0, |counts| counts.iter().sum())
    }

    pub fn total(&self, has_departed: impl Fn(PeerId) -> bool) -> usize {
        let peers = self.by_peer.iter().zip((0..=u8::MAX).map(PeerId));
        let retained = peers.map(|(&[plain, flagged], peer)| {
            flagged + if plain > 0 && has_departed(peer) { plain } else { 0 }
        });
        self.local + retained.sum::<usize>()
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
        let is_flagged = Flags::RETAINED.are_set_in(version);
        let Some(peer) = peer else { return is_flagged.then_some((&mut self.local, instances)) };

        if peer >= self.by_peer.len() {
            self.by_peer.resize(peer + 1, [0; 2]);
        }
        Some((&mut self.by_peer[peer][usize::from(is_flagged)], instances))
    }
}
