//! Removes, empties and swaps each file of a data directory in turn. No acknowledged write is lost,
//! whether the node starts without the file or not.

use crate::wire::at_rest::MockKms;
use crate::wire::store_files::{Contents, assert_refused, content, publish, read_files};
use nacre_testkit::http::get_text;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{Server, setting_args};
use nacre_testkit::tool::{data_dir, scratch_dir};
use nacre_testkit::wait::{until, until_some};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// Makes the node write `token.key` and `first-administrator.token`.
const ADMIN_AUTH: &str = "nacos.core.auth.admin.enabled=true";

/// The node must refuse to start if one of these is wrong, and must start despite any other file.
const ESSENTIAL: [&str; 3] = ["raft/data.key", "raft/log.wal", "raft/state.redb"];

#[derive(Debug, Clone, Copy)]
enum Fault {
    Remove,
    Empty,
    Swap,
}

struct Trial<'a> {
    server: &'a mut Server,
    /// The files of another node.
    donor: Contents,
    is_member: bool,
    acknowledged: usize,
}

impl Trial<'_> {
    fn run(&mut self) {
        self.write_and_kill();
        let names: Vec<_> = read_files(&data_dir(self.server)).into_keys().collect();
        assert!(names.iter().any(|name| name == "token.key"), "{names:?}");
        self.server.start_again();

        for name in &names {
            for fault in [Fault::Remove, Fault::Empty, Fault::Swap] {
                eprintln!("{fault:?} {}", name.display());
                self.try_fault(name, fault);
            }
        }
    }

    /// The kill comes before the next checkpoint, so the write is only in the log.
    fn write_and_kill(&mut self) {
        let name = self.acknowledged.to_string();
        until("a write", || publish(self.server, &name, &name));
        self.acknowledged += 1;
        self.server.kill();
    }

    fn assert_has_all_writes(&self) {
        for name in (0..self.acknowledged).map(|number| number.to_string()) {
            assert_eq!(content(self.server, &name), Some(name.clone()));
        }
    }

    fn try_fault(&mut self, name: &Path, fault: Fault) {
        self.write_and_kill();
        let data = data_dir(self.server);
        let (path, saved) = (data.join(name), self.server.home().join("saved"));
        fs::rename(&path, &saved).unwrap();
        match fault {
            Fault::Remove => {}
            Fault::Empty => fs::write(&path, "").unwrap(),
            Fault::Swap => fs::write(&path, self.donor_file(name)).unwrap(),
        }

        let before = read_files(&data);
        let has_started = self.try_start();
        assert_eq!(has_started, !ESSENTIAL.iter().any(|essential| name == *essential));
        if has_started {
            self.assert_has_all_writes();
            self.write_and_kill();
        } else {
            let error = assert_refused(self.server, before);
            assert!(error.contains("put it back"), "{error}");
            assert_eq!(error.contains("nacre cluster reset"), self.is_member, "{error}");
            assert_eq!(error.contains("restore"), !self.is_member, "{error}");
        }

        fs::rename(saved, path).unwrap();
        self.server.start_again();
        self.assert_has_all_writes();
    }

    /// The timeline's files are numbered, so the donor may have another one of that kind.
    fn donor_file(&self, name: &Path) -> &[u8] {
        let is_same_kind =
            |other: &Path| (other.parent(), other.extension()) == (name.parent(), name.extension());
        let similar = || self.donor.iter().find(|(other, _)| is_same_kind(other)).map(|it| it.1);
        self.donor.get(name).or_else(similar).expect("a file of the donor")
    }

    fn try_start(&mut self) -> bool {
        self.server.respawn();
        until_some("the node is ready or has exited", || {
            if self.server.wait_exit(Duration::ZERO).is_some() {
                return Some(false);
            }
            get_text(&*self.server, "/v3/console/health/readiness").map(|_| true)
        })
    }
}

/// Stops a node, and returns its files.
fn take_files(server: &mut Server) -> Contents {
    until("the token key", || data_dir(server).join("token.key").exists());
    until("a write", || publish(server, "donor", "1"));
    server.terminate();
    read_files(&data_dir(server))
}

fn run_matrix(is_member: bool, is_encrypted: bool) {
    let scratch = scratch_dir("store-matrix");
    let kms = MockKms::start(scratch.path());
    let kms_setting = kms.kms_setting();
    let settings = if is_encrypted { vec![ADMIN_AUTH, &kms_setting] } else { vec![ADMIN_AUTH] };

    let (mut cluster, mut standalone);
    let servers: &mut [Server] = if is_member {
        cluster = Nodes::start_with(3, &settings);
        &mut cluster.nodes
    } else {
        standalone = [0, 1].map(|_| Server::start_with(&setting_args(&settings)));
        &mut standalone
    };

    // A clean stop flushes the timeline, so that both nodes have all kinds of files.
    let [_, donor] = [0, 1].map(|node| {
        let files = take_files(&mut servers[node]);
        servers[node].start_again();
        files
    });
    Trial { server: &mut servers[0], donor, is_member, acknowledged: 0 }.run();
}

#[test]
fn plain_standalone_node_loses_no_write() {
    run_matrix(false, false);
}

#[test]
fn encrypted_standalone_node_loses_no_write() {
    run_matrix(false, true);
}

#[test]
fn plain_member_loses_no_write() {
    run_matrix(true, false);
}

#[test]
fn encrypted_member_loses_no_write() {
    run_matrix(true, true);
}
