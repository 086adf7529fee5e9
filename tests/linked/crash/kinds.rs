//! Tests restart, snapshot, backup and mixed versions for every replicated resource kind, with the
//! real Raft group and state machine. Each kind supplies its own example commands.

use bytes::Bytes;
use nacre_node::reactor::replica::{Replica, ReplicaHandle};
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::engine::event_fd;
use nacre_runtime::executor;
use nacre_shards::durable::answer::{CommandReply, CommitError};
use nacre_shards::durable::command::Command;
use nacre_shards::durable::kinds::{ALL, KindDescriptor};
use nacre_shards::durable::version;
use nacre_storage::raft::from_backup::{self, RestoreMeta};
use nacre_storage::raft::messages::{Request, Response};
use nacre_storage::raft::types::{SnapshotMeta, StoredMembership, Vote, log_id};
use nacre_storage::raft::{Directory, Group, Settings, StorageThreads};
use std::fs;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

struct SingleNodeGroup {
    replica: Rc<ReplicaHandle>,
    group: Group<Replica>,
}

/// A text dump of each resource kind's state, and the revision.
type Dump = (Vec<(&'static str, String)>, u64);

fn create_dir(path: &Path) -> Arc<Directory> {
    fs::create_dir_all(path).unwrap();
    Arc::new(Directory::new(path).unwrap())
}

impl SingleNodeGroup {
    async fn open(path: &Path) -> Self {
        Self::open_at(path, version::SUPPORTED).await
    }

    async fn open_at(path: &Path, version: u16) -> Self {
        let replica =
            ReplicaHandle::new(Arc::new(CoreWaker::new(event_fd().unwrap())), Arc::default());
        let disk = StorageThreads::start(create_dir(path)).unwrap();
        let settings = Settings { reserve_bytes: 0, ..Settings::default() };
        let group = Group::open(disk, settings, replica.new_state_machine()).await.unwrap();
        group.propose_and_wait(Command::RaiseVersion { version }.encode()).await.unwrap();
        replica.set_group(group.clone());
        Self { replica, group }
    }

    fn dump(&self) -> Dump {
        self.group.with_machine(|replica| (replica.state().dump(), replica.state().revision()))
    }

    async fn put_examples(&self, kind: &KindDescriptor) -> Vec<CommandReply> {
        let mut replies = Vec::new();
        for command in (kind.examples)() {
            replies.push(self.replica.execute(command).await.unwrap());
        }
        replies
    }

    async fn take_backup(&self) -> (RestoreMeta, Vec<Bytes>) {
        let mut copy = self.group.copy_state().await.unwrap();
        let mut chunks = Vec::new();
        while let Some(chunk) = copy.chunks.next().await.unwrap() {
            chunks.push(chunk);
        }
        let (totals, address) = (copy.totals.clone(), "127.0.0.1:1".to_owned());
        (RestoreMeta { term: copy.term, index: copy.index, totals, address }, chunks)
    }

    /// Installs a snapshot as if it came from the leader of a later term.
    async fn install_snapshot(&self, restore_meta: &RestoreMeta, chunks: &[Bytes]) {
        let (leader, term) = (7, 9);
        let last_log_id = Some(log_id(term, 1_000));
        let meta = SnapshotMeta { last_log_id, last_membership: StoredMembership::default() };
        let (vote, totals) = (Vote::new_committed(term, leader), Some(restore_meta.totals.clone()));
        let mut requests = vec![Request::SnapshotBegin { vote, meta, totals }];
        requests.extend(chunks.iter().cloned().map(Request::SnapshotChunk));
        requests.push(Request::SnapshotEnd);
        for request in requests {
            let response = self.group.handle(leader, "leader:1", request.encode()).await;
            let response = Response::decode(response).unwrap();
            assert!(matches!(response, Response::Done | Response::Snapshot(_)), "{response:?}");
        }
    }
}

async fn check_kind_survives_recovery(kind: &KindDescriptor, root: &Path) {
    let name = kind.name;
    let node = SingleNodeGroup::open_at(&root.join("empty"), version::UNSET).await;
    let empty = node.dump();
    node.group.stop().await;

    let node = SingleNodeGroup::open(&root.join("original")).await;
    let replies = node.put_examples(kind).await;
    let is_applied =
        |it: &CommandReply| matches!(it, CommandReply::Done { .. } | CommandReply::Lock(_));
    assert!(replies.iter().all(is_applied), "{name}: {replies:?}");
    let expected = node.dump();
    let own = |dump: &Dump| dump.0.iter().find(|(kind, _)| *kind == name).cloned();
    assert_ne!(own(&expected), own(&empty), "{name}");
    let (meta, chunks) = node.take_backup().await;
    // This node is never interrupted, so its results are the reference for the recovered nodes.
    let next = (node.put_examples(kind).await, node.dump(), node.take_backup().await.0.totals);
    node.group.stop().await;

    let node = SingleNodeGroup::open(&root.join("original")).await;
    assert_eq!(node.dump(), next.1, "{name} after a restart");
    node.group.stop().await;

    let restored = root.join("restored");
    from_backup::create_store(create_dir(&restored), meta.clone(), chunks.iter().cloned().map(Ok))
        .unwrap();
    let node = SingleNodeGroup::open(&restored).await;
    assert_eq!(node.dump(), expected, "{name} after a restore");
    let again = (node.put_examples(kind).await, node.dump(), node.take_backup().await.0.totals);
    assert_eq!(again, next, "{name}: commands after a restore");
    node.group.stop().await;

    // The snapshot must replace the follower's existing data of every kind.
    let node = SingleNodeGroup::open(&root.join("follower")).await;
    for other in ALL {
        node.put_examples(other).await;
    }
    node.install_snapshot(&meta, &chunks).await;
    assert_eq!(node.dump(), expected, "{name} after a snapshot");
    node.group.stop().await;
}

/// Checks that nothing unsupported by cluster version `oldest` is committed, and that the
/// rejected commands are accepted once the cluster version can be raised.
async fn check_mixed_versions(kind: &KindDescriptor, root: &Path, oldest: u16) {
    let name = kind.name;
    let node = SingleNodeGroup::open_at(&root.join(format!("version-{oldest}")), oldest).await;
    let mut rejected = Vec::new();
    for command in (kind.examples)().into_iter().filter(|it| !Command::is_raise_version(it)) {
        let required = Command::decode(&command).unwrap().required_version();
        let is_newer = required > oldest;
        let error =
            node.replica.execute(command.clone()).await.err().map(|error| error.to_string());
        let expected = is_newer.then(|| CommitError::ClusterVersion { required }.message());
        assert_eq!(error.as_deref(), expected, "{name} at version {oldest}");
        rejected.extend(is_newer.then_some(command));
    }
    assert_eq!(node.replica.cluster_version(), oldest, "{name}");

    let raise = Command::RaiseVersion { version: version::SUPPORTED };
    node.group.propose_and_wait(raise.encode()).await.unwrap();
    for command in rejected {
        node.replica.execute(command).await.unwrap();
    }
    node.group.stop().await;
}

#[test]
fn every_resource_kind_survives_restart_snapshot_backup_and_mixed_versions() {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("kinds-{}", std::process::id()));
    executor::run(async {
        for kind in ALL {
            let root = root.join(kind.name);
            check_kind_survives_recovery(kind, &root).await;
            for oldest in version::OLDEST - 1..version::SUPPORTED {
                check_mixed_versions(kind, &root, oldest).await;
            }
        }
    })
    .unwrap();
    fs::remove_dir_all(root).unwrap();
}
