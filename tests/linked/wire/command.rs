//! Misspelt settings that abort startup, whichever source they come from.

use nacre::settings::{Settings, Sources};
use nacre_testkit::server::{Directory, binary};
use nacre_testkit::tool::run;
use std::process::Command;

const EXIT_SETTING: i32 = 3;

#[test]
fn near_miss_of_a_protective_key_is_an_error_in_every_source() {
    let home = Directory::new("command");
    let read_variable = |name: &str| {
        let environment = vec![(name.to_owned(), "true".to_owned())];
        Settings::read(&Sources { environment, cpus: vec![0], ..Sources::default() }).map(drop)
    };
    for (name, topic) in [
        ("nacos.remote.server.rpc.tls.enabled", "TLS"),
        ("nacos.remote.server.rpc.tls.mutualAuthEnabled", "TLS"),
        ("nacos.remote.server.grpc.tls.enableTls", "TLS"),
        ("nacos.remote.server.tls.enabled", "TLS"),
        ("server.ssl.client-auht", "TLS"),
        ("server.ssl.cert", "TLS"),
        ("sever.ssl.certificate", "TLS"),
        ("server.tls.enabled", "TLS"),
        ("nacre.auth.ldap.tls", "authentication"),
        ("nacre.auth.ext-authz.url", "authorization"),
        ("nacre.ext-authz.address", "authorization"),
        ("nacre.data.ksm", "encryption"),
        ("nacos.config.encryption", "encryption"),
        ("nacre.cluster.max-verison", "cluster version"),
    ] {
        let (reason, line) = (format!("unknown {topic} key"), format!("{name}=true"));
        let mut command = Command::new(binary());
        command.env_clear().arg("--data").arg(home.path().join("data")).args(["-D", &line]);
        let output = run(&mut command);
        assert_eq!(output.exit, EXIT_SETTING, "{name}: {}", output.stderr);
        assert!(output.stderr.contains(&reason), "{name}: {}", output.stderr);

        let file = Some(("app.properties".into(), line.into()));
        let from_file =
            Settings::read(&Sources { file, cpus: vec![0], ..Sources::default() }).map(drop);
        let variable = name.to_uppercase().replace(['.', '-'], "_");
        for result in [from_file, read_variable(&variable)] {
            assert!(result.expect_err(name)[0].to_string().contains(&reason), "{name}");
        }
    }

    for unrelated in ["SSL_CERT_FILE", "NACRE_AUTH_PORT", "NACOS_REMOTE_PEER_RPC_TLS_ENABLETLS"] {
        assert_eq!(read_variable(unrelated), Ok(()));
    }
}
