use super::*;
use crate::consistency::upgrade::try_raise_version;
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
fn no_write_is_accepted_before_the_cluster_version_is_raised() {
    let dir = std::env::temp_dir().join(format!("nacre-replica-{}", std::process::id()));
    let result = executor::run(async {
        let (replica, group) = open_replica(&dir).await;
        let write = Command::SweepHistory { before_ms: 0 }.encode();
        assert!(group.wait_for_read_index().await);
        let rejected = replica.execute(write.clone()).await;
        let expected = CommitError::ClusterVersion { required: version::OLDEST };
        assert!(matches!(rejected, Err(SubmitError::Uncommitted(error)) if error == expected));

        try_raise_version(&group, replica.cluster_version()).await;
        assert!(matches!(replica.execute(write).await, Ok(Decision::Done { .. })));
        let unknown = replica.execute(Bytes::from_static(b"\x01\x7f")).await;
        assert!(
            matches!(unknown, Ok(Decision::Rejected(_)))
                && group.unsupported_data_error().is_none()
        );
        group.stop().await;
        let (replica, group) = open_replica(&dir).await;
        assert_eq!(replica.cluster_version(), version::OLDEST);
        group.stop().await;
    });
    std::fs::remove_dir_all(&dir).unwrap();
    result.unwrap();
}
