//! Handles requests from the files of a stopped node, whose lock the caller holds. The store is
//! opened as a node would open it, for the duration of the request. Read-only requests do not
//! change the files. Requests for a running node's in-memory state are rejected.

use super::wire::{Answered, Direct, Refusal, Request, Sink};
use super::{backup, lists, outside, staleness, status, users};
use nacre_node::kms::open_files;
use nacre_node::reactor::replica::{Durable, Replica};
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::engine::event_fd;
use nacre_runtime::process::cores;
use nacre_storage::raft::check::{self, Thoroughness};
use nacre_storage::raft::files::ReadOnlyFolder;
use nacre_storage::raft::store::LogFile;
use nacre_storage::raft::{Disk, FOLDER, Fault, Files, Folder, Group, Settings};
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

/// Handles a request from the files.
///
/// # Errors
/// The store cannot be opened or is corrupt, or the files do not contain the data.
pub fn answer(data: &Path, request: &Request, sink: &mut dyn Sink) -> Answered {
    let only_running = |what: &str| {
        Err(Refusal::unseen(format!(
            "no node is running on {}: {what}; start it and retry",
            data.display()
        )))
    };
    let of_database = matches!(request, Request::Configs(_) | Request::Users | Request::User(_));
    if let Some(database) = outside::named(data).filter(|_| of_database) {
        return only_running(&format!(
            "configs and users are in an external database ({database})"
        ));
    }
    match request {
        Request::Status => {
            only_running("status requires a running node (`nacre inspect` reads the files)")
        }
        Request::Services(_) => only_running("listing services requires a running node"),
        Request::Clients(_) => only_running("listing clients requires a running node"),
        Request::Member(_) => only_running("membership changes require a running node"),
        Request::UnblockLocks => only_running("unblocking locks requires a running node"),
        Request::ConfirmKubernetesDeletions => {
            only_running("the Kubernetes sync requires a running node")
        }
        Request::Trace(_) => only_running("tracing requires a running node"),
        Request::Events(_) => only_running("events require a running node"),
        Request::Configs(listing) => read_only(data, async |group| {
            let tables = group.with(|replica| replica.state().tables().clone());
            lists::configs(&tables, None, listing, &mut Direct(sink)).await
        }),
        Request::Users => read_only(data, async |group| {
            let tables = group.with(|replica| replica.state().tables().clone());
            users::list(&tables, &mut Direct(sink)).await
        }),
        Request::Backup => read_only(data, async |group| {
            let stale = staleness::of_stopped(group, data).await;
            backup::write(group, stale, &mut Direct(sink)).await
        }),
        Request::Store => read_only(data, async |group| Ok(status::of_store(&group.status()))),
        Request::User(change) => {
            let folder = Folder::existing(&data.join(FOLDER)).to_write();
            let files = open_files(folder).map_err(lacking)?;
            on_the_store(data, files, false, async |group| {
                let tables = group.with(|replica| replica.state().tables().clone());
                let put = async |command| group.put(command).await;
                users::change(&tables, put, change).await
            })
        }
    }
}

fn read_only(data: &Path, work: impl AsyncFnOnce(&Group<Replica>) -> Answered) -> Answered {
    let files = open_files(Folder::existing(&data.join(FOLDER))).map_err(lacking)?;
    let place = ReadOnlyFolder::new(files);
    on_the_store(data, Arc::new(place), true, work)
}

fn lacking(error: io::Error) -> Refusal {
    Refusal::unseen(format!("failed to open the store: {error}"))
}

/// Opens the store, runs `work`, and closes the store properly.
fn on_the_store(
    data: &Path,
    place: Arc<dyn Files>,
    is_read_only: bool,
    work: impl AsyncFnOnce(&Group<Replica>) -> Answered,
) -> Answered {
    if !LogFile::exists(&*place).map_err(lacking)? {
        let text = format!(
            "{}: the data directory has not been initialized; start a node on it first, or select \
             another with --data",
            data.display()
        );
        return Err(Refusal::unseen(text));
    }
    let files = open_files(Folder::existing(&data.join(FOLDER))).map_err(lacking)?;
    let looked = check::look(&*files, Thoroughness::Thorough);
    if let Some(finding) = looked.map_err(lacking)?.findings.first() {
        let text =
            format!("WRONG {finding}\nrun `nacre verify` for all findings and recovery steps");
        return Err(Refusal::no(text));
    }
    let core_waker = Arc::new(CoreWaker::new(event_fd().map_err(lacking)?));
    let disk = Disk::start(place).map_err(lacking)?;
    let answered = cores::run_here(async {
        let durable: Rc<Durable> = Durable::new(core_waker, Arc::default());
        // The reserve of free disk space may be used: no clients are served.
        let settings = Settings {
            reserve_bytes: 0,
            folder: data.join(FOLDER),
            applies_whole_log: is_read_only,
            ..Settings::default()
        };
        let opened = durable.open_group(disk, settings).await;
        let group = opened.map_err(|fault| match fault {
            Fault::Damaged(_) => Refusal::no(fault.text()),
            other => Refusal::unseen(other.text()),
        })?;
        let answered = work(&group).await;
        group.stop().await;
        answered
    });
    answered.map_err(lacking)?
}
