//! The killed store, the killed cluster and the backup of every release open whole, and accept
//! writes. `data/releases/README.md` describes the fixtures.

use nacre_testkit::catalog;
use nacre_testkit::paths::repository;
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, binary};
use nacre_testkit::skip::{has_programs, skipped};
use nacre_testkit::tool::{run_ok, run_tool, run_tool_with};
use nacre_testkit::wait::until;
use serde_json::{Map, Value};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const NAMESPACES: [&str; 4] = ["--map-root-user", "--net", "--pid", "--kill-child"];

/// The number of records and the digest of each table.
type Tables = Map<String, Value>;

struct Release {
    home: Directory,
    /// What release 0.7.0 reads from each data directory.
    expected: Value,
}

fn fixtures() -> PathBuf {
    repository().join("tests/crash/data/releases")
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

fn tables_of_backup(backup: &Path) -> Tables {
    let manifest = read_json(&backup.join("manifest.json"));
    let tables = manifest["manifest"]["families"].as_object().unwrap().values();
    let summary = |it: &Value| format!("{} {}", it["records"], it["digest"].as_str().unwrap());
    tables.map(|it| (it["name"].as_str().unwrap().to_owned(), summary(it).into())).collect()
}

fn read_tables(data: &Path) -> Tables {
    let scratch = Directory::new("release-backup");
    let backup = scratch.path().join("backup");
    // A stopped member cannot know that its data is current, and exits with 7.
    let output = run_tool(data, &["backup", backup.to_str().unwrap()]);
    assert!([0, 7].contains(&output.exit), "{}", output.stderr);
    tables_of_backup(&backup)
}

/// A start raises the version, ends the locks whose holders have gone, and checks the health of
/// the persistent instances, so only their number stays.
fn unaffected_by_a_start(mut tables: Tables) -> Tables {
    tables.retain(|name, _| !["cluster", "global", "lock"].contains(&name.as_str()));
    tables["instance"] = tables["instance"].as_str().unwrap().split(' ').next().into();
    tables
}

fn can_isolate() -> bool {
    if !has_programs(&["unshare", "ip", "tar"]) {
        return false;
    }
    let probe = Command::new("unshare").args(NAMESPACES).arg("true").status().unwrap();
    if !probe.success() {
        skipped("cannot create a network namespace");
    }
    probe.success()
}

impl Release {
    /// Returns each release that has the archive, with the archive unpacked.
    fn all_with(archive: &str) -> impl Iterator<Item = Self> {
        let mut releases =
            Vec::from_iter(fs::read_dir(fixtures()).unwrap().map(|it| it.unwrap().path()));
        releases.retain(|release| release.join(archive).exists());
        releases.sort();
        assert!(releases.len() >= 8, "{releases:?}");

        releases.into_iter().map(move |release| {
            println!("release {}", release.file_name().unwrap().display());
            let home = Directory::new("release");
            let mut tar = Command::new("tar");
            run_ok(
                tar.args(["--no-same-owner", "-xzf"])
                    .arg(release.join(archive))
                    .current_dir(home.path()),
            );
            Self { home, expected: read_json(&release.join("tables.json")) }
        })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn expected_tables(&self, name: &str) -> Tables {
        self.expected[name].as_object().unwrap().clone()
    }

    /// Starts a node for each list of arguments, all in a network namespace with only loopback.
    fn start(&self, nodes: &[String]) -> Process {
        let start = |arguments| format!(r#""$0" -D nacre.store.reserve-bytes=0 {arguments} & "#);
        let script =
            format!("ip link set lo up; {}wait", String::from_iter(nodes.iter().map(start)));

        let mut unshare = Command::new("unshare");
        unshare.args(NAMESPACES).args(["sh", "-c", &script]).arg(binary());
        Process(unshare.current_dir(self.home.path()).spawn().unwrap())
    }

    /// Checks that running nodes have these tables and the current version, and accept a write.
    fn assert_whole(&self, nodes: &[&str], expected: Tables) {
        let expected = unaffected_by_a_start(expected);

        for data in nodes.iter().map(|node| self.path(node)) {
            until("the node is ready", || run_tool(&data, &["status", "--ready"]).exit == 0);
            let version = run_tool(&data, &["status", "--json"]).json()["cluster_version"].take();
            assert!((11..=catalog::cluster_version().into()).contains(&version.as_u64().unwrap()));

            assert_eq!(unaffected_by_a_start(read_tables(&data)), expected);
        }
        run_tool_with(&self.path(nodes[0]), &["user", "add", "added"], "Added-pass-1\n")
            .expect_ok();
    }
}

#[test]
fn killed_store_of_every_release_opens_whole() {
    if !can_isolate() {
        return;
    }
    for release in Release::all_with("data.tar.gz") {
        assert_eq!(read_tables(&release.path("data")), release.expected_tables("data"));

        let _node = release.start(&["--data data".to_owned()]);
        release.assert_whole(&["data"], release.expected_tables("data"));
    }
}

#[test]
fn only_an_accepted_change_of_users_raises_the_version_of_a_stopped_node() {
    if !has_programs(&["tar"]) {
        return;
    }
    let mut releases = Release::all_with("data.tar.gz");
    let release = releases.find(|it| it.expected["data"]["networks"].is_string()).unwrap();
    let data = release.path("data");
    let before = read_tables(&data)["cluster"].clone();

    run_tool_with(&data, &["user", "admin"], "Other-pass-1\n").assert_exit(1, "already exists");
    assert_eq!(read_tables(&data)["cluster"], before);

    run_tool_with(&data, &["user", "add", "added"], "Added-pass-1\n").expect_ok();
    assert_ne!(read_tables(&data)["cluster"], before);
}

#[test]
fn backup_of_every_release_is_restored_whole() {
    if !can_isolate() {
        return;
    }
    for release in Release::all_with("data.tar.gz").filter(|it| it.path("backup").exists()) {
        let backup = release.path("backup");
        run_tool(&release.path("restored"), &["restore", backup.to_str().unwrap()]).expect_ok();

        let _node = release.start(&["--data restored".to_owned()]);
        release.assert_whole(&["restored"], tables_of_backup(&backup));
    }
}

#[test]
fn killed_cluster_of_every_release_opens_whole_without_one_member() {
    if !can_isolate() {
        return;
    }
    for release in Release::all_with("cluster.tar.gz") {
        for node in ["n1", "n2", "n3"] {
            assert_eq!(read_tables(&release.path(node)), release.expected_tables(node));
        }

        fs::write(release.path("secret"), "a secret that all of them know").unwrap();
        let arguments = |number| {
            format!(
                "--data n{number} --host 127.0.0.{number} --port 41848 \
                 -D nacre.cluster.secret.file=secret \
                 -D nacos.inetutils.ip-address=127.0.0.{number} \
                 -D nacos.member.list=127.0.0.1:41848,127.0.0.2:41848,127.0.0.3:41848"
            )
        };
        let _nodes = release.start(&[1, 2].map(arguments));
        release.assert_whole(&["n1", "n2"], release.expected_tables("n1"));
    }
}
