//! Tests of loading the checkpoint while its file is still being opened.

use super::*;

const KEYS: usize = 300;

/// The files of a killed node, with a checkpoint of several chunks and log entries after it.
async fn killed_node_files(files: &SimFiles) -> SimFiles {
    let group = open(files).await.unwrap();
    let long = "v".repeat(10_000);
    let keys: Vec<String> = (0..KEYS).map(|key| format!("key{key}")).collect();
    let pairs: Vec<(&str, &str)> = keys.iter().map(|key| (key.as_str(), &*long)).collect();
    put(&group, &pairs).await.unwrap();
    group.checkpoint().await.unwrap();
    put(&group, &[("key7", "behind"), ("key8", "")]).await.unwrap();
    files_after_kill(files)
}

async fn open_and_count_early_loads(files: &SimFiles) -> u64 {
    let group = open(files).await.unwrap();
    for key in (0..KEYS).filter(|key| !matches!(key, 7 | 8)) {
        assert_eq!(get(&group, &format!("key{key}")).map(|value| value.len()), Some(10_000));
    }
    assert_eq!(get(&group, "key7").as_deref(), Some("behind"));
    assert_eq!(get(&group, "key8"), None);
    assert_eq!(group.with_machine(|toy| toy.finish_load_calls), 1, "the state is loaded once");
    group.counters().loaded_early.get()
}

#[test]
fn checkpoint_loads_concurrently_with_open_after_kill() {
    let files = SimFiles::default();
    let files = block_on(async { killed_node_files(&files).await });
    block_on(async { assert_eq!(open_and_count_early_loads(&files).await, 1) });
}

/// A file that redb repaired at the last start, and that was not closed, has no free list. It can
/// only be read after redb has rebuilt that list.
#[test]
fn checkpoint_loads_after_opening_if_repair_is_needed() {
    let files = SimFiles::default();
    let files = block_on(async { killed_node_files(&files).await });
    let files = block_on(async {
        open_and_count_early_loads(&files).await;
        files_after_kill(&files)
    });
    block_on(async { assert_eq!(open_and_count_early_loads(&files).await, 0) });
}

#[test]
fn checkpoint_loads_concurrently_with_open_after_clean_stop() {
    let files = SimFiles::default();
    let files = block_on(async { killed_node_files(&files).await });
    block_on(async {
        let group = open(&files).await.unwrap();
        with_timeout(group.stop()).await;
    });
    block_on(async { assert_eq!(open_and_count_early_loads(&files).await, 1) });
}
