//! What an operator does about missing or damaged files, which depends on the kind of node.

use std::path::Path;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeKind {
    /// The node has the only copy of its data.
    Standalone,
    /// The node can copy its data from other members, and must not be restored from a backup.
    Member,
}

impl NodeKind {
    /// The remedy for a node that cannot start on the data directory `data`.
    pub fn start_remedy(self, data: &Path) -> String {
        let data = data.display();
        let otherwise = match self {
            Self::Standalone => {
                format!("restore a backup with `nacre restore --replace BACKUP --data {data}`")
            }
            Self::Member => {
                format!(
                    "run `nacre cluster reset --data {data}` while the other members have a \
                     quorum; the node then rejoins its cluster"
                )
            }
        };
        format!("If a file was removed or replaced, put it back. Otherwise {otherwise}")
    }

    /// The remedy for a running node whose files are gone from `data`, but are still open.
    pub(super) fn rescue_remedy(self, data: &Path) -> String {
        let data = data.display();
        let backup = format!("`nacre backup BACKUP --data {data}`");
        let otherwise = match self {
            Self::Standalone => format!(
                "do not stop the node before you have saved its data with {backup}. Then stop it, \
                 and run `nacre restore --replace BACKUP --data {data}`"
            ),
            Self::Member => format!(
                "save its data with {backup}. If the other members still accept writes, stop the \
                 node and run `nacre cluster reset --data {data}`; it rejoins at its next start. \
                 If not, see docs/disaster-recovery.md"
            ),
        };
        format!("If it was only moved, move it back and restart the node. Otherwise {otherwise}")
    }
}
