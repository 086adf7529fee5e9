use super::*;
use nacre_runtime::engine::event_fd;
use nacre_storage::raft::{Directory, Settings, StorageThreads};
use std::path::Path;

async fn open_replica(dir: &Path) -> (Rc<ReplicaHandle>, Group<Replica>) {
    let replica = ReplicaHandle::new(Arc::new(CoreWaker::new(event_fd().unwrap())), Arc::default());
    let disk = StorageThreads::start(Arc::new(Directory::new(dir).unwrap())).unwrap();
    let settings = Settings { reserve_bytes: 0, ..Settings::default() };
    let group = replica.open_group(disk, settings).await.unwrap();
    replica.set_group(group.clone());
    (replica, group)
}

#[test]
fn single_member_raises_the_cluster_version_on_demand() {
    let dir = std::env::temp_dir().join(format!("nacre-replica-{}", std::process::id()));
    let result = executor::run(async {
        let (replica, group) = open_replica(&dir).await;
        let gated = Command::CheckState.encode();
        group.set_max_supported_version(1);
        let rejected = replica.execute(gated.clone()).await;
        let expected = CommitError::ClusterVersion { required: 2 };
        assert!(matches!(rejected, Err(SubmitError::Uncommitted(error)) if error == expected));
        group.set_max_supported_version(2);
        replica.execute(Command::SweepHistory { before_ms: 0 }.encode()).await.unwrap();
        assert_eq!(replica.cluster_version(), 1);
        assert!(matches!(replica.execute(gated).await, Ok(Decision::Done { .. })));
        assert_eq!(replica.cluster_version(), 2);
        let unknown = replica.execute(Bytes::from_static(b"\x01\x7f")).await;
        assert!(
            matches!(unknown, Ok(Decision::Rejected(_)))
                && group.unsupported_data_error().is_none()
        );
        group.stop().await;
        let (replica, group) = open_replica(&dir).await;
        assert_eq!(replica.cluster_version(), 2);
        group.stop().await;
    });
    std::fs::remove_dir_all(&dir).unwrap();
    result.unwrap();
}
