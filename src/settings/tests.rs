use super::*;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::health::policy::{Network, Policy};
use nacre_shards::naming::rules::NamingSettings;

fn build_sources(file: &str, flags: &[(&str, &str)]) -> Sources {
    let flag =
        |(name, value): &(&str, &str)| (name.to_string(), value.to_string(), format!("-D {name}"));
    Sources {
        flags: flags.iter().map(flag).collect(),
        file: Some(("app.properties".into(), file.as_bytes().to_vec())),
        cpus: vec![0, 1, 2, 3],
        ..Sources::default()
    }
}

fn read(file: &str) -> Result<Settings, Vec<SettingError>> {
    Settings::read(&build_sources(file, &[]))
}

fn expect_error(file: &str) -> String {
    let errors = read(file).expect_err(file);
    assert_eq!(errors.len(), 1, "{file}: {errors:?}");
    errors[0].to_string()
}

#[test]
fn empty_file_yields_defaults() {
    let settings = read("").unwrap();
    let at = |port| vec![SocketAddr::from(([127, 0, 0, 1], port))];
    assert_eq!(settings.http, at(8848));
    assert_eq!(settings.grpc, at(9848));
    assert_eq!(settings.context_path, "/nacos");
    assert_eq!(settings.data, PathBuf::from("./data"));
    assert_eq!(settings.cores.cpus, [0, 1, 2, 3]);
    assert!(settings.log.filter.is_none() && !settings.log.json);
    assert_eq!(settings.drain_ms, 10_000);
    assert!(settings.grpc_reflection && settings.grpc_limits.gzip_responses);

    // A key that took its default from another field, or was read into one, would show here.
    let probe_policy = Policy { loopback: true, ..Policy::default() };
    assert_eq!(settings.shard.naming, NamingSettings { probe_policy, ..NamingSettings::default() });
    assert_eq!(settings.shard.config, ConfigSettings::default());
    assert_eq!(settings.warnings, Vec::<String>::new());
}

#[test]
fn validates_ports_and_context_paths() {
    let settings = read("server.port=64535\nserver.servlet.contextPath=/a/b/").unwrap();
    assert_eq!(settings.http[0].port(), 64_535);
    assert_eq!(settings.grpc[0].port(), 65_535);
    assert_eq!(settings.context_path, "/a/b");
    for (path, expected) in [("/", ""), ("nacos", "/nacos"), ("//x", "/x")] {
        let settings = read(&format!("nacos.server.contextPath={path}")).unwrap();
        assert_eq!(settings.context_path, expected);
    }
    for bad in ["64536", "0", "-1", "8848x", "http"] {
        let text = expect_error(&format!("\nserver.port={bad}"));
        assert_eq!(
            text,
            format!(
                "nacos.server.main.port = \"{bad}\" (app.properties line 2): \
                 invalid value; allowed: a whole number, 1 to 64535"
            )
        );
    }
    for bad in ["/a b", "/../etc", "/a?b"] {
        assert!(
            expect_error(&format!("nacos.server.contextPath={bad}")).contains("allowed"),
            "{bad}"
        );
    }
}

#[test]
fn parses_listen_addresses() {
    let open = "nacos.core.auth.enabled=false\n";
    for (input, expected) in [
        ("127.0.0.1", vec!["127.0.0.1"]),
        ("::1", vec!["::1"]),
        ("[::1]", vec!["::1"]),
        ("127.0.0.1, ::1", vec!["127.0.0.1", "::1"]),
        ("127.0.0.1,127.0.0.1", vec!["127.0.0.1"]),
        ("0.0.0.0", vec!["0.0.0.0"]),
        ("::", vec!["::"]),
    ] {
        let settings = read(&format!("{open}server.address={input}")).unwrap();
        let ips: Vec<_> = settings.http.iter().map(|at| at.ip().to_string()).collect();
        assert_eq!(ips, expected, "{input}");
        let grpc: Vec<_> = settings.grpc.iter().map(|at| at.ip().to_string()).collect();
        assert_eq!(grpc, expected, "{input}");
    }
    let settings = read("nacos.remote.grpc.listen.ip=127.0.0.2").unwrap();
    assert_eq!(settings.http[0].to_string(), "127.0.0.1:8848");
    assert_eq!(settings.grpc[0].to_string(), "127.0.0.2:9848");
    assert!(expect_error("server.address=not an address").contains("nor a resolvable host name"));
    let many: Vec<_> = (1..=17).map(|last| format!("127.0.0.{last}")).collect();
    assert!(expect_error(&format!("server.address={}", many.join(","))).contains("at most 16"));
}

#[test]
fn non_loopback_address_enables_auth_by_default() {
    for address in ["0.0.0.0", "::", "10.1.2.3", "::ffff:10.1.2.3", "127.0.0.1,10.1.2.3"] {
        for key in ["server.address", "nacos.remote.grpc.listen.ip"] {
            let settings = read(&format!("{key}={address}")).unwrap();
            let auth = &settings.auth;
            assert!(auth.clients && auth.admin && auth.console, "{address}");
            let off = read(&format!("{key}={address}\nnacos.core.auth.enabled=false")).unwrap();
            assert!(!off.auth.clients && !off.auth.admin && !off.auth.console);
            assert!(off.warnings[0].starts_with("nacos.core.auth.enabled=false: authentication"));
        }
    }
    for address in ["127.0.0.1", "127.3.2.1", "::1", "::ffff:127.0.0.1"] {
        let settings = read(&format!("server.address={address}")).unwrap();
        assert!(!settings.auth.clients && settings.warnings.is_empty(), "{address}");
    }
}

#[test]
fn reads_auth_switches_and_signing_key() {
    let auth = read("nacos.core.auth.enabled=true").unwrap().auth;
    assert!(auth.clients && auth.admin && auth.console && auth.token_keys.signing.is_none());
    assert_eq!(auth.token_ttl_s, 18_000);
    let auth = read("nacos.core.auth.admin.enabled=true").unwrap().auth;
    assert!(!auth.clients && auth.admin && !auth.console);
    let auth = read("nacos.core.auth.enabled=true\nnacos.core.auth.console.enabled=false");
    assert!(!auth.unwrap().auth.console);
    for fine in ["", "nacos", "NACOS"] {
        assert!(read(&format!("nacos.core.auth.system.type={fine}")).is_ok(), "{fine}");
    }
    assert!(
        expect_error("nacos.core.auth.system.type=saml")
            .contains("unsupported authentication provider")
    );
    let ldap = "nacos.core.auth.system.type=ldap\nnacos.core.auth.ldap.password=hidden\n";
    let set = "nacos.core.auth.ldap.userDn=cn=a,dc=x\nnacos.core.auth.ldap.userdn=cn={0},dc=x";
    let directory = read(&format!("{ldap}{set}")).unwrap().auth.directory.expect("a directory");
    assert_eq!(directory.servers[0].to_string(), "ldap://localhost:389");
    assert_eq!((&*directory.bind_dn, &*directory.bind_password.0), ("cn=a,dc=x", "hidden"));
    assert_eq!((&*directory.attribute, &directory.template), ("uid", &None));
    assert!(read("").unwrap().auth.directory.is_none());
    assert!(directory.trust.is_none(), "plaintext LDAP needs no CA");
    let text = expect_error(&format!("{ldap}nacos.core.auth.ldap.url=x:636"));
    assert!(text.contains("ldaps://localhost:636") && !text.contains("hidden"), "{text}");
    let with_tls = format!("{ldap}nacos.core.auth.ldap.url=ldaps://x\nnacre.auth.ldap.ca-file=");
    for no_authority in ["/nowhere/ca.pem", concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")] {
        let text = expect_error(&format!("{with_tls}{no_authority}"));
        assert!(text.contains("nacre.auth.ldap.ca-file"), "{text}");
        assert!(text.contains("a PEM file with CA certificates"), "{text}");
    }
    const KEY: &str = "nacos.core.auth.plugin.nacos.token.secret.key";
    let key = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
    for name in [KEY, "nacos.core.auth.default.token.secret.key", "NACOS_AUTH_TOKEN"] {
        assert!(
            read(&format!("{name}={key}")).unwrap().auth.token_keys.signing.is_some(),
            "{name}"
        );
    }
    assert!(
        read(&format!("{KEY}=")).unwrap().auth.token_keys.signing.is_none(),
        "empty is not set"
    );
    let text = expect_error(&format!("nacos.core.auth.enabled=true\n{KEY}=c2hvcnQ="));
    assert!(text.contains("shorter than 32 bytes") && !text.contains("c2hvcnQ"), "{text}");
}

/// The properties files of Nacos 1.2.0 to 2.2.0 ship with this signing key.
#[test]
fn publicly_known_token_key_is_replaced_by_a_generated_key() {
    const PUBLISHED: &str = "SecretKey012345678901234567890123456789012345678901234567890123456789";
    for key in [
        "nacos.core.auth.default.token.secret.key",
        "nacos.core.auth.plugin.nacos.token.secret.key",
    ] {
        let file = format!("nacos.core.auth.enabled=false\n{key}={PUBLISHED}\n");
        let settings = read(&file).unwrap();
        assert!(settings.auth.token_keys.signing.is_none());
        let warning = &settings.warnings[0];
        assert!(warning.contains("was published") && !warning.contains(PUBLISHED), "{warning}");
        for value in
            [PUBLISHED.to_owned(), format!("\"{PUBLISHED}\""), format!("${{X:-{PUBLISHED}}}")]
        {
            let auth = read(&format!("server.address=0.0.0.0\n{key}={value}")).unwrap().auth;
            assert!(auth.clients && auth.token_keys.signing.is_none(), "{value}");
        }
    }
}

#[test]
fn invalid_oidc_settings_are_rejected() {
    const OIDC: &str = "nacos.core.auth.system.type=oidc\nnacos.core.auth.plugin.oidc.";
    let with_issuer = |lines: &str| format!("{OIDC}issuer-uri=http://[::1]:1/main/\n{lines}");
    let good = with_issuer("nacos.core.auth.plugin.oidc.client-id=me");
    let settings = read(&good).unwrap();
    let oidc = settings.auth.oidc.expect("a provider");
    assert_eq!((&*oidc.issuer, &*oidc.audiences), ("http://[::1]:1/main", &["me".into()][..]));
    assert_eq!((oidc.algorithms.len(), oidc.skew_s, oidc.local_users), (2, 60, false));
    assert!(settings.warnings[0].contains("redirect-uri is not set"), "{:?}", settings.warnings);
    let newer = "nacos.plugin.auth.type=oidc\nnacos.plugin.auth.oidc.issuer-uri=http://id.example\n\
                 nacos.plugin.auth.oidc.client-id=me\nnacos.plugin.auth.oidc.client-secret=hidden";
    let settings = read(newer).unwrap();
    assert!(settings.warnings[0].contains("does not use HTTPS"), "{:?}", settings.warnings);
    assert!(!format!("{settings:?}").contains("hidden"));
    for (lines, part) in [
        (with_issuer(""), "client-id"),
        (format!("{OIDC}client-id=me"), "issuer-uri"),
        (format!("{OIDC}client-id=me\nnacos.core.auth.plugin.oidc.issuer-uri=id"), "issuer-uri"),
        (format!("{good}\nnacre.auth.oidc.redirect-uri=http://x/nacos/"), "oidc/callback"),
        (format!("{good}\nnacre.auth.oidc.algorithms=RS256,HS256"), "some of RS256"),
        (format!("{good}\nnacre.auth.oidc.algorithms=none"), "some of RS256"),
        (format!("{good}\nnacre.auth.oidc.clock-skew=601"), "clock-skew"),
    ] {
        let text = expect_error(&lines);
        assert!(text.contains(part), "{lines}: {text}");
    }
}

#[test]
fn unsupported_settings_that_are_unsafe_to_ignore_are_rejected() {
    for (file, part) in [
        ("spring.sql.init.platform=oracle", "unsupported database"),
        ("spring.datasource.platform=postgresql", "set db.url.0"),
        ("nacos.core.auth.system.type=saml", "unsupported authentication"),
        ("nacos.remote.server.rpc.tls.enableTls=true", "nacre tls DIRECTORY"),
        ("server.ssl.enabled=true", "nacre tls DIRECTORY"),
        ("nacos.member.list=10.0.0.1:8848,10.0.0.2:8848", "requires a shared secret"),
        ("a=1\nspring.config.activate.on-profile=dev\nserver.port=1", "profile-specific"),
        ("nacos.deployment.type=console", "console-only"),
    ] {
        let text = expect_error(file);
        assert!(text.contains(part), "{text}");
        assert!(text.contains("app.properties line"), "{text}");
    }
    for fine in [
        "spring.sql.init.platform=",
        "spring.sql.init.platform=derby",
        "spring.datasource.platform=embedded",
        "nacos.core.auth.enabled=false",
        "nacos.remote.server.rpc.tls.enableTls=false",
        "nacos.member.list=10.0.0.1:8848",
        "nacos.member.list=10.0.0.1:8848,10.0.0.1:8848",
        "nacos.member.list=10.0.0.1,10.0.0.2\nnacos.standalone=true",
        "nacos.core.member.lookup.type=file",
        "nacos.functionMode=naming",
        "nacos.deployment.type=merged",
    ] {
        assert!(read(fine).is_ok(), "{fine}: {:?}", read(fine));
    }
}

#[test]
#[cfg(feature = "sql")]
fn linearizable_reads_are_rejected_with_an_external_database() {
    let setting = "nacre.config.linearizable-reads=true";
    assert!(read(setting).unwrap().consistency.linearizable_reads);
    let database = "spring.sql.init.platform=mysql\ndb.user.0=u\ndb.url.0=jdbc:mysql://a/n";
    assert!(expect_error(&format!("{setting}\n{database}")).contains("external database"));
}

#[test]
#[cfg(feature = "sql")]
fn credentials_in_a_database_url_are_rejected_and_not_shown() {
    for hosts in ["u:SECRET@a", "u:SECRET/x@a", "address=(host=a)(password=SECRET)"] {
        let text = expect_error(&format!(
            "spring.sql.init.platform=mysql\ndb.url.0=jdbc:mysql://{hosts}/n"
        ));
        assert!(text.contains("set db.user") && !text.contains("SECRET"), "{text}");
    }
}

#[test]
#[cfg(feature = "sql")]
fn reads_external_database_settings() {
    let file = "spring.sql.init.platform=mysql\ndb.num=2\ndb.user.0=nacos\n\
                db.password.0=top-secret\ndb.url.0=jdbc:mysql://a:3307/nacos?useSSL=false\n\
                db.url.1=jdbc:mysql://b/nacos\ndb.user.1=other\n";
    let config = read(file).unwrap().database.expect("a database");
    let seen: Vec<_> = config.targets.iter().map(|at| (&*at.host, at.port, &*at.user)).collect();
    assert_eq!(seen, [("a", 3307, "nacos"), ("b", 3306, "other")]);
    assert_eq!(config.targets[1].password.0, "top-secret");
    assert!(config.both_names && !format!("{config:?}").contains("top-secret"));
    assert!(!config.prunes_history, "other servers may keep history longer");
    let more = format!("{file}db.url.2=jdbc:mysql://c/n?useCursorFetch=true\n");
    assert!(read(&more).unwrap().warnings.concat().contains("db.url.2 is ignored"));
    let three = read(&format!("{more}db.num=3\nnacos.config.retention.days=30")).unwrap();
    assert!(three.warnings.concat().contains("useCursorFetch"), "{:?}", three.warnings);
    assert!(
        three.database.is_some_and(|config| config.targets.len() == 3 && config.prunes_history)
    );
    let unused = read("db.url.0=jdbc:mysql://a/n").unwrap();
    assert!(unused.database.is_none() && unused.warnings.concat().contains("db.url.0 is ignored"));
    let text =
        expect_error("spring.sql.init.platform=mysql\ndb.url.0=jdbc:mysql://a/n?password=p1x");
    assert!(text.contains("\"password\" is not supported") && !text.contains("p1x"), "{text}");
}

#[test]
fn reads_member_list_files() {
    let with = |text: &str, file: &str| {
        let mut sources = build_sources(file, &[]);
        sources.member_files = vec![("conf/cluster.conf".into(), text.to_owned())];
        Settings::read(&sources)
    };
    let two = "# members\n10.0.0.1:8848 # first\n10.0.0.2:8848?raft_port=7848\n";
    let errors = with(two, "").unwrap_err();
    assert_eq!(errors[0].key, "cluster.conf");
    assert_eq!(errors[0].value, "10.0.0.1:8848,10.0.0.2:8848");
    assert!(with(two, "nacos.standalone=true").is_ok());
    assert!(with("# none\n\n", "").is_ok());
    assert!(with("10.0.0.1:8848\n", "").is_ok());
    assert!(with("# two\r10.0.0.1\r10.0.0.2\r", "").is_err(), "lines may end in CR alone");
    assert!(with("\u{FEFF}10.0.0.1\n10.0.0.1\u{A0}\n", "").is_ok(), "duplicate member");
}

#[test]
fn unknown_keys_produce_one_warning() {
    let file = "b.odd=1\na.odd=2\nnacos.istio.x=3\nserver.port=8848\nnacos.config.retention.day=1";
    let warnings = read(file).unwrap().warnings;
    let line = "unknown keys are ignored: a.odd, b.odd, \
                nacos.config.retention.day (nearest: nacos.config.retention.days)";
    assert_eq!(warnings, [line]);
    let many: String = (0..30).map(|number| format!("x.y{number}=1\n")).collect();
    assert!(read(&many).unwrap().warnings[0].ends_with("and 10 more"));
    // A misspelt supported key gets a warning even if it is under a prefix that is ignored.
    for misspelt in ["spring.sql.init.plattform=mysql", "nacos.istio.mcp.server.prot=1"] {
        let warnings = read(misspelt).unwrap().warnings;
        assert!(warnings[0].contains("(nearest: "), "{warnings:?}");
    }
}

#[test]
fn misspelt_auth_key_fails_startup() {
    let text = expect_error("a=1\nnacos.core.auth.enable=true");
    assert_eq!(
        text,
        "nacos.core.auth.enable = \"true\" (app.properties line 2): unknown authentication key; \
         the nearest is nacos.core.auth.enabled"
    );
    let text = expect_error("nacos.core.auth.plugin.nacos.token.secret=hidden");
    assert!(text.contains("secret.key") && !text.contains("hidden"), "{text}");
    let mut sources = build_sources("", &[("nacos.core.auth.enable", "true")]);
    sources.environment = vec![("NACOS_AUTH_ENABLED".to_owned(), "true".to_owned())];
    let errors = Settings::read(&sources).unwrap_err();
    let origins: Vec<_> = errors.iter().map(|error| error.origin.to_string()).collect();
    let expected = [
        "environment variable NACOS_AUTH_ENABLED",
        "-D nacos.core.auth.enable on the command line",
    ];
    assert_eq!(origins, expected);
    // A custom key is accepted if a placeholder refers to it.
    let own = "nacos.core.auth.domain=dc=x\nnacos.core.auth.ldap.basedc=${nacos.core.auth.domain}";
    assert!(read(own).is_ok());
}

#[test]
fn accepts_nacos_3_3_key_names() {
    let file = "nacos.plugin.auth.type=ldap\nnacos.core.auth.system.type=nacos\n\
                nacos.plugin.auth.ldap.base-dn=dc=new\nnacos.core.auth.ldap.basedc=dc=old";
    assert_eq!(read(file).unwrap().auth.directory.expect("a directory").base, "dc=new");
    assert!(
        expect_error("nacos.plugin.datasource-dialect.type=dm").contains("unsupported database")
    );
}

#[test]
fn settings_files_are_utf8_or_utf16_except_for_comments() {
    let read = |bytes: Vec<u8>| {
        let file = Some(("app.properties".into(), bytes));
        Settings::read(&Sources { file, cpus: vec![0], ..Sources::default() })
    };
    let text = "\nnacos.core.auth.enabled=true\nserver.port=1234\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in
        [[b"\xFF\xFE", &*utf16].concat(), [b"# \xCB\xB5\xC3\xF7", text.as_bytes()].concat()]
    {
        let settings = read(bytes).unwrap();
        assert!(settings.auth.clients && settings.http[0].port() == 1234);
        assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
    }

    let gbk = b"# \xCB\xB5\xC3\xF7\nnacos.core.auth.ldap.basedc=ou=\xD1\xD0\nserver.port=1\n";
    let errors = read(gbk.to_vec()).unwrap_err();
    assert!(errors[0].to_string().contains("app.properties: line 2 is not UTF-8"), "{}", errors[0]);

    let errors = read(utf16).unwrap_err();
    assert!(errors[0].to_string().contains("UTF-16 without a byte order mark"), "{}", errors[0]);
}

#[test]
fn ineffective_settings_produce_warnings() {
    let warnings = |file| read(file).unwrap().warnings;
    let file = "nacos.cmdb.loadDataAtStart=${CMDB:true}\nspring.profiles.active=prod\n\
                nacos.istio.mcp.server.enabled=false\nnacos.ai.mcp.registry.enabled=${AI:false}";
    let line = "unsupported features are ignored: \
                nacos.cmdb.loadDataAtStart, spring.profiles.active";
    assert_eq!(warnings(file), [line]);
    let odd = warnings("nacos.core.auth.ldap.basedc=ou=a\u{A0}b");
    assert!(odd[0].contains("invisible") && odd[0].ends_with("ldap.basedc"), "{odd:?}");
    let mut sources = build_sources("", &[]);
    let options = "-Xmx1g -Dnacos.core.auth.enabled=true";
    sources.environment = vec![("JAVA_OPT".to_owned(), options.to_owned())];
    let warnings = Settings::read(&sources).unwrap().warnings;
    assert!(warnings[0].contains("JVM options") && warnings[0].ends_with("in JAVA_OPT"));
    sources.file = Some(("conf/application.yml".into(), b"server:\n  port: 1".to_vec()));
    let errors = Settings::read(&sources).unwrap_err();
    assert!(errors[0].to_string().contains("YAML is not supported"), "{}", errors[0]);
}

#[test]
fn cpu_quota_and_memory_limit_bound_the_default_shard_count() {
    for (file, shards) in
        [("", 2), ("nacre.memory.limit=100MiB", 1), ("nacre.cores=0-2", 3), ("nacre.shards=16", 16)]
    {
        let host = HostResources { cpu_limit: Some(2), ..HostResources::default() };
        let sources = Sources { host, ..build_sources(file, &[]) };
        let cores = Settings::read(&sources).unwrap().cores;
        assert_eq!((cores.len(), cores.is_pinned), (shards, false), "{file}");
    }
    assert!(expect_error("nacre.shards=0").contains("1 to 128"));
}

#[test]
fn parses_cpu_lists() {
    for (input, expected) in
        [("0", vec![0]), ("1,0", vec![0, 1]), ("0-2", vec![0, 1, 2]), ("3, 0-1", vec![0, 1, 3])]
    {
        let cores = read(&format!("nacre.cores={input}")).unwrap().cores;
        assert_eq!((cores.len(), cores.cpus), (expected.len(), expected), "{input}");
    }
    for bad in ["x", "0,,1", "1-0", "0,0", "0-1,1", "-", "0-65535", "70000"] {
        assert!(
            expect_error(&format!("nacre.cores={bad}")).contains("allowed: CPU numbers"),
            "{bad}"
        );
    }
    assert!(expect_error("nacre.cores=0,9").contains("may run on CPUs 0,1,2,3"));
}

#[test]
fn push_delay_is_unset_by_default() {
    let delay = |file| read(file).unwrap().shard.push_delay_ms;
    assert_eq!(delay("nacos.naming.push.pushTaskDelay=500"), Some(500));
    assert_eq!(delay("nacos.naming.push.pushTaskDelay="), None);
    assert_eq!(delay(""), None);
}

#[test]
fn validates_log_settings() {
    let settings = read("nacre.log=warn,nacre=debug\nnacre.log.format=JSON").unwrap();
    assert_eq!(settings.log.filter.as_deref(), Some("warn,nacre=debug"));
    assert!(settings.log.json);
    assert!(expect_error("nacre.log=nacre=loud").contains("levels such as"));
    assert!(expect_error("nacre.log.format=xml").contains("one of text, json"));
}

#[test]
fn all_errors_are_reported_together() {
    let file = "server.port=x\nnacre.cores=y\nnacos.core.auth.system.type=saml";
    let errors = read(file).unwrap_err();
    let keys: Vec<_> = errors.iter().map(|error| error.key.as_str()).collect();
    assert_eq!(keys, ["nacos.server.main.port", "nacre.cores", "nacos.core.auth.system.type"]);
}

#[test]
fn malformed_properties_file_is_rejected() {
    assert!(expect_error("a=\\u12").contains("line 1: \\u must be followed"));
}

#[test]
fn flags_override_the_file() {
    let sources = build_sources(
        "server.port=1000\nserver.address=0.0.0.0",
        &[("server.port", "2000"), ("server.address", "127.0.0.1")],
    );
    let settings = Settings::read(&sources).unwrap();
    assert_eq!(settings.http[0].to_string(), "127.0.0.1:2000");
}

#[test]
fn data_directory_cannot_be_set_in_the_properties_file() {
    let mut sources = build_sources("nacre.data=/from/file", &[]);
    assert_eq!(Settings::data_directory(&sources), Ok(PathBuf::from("./data")));
    sources.environment = vec![("NACRE_DATA".to_owned(), "/from/environment".to_owned())];
    assert_eq!(Settings::data_directory(&sources), Ok(PathBuf::from("/from/environment")));
}

#[test]
fn reads_http_api_settings() {
    let open = read("").unwrap().http_api;
    assert!(open.switches.client && open.switches.admin && open.switches.console);
    assert!(open.trusted_proxies.is_empty());
    let settings = read(
        "nacos.core.api.compatibility.console.enabled=false\n\
         nacre.http.trusted-proxies=10.0.0.0/24, ::ffff:10.0.1.2\n\
         nacos.naming.client.expired.time=60000\nnacos.naming.expireInstance=false",
    )
    .unwrap();
    assert!(settings.http_api.switches.client && !settings.http_api.switches.console);
    let proxies = ["10.0.0.0/24", "10.0.1.2"].map(|text| Network::parse(text).unwrap());
    assert_eq!(settings.http_api.trusted_proxies, proxies);
    assert_eq!(
        (settings.shard.naming.client_expired_ms, settings.shard.naming.expire_instance),
        (60_000, false)
    );
    let text = expect_error("nacre.http.trusted-proxies=10.0.0.0/33");
    assert!(text.contains("IP addresses or CIDR ranges"), "{text}");
}

#[test]
fn parses_health_check_targets_as_networks() {
    let settings = read("nacre.health.allow-targets=127.0.0.0/8, ::1").unwrap();
    let targets = ["127.0.0.0/8", "::1"].map(|text| Network::parse(text).unwrap());
    assert_eq!(*settings.shard.naming.probe_policy.targets, targets);
    let text = expect_error("nacre.health.allow-targets=127.0.0.0/33");
    assert!(text.contains("127.0.0.0/33"), "{text}");
}

#[test]
#[cfg(feature = "xds")]
fn xds_port_opens_only_if_both_istio_settings_are_enabled() {
    let on = "nacos.extension.naming.istio.enabled=true\nnacos.istio.mcp.server.enabled=true\n";
    let settings = read(on).unwrap();
    assert_eq!(settings.grpc_addrs().last().map(|at| at.port()), Some(18_848));
    assert_eq!((settings.grpc_addrs().len(), settings.grpc.len()), (2, 1));
    for one in on.lines() {
        assert_eq!(read(one).unwrap().grpc_addrs().len(), 1, "{one}");
    }
    let taken = expect_error(&format!("{on}nacos.istio.mcp.server.port=9848"));
    assert!(taken.contains("another port"), "{taken}");
    assert!(expect_error("nacos.istio.domain.suffix=a b").contains("allowed: a domain"));
}

#[test]
fn anonymous_xds_access_requires_networks_and_namespaces() {
    let (networks, namespaces) = ("nacre.xds.anonymous.networks", "nacre.xds.anonymous.namespaces");
    let xds = read(&format!("{networks}=10.0.0.0/8, ::1\n{namespaces}=dev")).unwrap().xds;
    assert_eq!((xds.networks.len(), xds.namespaces), (2, vec!["dev".to_owned()]));
    for (text, expected) in [
        (format!("{networks}=10.0.0.0/8"), format!("requires {namespaces}")),
        (format!("{namespaces}=dev"), format!("requires {networks}")),
        (format!("{networks}=istiod\n{namespaces}=dev"), "invalid entry 'istiod'".to_owned()),
        (format!("{networks}=::1\n{namespaces}=*"), "invalid entry '*'".to_owned()),
    ] {
        assert!(expect_error(&text).contains(&expected), "{}", expect_error(&text));
    }
}

#[test]
#[cfg(feature = "dns")]
fn validates_dns_settings() {
    assert_eq!(read("nacre.dns.zone=a").unwrap().dns, None);
    let dns = read("nacre.dns.port=53\nnacre.dns.upstream=10.0.0.1, [::1]:5353").unwrap().dns;
    let dns = dns.expect("a port");
    assert_eq!(dns.listen, [SocketAddr::from(([127, 0, 0, 1], 53))]);
    let upstreams = ["10.0.0.1:53", "[::1]:5353"].map(|at| at.parse::<SocketAddr>().unwrap());
    assert_eq!(dns.upstreams, upstreams);
    assert_eq!((dns.own_ip.to_string(), dns.namespaces), ("127.0.0.1".to_owned(), None));
    let open = "server.address=0.0.0.0\nnacre.dns.port=53";
    assert!(expect_error(open).contains("nacre.dns.namespaces"), "{}", expect_error(open));
    let named = format!("{open}\nnacre.dns.namespaces=public,dev\nnacos.server.ip=10.0.0.9");
    let dns = read(&named).unwrap().dns.expect("a port");
    assert_eq!(dns.namespaces, Some(vec!["public".to_owned(), "dev".to_owned()]));
    assert_eq!(dns.own_ip.to_string(), "10.0.0.9");
    for (more, expected) in [
        ("nacre.dns.port=8848", "another port"),
        ("nacre.dns.port=9848", "another port"),
        ("nacre.dns.port=53\nnacre.dns.zone=a..b", "labels"),
        ("nacre.dns.port=53\nnacre.dns.networks=10.0.0.0/8,here", "'here'"),
        ("nacre.dns.port=53\nnacre.dns.upstream=dns.example", "'dns.example'"),
        ("nacre.dns.port=53\nnacre.dns.upstream=127.0.0.1", "this node itself"),
        ("nacre.dns.port=53\nnacre.dns.upstream=10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4", "at most 3"),
    ] {
        assert!(expect_error(more).contains(expected), "{}", expect_error(more));
    }
}

#[test]
fn nacos_plugin_settings_are_parsed() {
    const HOOKS: &str = "nacos.core.config.plugin";
    const CONTROL: &str = "nacos.plugin.control";
    let plugins = |file: &str| read(file).unwrap().plugins;
    assert_eq!(plugins(""), PluginSettings::default());
    let off = format!("{HOOKS}.whitelist.suffixs=odd\n{HOOKS}.webhook.url=odd");
    assert_eq!(plugins(&off), PluginSettings::default(), "disabled plugins are not validated");
    let types = format!("{HOOKS}.whitelist.enabled=true\n{HOOKS}.whitelist.suffixs=yml, JSON");
    assert_eq!(plugins(&types).imported_types, Some(vec!["yaml".into(), "json".into()]));
    let odd = format!("{HOOKS}.whitelist.enabled=true\n{HOOKS}.whitelist.suffixs=ini");
    assert!(expect_error(&odd).contains("invalid config type 'ini'"));
    let on = format!("{CONTROL}.manager.type=nacos");
    assert_eq!(plugins(&on).rules, Some("./data".into()));
    let with_basedir = format!("{on}\n{CONTROL}.rule.local.basedir=/opt/nacos");
    assert_eq!(plugins(&with_basedir).rules, Some("/opt/nacos/data".into()));
    let other = read(&format!("{CONTROL}.manager.type=ours")).unwrap();
    assert_eq!((other.plugins.rules, other.warnings.len()), (None, 1));
    assert!(other.warnings[0].contains("rate limiting is disabled"), "{:?}", other.warnings);
}

#[test]
#[cfg(all(feature = "dns", feature = "kubernetes", feature = "xds"))]
fn function_mode_disables_integrations_of_the_disabled_module() {
    for (value, mode) in [("NAMING", FunctionMode::Naming), ("microservice", FunctionMode::All)] {
        let settings = read(&format!("FUNCTION_MODE={value}")).unwrap();
        assert_eq!((settings.function_mode, settings.warnings.len()), (mode, 0), "{value}");
    }
    assert!(expect_error("nacos.functionMode=both").contains("all, naming, config"));
    let file = "nacos.functionMode=config\nnacre.dns.port=8600\nnacre.kubernetes.enabled=true\n\
                nacos.extension.naming.istio.enabled=true\nnacos.istio.mcp.server.enabled=true";
    let settings = read(file).unwrap();
    assert!(settings.dns_addresses().is_empty() && settings.xds.addresses.is_empty());
    for key in ["dns.port", "kubernetes.enabled", "mcp.server.enabled"] {
        let warning = format!("{key} is ignored: the naming module is disabled");
        assert!(settings.warnings.concat().contains(&warning), "{:?}", settings.warnings);
    }
    let file = "nacos.functionMode=naming\nnacos.core.config.plugin.webhook.enabled=true";
    let settings = read(file).unwrap();
    assert!(settings.plugins.webhooks.is_empty());
    assert!(settings.warnings.concat().contains("webhook.enabled is ignored: the config module"));
}

#[test]
#[cfg(feature = "dns")]
fn nacos_style_dns_listens_on_loopback_by_default() {
    let file = "server.address=0.0.0.0\nnacos.naming.dns.enabled=true";
    let settings = read(file).unwrap();
    assert_eq!(settings.dns_addresses(), [SocketAddr::from(([127, 0, 0, 1], 5353))]);
    assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
    let settings = read(&format!("{file}\nnacos.naming.dns.bind-address=0.0.0.0")).unwrap();
    assert!(settings.warnings[0].contains("0.0.0.0:5353 has no authentication"));
    let dns = settings.dns.expect("a port");
    let serves = |ip: [u8; 4]| dns.networks.iter().any(|network| network.contains(ip.into()));
    assert!(serves([10, 1, 2, 3]) && !serves([203, 0, 113, 1]));
    assert_eq!(dns.namespaces, Some(vec!["public".to_owned()]));
    let forwarding = format!("{file}\nnacos.naming.dns.forward-enabled=true");
    assert!(expect_error(&forwarding).contains("set nacos.naming.dns.forward-servers"));
}
