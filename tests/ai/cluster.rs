//! Concurrent writers on three nodes, and nodes that are killed during writes.

use crate::ai::lifecycle::Prompt;
use crate::ai::support::*;
use serde_json::Value;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;

/// Retries a request after a 503 or a lost connection, as a client does, and returns its status.
fn send_with_retry(http: &Http, method: &str, operation: &str, fields: Fields<'_>) -> u16 {
    let (path, mut status) = (format!("/v3/admin/ai/prompt{operation}"), 503);
    until("the request has an outcome", || {
        status = http.try_send(method, &path, fields).map_or(503, |reply| reply.status);
        status != 503
    });
    status
}

fn release(http: &Http, key: &str, version: &str, template: &str) -> u16 {
    send_with_retry(
        http,
        "POST",
        "",
        &[("promptKey", key), ("version", version), ("template", template)],
    )
}

fn on_each_node<T: Send>(nodes: &[Http], work: impl Fn(usize, &Http) -> T + Sync) -> Vec<T> {
    let work = &work;
    thread::scope(|scope| {
        let spawn = |(index, http)| scope.spawn(move || work(index, http));
        let threads: Vec<_> = nodes.iter().enumerate().map(spawn).collect();
        threads.into_iter().map(|thread| thread.join().expect("a writer")).collect()
    })
}

/// Asserts that every node serves this template, from the registry and from Nacos' config layout.
fn assert_served(nodes: &[Http], key: &str, version: &str, template: &str) {
    for http in nodes {
        let prompt = Prompt(http, key);
        assert_eq!(served_template(http, key, version), template);
        assert_eq!(prompt.stored_template(version).as_deref(), Some(template), "{key} {version}");
        assert_eq!(prompt.stored_latest(), prompt.latest());
        assert_eq!(prompt.record()["pending"], Value::Null);
    }
}

/// Returns a published version's template. A no-op write first brings the node up to date.
fn served_template(http: &Http, key: &str, version: &str) -> String {
    assert_eq!(
        send_with_retry(http, "POST", "/publish", &[("promptKey", key), ("version", version)]),
        200
    );
    let prompt = Prompt(http, key).query(&[("version", version)]).expect(version);
    prompt["template"].as_str().expect("a template").to_owned()
}

fn check_concurrent_releases_have_one_winner(nodes: &[Http]) {
    for version in ["1", "2", "3"] {
        let statuses = on_each_node(nodes, |index, http| {
            release(http, "race", version, &format!("node {index}"))
        });
        let template = served_template(&nodes[0], "race", version);
        for (index, status) in statuses.into_iter().enumerate() {
            // The winner also gets 409 if it retried a request that had already succeeded.
            let is_winner = template == format!("node {index}");
            assert!(status == 409 || status == 200 && is_winner, "{index}: {status}, {template}");
        }
        assert_served(nodes, "race", version, &template);
    }
}

fn check_draft_update_keeps_published_version(nodes: &[Http]) {
    for version in ["1", "2", "3"] {
        let draft = [("promptKey", "edit"), ("targetVersion", version), ("template", "initial")];
        assert!(matches!(send_with_retry(&nodes[0], "POST", "/draft", &draft), 200 | 409));
        let outcomes = on_each_node(&nodes[..2], |index, http| {
            if index == 0 {
                let fields = [("promptKey", "edit"), ("version", version)];
                assert_eq!(send_with_retry(http, "POST", "/submit", &fields), 200);
                return Some(served_template(http, "edit", version));
            }
            let fields = [("promptKey", "edit"), ("template", "updated")];
            let status = send_with_retry(http, "PUT", "/draft", &fields);
            assert!(matches!(status, 200 | 404), "{status}");
            (status == 200).then(|| "updated".to_owned())
        });
        for template in outcomes.iter().flatten() {
            assert_served(nodes, "edit", version, template);
        }
    }
}

fn check_deletion_keeps_later_version(nodes: &[Http]) {
    assert!(matches!(release(&nodes[0], "reused", "1", "first"), 200 | 409));
    for round in 0..3 {
        let (template, is_deleted) = (format!("round {round}"), AtomicBool::new(false));
        let was_repeated = on_each_node(&nodes[..2], |index, http| {
            if index == 1 {
                until("the version is released again", || {
                    let is_free = is_deleted.load(SeqCst);
                    release(http, "reused", "1", &template) == 200 || is_free
                });
                return false;
            }
            let was_repeated = Prompt(http, "reused").send("DELETE", "", &[]).status != 200;
            if was_repeated {
                send_with_retry(http, "DELETE", "", &[("promptKey", "reused")]);
            }
            is_deleted.store(true, SeqCst);
            was_repeated
        });
        // A deletion that was retried after an election may have deleted the new version.
        if was_repeated[0] {
            release(&nodes[1], "reused", "1", &template);
        }
        assert_served(nodes, "reused", "1", &template);
    }
}

fn check_versions_survive_kills(cluster: &mut TestCluster, nodes: &[Http]) {
    const VERSIONS: usize = 4;
    let done = AtomicUsize::new(0);
    thread::scope(|scope| {
        scope.spawn(|| {
            on_each_node(nodes, |index, http| {
                for number in 0..VERSIONS {
                    let version = format!("{index}.{number}.0");
                    // 409 means that the first attempt succeeded and only its response was lost.
                    assert!(matches!(release(http, "killed", &version, &version), 200 | 409));
                    done.fetch_add(1, SeqCst);
                }
            })
        });
        until("some versions are acknowledged", || done.load(SeqCst) >= VERSIONS);
        cluster.servers.iter_mut().for_each(|server| server.kill());
        cluster.servers.iter_mut().for_each(|server| server.respawn());
        cluster.servers.iter_mut().for_each(|server| server.wait_ready());
    });
    for (index, number) in (0..3).flat_map(|index| (0..VERSIONS).map(move |it| (index, it))) {
        let version = format!("{index}.{number}.0");
        assert_served(nodes, "killed", &version, &version);
    }
}

#[test]
fn no_version_is_lost_under_concurrent_writes_and_node_kills() {
    let mut cluster = TestCluster::start_cluster(&[]);
    let nodes: Vec<Http> = (0..3).map(|node| cluster.admin(node)).collect();
    check_concurrent_releases_have_one_winner(&nodes);
    check_draft_update_keeps_published_version(&nodes);
    check_deletion_keeps_later_version(&nodes);
    crate::ai::addresses::check_delete_release_race(&nodes);
    check_versions_survive_kills(&mut cluster, &nodes);
}
