//! Handles requests from the files of a stopped node, whose lock the caller holds. The store is
//! opened as a node would open it, for the duration of the request. Read-only requests do not
//! change the files. Requests for a running node's in-memory state are rejected.

use super::wire::{CommandError, CommandResult, Request, Sink, SinkWriter};
use super::{backup, database_marker, lists, staleness, status, users};
use nacre_messages::to_json;
use nacre_node::kms::{Kms, open_store_files};
use nacre_node::reactor::replica::{Replica, ReplicaHandle};
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::engine::event_fd;
use nacre_runtime::process::cores;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::version;
use nacre_storage::at_rest;
use nacre_storage::raft::check::{self, CheckDepth};
use nacre_storage::raft::files::ReadOnlyDirectory;
use nacre_storage::raft::is_new_store;
use nacre_storage::raft::{
    DIR, Directory, Group, Settings, StorageThreads, StoreError, StoreFiles,
};
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

/// Executes a request on the files in `data`. `kms` is the configured key service.
///
/// # Errors
/// The store cannot be opened or is corrupt, or the request needs a running node.
pub fn handle(
    data: &Path,
    kms: Option<&Kms>,
    request: &Request,
    sink: &mut dyn Sink,
) -> CommandResult {
    let only_running = |reason: &str| {
        Err(CommandError::cannot_run(format!(
            "no node is running on {}: {reason}; start it and retry",
            data.display()
        )))
    };
    let needs_database = matches!(request, Request::Configs(_) | Request::Users | Request::User(_));
    if let Some(database) = database_marker::read(data).filter(|_| needs_database) {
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
        Request::SubscriberCounts(_) | Request::ListenerCounts(_) => {
            only_running("counting clients requires a running node")
        }
        Request::TestWebhooks { .. } => only_running("testing a webhook requires a running node"),
        Request::Trace(_) => only_running("tracing requires a running node"),
        Request::Events(_) | Request::Timeline(_) => only_running("events require a running node"),
        Request::Configs(listing) => with_read_only_store(data, kms, async |group| {
            let tables = group.with_machine(|replica| replica.state().tables().clone());
            lists::list_configs(&tables, None, listing, &mut SinkWriter(sink)).await
        }),
        Request::Users => with_read_only_store(data, kms, async |group| {
            let tables = group.with_machine(|replica| replica.state().tables().clone());
            users::list_users(&tables, &mut SinkWriter(sink)).await
        }),
        Request::Backup => with_read_only_store(data, kms, async |group| {
            let stale = staleness::stale_reason(group, data).await;
            backup::send_backup(group, stale, &mut SinkWriter(sink)).await
        }),
        Request::Store => with_read_only_store(data, kms, async |group| {
            Ok(to_json(&status::store_status(&group.status())))
        }),
        Request::User(change) => {
            let dir = Directory::open_read_only(&data.join(DIR)).into_writable();
            let files = open_store_files(dir, kms).map_err(open_error)?;
            with_store(data, kms, files, false, async |group| {
                let tables = group.with_machine(|replica| replica.state().tables().clone());
                // Changes of users have the same effect in every version. So the raise can follow,
                // and a refused change leaves the way back to an old release open.
                let put = async |command| {
                    let reply = group.propose_and_wait(command).await?;
                    if matches!(reply, CommandReply::Done { .. }) {
                        let raise = Command::RaiseVersion { version: version::OLDEST };
                        group.propose_and_wait(raise.encode()).await?;
                    }
                    Ok::<_, nacre_storage::raft::ProposeError>(reply)
                };
                users::apply_change(&tables, put, change).await
            })
        }
    }
}

fn with_read_only_store(
    data: &Path,
    kms: Option<&Kms>,
    work: impl AsyncFnOnce(&Group<Replica>) -> CommandResult,
) -> CommandResult {
    let files =
        open_store_files(Directory::open_read_only(&data.join(DIR)), kms).map_err(open_error)?;
    let overlay = ReadOnlyDirectory::new(files);
    with_store(data, kms, Arc::new(overlay), true, work)
}

fn open_error(error: io::Error) -> CommandError {
    CommandError::cannot_run(format!("failed to open the store: {error}"))
}

fn with_store(
    data: &Path,
    kms: Option<&Kms>,
    store: Arc<dyn StoreFiles>,
    is_read_only: bool,
    work: impl AsyncFnOnce(&Group<Replica>) -> CommandResult,
) -> CommandResult {
    if is_new_store(&data.join(DIR)) {
        let text = format!(
            "{}: the data directory has not been initialized; start a node on it first, or select \
             another with --data",
            data.display()
        );
        return Err(CommandError::cannot_run(text));
    }
    let files =
        open_store_files(Directory::open_read_only(&data.join(DIR)), kms).map_err(open_error)?;
    let mut checked = check::check_files(&*files, CheckDepth::Thorough).map_err(open_error)?;
    // Outdated files may be read, but a write would keep the current ones from being put back.
    if !is_read_only || !checked.findings.is_empty() {
        checked.add_start_findings(&*files, data.join(DIR).join(at_rest::FILE).exists());
    }
    if let Some(finding) = checked.findings.first() {
        let text =
            format!("WRONG {finding}\nrun `nacre verify` for all findings and recovery steps");
        return Err(CommandError::rejected(text));
    }
    let core_waker = Arc::new(CoreWaker::new(event_fd().map_err(open_error)?));
    let disk = StorageThreads::start(store).map_err(open_error)?;
    let envelope = at_rest::KeyEnvelope::read(&data.join(DIR)).map_err(open_error)?;
    let key_service = envelope.map(|it| Kms::select(kms, &it).socket().to_owned());
    let result = cores::run_on_this_thread(async {
        let replica: Rc<ReplicaHandle> = ReplicaHandle::new(core_waker, Arc::default());
        // No disk space is reserved, because no clients are served.
        let settings = Settings {
            reserve_bytes: 0,
            dir: data.join(DIR),
            key_service,
            applies_whole_log: is_read_only,
            ..Settings::default()
        };
        let opened = replica.open_group(disk, settings).await;
        let group = opened.map_err(|error| match error {
            StoreError::Corrupt(_) => CommandError::rejected(error.message()),
            other => CommandError::cannot_run(other.message()),
        })?;
        let result = work(&group).await;
        group.stop().await;
        result
    });
    result.map_err(open_error)?
}
