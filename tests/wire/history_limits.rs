//! The limits of the config history on a standalone node: what they delete, and who is told.

use super::support::{metric, until_metric};
use nacre_testkit::http::{get_json, request, send_ok};
use nacre_testkit::server::Server;
use nacre_testkit::values::wall_ms;
use nacre_testkit::wait::until;
use serde_json::{Value, json};

const ONE_MIB: &str = "nacre.config.history.max-bytes=1048576";

fn evicted(limit: &str, kind: &str) -> String {
    format!(r#"nacre_config_history_evicted_total{{limit="{limit}",kind="{kind}"}}"#)
}

fn publish(server: &Server, namespace: &str, data_id: &str, content: &str) {
    let fields = [("tenant", namespace), ("group", "g"), ("dataId", data_id), ("content", content)];
    request(server, "POST", "/nacos/v1/cs/configs").form(&fields).send_ok();
}

fn publish_large(server: &Server, namespace: &str, data_id: &str, versions: usize) {
    for version in 0..versions {
        publish(server, namespace, data_id, &format!("{version}{}", "x".repeat(100_000)));
    }
}

/// The content of each history entry, oldest first.
fn history(server: &Server, namespace: &str, data_id: &str) -> Vec<String> {
    let name = format!("namespaceId={namespace}&groupName=g&dataId={data_id}");
    let page = get_json(server, &format!("/nacos/v3/admin/cs/history/list?{name}&pageSize=500"));
    let content = |row: &Value| {
        let id = row["id"].as_str().expect("an ID");
        let entry = get_json(server, &format!("/nacos/v3/admin/cs/history?{name}&nid={id}"));
        entry["data"]["content"].as_str().expect("a content").to_owned()
    };
    page["data"]["pageItems"].as_array().expect("rows").iter().rev().map(content).collect()
}

fn status(server: &Server) -> String {
    server.run_command(&["status"]).expect_ok()
}

#[test]
fn busy_config_costs_no_other_config_its_history_and_is_reported() {
    let server = Server::start_with(&["-D", ONE_MIB]);
    for namespace in ["prod", "dev"] {
        publish(&server, namespace, "payments", "good");
        publish(&server, namespace, "payments", "bad");
    }
    publish(&server, "prod", "deleted", "precious");
    send_ok(&server, "DELETE", "/nacos/v1/cs/configs?tenant=prod&group=g&dataId=deleted");
    assert!(!status(&server).contains("WARNING"));

    publish_large(&server, "dev", "rules", 30);

    for namespace in ["prod", "dev"] {
        assert_eq!(history(&server, namespace, "payments"), ["good", "good"]);
    }
    assert_eq!(history(&server, "prod", "deleted"), ["precious", "precious"]);
    assert_eq!(history(&server, "dev", "rules").len(), 10);

    until_metric(&server, &evicted("bytes", "change"), 20.0);
    assert!(metric(&server, "nacre_config_history_bytes") <= 1_048_576.0);
    until("the log line", || server.log().contains("deleted config history before its age limit"));
    let status = status(&server);
    let warning = status.lines().find(|line| line.contains("WARNING history")).expect(&status);
    assert!(warning.contains("nacre.config.history.max-bytes"), "{warning}");
    assert!(warning.contains("space is taken by dev/g/rules"), "{warning}");
}

#[test]
fn job_with_unique_names_leaves_the_content_from_before_a_bad_edit() {
    let mut server = Server::start_with(&["-D", ONE_MIB]);
    let run_job = |server: &Server, number: u32| {
        publish(server, "prod", &format!("job-{number}"), &"j".repeat(50_000));
        let target = format!("/nacos/v1/cs/configs?tenant=prod&group=g&dataId=job-{number}");
        send_ok(server, "DELETE", &target);
    };
    let good = "g".repeat(120_000);

    publish(&server, "prod", "main", &good);
    (0..25).for_each(|number| run_job(&server, number));
    publish(&server, "prod", "main", "bad");
    (25..30).for_each(|number| run_job(&server, number));
    server.kill_and_restart();
    (30..35).for_each(|number| run_job(&server, number));

    assert!(history(&server, "prod", "main") == [good]);
    assert!(history(&server, "prod", "job-0").is_empty());
}

#[test]
fn repeated_content_is_recorded_and_deleted_first_also_after_a_crash() {
    let mut server = Server::start_with(&["-D", "nacre.config.history.max-entries=5"]);
    publish(&server, "prod", "flow", "100");
    for _ in 0..2 {
        (0..20).for_each(|_| publish(&server, "prod", "flow", "1"));
        assert_eq!(history(&server, "prod", "flow"), ["100", "100", "1", "1", "1"]);
        until_metric(&server, &evicted("entries", "repeat"), 16.0);
        until("the log line", || server.log().contains("only repeated a content"));
        assert!(!status(&server).contains("WARNING"), "no version was lost");

        server.kill_and_restart();
    }
}

#[test]
fn lowered_size_limit_applies_without_a_write() {
    let mut server = Server::start();
    publish(&server, "prod", "payments", "good");
    publish_large(&server, "dev", "rules", 30);
    assert!(server.terminate().success());

    server.add_arguments(&["-D", ONE_MIB]);
    server.start_again();

    until_metric(&server, &evicted("bytes", "change"), 19.0);
    assert_eq!(history(&server, "prod", "payments"), ["good"]);
}

#[test]
fn change_does_not_apply_the_size_limit_with_which_it_was_saved() {
    let mut server = Server::start_with(&["-D", ONE_MIB]);
    let item = json!({ "action": "publish", "groupName": "g", "dataId": "a", "baseMd5": "", "content": "1" });
    let change = request(&server, "POST", "/nacos/v3/admin/cs/change?namespaceId=prod")
        .header("content-type", "application/json")
        .body(json!({ "items": [item] }).to_string())
        .send_ok()
        .data();
    assert!(server.terminate().success());

    server.remove_setting("nacre.config.history.max-bytes");
    server.start_again();
    publish_large(&server, "dev", "rules", 30);
    let (id, digest) = (&change["id"], change["digest"].as_str().expect("a digest"));
    let query = format!("namespaceId=prod&id={id}&digest={digest}&action=publish");
    send_ok(&server, "POST", &format!("/nacos/v3/admin/cs/change/action?{query}"));

    assert_eq!(history(&server, "prod", "a"), ["1"]);
    assert_eq!(history(&server, "dev", "rules").len(), 30);
}

/// Plans a rollback of `prod`. Returns whether deleted configs may be missing from it.
fn may_lack_deletions(server: &Server, since_ms: u64) -> bool {
    let target = format!("/nacos/v3/admin/cs/change/rollback?namespaceId=prod&since={since_ms}");
    let plan = send_ok(server, "GET", &target).data();
    assert_eq!(plan["items"][0]["reason"], "history", "`recreated` is not deleted: {plan}");
    !plan["deletionsUnknownBefore"].is_null()
}

#[test]
fn rollback_knows_of_an_evicted_deletion_after_the_limit_is_raised() {
    let mut server = Server::start_with(&["-D", ONE_MIB]);
    publish(&server, "dev", "oldest", "1");
    publish(&server, "prod", "recreated", &"x".repeat(900_000));
    let since_ms = wall_ms();
    until("the next millisecond", || wall_ms() > since_ms);
    send_ok(&server, "DELETE", "/nacos/v1/cs/configs?tenant=prod&group=g&dataId=recreated");
    publish(&server, "prod", "recreated", "new");
    publish_large(&server, "dev", "rules", 5);
    assert!(may_lack_deletions(&server, since_ms));

    assert!(server.terminate().success());
    server.run_command(&["verify"]).expect_ok();
    server.remove_setting("nacre.config.history.max-bytes");
    server.start_again();

    assert!(may_lack_deletions(&server, since_ms));
    let recent = get_json(&server, "/nacos/v3/console/cs/history/recent?namespaceId=prod");
    assert_eq!(recent["data"].as_array().map(Vec::len), Some(1), "the marker is hidden");
}
