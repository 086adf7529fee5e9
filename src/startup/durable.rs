//! Opens, maintains and stops the Raft group on its core.

use crate::settings::{DatabaseSettings, Settings};
use crate::startup::cluster::Node;
use crate::startup::data_key::DataKey;
use crate::startup::discovery::discover_cluster;
use crate::startup::initial_version;
use crate::startup::join::{self, run_unless_stopped};
use crate::startup::old_cluster;
use crate::startup::roster;
use crate::startup::saved_instances::SavedInstances;
use crate::startup::store_check::{CheckedStore, node_kind};
use nacre_admin::commands::database_marker;
use nacre_auth::AuthPolicy;
use nacre_node::cluster::bootstrap::initial_voters;
use nacre_node::consistency::upgrade::try_raise_version;
use nacre_node::reactor::replica::{Replica, ReplicaHandle};
use nacre_runtime::executor;
use nacre_runtime::process::stop::Stop;
use nacre_shards::distro::peers::SyncStatus;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_storage::at_rest::SmallFileCipher;
use nacre_storage::raft::files::sealed::files;
use nacre_storage::raft::group::InitMode;
use nacre_storage::raft::marker::Marker;
use nacre_storage::raft::{self, Directory, Group, StorageThreads, StoreError};
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// A cluster member must not start without peers: it would serve incomplete instance lists.
const NO_PEERS_LISTED: &str = "the data directory belongs to a cluster, but no other member is listed; \
                        list all members in nacos.member.list or conf/cluster.conf, or use an \
                        empty data directory to run a standalone node";

const MARKER_INTERVAL: Duration = Duration::from_secs(1);

const KEY_RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub struct StoreThreads {
    disk: StorageThreads,
    database: Option<nacre_sql::DatabaseChannels>,
    pub cipher: SmallFileCipher,
    key_service: Option<PathBuf>,
}

/// Starts the store's threads. Call it on the main thread: threads inherit the CPU affinity.
pub fn start_store_threads(
    settings: &Settings,
    store: &CheckedStore,
    key: &DataKey,
    targets: &nacre_sql::ConfiguredTargets,
) -> io::Result<StoreThreads> {
    let dir = settings.data.join(raft::DIR);
    raft::files::ballast::create_or_release_ballast(&dir)?;
    let directory = Directory::new(&dir)?.mark_checked().with_watch(store.watch.clone());
    let disk = StorageThreads::start(files(directory, key.key_store()))?;
    let database_ref =
        settings.database.as_ref().and_then(|database_ref| database_ref.targets.first());
    database_marker::write(&settings.data, database_ref.map(ToString::to_string).as_deref())?;
    let start_database = |database_ref: &DatabaseSettings| {
        let tenants = nacre_sql::TenantMapping { both: database_ref.both_names };
        nacre_sql::start(targets.clone(), tenants, database_ref.reads_configs)
    };
    let database = settings.database.as_ref().map(start_database).transpose()?;
    let key_service = key.key_store().map(|key_store| key_store.envelope.kms.clone());
    Ok(StoreThreads { disk, database, cipher: key.file_cipher(), key_service })
}

/// Opens the group on the Raft core and replays its log. Readers see the state when this returns.
/// `mirrors` completes when the node has its mirrored instances.
pub async fn open_raft_group(
    StoreThreads { disk, database, cipher: file_cipher, key_service }: StoreThreads,
    settings: &Settings,
    policy: &Arc<AuthPolicy>,
    replica: &Rc<ReplicaHandle>,
    (cluster, saved, stop): (Option<Rc<Node>>, SavedInstances, &Stop),
    mirrors: impl Future<Output = ()>,
) -> Result<(), StoreError> {
    let database = database.map(|channels| replica.use_database(channels)).transpose();
    let database = database.map_err(|error| StoreError::Rejected(error.to_string()))?;
    let dir = settings.data.join(raft::DIR);
    let mut store = standalone_settings(settings, replica, file_cipher, key_service);
    if let Some(node) = &cluster {
        let config = &node.settings;
        (store.address, store.admitted) = (config.address.clone(), config.members.clone());
        (store.transport, store.timing) = (node.links.clone(), config.timing);
        store.initial_voters = initial_voters(config.members.len());
        store.init_mode = InitMode::Existing;
        let is_new = raft::is_new_store(&dir);
        node.listen(!is_new);
        if is_new {
            let discovered = run_unless_stopped(stop, discover_cluster(node, &dir)).await;
            let Some(discovered) = discovered else { return Ok(()) };
            store.init_mode =
                discovered.map_err(|error| StoreError::Rejected(error.to_string()))?;
        }
    } else if Marker::Joining.is_set(&dir) {
        return Err(StoreError::Rejected(NO_PEERS_LISTED.to_owned()));
    }
    let group = replica.open_group(disk, store).await.map_err(|it| add_remedy(it, settings))?;
    replica.set_group(group.clone());
    if cluster.is_none() && group.has_other_voters().await? {
        return Err(StoreError::Rejected(NO_PEERS_LISTED.to_owned()));
    }
    if let Some(node) = &cluster {
        initial_version::start(node, &group, settings.consistency.max_version);
        old_cluster::start(node, &group, replica.cluster_version());
        roster::start(node, &group, &dir).await?;
    }
    // Cancel loading on shutdown: it waits for the other cores, which exit then.
    let loaded = run_unless_stopped(stop, async {
        let has_restored = load_and_join(cluster.as_ref(), &group, &saved).await?;
        mirrors.await;
        Ok::<_, StoreError>(has_restored)
    });
    let Some(has_restored) = loaded.await.transpose()? else { return Ok(()) };
    if database.is_some() {
        group.with_machine(|replica| check_database_compatibility(replica))?;
    }
    ensure_signing_key(replica, policy).await;
    if let (Some(database), Some(config)) = (database, &settings.database)
        && !database
            .wait_until_loaded(config.startup_timeout)
            .await
            .map_err(|error| StoreError::Rejected(error.to_string()))?
    {
        return Ok(());
    }
    // This comes last, so that a node that fails to start can still return to its release.
    if cluster.is_none() {
        group.set_max_supported_version(settings.consistency.max_version);
        try_raise_version(&group, replica.cluster_version()).await;
    }
    replica.tables.set_ready();
    executor::spawn(mark_store_with_configs(replica.clone(), settings.data.clone())).detach();
    executor::spawn(saved.clone().run(stop.clone())).detach();
    executor::spawn(await_returning_clients(has_restored.then_some(saved), cluster)).detach();
    Ok(())
}

/// Loads the saved instances, and joins the cluster, if there is one. Returns whether restored
/// instances remain.
async fn load_and_join(
    cluster: Option<&Rc<Node>>,
    group: &Group<Replica>,
    saved: &SavedInstances,
) -> Result<bool, StoreError> {
    let mut has_restored = saved.load().await;
    let Some(node) = cluster else { return Ok(has_restored) };

    if join::join_cluster(node, group, has_restored).await? == SyncStatus::Complete && has_restored
    {
        saved.purge_all_restored().await;
        has_restored = false;
    }
    old_cluster::wait_for_version(node, group).await;
    Ok(has_restored)
}

fn add_remedy(error: StoreError, settings: &Settings) -> StoreError {
    let StoreError::Corrupt(reason) = error else { return error };
    let remedy = node_kind(settings).start_remedy(&settings.data);
    StoreError::Corrupt(format!("{reason}. {remedy}"))
}

/// Clients delete their copy of a config that the server lacks. So a node that has stored a config
/// must not start without its store.
async fn mark_store_with_configs(replica: Rc<ReplicaHandle>, data: PathBuf) {
    while !has_stored_configs(&replica) {
        executor::tick(MARKER_INTERVAL).await;
    }
    mark_store_created(data).await;
}

fn has_stored_configs(replica: &ReplicaHandle) -> bool {
    replica.database().is_none() && replica.tables.config_count() > 0
}

/// A failure is only logged, because a node must start on a full disk.
async fn mark_store_created(data: PathBuf) {
    let marker = Marker::StoreCreated;
    let mark = move || if marker.is_set(&data) { Ok(()) } else { marker.set(&data) };
    if let Err(error) = executor::run_blocking(mark).await {
        let file = marker.file_name();
        tracing::warn!(target: "nacre::start", file, %error, "failed to write a marker file");
    }
}

/// Expires the instances of the previous run, and then tells the peers that none is left.
async fn await_returning_clients(restored: Option<SavedInstances>, cluster: Option<Rc<Node>>) {
    if let Some(restored) = restored {
        restored.expire_restored().await;
    }
    if let Some(node) = cluster {
        node.awaits_clients.set(false);
    }
}

fn standalone_settings(
    settings: &Settings,
    replica: &ReplicaHandle,
    cipher: SmallFileCipher,
    key_service: Option<PathBuf>,
) -> raft::Settings {
    let address = settings.grpc.first().or(settings.http.first());
    raft::Settings {
        address: address.map(ToString::to_string).unwrap_or_default(),
        reserve_bytes: settings.reserve_bytes,
        memory_limit: replica.tables.budget().limit(),
        dir: settings.data.join(raft::DIR),
        cipher,
        key_service,
        ..raft::Settings::default()
    }
}

/// Fails if switching to an external database would disable stored approval policies or links.
fn check_database_compatibility(replica: &Replica) -> Result<(), StoreError> {
    let namespaces = Vec::from_iter(replica.state().namespaces_requiring_embedded_store());
    if namespaces.is_empty() {
        return Ok(());
    }
    Err(StoreError::Rejected(format!(
        "approval policies and links require the embedded store; start without the external \
         database, and delete those of these namespaces: {:.1000}",
        namespaces.join(", ")
    )))
}

/// If tokens are required and no signing key is configured, stores a random one in the replicated
/// state, so that clients can log in as soon as the node is ready. Retries while writes fail.
async fn ensure_signing_key(replica: &Rc<ReplicaHandle>, policy: &Arc<AuthPolicy>) {
    if try_store_signing_key(replica, policy).await {
        return;
    }
    let (replica, policy) = (replica.clone(), policy.clone());
    executor::spawn(async move {
        while !try_store_signing_key(&replica, &policy).await {
            executor::sleep(KEY_RETRY_INTERVAL).await;
        }
    })
    .detach();
}

async fn try_store_signing_key(replica: &ReplicaHandle, policy: &AuthPolicy) -> bool {
    let is_available = || {
        let all = replica.tables.identities().load();
        !policy.is_enabled() || policy.keys.is_configured() || all.signing_key().is_some()
    };
    if is_available() {
        return true;
    }
    if let Some(group) = replica.raft_group() {
        let key = policy.keys.key_to_propose();
        // The first key that any node stores wins. If this write fails, `is_available` is false.
        let _ = group
            .propose_and_wait(Command::Identity(IdentityChange::InitKey { key: &key }).encode())
            .await;
    }
    is_available()
}

/// Stops the group. Acknowledged writes are already durable; a last checkpoint speeds up restart.
pub async fn stop_raft_group(replica: &ReplicaHandle, settings: &Settings) {
    if has_stored_configs(replica) {
        mark_store_created(settings.data.clone()).await;
    }
    if let Some(group) = replica.raft_group() {
        group.stop().await;
    }
}
