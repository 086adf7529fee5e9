//! Tests of the bridge's config sync: baselines, conflicts and protection against overwrites.

use crate::moving::process::{self, Bridge, Proxy};
use crate::moving::support::{
    config_count, create_administrator, get, get_content, get_data, import, post, post_with,
    publish, remove_config, request, run_command, until,
};
use nacre_testkit::server::{Server, binary};
use nacre_testkit::tool::run_ok;
use std::process::Command;

fn has_content(server: &Server, data_id: &str, expected: &str) -> bool {
    get_content(server, data_id).as_deref() == Some(expected)
}

fn wait_for_sync(bridge: &Bridge, configs: u64) {
    until("all configs are in sync", || {
        let status = bridge.status();
        status["configs"] == configs
            && status["configs_differ"] == 0
            && status["without_baseline"] == 0
    });
}

#[test]
fn config_changes_sync_both_ways() {
    let old = Server::start();
    check_configs_sync_both_ways(&old, &old.address());
}

#[test]
fn config_changes_sync_both_ways_with_nacos_2_x() {
    let old = Server::start();
    check_configs_sync_both_ways(&old, &Proxy::imitating_nacos_2_x(&old).address());
}

fn check_configs_sync_both_ways(old: &Server, address: &str) {
    let new = Server::start();
    post(old, "/v3/admin/core/namespace", &[("namespaceId", "dev"), ("namespaceName", "D")]);
    publish(old, "from-old", "1");
    publish(&new, "from-new", "1");
    let bridge = Bridge::start(address, &new);
    until("each server has the other's config", || {
        has_content(&new, "from-old", "1") && has_content(old, "from-new", "1")
    });
    for number in 2..6 {
        let (from, to) = if number % 2 == 0 { (old, &new) } else { (&new, old) };
        let content = number.to_string();
        publish(from, "from-old", &content);
        until("it is copied", || has_content(to, "from-old", &content));
    }
    remove_config(&new, "from-new");
    until("the removal is copied", || get_content(old, "from-new").is_none());
    let namespaces = get_data(&new, "/v3/admin/core/namespace/list", &[]);
    assert!(namespaces.to_string().contains("\"dev\""), "{namespaces}");
    wait_for_sync(&bridge, 1);
}

#[test]
fn a_difference_without_a_baseline_is_a_conflict_until_a_user_resolves_it() {
    let (old, new) = (Server::start(), Server::start());
    publish(&old, "a", "of the old server");
    publish(&new, "a", "of the new server");
    let bridge = Bridge::start(&old.address(), &new);
    let conflict = bridge.wait_for_conflicts(1).remove(0);
    assert_eq!(conflict["item"], "config public G a");
    assert!(
        has_content(&old, "a", "of the old server") && has_content(&new, "a", "of the new server")
    );
    until("the conflict is counted", || {
        bridge.read_file("metrics").contains("nacre_bridge_conflicts 1\n")
    });
    assert_eq!(bridge.resolve(&[]).1, 1);

    // A resolution is rejected if the content changed after the user saw the conflict.
    publish(&old, "a", "changed again");
    until("the conflict has a new ID", || {
        !bridge.resolve(&[]).0.contains(conflict["id"].as_str().unwrap())
    });
    assert_eq!(bridge.resolve(&["--keep", "new", conflict["id"].as_str().unwrap()]).1, 1);
    let (text, exit) = bridge.resolve(&["--keep", "new", "--all"]);
    assert!(exit == 0 && has_content(&old, "a", "of the new server"), "{text}");
    let log =
        std::fs::read_to_string(bridge.state_dir().join("writes.jsonl")).expect("the write log");
    assert!(log.contains("changed again"), "the replaced content is recoverable: {log}");
}

#[test]
fn baseline_survives_a_bridge_restart() {
    let (old, new) = (Server::start(), Server::start());
    for data_id in ["old", "new", "both", "gone"] {
        publish(&old, data_id, "1");
    }
    let mut bridge = Bridge::start(&old.address(), &new);
    wait_for_sync(&bridge, 4);
    let (text, exit) = run_command(&mut process::bridge_cmd(&old.address(), &new, &["--once"]));
    assert!(exit == 2 && text.contains("another bridge is running"), "{text}");
    bridge.kill();
    for (server, data_id, content) in
        [(&old, "old", "2"), (&new, "new", "2"), (&old, "both", "2"), (&new, "both", "3")]
    {
        publish(server, data_id, content);
    }
    remove_config(&new, "gone");
    let once = |more: &[&str]| run_command(&mut process::bridge_cmd(&old.address(), &new, more));

    let (text, exit) = once(&["--dry-run"]);
    assert!(exit == 1 && text.contains("config public G gone: delete on the old server"), "{text}");
    assert!(
        has_content(&new, "old", "1") && has_content(&old, "gone", "1"),
        "a dry run writes nothing"
    );
    let (text, exit) = once(&["--once"]);
    assert!(exit == 1 && text.contains("G both: both sides changed"), "{text}");
    assert!(
        has_content(&new, "old", "2")
            && has_content(&old, "new", "2")
            && get_content(&old, "gone").is_none()
    );
    assert!(has_content(&old, "both", "2") && has_content(&new, "both", "3"));
    let (text, exit) = once(&["--once", "--conflict", "overwrite"]);
    assert!(exit == 0 && has_content(&new, "both", "2"), "{text}");
}

#[test]
fn cleaning_up_a_trial_import_deletes_nothing_on_the_old_server() {
    let (old, new) = (Server::start(), Server::start());
    (0..3).for_each(|number| publish(&old, &format!("c{number}"), "1"));
    assert_eq!(import(&old.address(), &new, &[]).1, 0);
    (0..3).for_each(|number| remove_config(&new, &format!("c{number}")));
    let bridge = Bridge::start(&old.address(), &new);
    bridge.wait_for_conflicts(3);
    assert_eq!(config_count(&old, "public"), 3);
}

#[test]
fn restoring_the_new_server_does_not_roll_back_the_old_server() {
    let (old, mut new) = (Server::start(), Server::start());
    publish(&old, "changed", "1");
    publish(&old, "deleted", "1");
    let bridge = Bridge::start(&old.address(), &new);
    wait_for_sync(&bridge, 2);
    let (backup, data) = (new.home().join("backup"), new.home().join("data"));
    run_ok(Command::new(binary()).arg("backup").arg(&backup).arg("--data").arg(&data));
    publish(&old, "changed", "2");
    remove_config(&old, "deleted");
    publish(&old, "created", "1");
    until("all is copied", || {
        has_content(&new, "changed", "2")
            && has_content(&new, "created", "1")
            && config_count(&new, "public") == 2
    });
    wait_for_sync(&bridge, 2);

    new.kill();
    std::fs::remove_dir_all(&data).expect("remove the data");
    run_ok(Command::new(binary()).arg("restore").arg(&backup).arg("--data").arg(&data));
    new.start_again();
    bridge.wait_for_conflicts(2);
    until("the missing config is restored", || has_content(&new, "created", "1"));
    assert!(has_content(&old, "changed", "2") && get_content(&old, "deleted").is_none());
}

#[test]
fn a_restore_of_an_old_server_without_a_cluster_id_is_a_conflict() {
    let (mut old, new) = (Server::start(), Server::start());
    publish(&old, "changed", "1");
    old.terminate();
    let (data, snapshot) = (old.home().join("data"), old.home().join("snapshot"));
    run_ok(Command::new("cp").arg("-a").arg(&data).arg(&snapshot));
    old.start_again();
    publish(&old, "changed", "2");
    publish(&old, "created", "1");
    let bridge = Bridge::start(&Proxy::imitating_nacos_2_x(&old).address(), &new);
    wait_for_sync(&bridge, 2);

    old.kill();
    std::fs::remove_dir_all(&data)
        .and_then(|()| std::fs::rename(snapshot, data))
        .expect("roll back");
    old.start_again();
    let conflicts = bridge.wait_for_conflicts(2);
    assert!(
        conflicts[0]["reason"].to_string().contains("old server was restored"),
        "{conflicts:?}"
    );
    assert!(has_content(&new, "changed", "2") && has_content(&new, "created", "1"));
    assert_eq!(bridge.resolve(&["--keep", "new", "--all"]).1, 0);
    publish(&old, "changed", "3");
    until("changes are copied again", || has_content(&new, "changed", "3"));
}

#[test]
fn restoring_new_server_from_disk_snapshot_leaves_old_server_unchanged() {
    let (old, mut new) = (Server::start(), Server::start());
    publish(&old, "a", "1");
    assert_eq!(import(&old.address(), &new, &[]).1, 0);
    new.terminate();
    let (data, snapshot) = (new.home().join("data"), new.home().join("snapshot"));
    run_ok(Command::new("cp").arg("-a").arg(&data).arg(&snapshot));
    new.start_again();
    let bridge = Bridge::start(&old.address(), &new);
    let instance =
        [("serviceName", "db"), ("ip", "127.0.0.1"), ("port", "1"), ("ephemeral", "false")];
    let has_instance = |server: &Server| get(server, "/v1/ns/instance", &instance).is_some();
    post(&old, "/v1/ns/instance", &instance);
    publish(&old, "a", "2");
    until("both are copied", || has_content(&new, "a", "2") && has_instance(&new));
    until("both have a baseline", || bridge.log().matches("on the new server").count() == 2);
    wait_for_sync(&bridge, 1);

    new.kill();
    std::fs::remove_dir_all(&data).and_then(|()| std::fs::rename(snapshot, data)).expect("restore");
    new.start_again();
    bridge.wait_for_conflicts(2);
    assert!(has_instance(&old));

    // An edit of the outdated content has a higher revision than the baseline.
    (0..10).for_each(|number| publish(&new, "other", &number.to_string()));
    publish(&new, "a", "1, edited");
    let edited_md5 = "00a8776a429166fb0cdbc5ec2e2c554d";
    let listed = || bridge.status()["conflicts"].to_string();
    until("the edit is a conflict too", || listed().contains(edited_md5));
    assert!(has_content(&old, "a", "2"));
}

#[test]
fn an_outdated_baseline_does_not_undo_a_rollback() {
    let (old, new) = (Server::start(), Server::start());
    let state = new.home().join("given");
    let once = || {
        run_command(process::bridge_cmd(&old.address(), &new, &["--once", "--state"]).arg(&state))
    };
    publish(&old, "a", "1");
    assert_eq!(once().1, 0);
    let outdated = std::fs::read(state.join("baseline.v1.jsonl")).expect("the baseline");
    publish(&old, "a", "2");
    assert_eq!(once().1, 0);
    publish(&new, "a", "1");
    std::fs::write(state.join("baseline.v1.jsonl"), outdated).expect("restore the baseline");
    let (text, exit) = once();
    assert!(
        exit == 1 && text.contains("both sides changed") && has_content(&new, "a", "1"),
        "{text}"
    );
}

#[test]
fn configs_are_copied_back_to_a_wiped_old_server() {
    let (mut old, new) = (Server::start(), Server::start());
    publish(&old, "kept", "1");
    let bridge = Bridge::start(&old.address(), &new);
    wait_for_sync(&bridge, 1);
    old.kill();
    let empty = Server::spawn_on(old.http_port(), &[]);
    until("the config is copied back", || get_content(&empty, "kept").is_some());
    assert!(has_content(&new, "kept", "1"));
}

#[test]
fn a_mass_deletion_still_waits_for_confirmation_after_a_bridge_restart() {
    let (old, new) = (Server::start(), Server::start());
    (0..4).for_each(|number| publish(&old, &format!("c{number}"), "1"));
    let mut bridge = Bridge::start_with(&old.address(), &new, &["--max-deletions", "2"]);
    wait_for_sync(&bridge, 4);
    bridge.kill();
    (0..3).for_each(|number| remove_config(&new, &format!("c{number}")));
    bridge.start_again();
    let conflicts = bridge.wait_for_conflicts(3);
    assert_eq!(
        (config_count(&old, "public"), &bridge.status()["paused_deletions"]),
        (4, &3.into())
    );

    bridge.resolve(&["--keep", "old", conflicts[0]["id"].as_str().unwrap()]);
    assert!(has_content(&new, "c0", "1"), "one deletion is undone");
    bridge.kill();
    bridge.start_again();
    bridge.wait_for_conflicts(2);
    assert_eq!(config_count(&old, "public"), 4);
    assert_eq!(bridge.resolve(&["--keep", "new", "--all"]).1, 0);
    assert_eq!(config_count(&old, "public"), 2);
}

#[test]
fn bridge_mode_limits_the_direction_of_config_sync() {
    let (old, new) = (Server::start(), Server::start());
    publish(&old, "from-old", "1");
    publish(&new, "from-new", "1");
    for (mode, counts) in [("instances-only", (1, 1)), ("to-new", (1, 2)), ("to-old", (2, 2))] {
        run_ok(&mut process::bridge_cmd(&old.address(), &new, &["--once", "--mode", mode]));
        assert_eq!((config_count(&old, "public"), config_count(&new, "public")), counts, "{mode}");
    }
}

#[test]
fn a_rollback_reverts_the_old_servers_edits_or_fails() {
    let (old, new) = (Server::start(), Server::start());
    let once = |more: &[&str]| {
        run_command(
            process::bridge_cmd(&old.address(), &new, &["--once", "--mode", "to-old"]).args(more),
        )
    };
    publish(&new, "edited", "1");
    publish(&new, "deleted", "1");
    assert_eq!(once(&[]).1, 0);
    publish(&old, "edited", "stray");
    remove_config(&old, "deleted");
    let (text, exit) = once(&[]);
    assert!(exit == 1 && has_content(&old, "edited", "stray"), "{text}");
    let (text, exit) = once(&["--conflict", "overwrite"]);
    assert!(
        exit == 0 && has_content(&old, "edited", "1") && has_content(&old, "deleted", "1"),
        "{text}"
    );
    publish(&old, "own", "1");
    let (text, exit) = once(&["--conflict", "overwrite"]);
    assert!(exit == 1 && text.contains("not copied: config public G own"), "{text}");
    assert!(has_content(&old, "own", "1"));
}

#[test]
fn config_attributes_are_copied_and_never_erased() {
    let (old, new) = (Server::start(), Server::start());
    let name = [("dataId", "a"), ("groupName", "G")];
    let tags = |server| get_data(server, "/v3/admin/cs/config", &name)["configTags"].clone();
    let tag = |tags| {
        let values = [("content", "1"), ("configTags", tags)];
        post(&old, "/v3/admin/cs/config", &[name, values].concat());
    };
    publish(&old, "a", "1");
    let mut bridge = Bridge::start(&old.address(), &new);
    wait_for_sync(&bridge, 1);
    tag("first");
    until("the tags are copied", || bridge.log().contains("update on the new server"));
    wait_for_sync(&bridge, 1);
    assert_eq!(tags(&new), "first");

    bridge.kill();
    tag("second");
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 1 && text.contains("1 differ"), "{text}");
    publish(&new, "a", "2");
    bridge.start_again();
    bridge.wait_for_conflicts(1);
    assert_eq!(tags(&old), "second");
}

#[test]
fn legacy_baseline_without_attributes_is_upgraded() {
    let (old, new) = (Server::start(), Server::start());
    let state = new.home().join("given");
    let once = || {
        run_command(process::bridge_cmd(&old.address(), &new, &["--once", "--state"]).arg(&state))
    };
    let publish_yaml = |content| {
        let pairs = [("dataId", "a"), ("groupName", "G"), ("type", "yaml"), ("content", content)];
        post(&old, "/v3/admin/cs/config", &pairs);
    };
    publish_yaml("a: 1");
    assert_eq!(once().1, 0);
    // Earlier releases stored a digest of the content only, without the attributes.
    let file = state.join("baseline.v1.jsonl");
    let mut records = std::fs::read_to_string(&file).expect("the baseline");
    let at = records.find('+').expect("a digest with attributes");
    records.replace_range(at..=at + 32, "");
    std::fs::write(&file, records).expect("write the baseline");
    publish_yaml("a: 2");
    let (text, exit) = once();
    assert!(exit == 0 && has_content(&new, "a", "a: 2"), "{text}");
}

#[test]
fn config_sync_is_disabled_if_both_servers_share_a_database() {
    // Simulates a shared database: after the same writes, two fresh servers list the same row IDs.
    let (old, new) = (Server::start(), Server::start());
    publish(&old, "a", "1");
    publish(&new, "a", "not seen yet");
    let with_database =
        Proxy::replacing(&new, &[(b"database\":\"false\"", b"database\":\"true\" ")]);
    let mut command = Command::new(binary());
    command.args(["bridge", &old.address(), "--to", &with_database.address(), "--dry-run"]);
    let (text, exit) = run_command(&mut command);
    assert!(exit == 0 && text.contains("appear to use one database"), "{text}");
    remove_config(&new, "a");
    publish(&new, "a", "another row");
    let (text, exit) = run_command(&mut command);
    assert!(exit == 1 && !text.contains("one database"), "{text}");
}

#[test]
fn config_rejected_by_a_server_does_not_block_copying_others() {
    let old = Server::start();
    let new = Server::start_with(&["-D", "maxContent=1024"]);
    publish(&old, "a-large", &"x".repeat(2_000));
    publish(&old, "b-small", "1");
    let (text, exit) = run_command(&mut process::bridge_cmd(&old.address(), &new, &["--once"]));
    assert!(exit == 1 && text.contains("failed: config public G a-large"), "{text}");
    assert!(has_content(&new, "b-small", "1"));
}

#[test]
fn bridge_logs_in_again_after_its_token_expires() {
    let expiry = "nacos.core.auth.plugin.nacos.token.expire.seconds=8";
    let mut old = Server::start_with(&["-D", "nacos.core.auth.enabled=true", "-D", expiry]);
    let (new, file) = (Server::start(), create_administrator(&old));
    let password = std::fs::read_to_string(&file).expect("the password");
    let login = [("username", "nacos"), ("password", &*password)];
    let _bridge =
        Bridge::start_with(&old.address(), &new, &["--user", "nacos", "--password-file", &file]);
    // This token is issued after the bridge's, so its expiry implies that the bridge's has expired.
    let response = request(&old, "POST", "/v1/auth/users/login").form(&login).send_ok().json();
    let token = [("accessToken", response["accessToken"].as_str().expect("a token"))];
    old.kill_and_restart();
    until("the token has expired", || get(&old, "/v3/admin/core/namespace/list", &token).is_none());
    let config = [("dataId", "a"), ("group", "G"), ("content", "late")];
    post(&old, "/v1/cs/configs", &[&config[..], &login].concat());
    until("it is copied", || has_content(&new, "a", "late"));
}

#[test]
fn encrypted_configs_keep_their_stored_form() {
    let (old, new) = (Server::start(), Server::start());
    let stored = |server: &Server, data_id: &str| {
        let config =
            get_data(server, "/v3/admin/cs/config", &[("dataId", data_id), ("groupName", "G")]);
        ["content", "md5", "encryptedDataKey"].map(|member| config[member].clone())
    };
    publish(&old, "cipher-aes-db", "one");
    // Store a `cipher-` config as plaintext, as Nacos does without the encryption plugin.
    let plain = [("dataId", "cipher-aes-plain"), ("groupName", "G"), ("content", "text")];
    post_with(&old, "/v3/admin/cs/config", &plain, &[("nacre-verbatim", "true")]);
    let address = Proxy::imitating_nacos_2_x(&old).address();
    let (text, exit) = import(&address, &new, &[]);
    assert_eq!(exit, 0, "{text}");
    for (data_id, has_key) in [("cipher-aes-db", true), ("cipher-aes-plain", false)] {
        assert_eq!(stored(&new, data_id), stored(&old, data_id));
        assert_eq!(stored(&new, data_id)[2] != "", has_key);
    }
    let _bridge = Bridge::start(&address, &new);
    publish(&new, "cipher-aes-db", "two");
    until("it is copied", || has_content(&old, "cipher-aes-db", "two"));
    assert_eq!(stored(&old, "cipher-aes-db"), stored(&new, "cipher-aes-db"));
}

#[test]
fn v1_baseline_file_is_readable() {
    let (old, new) = (Server::start(), Server::start());
    publish(&old, "a", "1");
    publish(&old, "a", "2");
    publish(&new, "a", "1");
    let id = |server| get_data(server, "/v3/admin/core/state", &[])["cluster_id"].to_string();
    let fixture = include_str!("recorded/baseline.v1.jsonl");
    let records = fixture.replace("\"OLD\"", &id(&old)).replace("\"NEW\"", &id(&new));
    let state = new.home().join("fixture");
    std::fs::create_dir(&state).expect("a directory");
    let once = |records: &str| {
        std::fs::write(state.join("baseline.v1.jsonl"), records).expect("write the baseline");
        run_command(process::bridge_cmd(&old.address(), &new, &["--once", "--state"]).arg(&state))
    };
    let (text, exit) = once(&format!("damaged\n{records}"));
    assert!(exit == 2 && text.contains("record 1") && has_content(&new, "a", "1"), "{text}");
    let (text, exit) = once(&format!("{records}[{{\"a partial line"));
    assert!(exit == 0 && has_content(&new, "a", "2"), "{text}");
}
