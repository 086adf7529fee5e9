//! Encryption of the data directory with a key from a key service (Kubernetes' KMS v2).

use crate::wire::auth::AuthServer;
use crate::wire::instances_file::{listed_addresses, register_and_save};
use crate::wire::scheduled_backups as scheduled;
use crate::wire::support::*;
use nacre_client::instance;
use nacre_proto::services::Message;
use nacre_proto::services::key_management::{
    DECRYPT, DecryptRequest, DecryptResponse, ENCRYPT, EncryptRequest, EncryptResponse, STATUS,
    StatusResponse,
};
use nacre_testkit::backups::{list_backups, start_with_backups};
use nacre_testkit::grpc_server::{GrpcServer, Reply};
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::server::{Server, binary};
use nacre_testkit::timeline::expect_rows;
use nacre_testkit::tool::*;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

const SECRET: &str = "a-very-secret-password";

/// A mock KMS that "encrypts" by adding a numeric key, so ciphertexts of different keys differ.
pub struct MockKms {
    socket: PathBuf,
    key: Arc<AtomicU8>,
    server: Option<GrpcServer>,
}

impl MockKms {
    pub fn start(dir: &Path) -> Self {
        let socket = dir.join("kms.sock");
        let mut service = Self { socket, key: Arc::new(AtomicU8::new(1)), server: None };
        service.listen();
        service
    }

    fn listen(&mut self) {
        let key = self.key.clone();
        self.server = Some(GrpcServer::listen_on_socket(&self.socket, move |path, message| {
            let key = key.load(Ordering::SeqCst);
            let shift = |bytes: &[u8], by: u8| -> Vec<u8> {
                bytes.iter().map(|byte| byte.wrapping_add(by)).collect()
            };
            let key_id = format!("key-{key}");
            Reply::Message(match path {
                STATUS => {
                    let (version, healthz) = ("v2".to_owned(), "ok".to_owned());
                    StatusResponse { version, healthz, key_id }.encode_to_vec()
                }
                ENCRYPT => {
                    let request = EncryptRequest::decode(message).expect("an EncryptRequest");
                    assert_eq!(request.plaintext.len(), 64);
                    let ciphertext = shift(&request.plaintext, key);
                    let annotations = [("a.example.org".to_owned(), vec![key])].into();
                    EncryptResponse { ciphertext, key_id, annotations }.encode_to_vec()
                }
                DECRYPT => {
                    let request = DecryptRequest::decode(message).expect("a DecryptRequest");
                    let by = request.annotations["a.example.org"][0];
                    assert_eq!(request.key_id, format!("key-{by}"));
                    // The mock KMS keeps only its current and its previous key.
                    if by + 1 < key {
                        return Reply::Status(5);
                    }
                    let plaintext = shift(&request.ciphertext, by.wrapping_neg());
                    DecryptResponse { plaintext }.encode_to_vec()
                }
                other => panic!("{other}"),
            })
        }));
    }

    pub fn kms_setting(&self) -> String {
        format!("nacre.data.kms=unix:{}", self.socket.display())
    }
}

fn collect_leaks(dir: &Path, secrets: &[&[u8]], found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            collect_leaks(&path, secrets, found);
        } else if let Ok(bytes) = fs::read(&path) {
            let contains = |secret: &&[u8]| bytes.windows(secret.len()).any(|part| part == *secret);
            if secrets.iter().any(contains) {
                found.push(path);
            }
        }
    }
}

fn files_with_secrets(dir: &Path, secrets: &[&[u8]]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    collect_leaks(dir, secrets, &mut found);
    found
}

const CONFIG_PATH: &str = "/nacos/v1/cs/configs?dataId=db&group=G";

fn publish_secret(server: &Server) {
    send_ok(server, "POST", &format!("{CONFIG_PATH}&content={SECRET}"));
}

fn serves_secret(server: &Server) -> bool {
    send(server, "GET", CONFIG_PATH).text() == SECRET
}

#[test]
fn directory_and_backup_contain_no_plaintext() {
    let scratch = scratch_dir("at-rest");
    let mut service = MockKms::start(scratch.path());
    let setting = service.kms_setting();
    let mut server = Server::start_with(&["-D", &setting]);
    publish_secret(&server);
    let dir = data_dir(&server);
    let backup = scratch.path().join("backup");
    run_tool(&dir, &["backup", backup.to_str().unwrap()]).expect_ok();
    // When the KMS rotates its key, the node re-encrypts its data key without a restart.
    let envelope = || fs::read_to_string(dir.join("raft/data.key")).expect("the envelope");
    assert!(envelope().contains("key-1"));
    service.key.store(2, Ordering::SeqCst);
    until_metric(&server, "nacre_data_key_checks_total{outcome=\"renewed\"}", 1.0);
    assert!(envelope().contains("key-2"));
    // While the KMS is down, the node keeps serving; operations that need it fail with the reason.
    service.server = None;
    send_ok(&server, "POST", &format!("/nacos/v1/cs/configs?dataId=x&group=G&content={SECRET}2"));
    assert!(serves_secret(&server));
    let second = scratch.path().join("second");
    run_tool(&dir, &["backup", second.to_str().unwrap()]).assert_exit(2, "key service");
    assert!(!second.exists());
    server.terminate();
    assert_eq!(files_with_secrets(&dir, &[SECRET.as_bytes()]), [] as [PathBuf; 0]);
    assert_eq!(files_with_secrets(&backup, &[SECRET.as_bytes()]), [] as [PathBuf; 0]);
    run_tool(&dir, &["verify"]).assert_exit(2, "key service");
    // Once the KMS is back, everything works, even without the setting: `data.key` names the KMS.
    service.listen();
    run_tool(&dir, &["verify"]).assert_exit(0, "fine");
    run_tool(&dir, &["inspect", "configs"]).assert_exit(0, "db");
    server.start_again();
    assert!(serves_secret(&server));
    server.terminate();
    // A backup has its own key, so it can be restored into an encrypted or a plaintext directory.
    for (name, settings, flag, is_plaintext) in [
        ("configured", &*setting, None, false),
        ("unconfigured", "", None, false),
        ("plain", "", Some("--plaintext"), true),
    ] {
        let target = scratch.path().join(name);
        fs::create_dir_all(target.join("conf")).expect("a new directory");
        fs::write(target.join("conf/application.properties"), settings).expect("the settings");
        let arguments: Vec<_> =
            ["restore", backup.to_str().unwrap()].into_iter().chain(flag).collect();
        run_tool(&target, &arguments).expect_ok();
        run_tool(&target, &["inspect", "configs"]).assert_exit(0, "db");
        assert_eq!(
            !files_with_secrets(&target, &[SECRET.as_bytes()]).is_empty(),
            is_plaintext,
            "{name}"
        );
    }
}

#[test]
fn encryption_enabled_by_flag_survives_restore_and_reset() {
    let scratch = scratch_dir("at-rest-replace");
    let mut service = MockKms::start(scratch.path());
    let mut server = Server::start();
    publish_secret(&server);
    let (dir, backup) = (data_dir(&server), scratch.path().join("backup"));
    let backup = backup.to_str().unwrap();
    run_tool(&dir, &["backup", backup]).expect_ok();
    server.terminate();
    server.add_arguments(&["-D", &service.kms_setting()]);
    server.start_again();
    server.terminate();

    service.server = None;
    run_tool(&dir, &["restore", "--replace", backup]).assert_exit(2, "key service");
    service.listen();
    run_tool(&dir, &["inspect", "configs"]).assert_exit(0, "db");
    run_tool(&dir, &["cluster", "reset"]).assert_exit(0, "previous data");
    // Simulate a data reset that was interrupted between its two directory renames.
    std::fs::rename(dir.join("raft"), dir.join("raft.reset")).expect("rename");
    run_tool(&dir, &["cluster", "reset"]).expect_ok();
    assert!(dir.join("raft/data.key").exists());
    run_tool(&dir, &["restore", "--replace", backup]).assert_exit(0, "encryption at rest: on");
    assert_eq!(files_with_secrets(&dir, &[SECRET.as_bytes()]), [] as [PathBuf; 0]);
    server.start_again();
    assert!(serves_secret(&server));

    let empty = scratch.path().join("empty");
    run_tool(&empty, &["restore", backup, "-D", &service.kms_setting()]).expect_ok();
    assert_eq!(files_with_secrets(&empty, &[SECRET.as_bytes()]), [] as [PathBuf; 0]);
}

#[test]
fn restore_and_reset_work_with_a_damaged_key_file_and_keep_encryption() {
    let scratch = scratch_dir("at-rest-damaged");
    let service = MockKms::start(scratch.path());
    let mut server = Server::start();
    publish_secret(&server);
    let dir = data_dir(&server);
    let backups = ["plain", "encrypted"].map(|name| scratch.path().join(name));
    let [plain, encrypted] = backups.each_ref().map(|path| path.to_str().unwrap());
    run_tool(&dir, &["backup", plain]).expect_ok();
    server.terminate();
    run_tool(&dir, &["restore", "--replace", plain, "-D", &service.kms_setting()]).expect_ok();
    run_tool(&dir, &["backup", encrypted]).expect_ok();
    let damage = || fs::write(dir.join("raft/data.key"), "junk").expect("damage the key");

    damage();
    run_tool(&dir, &["restore", "--replace", encrypted]).assert_exit(0, "encryption at rest: on");
    damage();
    run_tool(&dir, &["restore", "--replace", plain]).assert_exit(2, "--plaintext");
    for _ in 0..2 {
        run_tool(&dir, &["cluster", "reset"]).assert_exit(0, "only with nacre.data.kms");
    }
    server.respawn();
    let exit = server.wait_exit(nacre_testkit::wait::WAIT);
    assert_eq!(exit.and_then(|status| status.code()), Some(5), "{}", server.log_tail());
    server.add_arguments(&["-D", &service.kms_setting()]);
    server.start_again();
    publish_secret(&server);
    server.terminate();
    assert_eq!(files_with_secrets(&dir.join("raft"), &[SECRET.as_bytes()]), [] as [PathBuf; 0]);
}

#[test]
fn remote_backup_of_an_encrypted_node_is_encrypted() {
    let scratch = scratch_dir("at-rest-remote");
    let service = MockKms::start(scratch.path());
    let auth = AuthServer::start_with(&["-D", &service.kms_setting()]);
    let published = auth.send("POST", CONFIG_PATH, &format!("content={SECRET}"), &auth.admin_token);
    assert_eq!(published.status, 200);

    let backup = scratch.path().join("backup");
    let mut command = Command::new(binary());
    command.env_clear().env("NACRE_TOKEN", &auth.admin_token);
    run_ok(command.args(["backup", "--server", &auth.server.address()]).arg(&backup));
    assert_eq!(files_with_secrets(&backup, &[SECRET.as_bytes()]), [] as [PathBuf; 0]);

    let restored = scratch.path().join("restored");
    let setting = service.kms_setting();
    run_tool(&restored, &["restore", backup.to_str().unwrap(), "-D", &setting]).expect_ok();
    run_tool(&restored, &["inspect", "configs"]).assert_exit(0, "db");
}

#[test]
fn scheduled_backups_of_an_encrypted_directory_are_encrypted() {
    let scratch = scratch_dir("at-rest-scheduled");
    let mut service = MockKms::start(scratch.path());
    let backups = scratch.path().join("backups");
    let mut server = start_with_backups(&backups, 1, &["-D", &service.kms_setting()]);
    publish_secret(&server);
    scheduled::wait_for_backups(&server, 2);
    // If the KMS is unavailable, the backup fails instead of being written in plaintext.
    service.server = None;
    until_metric(&server, "nacre_backup_failing", 1.0);
    run_tool(&data_dir(&server), &["status"]).assert_exit(1, "key service");
    server.terminate();
    assert_eq!(files_with_secrets(&backups, &[SECRET.as_bytes()]), [] as [PathBuf; 0]);
    service.listen();
    let (newest, target) = (list_backups(&backups).pop().unwrap(), scratch.path().join("new"));
    run_tool(&target, &["restore", newest.to_str().unwrap()]).expect_ok();
    run_tool(&target, &["inspect", "configs"]).assert_exit(0, "db");
}

#[test]
fn plaintext_directory_is_encrypted_at_startup() {
    let scratch = scratch_dir("at-rest-later");
    let service = MockKms::start(scratch.path());
    let mut server = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    let response =
        crate::wire::auth::post(&server, "/nacos/v3/auth/user/admin", "password=first-secret", "");
    assert_eq!(response.status, 200, "{}", response.text());
    let token = crate::wire::auth::log_in(&server, "nacos", "first-secret");
    let path = format!("{CONFIG_PATH}&content={SECRET}");
    assert_eq!(crate::wire::auth::send(&server, "POST", &path, "", &token).status, 200);
    let dir = data_dir(&server);
    until("the token key is saved", || dir.join("token.key").exists());
    let key = fs::read(dir.join("token.key")).expect("the token key");
    server.terminate();
    assert!(!files_with_secrets(&dir, &[SECRET.as_bytes()]).is_empty());
    server.add_arguments(&["-D", &service.kms_setting()]);
    server.start_again();
    let read = crate::wire::auth::send(&server, "GET", CONFIG_PATH, "", &token);
    assert_eq!(read.text(), SECRET, "the old token is still valid");
    server.kill();
    assert_eq!(files_with_secrets(&dir, &[SECRET.as_bytes(), &key]), [] as [PathBuf; 0]);
    server.start_again();
    assert_eq!(crate::wire::auth::send(&server, "GET", CONFIG_PATH, "", &token).text(), SECRET);
}

#[test]
fn startup_completes_an_interrupted_exchange_of_the_store() {
    let mut server = Server::start();
    publish_secret(&server);
    server.terminate();
    let dir = data_dir(&server);
    fs::rename(dir.join("raft"), dir.join("raft.pending")).expect("rename");

    server.start_again();

    assert!(serves_secret(&server));
}

#[test]
fn a_panic_in_the_key_service_client_fails_only_that_call() {
    let scratch = scratch_dir("at-rest-panic");
    let service = MockKms::start(scratch.path());
    let server = crate::wire::jobs::server_with_failpoint("kms", &["-D", &service.kms_setting()]);
    assert!(server.log().contains("internal error in kms"), "{}", server.log());
    publish_secret(&server);
}

#[test]
fn instances_file_appends_are_encrypted_and_reloaded() {
    let scratch = scratch_dir("at-rest-instances");
    let kms = MockKms::start(scratch.path());
    let mut server = Server::start();
    let provider = client(&server);
    register_and_save(&server, &provider, SECRET, "127.0.1.1");
    server.kill();
    server.add_arguments(&["-D", &kms.kms_setting()]);
    server.start_again();
    assert_eq!(
        listed_addresses(&server, SECRET),
        ["127.0.1.1:80"],
        "the plaintext file is converted"
    );
    until_metric(&server, "nacre_instances_file_snapshots_total", 1.0);
    let written = metric(&server, "nacre_instances_file_written_bytes_total");
    let provider = client(&server);
    provider.register(&service(SECRET), &instance("127.0.1.2", 80, &[])).expect("register");
    until_metric(&server, "nacre_instances_file_written_bytes_total", written + 1.0);
    server.kill();
    assert_eq!(files_with_secrets(&data_dir(&server), &[SECRET.as_bytes()]), [] as [PathBuf; 0]);
    server.start_again();
    assert_eq!(listed_addresses(&server, SECRET), ["127.0.1.1:80", "127.0.1.2:80"]);
}

#[test]
fn restore_encrypts_the_saved_instances_with_the_new_key() {
    let scratch = scratch_dir("at-rest-instances");
    let service = MockKms::start(scratch.path());
    let mut server = Server::start_with(&["-D", &service.kms_setting()]);
    let name = nacre_client::ServiceName::public("confidential-service");
    let provider = nacre_testkit::grpc::client(&server);
    provider.register(&name, &nacre_client::instance("192.0.2.1", 80, &[])).expect("register");
    let (dir, backup) = (data_dir(&server), scratch.path().join("backup"));
    run_tool(&dir, &["backup", backup.to_str().unwrap()]).expect_ok();
    server.terminate();

    run_tool(&dir, &["restore", "--replace", backup.to_str().unwrap()]).expect_ok();
    assert_eq!(files_with_secrets(&dir, &[b"confidential-service"]), [] as [PathBuf; 0]);

    server.start_again();
    let list = "/nacos/v1/ns/instance/list?serviceName=confidential-service";
    assert_eq!(nacre_testkit::http::get_json(&server, list)["hosts"][0]["ip"], "192.0.2.1");
}

#[test]
fn timeline_is_encrypted_later_and_survives_a_key_rotation() {
    let scratch = scratch_dir("at-rest-timeline");
    let service = MockKms::start(scratch.path());
    let mut server = Server::start();
    let timeline = data_dir(&server).join("timeline");
    publish_config(&config_client(&server), SECRET, "1");
    server.terminate();
    assert_eq!(files_with_secrets(&timeline, &[SECRET.as_bytes()]).len(), 1);

    server.add_arguments(&["-D", &service.kms_setting()]);
    server.start_again();
    publish_config(&config_client(&server), SECRET, "2");
    service.key.store(2, Ordering::SeqCst);
    until_metric(&server, "nacre_data_key_checks_total{outcome=\"renewed\"}", 1.0);
    server.terminate();
    assert_eq!(files_with_secrets(&timeline, &[SECRET.as_bytes()]), [] as [PathBuf; 0]);

    server.start_again();
    expect_rows(&server, &format!("dataId={SECRET}"), &["config-published"; 2]);
}
