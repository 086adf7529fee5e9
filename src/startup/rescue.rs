//! Keeps a node reachable for `nacre backup` after its data directory was deleted or replaced.
//!
//! The node then has the only current copy of its data, but its admin socket and its lock are gone
//! too. So it creates them again, with the marker that prevents a start without a store.

use crate::startup::data::DataDirectory;
use nacre_admin::commands::handler::AdminHandler;
use nacre_admin::commands::restore::LOCK_FILE;
use nacre_admin::commands::socket;
use nacre_runtime::executor::{self, run_blocking, tick};
use nacre_storage::raft::marker::Marker;
use std::fs::{self, File};
use std::future::pending;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until the store has lost a file, and from then on serves an admin socket at the path of
/// the data directory. Runs on the Raft core, and never returns.
pub async fn keep_admin_socket(handler: AdminHandler) {
    let data = handler.context.settings.data.clone();
    let mut claim = run_blocking(move || DirectoryClaim::new(data)).await;

    let group = loop {
        match handler.context.replica.raft_group() {
            Some(group) => break group,
            None => tick(CHECK_INTERVAL).await,
        }
    };
    group.wait_for_lost_files().await;

    // Replacing the task closes the previous socket.
    let mut _serving = None;
    loop {
        let listener;
        (listener, claim) = run_blocking(move || (claim.renew(), claim)).await;
        if let Some(listener) = listener {
            _serving =
                Some(executor::spawn(socket::serve(listener, handler.clone(), pending::<()>())));
        }
        tick(CHECK_INTERVAL).await;
    }
}

struct DirectoryClaim {
    data: PathBuf,
    /// The lock file that this node holds, wherever it is now.
    lock_file: Option<File>,
    /// The lock, if it had to be taken again.
    relocked: Option<DataDirectory>,
}

impl DirectoryClaim {
    fn new(data: PathBuf) -> Self {
        Self { lock_file: File::open(data.join(LOCK_FILE)).ok(), data, relocked: None }
    }

    /// Returns a new admin socket if one was needed. After a failure, the next call tries again.
    fn renew(&mut self) -> Option<UnixListener> {
        let lock_path = self.data.join(LOCK_FILE);
        let held = self.lock_file.as_ref()?.metadata().ok()?;
        let is_held = fs::metadata(&lock_path)
            .is_ok_and(|named| (named.dev(), named.ino()) == (held.dev(), held.ino()));

        // A moved directory has taken the socket along, and must be able to move back.
        let is_moved = held.nlink() > 0 && !self.data.exists();
        if is_moved || (is_held && socket::has_socket_file(&self.data)) {
            return None;
        }

        if !is_held {
            // This fails while another process uses the directory.
            self.relocked = Some(DataDirectory::open_to_serve(&self.data).ok()?);
            self.lock_file = File::open(lock_path).ok();
        }
        // The socket matters more than the marker.
        let _ = Marker::StoreCreated.set(&self.data);
        socket::open(&self.data).ok()
    }
}
