//! Exchanges the store's directory with a new one, so that a crash leaves one of them in place.
//!
//! `RENAME_EXCHANGE` needs Linux 3.15 and a file system that supports it. Elsewhere the exchange
//! takes three renames, and [`resolve_interrupted_exchange`] cleans up after a crash between them.

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Durably exchanges `store` with its sibling `new`, whose files must be synced already. The caller
/// holds the lock of their parent directory.
///
/// # Errors
/// A rename or a sync has failed. The caller must not use the store afterwards.
pub fn exchange_store(store: &Path, new: &Path) -> io::Result<()> {
    match renameat_with(CWD, new, CWD, store, RenameFlags::EXCHANGE) {
        Ok(()) => sync_parent(store),
        Err(Errno::NOSYS | Errno::INVAL | Errno::OPNOTSUPP) => {
            let renames = fallback_renames(store, new);
            renames.iter().try_for_each(|(from, to)| rename_durably(from, to))
        }
        Err(errno) => Err(errno.into()),
    }
}

/// Completes an interrupted exchange if the old store has moved, and otherwise abandons it. Call it
/// after locking the parent directory, before anything reads or creates `store`.
pub fn resolve_interrupted_exchange(store: &Path) -> io::Result<()> {
    let pending = pending_path(store);
    if !pending.try_exists()? {
        return Ok(());
    }

    if has_entries(store)? {
        fs::remove_dir_all(pending)?;
        return sync_parent(store);
    }
    rename_durably(&pending, store)
}

/// Like [`resolve_interrupted_exchange`], but deletes nothing: it only supplies a missing `store`.
pub fn complete_interrupted_exchange(store: &Path) -> io::Result<()> {
    if !pending_path(store).try_exists()? || has_entries(store)? {
        return Ok(());
    }
    resolve_interrupted_exchange(store)
}

fn has_entries(dir: &Path) -> io::Result<bool> {
    Ok(dir.try_exists()? && fs::read_dir(dir)?.next().is_some())
}

fn pending_path(store: &Path) -> PathBuf {
    store.with_extension("pending")
}

fn fallback_renames(store: &Path, new: &Path) -> [(PathBuf, PathBuf); 3] {
    [
        (new.to_owned(), pending_path(store)),
        (store.to_owned(), new.to_owned()),
        (pending_path(store), store.to_owned()),
    ]
}

fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_parent(to)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.parent().unwrap_or(path))?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interruption_after_any_rename_leaves_a_store_and_keeps_the_old_data() {
        let data = std::env::temp_dir().join(format!("nacre-exchange-{}", std::process::id()));
        let store = data.join("raft");
        let new = data.join("staged");

        for completed in 0..=3 {
            fs::create_dir_all(store.join("old")).unwrap();
            fs::create_dir_all(new.join("new")).unwrap();
            for (from, to) in &fallback_renames(&store, &new)[..completed] {
                rename_durably(from, to).unwrap();
            }

            resolve_interrupted_exchange(&store).unwrap();

            if completed < 2 {
                assert!(store.join("old").exists(), "{completed}");
            } else {
                assert!(store.join("new").exists() && new.join("old").exists(), "{completed}");
            }
            assert!(!pending_path(&store).exists(), "{completed}");
            fs::remove_dir_all(&data).unwrap();
        }
    }
}
