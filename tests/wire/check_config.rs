//! Tests of `nacre check-config`. No setting or settings file may be ignored silently.

mod image_swap;

use crate::wire::auth::{log_in, post};
use crate::wire::auth_attacks::{ADMIN_CLAIMS, HS256_HEADER, forge_token};
use crate::wire::support::until;
use nacre_testkit::certificates::Certificates;
use nacre_testkit::http::send_with;
use nacre_testkit::server::{Directory, Server, binary, free_port};
use serde_json::Value;
use std::fs;
use std::process::{Command, Output};

const TOKEN_KEY: &str = "nacos.core.auth.plugin.nacos.token.secret.key";

/// The key in the env files of nacos-docker, and its decoded bytes.
const WELL_KNOWN_KEY: &str = "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=";
const WELL_KNOWN_KEY_BYTES: &[u8] = b"ThisIsMyCustomSecretKey012345678";

const CLUSTER_SECRET: (&str, &str) = ("NACRE_CLUSTER_SECRET", "a secret of the cluster");

/// A directory with the layout of the container image.
struct ImageHome(Directory);

impl ImageHome {
    fn new(files: &[(&str, &str)]) -> Self {
        let home = Directory::new("check-config");
        for (name, text) in files {
            let path = home.path().join(name);
            fs::create_dir_all(path.parent().expect("a parent")).expect("create the directory");
            fs::write(path, text).expect("write the file");
        }
        Self(home)
    }

    fn with_properties(text: &str) -> Self {
        Self::new(&[("conf/application.properties", text)])
    }

    fn run_nacre(&self, arguments: &[&str], environment: &[(&str, &str)]) -> Output {
        let mut command = Command::new(binary());
        command.current_dir(self.0.path()).env_clear().env("NACRE_HOME", self.0.path());
        command.args(arguments).envs(environment.iter().copied()).output().expect("run nacre")
    }

    fn json_report(&self, arguments: &[&str], environment: &[(&str, &str)]) -> Value {
        let output =
            self.run_nacre(&[&["check-config", "--json"], arguments].concat(), environment);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice(&output.stdout).expect("JSON")
    }
}

fn assert_entry(report: &Value, list: &str, parts: &[&str]) {
    let mut entries = report[list].as_array().expect("a list").iter().map(Value::to_string);
    let found = entries.any(|entry| parts.iter().all(|part| entry.contains(part)));
    assert!(found, "{list} lacks {parts:?}: {:#}", report[list]);
}

#[test]
fn report_lists_values_and_sources_hides_secrets_and_writes_no_files() {
    let home = ImageHome::with_properties(
        "server.port=1000\nspring.sql.init.platform=mysql\ndb.url[0]=jdbc:mysql://[::1]/n\n\
         db.password.0=SECRET\nmy.key=SECRET\ndb.url.1=jdbc:mysql://u:SECRET@h/n\n\
         nacos.core.auth.server.identity.value=SECRET\n",
    );
    let environment = [("DB_USER_0", "me"), ("JAVA_OPT", "-Xmx1g -Ddb.password=SECRET")];
    let report = home.json_report(&["--port", "2000"], &environment);
    assert_eq!(report["node"]["grpc"], "127.0.0.1:3000 (plaintext)");
    assert_eq!(report["node"]["storage"], "mysql at [::1]:3306, database n");
    assert_entry(&report, "settings", &["nacos.server.main.port", "2000", "--port"]);
    assert_entry(&report, "settings", &["db.user.0", "me", "environment variable DB_USER_0"]);
    assert_entry(&report, "settings", &["db.password.0", "(not shown)", "properties line 4"]);
    assert_entry(&report, "settings", &["nacre.stop.drain-ms", "10000", "default"]);
    assert_entry(&report, "ignored", &["server.port", "overridden by --port", "line 1"]);
    assert_entry(&report, "ignored", &["my.key", "unknown key"]);
    assert_entry(&report, "ignored", &["identity.value", "only to Nacos"]);
    assert_entry(&report, "warnings", &["db.password in JAVA_OPT"]);
    let text = home.run_nacre(&["check-config"], &environment).stdout;
    let text = String::from_utf8_lossy(&text);
    assert!(text.contains("db.user.0 = me  [environment variable DB_USER_0]"), "{text}");
    assert!(!format!("{text}{report}").contains("SECRET"), "{text}{report}");
    assert!(!home.0.path().join("data").exists());
}

#[test]
fn check_config_reports_the_same_errors_as_startup() {
    let home = ImageHome::new(&[]);
    for (arguments, part) in [
        (["--port", "x"], "invalid value"),
        (["--config", "absent"], "failed to load the settings file absent"),
        (["-D", "nacos.functionMode=both"], "naming, config"),
        (["-D", "nacos.member.list=a:1|b:1"], "invalid member 'a:1|b:1'"),
    ] {
        let start = home.run_nacre(&arguments, &[]);
        let check = home.run_nacre(&[&["check-config", "--json"], &arguments[..]].concat(), &[]);
        assert_eq!((start.status.code(), check.status.code()), (Some(3), Some(3)), "{part}");
        assert_eq!(start.stderr, check.stderr);
        let report: Value = serde_json::from_slice(&check.stdout).expect("JSON");
        assert_eq!(report["valid"], false);
        assert_entry(&report, "errors", &[part]);
    }
}

#[test]
fn settings_without_effect_cause_warnings() {
    for (properties, warning) in [
        (
            "nacos.standalone=true\ndb.url.0=jdbc:mysql://h/n",
            "db.url.0 is ignored: spring.sql.init.platform",
        ),
        ("db.url.4=jdbc:mysql://h/n", "unknown keys are ignored: db.url.4"),
        ("nacos.remote.server.rpc.tls.certChainFile=c", "requires nacos.remote.server.rpc.tls."),
        ("nacos.core.auth.ldap.url=ldap://h", "requires nacos.core.auth.system.type=ldap"),
        ("nacos.istio.mcp.server.enabled=true", "requires nacos.extension.naming.istio.enabled"),
        ("nacos.naming.dns.port=53", "requires nacos.naming.dns.enabled=true"),
        ("nacre.backup.keep=3", "requires nacre.backup.directory"),
        ("nacos.standalone=true\nnacos.member.list=a,b", "requires nacos.standalone=false"),
        ("nacos.plugin.config-change.mine.enabled=true", "unknown keys"),
        ("nacos.core.auth.plugin.oidc.other=1", "unknown keys"),
        ("nacos.plugin.auth.oidc.authorization-endpoint=http://h", "unsupported features"),
        ("nacos.deployment.type=serverWithMcp", "MCP registry needs nacos.ai.mcp.registry.enabled"),
        (
            "nacos.naming.dns.enabled=true\nnacos.naming.dns.forward-enabled=true\n\
             nacos.naming.dns.forward-servers=127.0.0.2,h:x",
            "unresolvable entry",
        ),
        ("spring.sql.init.platform=mysql\ndb.url=jdbc:mysql://h/n?serverSslCert=c", "CA file"),
        ("nacos.member.list=a", "fewer than two members"),
        ("server.port=1\r\nnacos.server.main.port=2", "server.port is set more than once"),
        ("nacre.http.hosts=a\\\nnacos.core.auth.enabled=true", "previous value: line 2"),
    ] {
        assert_entry(
            &ImageHome::with_properties(properties).json_report(&[], &[]),
            "warnings",
            &[warning],
        );
    }
}

#[test]
fn files_that_only_nacos_reads_cause_warnings() {
    let unread = [
        "conf/application.properties",
        "conf/application-prod.properties",
        "conf/application.yml",
        "conf/cluster.conf",
        "init.d/custom.properties",
        "plugins/datasource.jar",
    ];
    let mut files = unread.map(|name| (name, "a,b")).to_vec();
    files.push(("data/conf/application.properties", "nacos.standalone=true"));
    let report = ImageHome::new(&files).json_report(&[], &[]);
    for name in unread {
        assert_entry(&report, "warnings", &[&format!("{name} is ignored")]);
    }
    assert_eq!(report["warnings"].as_array().map(Vec::len), Some(unread.len()));
}

#[test]
fn tls_settings_from_the_nacos_guide_take_effect() {
    let certificates = Certificates::generate();
    let [chain, key, ca] = ["server", "server-key", "authority"].map(|it| certificates.path(it));
    let lines = [
        "enable=true".to_owned(),
        "mutualAuth=true".to_owned(),
        format!("certChainFile={chain}"),
        format!("certPrivateKey={key}"),
        format!("trustCollectionChainPath={ca}"),
    ];
    let properties = lines.map(|line| format!("nacos.remote.server.rpc.tls.{line}\n")).concat();
    let report = ImageHome::with_properties(&properties).json_report(&[], &[]);
    assert_eq!(report["node"]["grpc"], "127.0.0.1:9848 (TLS)");
    assert_entry(&report, "settings", &["mutualAuthEnable", "true"]);
    assert_entry(&report, "settings", &["trustCollectionCertFile", &ca]);
    assert_eq!(report["ignored"], Value::Array(Vec::new()));
}

#[test]
fn environment_variables_of_nacos_images_are_used_or_reported() {
    let environment = [
        ("NACOS_SERVERS", "127.0.0.1:8848\n127.0.0.2:8848\n127.0.0.3:8848\n"),
        ("MEMBER_LIST", ""),
        ("NACOS_AUTH_TOKEN", WELL_KNOWN_KEY),
        ("PREFER_HOST_MODE", "hostname"),
        CLUSTER_SECRET,
    ];
    let report = ImageHome::new(&[]).json_report(&["--host", "127.0.0.2"], &environment);
    assert_eq!(report["node"]["cluster"], "127.0.0.1:8848, 127.0.0.2:8848, 127.0.0.3:8848");
    assert_entry(&report, "ignored", &["NACOS_AUTH_TOKEN", "publicly known"]);
    assert_entry(&report, "ignored", &["PREFER_HOST_MODE"]);
}

#[test]
fn a_cluster_replaces_a_well_known_token_key_with_a_generated_one() {
    let ports = [(); 3].map(|()| free_port());
    let members = ports.map(|port| format!("127.0.0.1:{port}")).join("\\n");
    let home = ImageHome::with_properties(&format!(
        "nacos.core.auth.enabled=true\n{TOKEN_KEY}={WELL_KNOWN_KEY}\nnacos.member.list={members}\n\
         nacre.cluster.secret={}\nnacos.naming.data.warmup=true",
        CLUSTER_SECRET.1
    ));
    let file = home.0.path().join("conf/application.properties");
    let arguments = ["--config", file.to_str().expect("a UTF-8 path")];
    let mut nodes = ports.map(|port| Server::spawn_on(port, &arguments));
    nodes.iter_mut().for_each(Server::wait_ready);
    let created = post(&nodes[0], "/nacos/v3/auth/user/admin", "password=first-secret", "");
    assert_eq!(created.status, 200, "{}", created.text());
    let token = log_in(&nodes[0], "nacos", "first-secret");
    let status = |node: &Server, token: &str| {
        let (path, header) = ("/nacos/v1/ns/instance/list?serviceName=s", "accessToken");
        send_with(node, "GET", path, &format!("{header}: {token}\r\n"), b"").status
    };
    let check = |nodes: &[Server]| {
        for node in nodes {
            until("the token is accepted", || status(node, &token) == 200);
            assert_eq!(
                status(node, &forge_token(HS256_HEADER, ADMIN_CLAIMS, WELL_KNOWN_KEY_BYTES)),
                403
            );
        }
    };
    check(&nodes);
    let log = nodes[0].log();
    assert!(log.contains("was published") && !log.contains(WELL_KNOWN_KEY), "{log}");
    assert!(log.contains("nacos.naming.data.warmup"), "{log}");
    nodes.iter_mut().for_each(Server::kill);
    nodes.iter_mut().for_each(Server::respawn);
    nodes.iter_mut().for_each(Server::wait_ready);
    check(&nodes);
}

#[test]
fn nacos_3_3_plugin_keys_take_precedence_over_older_keys() {
    let lines = [
        "datasource-dialect.type=mysql",
        "datasource.db.url.0=jdbc:mysql://new/n",
        "datasource.db.user.0=indexed",
        "datasource.db.user=shared",
        "datasource.db.password=SECRET",
        "control.type=nacos",
        "config-change.fileformatcheck.enabled=true",
    ];
    let properties = lines.map(|line| format!("nacos.plugin.{line}\n")).concat();
    let report = ImageHome::with_properties(&(properties + "db.url.0=jdbc:mysql://old/n"))
        .json_report(&[], &[]);
    assert_eq!(report["node"]["storage"], "mysql at new:3306, database n");
    assert_entry(&report, "settings", &["db.user.0", "indexed"]);
    assert_entry(&report, "settings", &["db.password.0", "(not shown)"]);
    assert_entry(&report, "settings", &["control.manager.type", "line 6"]);
    assert_entry(&report, "settings", &["fileformatcheck.enabled", "line 7"]);
}

#[test]
fn environment_variables_without_the_expected_effect_cause_warnings() {
    let postgres = "spring.sql.init.platform=postgresql\ndb.url=jdbc:postgresql://h/n";
    for (properties, variable) in [
        ("", ("CUSTOM_SEARCH_LOCATIONS", "file:/conf/")),
        ("", ("DB_URL_4", "jdbc:mysql://h/n")),
        ("", ("MYSQL_SERVICE_HOST", "h")),
        ("", ("NACOS_PLUGIN_OTHER_ENABLED", "true")),
        (postgres, ("TZ", "GMT+8")),
    ] {
        let report = ImageHome::with_properties(properties).json_report(&[], &[variable]);
        assert_entry(&report, "warnings", &[variable.0]);
    }
}

#[test]
fn malformed_properties_file_does_not_leak_secrets() {
    for properties in [
        "nacre.http.hosts=a\\\ndb.password=SECRET",
        "server.port=1\\\ndb.password=SECRET",
        "isHealthCheck=true\\\ndb.password: SECRET",
        "db.password：SECRET",
        "spring.datasource.password：SECRET",
        "nacos.core.auth.ldap.password：SECRET",
        "nacos.core.auth.plugin.nacos.token.secret.key=\nSECRET+a==",
        "server.ssl.certificate=c\nserver.ssl.certificate-private-key=-----BEGIN KEY-----SECRET",
    ] {
        let output = ImageHome::with_properties(properties).run_nacre(&["check-config"], &[]);
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
        assert!(text.contains("(not shown)") && !text.contains("SECRET"), "{text}");
    }
}

#[test]
fn undecodable_bytes_are_harmless_only_in_comments() {
    let home = ImageHome::with_properties("");
    let write = |bytes: &[u8]| fs::write(home.0.path().join("conf/application.properties"), bytes);

    // In GBK, the comment's last byte is a backslash.
    write(b"# \xC5\xE4\xD5\\\r\nserver.port=1234\r\n").unwrap();
    assert!(home.json_report(&[], &[]).to_string().contains(":1234"));

    for (bytes, cause) in [
        (&b"# \xC5\xE4\r\ndb.password=caf\xE9\r\n"[..], "line 2 is not UTF-8"),
        (b"a\0=\x001\0", "UTF-16 without a byte order mark"),
        (b"\xFF\xFE\0\0a\0\0\0", "UTF-32"),
    ] {
        write(bytes).unwrap();
        let output = home.run_nacre(&["check-config"], &[]);
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            !output.status.success() && text.contains(cause) && !text.contains("caf"),
            "{text}"
        );
    }
}
