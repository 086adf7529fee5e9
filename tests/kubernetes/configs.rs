//! `DynamicConfiguration` resources sync configs with ConfigMaps and Secrets, and lose no data.

use crate::kubernetes::support::{
    CONFIG_MAPS, CONFIGURATIONS, Namespace, SECRETS, request_ok, until, wait_for_alert,
    wait_for_log,
};
use nacre_testkit::http::{get_text, send};
use nacre_testkit::server::{Server, binary};
use nacre_testkit::tool::run_ok;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

const APP: &str = "configmap.app";

/// A node that syncs the ConfigMap `app` through a `DynamicConfiguration` named `all`.
struct SyncFixture {
    node: Server,
    kube: Namespace,
}

fn dynamic_configuration(policy: &str) -> Value {
    let strategy = json!({"scope": "full", "syncDeletion": true, "conflictPolicy": policy});
    json!({"spec": {"nacosServer": {"namespace": "prod"}, "strategy": strategy}})
}

impl SyncFixture {
    fn start(policy: &str, data: &Value) -> Option<Self> {
        let kube = Namespace::create()?;
        kube.add(CONFIGURATIONS, "all", dynamic_configuration(policy));
        kube.add(CONFIG_MAPS, "app", json!({ "data": data }));
        let synced = Self { node: kube.start_node(&["resources=NS=prod"]), kube };
        until("the first sync", || synced.status()["phase"] == "succeed");
        Some(synced)
    }

    fn status(&self) -> Value {
        self.kube.get(CONFIGURATIONS, "all")["status"].take()
    }

    fn key_status(&self, group: &str, key: &str) -> Value {
        let status = self.status();
        let mut all = status["syncStatuses"][group].as_array().into_iter().flatten();
        all.find(|status| status["dataId"] == key).cloned().unwrap_or_default()
    }

    fn config(&self, group: &str, key: &str) -> Option<String> {
        let path = format!("/nacos/v1/cs/configs?tenant=prod&dataId={key}&group={group}");
        send(&self.node, "GET", &path).ok_text()
    }

    fn publish(&self, group: &str, key: &str, content: &str) {
        let target = format!("cs/configs?tenant=prod&dataId={key}&group={group}&content={content}");
        request_ok(&self.node, "POST", &target);
    }

    fn remove_config(&self, key: &str) {
        request_ok(
            &self.node,
            "DELETE",
            &format!("cs/configs?tenant=prod&dataId={key}&group={APP}"),
        );
    }

    fn data(&self) -> Value {
        self.kube.get(CONFIG_MAPS, "app")["data"].take()
    }

    fn patch_data(&self, data: &Value) {
        self.kube.patch(CONFIG_MAPS, "app", &json!({ "data": data }));
    }

    /// Waits until `key` has this content in both nacre and the ConfigMap, and is marked synced.
    #[track_caller]
    fn wait_synced(&self, key: &str, content: Option<&str>) {
        let md5 = content.map(nacre_testkit::values::md5_hex);
        until(&format!("{key} is {content:?}"), || {
            let status = self.key_status(APP, key);
            self.config(APP, key).as_deref() == content
                && self.data()[key].as_str() == content
                && (status["md5"].as_str() == md5.as_deref() && status["ready"] != false)
        });
    }

    /// Waits until the status of `key` has an error containing `text`, and returns that error.
    #[track_caller]
    fn wait_for_error(&self, group: &str, key: &str, text: &str) -> String {
        let mut message = String::new();
        until(&format!("{group} {key}: {text}"), || {
            let status = self.key_status(group, key);
            message = status["message"].as_str().unwrap_or_default().to_owned();
            status["ready"] == false && message.contains(text)
        });
        message
    }

    /// Resolves a conflict by setting `annotation` to the token at the end of a status message.
    fn resolve_conflict(&self, annotation: &str, message: &str) {
        let token = message.trim_end_matches(')').rsplit([' ', '=']).next();
        let patch = json!({"metadata": {"annotations": {annotation: token}}});
        self.kube.patch(CONFIGURATIONS, "all", &patch);
    }

    fn restart(&mut self, change: impl FnOnce(&Path, &Namespace)) {
        self.node.kill();
        change(&self.node.home().join("data"), &self.kube);
        self.node.start_again();
    }
}

fn copy_directory(from: &Path, to: &Path) {
    run_ok(Command::new("cp").arg("-a").args([from, to]));
}

fn wipe_data_dir(data: &Path) {
    std::fs::remove_dir_all(data).expect("remove the data directory");
}

#[test]
fn changes_are_synced_both_ways() {
    let Some(sync) = SyncFixture::start("preferCluster", &json!({"a": "1", "b": "1"})) else {
        return;
    };
    assert_eq!(sync.status()["listenConfigs"][APP], json!(["a", "b"]));
    sync.kube.add(SECRETS, "keys", json!({"data": {"key": "c2VjcmV0"}}));
    until("the Secret", || sync.config("secret.keys", "key").as_deref() == Some("c2VjcmV0"));
    let metadata = json!({"labels": {"team": "shop"}, "finalizers": ["example.test/keep"]});
    sync.kube.patch(CONFIG_MAPS, "app", &json!({ "metadata": metadata }));
    sync.publish(APP, "a", "2&type=yaml&desc=kept");
    sync.wait_synced("a", Some("2"));
    let written = sync.kube.get(CONFIG_MAPS, "app")["metadata"].take();
    assert!(["labels", "finalizers"].iter().all(|field| written[field] == metadata[field]));
    wait_for_log(&sync.node, "synced a config key");
    sync.publish("configmap.new", "c", "1");
    until("a new ConfigMap", || sync.kube.get(CONFIG_MAPS, "new")["data"]["c"] == "1");
    sync.patch_data(&json!({"a": "3", "b": null}));
    sync.wait_synced("a", Some("3"));
    sync.wait_synced("b", None);
    let path = format!("/nacos/v1/cs/configs?show=all&tenant=prod&dataId=a&group={APP}");
    let details = get_text(sync.node.http_port(), &path).expect("a response");
    assert!(details.contains(r#""type":"yaml""#) && details.contains("kept"), "{details}");
    sync.remove_config("a");
    sync.wait_synced("a", None);
    assert_eq!(sync.config("replaced.configmap.app", "a"), None, "the history keeps it");
    sync.publish(APP, "a", "4");
    sync.wait_synced("a", Some("4"));
}

#[test]
fn wiped_node_deletes_nothing_in_kubernetes() {
    let Some(mut sync) = SyncFixture::start("preferServer", &json!({"a": "1"})) else { return };
    sync.kube.add(SECRETS, "db", json!({"data": {"word": "eA=="}}));
    until("the Secret is synced", || sync.key_status("secret.db", "word")["ready"] == true);
    let before = (sync.kube.get(CONFIG_MAPS, "app"), sync.kube.get(SECRETS, "db"));
    sync.restart(|data, _| wipe_data_dir(data));
    sync.wait_synced("a", Some("1"));
    until("the Secret is copied", || sync.config("secret.db", "word").is_some());
    assert_eq!((sync.kube.get(CONFIG_MAPS, "app"), sync.kube.get(SECRETS, "db")), before);
}

/// Saves the node's state, changes every key and restores it; Kubernetes must keep the changes.
fn assert_restore_reverts_nothing(save: fn(&Path, &Path), restore: fn(&Path, &Path)) {
    let data = json!({"changed": "old", "deleted": "old"});
    let Some(mut sync) = SyncFixture::start("preferServer", &data) else { return };
    let copy = sync.node.home().join("copy");
    sync.restart(|data, _| save(data, &copy));
    sync.publish(APP, "changed", "new");
    sync.publish(APP, "added", "new");
    sync.remove_config("deleted");
    for (key, content) in [("changed", Some("new")), ("added", Some("new")), ("deleted", None)] {
        sync.wait_synced(key, content);
    }
    sync.restart(|data, _| {
        wipe_data_dir(data);
        restore(&copy, data);
    });
    for key in ["changed", "deleted"] {
        sync.wait_for_error(APP, key, "conflict: nacre was restored");
    }
    sync.wait_synced("added", Some("new"));
    assert_eq!(sync.data(), json!({"changed": "new", "added": "new"}));
    until("the metrics name it", || sync.kube.has_problem(&sync.node, "app", "conflict"));
    sync.resolve_conflict(
        "nacre/use-kubernetes",
        sync.status()["message"].as_str().expect("a message"),
    );
    sync.wait_synced("changed", Some("new"));
    sync.wait_synced("deleted", None);
    until("the metrics are clear", || !sync.kube.has_problem(&sync.node, "app", "conflict"));
}

#[test]
fn restoring_a_backup_reverts_nothing_in_kubernetes() {
    assert_restore_reverts_nothing(
        |data, to| {
            run_ok(Command::new(binary()).arg("backup").arg(to).arg("--data").arg(data));
        },
        |from, data| {
            run_ok(Command::new(binary()).arg("restore").arg(from).arg("--data").arg(data));
        },
    );
}

#[test]
fn restoring_a_disk_snapshot_reverts_nothing_in_kubernetes() {
    assert_restore_reverts_nothing(copy_directory, copy_directory);
}

#[test]
fn disk_rollback_loses_nothing_even_if_later_writes_hide_it() {
    let data = json!({"edited": "old", "deleted": "old", "recreated": "same"});
    let Some(mut sync) = SyncFixture::start("preferServer", &data) else { return };
    sync.remove_config("recreated");
    sync.wait_synced("recreated", None);
    let copy = sync.node.home().join("copy");
    sync.restart(|data, _| copy_directory(data, &copy));
    sync.patch_data(
        &json!({"edited": "new", "added": "new", "recreated": "same", "deleted": null}),
    );
    sync.wait_synced("added", Some("new"));
    sync.wait_synced("deleted", None);
    // An invalid spec suspends the sync until the restored Raft log has outgrown the lost one.
    let scope = |scope| json!({"spec": {"strategy": {"scope": scope}}});
    sync.restart(|data, kube| {
        kube.patch(CONFIGURATIONS, "all", &scope("none"));
        wipe_data_dir(data);
        std::fs::rename(&copy, data).expect("restore the copy");
    });
    (0..30).for_each(|number| sync.publish("OTHER", "unrelated", &number.to_string()));
    sync.publish(APP, "edited", "newer");
    sync.restart(|_, kube| kube.patch(CONFIGURATIONS, "all", &scope("full")));
    for key in ["added", "recreated"] {
        sync.wait_for_error(APP, key, "its history records no deletion");
    }
    sync.wait_for_error(APP, "deleted", "conflict");
    sync.wait_synced("edited", Some("newer"));
    assert_eq!(sync.data(), json!({"edited": "newer", "added": "new", "recreated": "same"}));
    assert_eq!(sync.config("replaced.configmap.app", "edited").as_deref(), Some("new"));
}

#[test]
fn second_resource_for_a_config_map_inherits_its_unresolved_conflict() {
    let Some(mut sync) = SyncFixture::start("preferServer", &json!({"a": "old"})) else { return };
    let copy = sync.node.home().join("copy");
    sync.restart(|data, _| copy_directory(data, &copy));
    for content in ["1", "2", "3", "new"] {
        sync.publish(APP, "a", content);
    }
    sync.wait_synced("a", Some("new"));
    sync.restart(|data, _| {
        wipe_data_dir(data);
        std::fs::rename(&copy, data).expect("restore the copy");
    });
    sync.wait_for_error(APP, "a", "conflict");
    let mut part = dynamic_configuration("preferServer");
    part["spec"]["strategy"]["scope"] = json!("partial");
    part["spec"]["objectRefs"] = json!([{"kind": "ConfigMap", "name": "app"}]);
    sync.kube.add(CONFIGURATIONS, "part", part);
    let phase = || sync.kube.get(CONFIGURATIONS, "part")["status"]["phase"].take();
    until("the resource has a status", || !phase().is_null());
    assert_eq!((phase(), sync.data()), (json!("failed"), json!({"a": "new"})));
    sync.kube.delete(CONFIGURATIONS, "part");
    sync.wait_for_error(APP, "a", "conflict");
    assert_eq!(sync.data(), json!({"a": "new"}));
}

#[test]
fn deletion_that_would_empty_a_config_map_is_not_synced() {
    let Some(sync) = SyncFixture::start("", &json!({"a": "1", "b": "1"})) else { return };
    sync.remove_config("a");
    sync.wait_synced("a", None);
    sync.remove_config("b");
    sync.wait_for_error(APP, "b", "deletion paused: deleted in nacre");
    assert_eq!(sync.data(), json!({"b": "1"}));
}

#[test]
fn nacre_cluster_stops_syncing_a_resource_that_another_cluster_took_over() {
    let Some(mut sync) = SyncFixture::start("", &json!({"a": "1"})) else { return };
    let first = std::mem::replace(&mut sync.node, sync.kube.start_node(&["resources=NS=prod"]));
    sync.wait_synced("a", Some("1"));
    request_ok(
        &first,
        "POST",
        &format!("cs/configs?tenant=prod&dataId=a&group={APP}&content=first"),
    );
    wait_for_alert(&first, "another nacre cluster syncs the resource");
    sync.publish(APP, "a", "second");
    sync.wait_synced("a", Some("second"));
    assert_eq!(sync.status()["phase"], "succeed");
}

#[test]
fn sync_baseline_survives_restart_and_conflicts_need_manual_resolution() {
    let data = json!({"a": "1", "b": "1", "c": "1"});
    let Some(mut sync) = SyncFixture::start("", &data) else { return };
    let edits = json!({"data": {"a": "2", "b": null}});
    sync.restart(|_, kube| kube.patch(CONFIG_MAPS, "app", &edits));
    sync.wait_synced("a", Some("2"));
    sync.wait_synced("b", None);
    // An invalid spec suspends the sync while both sides are edited.
    let set_scope = |scope| {
        sync.kube.patch(CONFIGURATIONS, "all", &json!({"spec": {"strategy": {"scope": scope}}}));
    };
    set_scope("none");
    until("the sync is suspended", || sync.status()["phase"] == "failed");
    sync.patch_data(&json!({"c": "theirs"}));
    sync.publish(APP, "c", "ours");
    set_scope("full");
    let message = sync.wait_for_error(APP, "c", "conflict: both sides changed");
    assert_eq!(sync.data()["c"], "theirs");
    assert_eq!(sync.config(APP, "c").as_deref(), Some("ours"));
    sync.resolve_conflict("nacre/use-nacre", &message);
    sync.wait_synced("c", Some("ours"));
    assert_eq!(sync.config("replaced.configmap.app", "c").as_deref(), Some("theirs"));
}

#[test]
fn mass_deletions_wait_for_confirmation() {
    let data: Value = (0..11).map(|number| (format!("k{number}"), json!("1"))).collect();
    let Some(sync) = SyncFixture::start("preferCluster", &data) else { return };
    for (annotation, content) in [("nacre/use-nacre", Some("1")), ("nacre/use-kubernetes", None)] {
        sync.kube.delete(CONFIG_MAPS, "app");
        sync.wait_for_error(APP, "k0", "deletion paused: deleted in Kubernetes");
        until("the metrics name it", || {
            sync.kube.has_problem(&sync.node, "app", "deletion_paused")
        });
        assert!((0..11).all(|number| sync.config(APP, &format!("k{number}")).is_some()));
        sync.resolve_conflict(annotation, sync.status()["message"].as_str().expect("a message"));
        (0..11).for_each(|number| sync.wait_synced(&format!("k{number}"), content));
    }
}

#[test]
fn rejected_object_does_not_block_syncing_of_others() {
    let Some(sync) = SyncFixture::start("preferCluster", &json!({"a": "1"})) else { return };
    sync.kube.add(CONFIGURATIONS, "broken", json!({"spec": {"strategy": {"syncDeletion": "yes"}}}));
    sync.kube.add(CONFIG_MAPS, "a-frozen", json!({"immutable": true, "data": {"a": "1"}}));
    until("the first sync", || sync.key_status("configmap.a-frozen", "a")["ready"] == true);
    sync.publish("configmap.My_App", "a", "1");
    sync.publish("configmap.a-frozen", "a", "2");
    sync.wait_for_error("configmap.My_App", "a", "invalid object name");
    sync.wait_for_error("configmap.a-frozen", "a", "immutable");
    sync.publish(APP, "a", "2");
    sync.wait_synced("a", Some("2"));
    assert_eq!(sync.status()["phase"], "failed");
    assert_eq!(sync.config("configmap.a-frozen", "a").as_deref(), Some("2"));
    for name in ["My_App", "a-frozen", "broken"] {
        until(name, || sync.kube.has_problem(&sync.node, name, "error"));
    }
    wait_for_alert(&sync.node, &format!("ConfigMap {}/a-frozen (error)", sync.kube.name));
}

#[test]
fn helm_releases_tokens_and_encrypted_configs_are_not_synced() {
    let Some(sync) = SyncFixture::start("preferCluster", &json!({"a": "1"})) else { return };
    let metadata = json!({"annotations": {"kubernetes.io/service-account.name": "default"}});
    let types =
        [("release", "helm.sh/release.v1"), ("token", "kubernetes.io/service-account-token")];
    for (name, secret_type) in types {
        let secret = json!({"metadata": metadata, "type": secret_type, "data": {"key": "YQ=="}});
        sync.kube.add(SECRETS, name, secret);
        let (group, before) = (format!("secret.{name}"), sync.kube.get(SECRETS, name));
        sync.publish(&group, "key", "eHl6");
        sync.wait_for_error(&group, "key", "are not synced");
        assert_eq!(sync.config(&group, "key").as_deref(), Some("eHl6"));
        assert_eq!(sync.kube.get(SECRETS, name), before);
    }
    sync.publish("secret.sh.helm.release.v1.shop.v2", "release", "eHl6");
    sync.wait_for_error("secret.sh.helm.release.v1.shop.v2", "release", "are not synced");
    sync.publish(APP, "cipher-aes-word", "example");
    sync.wait_for_error(APP, "cipher-aes-word", "encrypted");
    assert_eq!(sync.data(), json!({"a": "1"}));
}

#[test]
fn rapid_publishes_are_not_reverted_by_a_stale_config_map() {
    let Some(sync) = SyncFixture::start("preferCluster", &json!({"n": "0"})) else { return };
    // A second `DynamicConfiguration` syncs the same ConfigMap.
    sync.kube.add(CONFIGURATIONS, "second", dynamic_configuration("preferCluster"));
    let (mut number, mut synced) = (0, std::collections::BTreeSet::new());
    while synced.len() < 30 && number < 1_000 {
        assert_eq!(sync.config(APP, "n"), Some(number.to_string()));
        number += 1;
        sync.publish(APP, "n", &number.to_string());
        // Each watch event starts a sync pass while the watch cache is still stale.
        let touch = json!({"metadata": {"annotations": {"touched": number.to_string()}}});
        sync.kube.patch(CONFIGURATIONS, "all", &touch);
        synced.insert(sync.data()["n"].to_string());
    }
    sync.wait_synced("n", Some(&number.to_string()));
    assert_eq!(sync.key_status(APP, "n")["lastSyncFrom"], "server");
}
