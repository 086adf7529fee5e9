//! Passes a request for a leadership transfer from any core to the Raft core, one at a time.

use arc_swap::ArcSwapOption;
use nacre_storage::raft::group::AdminError;
use std::sync::{Arc, OnceLock};

#[derive(Debug)]
pub struct TransferRequest {
    /// The address of the member that should become the leader.
    pub address: String,
    pub outcome: OnceLock<Result<(), AdminError>>,
}

/// Holds a leadership transfer request until the Raft core takes it. Clones share the slot.
#[derive(Debug, Clone, Default)]
pub struct LeaderTransferSlot(Arc<ArcSwapOption<TransferRequest>>);

impl LeaderTransferSlot {
    /// Submits a leadership transfer to `address`. Returns `None` if another one is pending.
    pub fn submit(&self, address: String) -> Option<Arc<TransferRequest>> {
        let request = Arc::new(TransferRequest { address, outcome: OnceLock::new() });
        let previous = self.0.compare_and_swap(&None::<Arc<_>>, Some(request.clone()));
        previous.is_none().then_some(request)
    }

    pub fn take(&self) -> Option<Arc<TransferRequest>> {
        self.0.swap(None)
    }
}
