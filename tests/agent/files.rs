//! Config files, templates, validation and reloads.

use crate::agent::support::{
    BackgroundLoad, assert_contains, delete_config, is_root_or_skip, publish,
    register_or_deregister, start, wait_for_listed_ports,
};
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use rustix::fs::{XattrFlags, getxattr, setxattr};
use rustix::process::Signal;
use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::PathBuf;
use std::time::Instant;

/// A shell command that blocks until the test removes the file `hold` or its directory.
const BLOCKING_COMMAND: &str = "touch began; while [ -e hold ]; do sleep 0.1; done";

fn file_names(home: &nacre_testkit::agent::AgentEnv) -> Vec<String> {
    let entries = fs::read_dir(home.path("")).unwrap().map(Result::unwrap);
    let mut names: Vec<_> = entries.map(|it| it.file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn a_reader_never_sees_a_partial_file_when_the_agent_is_killed() {
    let (server, home) = start();
    let content = |round: u8| char::from(b'a' + round).to_string().repeat(300_000);
    let line = "--file a=a --debounce 0";
    publish(&server, "a", &content(0));
    home.start(&format!("{line} --once")).assert_exit(0);
    let path = home.path("a");
    let reader = BackgroundLoad::start(move || {
        let bytes = fs::read(&path).unwrap();
        assert!(bytes == vec![bytes[0]; 300_000], "a partial file");
    });
    for round in 1..6 {
        let mut agent = home.start(line);
        agent.wait_status("/live", true);
        publish(&server, "a", &content(round));
        until("a write begins", || file_names(&home).len() > 1 || home.read("a") == content(round));
        agent.kill();
    }
    // Kill the agent while it is validating a complete candidate file.
    home.write("hold", "");
    publish(&server, "a", &content(9));
    let mut agent = home.start(&format!("{line} --validate '{BLOCKING_COMMAND}'"));
    until("the validation begins", || home.path("began").exists());
    agent.kill();
    assert_ne!(home.read("a"), content(9));
    home.start(&format!("{line} --once")).assert_exit(0);
    reader.finish();
    assert_eq!(home.read("a"), content(9));
    assert_eq!(file_names(&home), ["a", "began", "hold"]);
}

#[test]
fn new_file_is_validated_in_a_private_directory_next_to_its_sibling_files() {
    let (server, home) = start();
    publish(&server, "a", "new");
    home.write("a.yaml", "old");
    home.write("hold", "included");
    let copy = "echo $NACRE_FILE >path; cat $NACRE_FILE $(dirname $NACRE_FILE)/hold >seen";
    let mut agent = home.start(&format!("--file a=a.yaml --validate '{copy}; {BLOCKING_COMMAND}'"));
    until("the validation begins", || home.path("began").exists());
    assert_eq!(file_names(&home), ["a.yaml", "began", "hold", "path", "seen"]);
    assert_eq!(home.read("seen"), "newincluded");
    let candidate = PathBuf::from(home.read("path").trim());
    let directory = candidate.parent().unwrap();
    assert!(candidate.ends_with("a.yaml") && !candidate.starts_with(home.path("")));
    assert_eq!(fs::metadata(directory).unwrap().mode() & 0o777, 0o700);
    agent.kill();

    // Files that a killed agent leaves behind.
    home.write(".nacre-new-0123abcd.a.yaml.tmp", "new");
    home.write(".nacre-reload.a.yaml.tmp", "");
    publish(&server, "a", "old");
    home.start("--file a=a.yaml --once --reload 'rm began path seen'").assert_exit(0);
    assert_eq!(file_names(&home), ["a.yaml", "hold"]);
    assert!(!directory.exists());

    publish(&server, "a", "new");
    home.start("--file a=a.yaml --reload false").wait_for_problem("exit status: 1");
    assert_eq!(file_names(&home), [".nacre-reload.a.yaml.tmp", "a.yaml", "hold"]);
}

#[test]
fn replaced_file_keeps_its_acl_and_does_not_inherit_default_acl() {
    const ACCESS: &str = "system.posix_acl_access";
    let (server, home) = start();
    publish(&server, "a", "new");
    // The ACL u::rw-,u:4001:r--,g::---,m::r--,o::--- in xattr format: version 2, then the tag,
    // permissions and ID of each entry.
    let entries = [(1_u16, 6_u16, !0_u32), (2, 4, 4001), (4, 0, !0), (16, 4, !0), (32, 0, !0)];
    let mut acl = 2_u32.to_le_bytes().to_vec();
    for (tag, permissions, id) in entries {
        acl.extend(
            [&tag.to_le_bytes()[..], &permissions.to_le_bytes(), &id.to_le_bytes()].concat(),
        );
    }
    home.write("with", "old");
    fs::create_dir(home.path("d")).unwrap();
    home.write("d/without", "old");
    setxattr(home.path("with"), ACCESS, &acl, XattrFlags::empty()).unwrap();
    setxattr(home.path("d"), "system.posix_acl_default", &acl, XattrFlags::empty()).unwrap();
    home.start("--file a=with --file a=d/without --once").assert_exit(0);
    let read = |name| {
        assert_eq!(home.read(name), "new");
        let mut buffer = [0; 100];
        getxattr(home.path(name), ACCESS, &mut buffer[..]).ok().map(|end| buffer[..end].to_vec())
    };
    assert_eq!([read("with"), read("d/without")], [Some(acl), None]);
}

#[test]
fn old_file_is_kept_on_full_disk_and_updated_once_space_is_freed() {
    if !is_root_or_skip() {
        return;
    }
    let (server, mut home) = start();
    let script = "mkdir disk && mount -t tmpfs -o size=64k disk disk && exec \"$0\" \"$@\"";
    home.wrapper = vec!["unshare", "--mount", "sh", "-c", script];
    publish(&server, "a", "old");
    let agent = home.start("--file a=disk/a --cache disk/cache");
    agent.wait_status("/files/0/state", "current");
    let path = |name: &str| format!("/proc/{}/cwd/disk/{name}", agent.pid());
    until("the cache exists", || fs::exists(path("cache")).unwrap());
    fs::write(path("ballast"), vec![0; 1 << 20]).expect_err("the disk fills up");
    let new = "new".repeat(4_000);
    publish(&server, "a", &new);
    agent.wait_status("/files/0/state", "stale");
    agent.wait_for_problem(r#""component":"cache","error":"No space left"#);
    assert_eq!(home.read(&path("a")), "old");
    home.remove(&path("ballast"));
    home.wait_for_file(&path("a"), &new);
    agent.wait_status("/problems", serde_json::json!([]));
}

#[test]
fn rapid_changes_are_debounced_and_the_last_content_wins() {
    let (server, home) = start();
    publish(&server, "a", "0");
    let reload = "--reload 'cat a b > seen'";
    let agent = home.start(&format!("--file a=a --file a=b --debounce 500ms {reload}"));
    let never_quiet = home.start("--file a=c --debounce 1h --debounce-max 100ms");
    home.wait_for_file("seen", "00");
    never_quiet.wait_status("/files/0/state", "current");
    let (started_at, before) = (Instant::now(), agent.event_count("reloaded"));
    for number in 1..=100 {
        publish(&server, "a", &number.to_string());
    }
    home.wait_for_file("seen", "100100");
    let reloads = u128::from(agent.event_count("reloaded") - before);
    assert!(reloads <= 2 + started_at.elapsed().as_millis() / 500, "{reloads} reloads");
    home.wait_for_file("c", "100");
}

#[test]
fn hanging_command_delays_neither_health_checks_nor_other_files() {
    let (server, home) = start();
    home.write("hold", "");
    let settings = format!(
        "command-timeout: 1h\nfiles:\n- {{path: a, config: a, reload: '{BLOCKING_COMMAND}'}}\n\
         - {{path: b, config: a, validate: '{BLOCKING_COMMAND}'}}\n\
         - {{path: c, config: a, reload: 'cp c seen'}}\nservices:\n\
         - {{name: orders, port: 1, check-command: '{BLOCKING_COMMAND}', check-timeout: 1h}}\n\
         - {{name: orders, port: 2, check-command: test -e up, check-interval: 100ms}}\n"
    );
    home.write("agent.yaml", settings);
    let _agent = home.start("--settings agent.yaml");
    for content in ["1", "2"] {
        publish(&server, "a", content);
        home.wait_for_file("a", content);
        home.wait_for_file("seen", content);
    }
    home.write("up", "");
    wait_for_listed_ports(&server, &[2]);
    assert!(!home.path("b").exists());
    home.remove("hold");
    home.wait_for_file("b", "2");
}

#[test]
fn a_reload_is_repeated_after_a_timeout_and_after_a_crash() {
    let (server, home) = start();
    publish(&server, "a", "1");
    home.write("hold", "");
    let line = format!("--file a=a --reload '{BLOCKING_COMMAND}; cp a seen'");
    let agent = home.start(&format!("{line} --command-timeout 500ms"));
    agent.wait_for_problem("killed after 500ms");
    assert!(agent.limit_hits("command_timeout") > 0);
    home.remove("hold");
    until("a reload succeeds", || agent.event_count("reloaded") == 1);
    assert_eq!(home.read("seen"), "1");
    drop(agent);

    publish(&server, "a", "2");
    let mut agent = home.start("--file a=a --reload false");
    agent.wait_for_problem("exit status: 1");
    agent.kill();
    home.start(&format!("{line} --once")).assert_exit(0);
    assert_eq!(home.read("seen"), "2");
    // The content is unchanged, so neither validation nor reload runs.
    home.start("--file a=a --once --validate false --reload false").assert_exit(0);
}

#[test]
fn file_is_kept_when_config_is_deleted_or_server_loses_data() {
    let (mut server, home) = start();
    publish(&server, "a", "\u{feff}secret: 1\r\n");
    register_or_deregister(&server, "POST", "127.0.0.1", 1);
    home.write("t", "{{ services.orders | map(attribute='address') | join }}");
    let agent = home.start("--file a=a --watch orders --template t=b");
    home.wait_for_file("a", "\u{feff}secret: 1\r\n");
    home.wait_for_file("b", "127.0.0.1:1");
    delete_config(&server, "a");
    agent.wait_for_problem("config DEFAULT_GROUP@@a does not exist");

    server.kill();
    agent.wait_status("/live", false);
    let mut empty = Server::spawn_on(server.http_port(), &[]);
    empty.wait_ready();
    agent.wait_for_problem("has 0 healthy instances");
    assert_eq!([home.read("a"), home.read("b")], ["\u{feff}secret: 1\r\n", "127.0.0.1:1"]);
    publish(&empty, "a", "2");
    home.wait_for_file("a", "2");
    assert!(!agent.log().contains("secret"));
}

#[test]
fn once_flag_writes_files_and_dry_run_flag_only_prints() {
    let (server, home) = start();
    publish(&server, "p", "# comment\nmax\\ size : 1\\\n  0\r\nname=\\u00e4 $(touch x)\n");
    for (ip, port) in [("127.0.0.2", 1), ("::1", 2), ("127.0.0.1", 3)] {
        register_or_deregister(&server, "POST", ip, port);
    }
    wait_for_listed_ports(&server, &[1, 2, 3]);
    let template = "{% set p = configs.p | from_properties %}{{ p['max size'] }} {{ p.name }}\
                    {% for it in services.orders %} {{ it.address }}{% endfor %}\n";
    home.write("t.html", template);
    let expected = "10 \u{e4} $(touch x) 127.0.0.1:3 127.0.0.2:1 [::1]:2\n";
    let line = "--config p --watch orders --template t.html=link";
    let mut dry = home.start(&format!("{line} --dry-run"));
    dry.assert_exit(0);
    assert_eq!((&*dry.stdout(), file_names(&home)), (expected, vec!["t.html".to_owned()]));

    home.write("real", "old");
    symlink("real", home.path("link")).unwrap();
    home.start(&format!("{line} --once --mode 0604 --validate 'grep -q ::1 $NACRE_FILE'"))
        .assert_exit(0);
    assert_eq!(home.read("real"), expected);
    assert_eq!(fs::metadata(home.path("real")).unwrap().mode() & 0o777, 0o604);
    assert_eq!(file_names(&home), ["link", "real", "t.html"]);

    let log = home.start(&format!("{line} --dry-run --min-instances 4")).assert_exit(1);
    assert_contains(&log, "has 3 healthy instances, fewer than the minimum of 4");
    assert_contains(
        &home.start("--file missing=m --once 300ms").assert_exit(1),
        "not complete after",
    );
}

#[test]
fn template_errors_and_limits_are_reported() {
    let (server, home) = start();
    publish(&server, "a", &"x".repeat(100_000));
    home.write("undefined", "\n{{ configs.b }}");
    home.write("large", "{% for _ in range(400) %}{{ configs.a }}{% endfor %}");
    home.write(
        "slow",
        "{% for _ in range(9999) %}{% for _ in range(9999) %}{% endfor %}{% endfor %}",
    );
    let agent =
        home.start("--config a --template undefined=u --template large=l --template slow=s");
    for text in ["undefined:2: undefined value", "output exceeds", "more than 5000000 instructions"]
    {
        agent.wait_for_problem(text);
    }
    assert!(agent.limit_hits("template") >= 2);
    assert_eq!(file_names(&home), ["large", "slow", "undefined"]);
}

#[test]
fn empty_output_and_invalid_addresses_are_not_written() {
    let (server, home) = start();
    register_or_deregister(&server, "POST", "127.0.0.1", 0);
    register_or_deregister(&server, "POST", "127.0.0.1", 1);
    wait_for_listed_ports(&server, &[0, 1]);
    home.write("t", "{{ services.orders | map(attribute='address') | join }}");
    symlink("missing/real", home.path("link")).unwrap();
    home.start("--watch orders --template t=link --once").assert_exit(0);
    assert_eq!(home.read("missing/real"), "127.0.0.1:1");

    home.write("t", " \n");
    home.start("--watch orders --template t=link").wait_for_problem("output is empty");
    assert_eq!(home.read("link"), "127.0.0.1:1");
    home.start("--watch orders --template t=link --allow-empty --once").assert_exit(0);
    assert_eq!(home.read("link"), " \n");
}

#[test]
fn cache_keeps_last_valid_content_of_invalid_or_deleted_configs() {
    let (mut server, home) = start();
    let line = "--cache cache --file a=a --file b=b --validate 'grep -q good $NACRE_FILE'";
    for data_id in ["a", "b"] {
        publish(&server, data_id, "good");
    }
    home.start(&format!("{line} --once")).assert_exit(0);
    publish(&server, "a", "bad");
    delete_config(&server, "b");
    let mut agent = home.start(line);
    agent.wait_for_problem("validation failed");
    agent.wait_for_problem("does not exist");
    agent.signal(Signal::TERM);
    agent.assert_exit(0);

    server.kill();
    for name in ["a", "b"] {
        home.remove(name);
    }
    home.start(&format!("{line} --once")).assert_exit(0);
    assert_eq!([home.read("a"), home.read("b")], ["good", "good"]);
}
