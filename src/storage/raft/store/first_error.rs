//! Classifies the errors of a file by their consequence.

use super::Shared;
use super::redb_file::Broken;
use crate::raft::fault::{Fault, is_full};

/// Keeps a file's first error; later ones are usually its consequence.
#[derive(Debug)]
pub struct FirstError {
    shared: Shared,
    name: &'static str,
    first: Option<Fault>,
}

impl FirstError {
    /// Creates it without an error.
    pub fn new(shared: &Shared, name: &'static str) -> Self {
        Self { shared: shared.clone(), name, first: None }
    }

    /// Clears the error before the file is reopened.
    pub fn forget(&mut self) {
        self.first = None;
    }

    /// Classifies an error. If it merely follows from an earlier error, that one is returned.
    pub fn note(&mut self, what: &str, broken: Broken) -> Fault {
        let after =
            matches!(broken, Broken::Redb(redb::Error::PreviousIo | redb::Error::DatabaseClosed));
        if after && let Some(first) = &self.first {
            return first.clone();
        }
        let shown = self.shown();
        let fault = match broken {
            Broken::Redb(redb::Error::Io(error)) => self.io(what, &error),
            Broken::Redb(redb::Error::Corrupted(why)) => damaged(&shown, &why),
            Broken::Redb(
                error @ (redb::Error::TableDoesNotExist(_)
                | redb::Error::TableTypeMismatch { .. }
                | redb::Error::TableIsMultimap(_)
                | redb::Error::TypeDefinitionChanged { .. }),
            ) => damaged(&shown, &error.to_string()),
            Broken::Redb(redb::Error::UpgradeRequired(version)) => {
                Fault::Damaged(format!("{shown}: unsupported redb format {version}"))
            }
            Broken::Redb(error) => Fault::Latched(format!(
                "{shown}: failed to {what}: {error}; writes are disabled until a restart"
            )),
            Broken::Wrong(why) => damaged(&shown, &why),
        };
        self.first.get_or_insert_with(|| fault.clone());
        fault
    }

    /// Classifies an I/O error.
    pub fn io(&self, what: &str, error: &std::io::Error) -> Fault {
        let shown = self.shown();
        if self.shared.health.is_latched() {
            Fault::Latched(format!(
                "{shown}: fsync failed ({error}): written data may be lost, and a retry could \
                 hide the loss; check the disk, then restart nacre"
            ))
        } else if is_full(error) {
            Fault::Full(format!("{shown}: failed to {what}: {error}; free disk space"))
        } else {
            Fault::Latched(format!(
                "{shown}: failed to {what}: {error}; check the disk, then restart nacre. If that \
                 fails too, run `nacre verify`"
            ))
        }
    }

    fn shown(&self) -> String {
        self.shared.place.shown(self.name)
    }
}

fn damaged(shown: &str, why: &str) -> Fault {
    Fault::Damaged(format!(
        "{shown}: {why}; no file was modified. Run `nacre verify` to list all errors, then \
         restore a backup or, in a cluster, rejoin with an empty data directory"
    ))
}
