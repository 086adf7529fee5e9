use super::*;
use nacre_runtime::engine::event_fd;
use nacre_storage::raft::{Disk, Folder, Settings};
use std::path::Path;

async fn open(folder: &Path) -> (Rc<Durable>, Group<Replica>) {
    let durable = Durable::new(Arc::new(CoreWaker::new(event_fd().unwrap())), Arc::default());
    let disk = Disk::start(Arc::new(Folder::new(folder).unwrap())).unwrap();
    let settings = Settings { reserve_bytes: 0, ..Settings::default() };
    let group = durable.open_group(disk, settings).await.unwrap();
    durable.serve(group.clone());
    (durable, group)
}

#[test]
fn the_only_member_raises_its_version_when_a_command_needs_it() {
    let folder = std::env::temp_dir().join(format!("nacre-replica-{}", std::process::id()));
    let result = executor::run(async {
        let (durable, group) = open(&folder).await;
        let gated = Command::CheckState.encode();
        group.set_max_version(1);
        let rejected = durable.put(gated.clone()).await;
        assert!(matches!(rejected, Err(SubmitError::Uncommitted(Uncommitted::ClusterVersion))));
        group.set_max_version(2);
        durable.put(Command::SweepHistory { before_ms: 0 }.encode()).await.unwrap();
        assert_eq!(durable.cluster_version(), 1);
        assert!(matches!(durable.put(gated).await, Ok(Decision::Done { .. })));
        assert_eq!(durable.cluster_version(), 2);
        let unknown = durable.put(Bytes::from_static(b"\x01\x7f")).await;
        assert!(matches!(unknown, Ok(Decision::Refused(_))) && group.unsupported().is_none());
        group.stop().await;
        let (durable, group) = open(&folder).await;
        assert_eq!(durable.cluster_version(), 2);
        group.stop().await;
    });
    std::fs::remove_dir_all(&folder).unwrap();
    result.unwrap();
}
