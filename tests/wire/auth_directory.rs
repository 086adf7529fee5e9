//! Tests of LDAP authentication (`auth.md` 9) against a real, local OpenLDAP server (`slapd`).

use crate::wire::auth::{AuthServer, FORBIDDEN, UNKNOWN_USER, log_in, post};
use crate::wire::auth_outages::{start_hung_service, start_with_failpoint};
use crate::wire::support::*;
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, free_port, setting_args};
use nacre_testkit::tool::run_ok;
use std::fs;
use std::net::TcpStream;
use std::process::{Command, Stdio};

const BASE_DN: &str = "dc=example,dc=org";
pub const LOGIN: &str = "/nacos/v1/auth/users/login";

const UNWILLING_TO_PERFORM: u8 = 53;

/// The LDAP entries: users in two subtrees, including a name that exists twice.
const USERS_LDIF: &str = "\
dn: dc=example,dc=org
objectClass: dcObject
objectClass: organization
dc: example
o: Example

dn: ou=people,dc=example,dc=org
objectClass: organizationalUnit
ou: people

dn: uid=bob,ou=people,dc=example,dc=org
objectClass: account
objectClass: simpleSecurityObject
uid: bob
userPassword: bobs-own

dn: uid=nacos,dc=example,dc=org
objectClass: account
objectClass: simpleSecurityObject
uid: nacos
userPassword: of-the-directory

dn: ou=out,dc=example,dc=org
objectClass: organizationalUnit
ou: out

dn: uid=locked,ou=out,dc=example,dc=org
objectClass: account
objectClass: simpleSecurityObject
uid: locked
userPassword: lockeds

dn: uid=twin,dc=example,dc=org
objectClass: account
objectClass: simpleSecurityObject
uid: twin
userPassword: twins

dn: uid=twin,ou=people,dc=example,dc=org
objectClass: account
objectClass: simpleSecurityObject
uid: twin
userPassword: twins
";

pub struct Slapd {
    child: Process,
    pub port: u16,
    scheme: &'static str,
    home: Directory,
}

impl Slapd {
    /// Starts `slapd`. If it is not installed, reports a skip and returns `None`.
    pub fn start() -> Option<Self> {
        Self::start_with("ldap", "")
    }

    pub fn start_with(scheme: &'static str, more: &str) -> Option<Self> {
        Self::start_with_entries(scheme, more, USERS_LDIF)
    }

    /// A server with only the root entry and a referral to each of these URLs.
    pub fn start_with_referrals(urls: &[String]) -> Option<Self> {
        let root = USERS_LDIF.split("\n\n").next().expect("an entry");
        let referral = |(at, url)| {
            format!(
                "\n\ndn: ou=r{at},{BASE_DN}\nobjectClass: referral\nobjectClass: extensibleObject\n\
                 ou: r{at}\nref: {url}"
            )
        };
        let referrals: String = urls.iter().enumerate().map(referral).collect();
        Self::start_with_entries("ldap", "", &format!("{root}{referrals}\n"))
    }

    fn start_with_entries(scheme: &'static str, more: &str, entries: &str) -> Option<Self> {
        if !nacre_testkit::skip::has_programs(&["slapd"]) {
            return None;
        }
        let home = Directory::new("slapd");
        let path = home.path().display();
        fs::create_dir_all(home.path().join("data")).expect("make its data folder");
        let settings = format!(
            "include /etc/ldap/schema/core.schema\ninclude /etc/ldap/schema/cosine.schema\n\
             modulepath /usr/lib/ldap\nmoduleload back_mdb\nmoduleload retcode\n\
             pidfile {path}/pid\n{more}\
             database mdb\nmaxsize 10485760\nsuffix \"{BASE_DN}\"\nrootdn \"cn=admin,{BASE_DN}\"\n\
             rootpw reader\ndirectory {path}/data\n\
             access to attrs=userPassword by anonymous auth by * none\n\
             access to * by users read by anonymous auth\n\
             overlay retcode\nretcode-parent \"ou=out,{BASE_DN}\"\n\
             retcode-item \"uid=locked\" {UNWILLING_TO_PERFORM} op=bind\n"
        );
        let conf = home.path().join("slapd.conf");
        fs::write(&conf, settings).expect("write its settings");
        let ldif = home.path().join("people.ldif");
        fs::write(&ldif, entries).expect("write the entries");
        run_ok(Command::new("slapadd").arg("-q").arg("-f").arg(&conf).arg("-l").arg(&ldif));
        let port = free_port();
        let mut slapd = Self { child: spawn_slapd(&conf, scheme, port), port, scheme, home };
        slapd.wait_until_listening();
        Some(slapd)
    }

    fn wait_until_listening(&mut self) {
        until("slapd listens", || {
            assert_eq!(self.child.try_wait().expect("poll slapd"), None, "slapd exited");
            TcpStream::connect(("127.0.0.1", self.port)).is_ok()
        });
    }

    /// Restarts the server with another password for the account of [`ldap_settings`].
    pub fn set_search_password(&mut self, password: &str) {
        let path = self.home.path().join("slapd.conf");
        let settings = fs::read_to_string(&path).expect("read its settings");
        let settings = settings.replace("rootpw reader", &format!("rootpw {password}"));
        fs::write(path, settings).expect("write its settings");

        self.stop();
        self.start_again();
    }

    fn stop(&mut self) {
        self.child.kill().expect("kill slapd");
        self.child.wait().expect("reap slapd");
    }

    fn start_again(&mut self) {
        self.child = spawn_slapd(&self.home.path().join("slapd.conf"), self.scheme, self.port);
        self.wait_until_listening();
    }
}

fn spawn_slapd(conf: &std::path::Path, scheme: &str, port: u16) -> Process {
    // `-d` keeps slapd in the foreground.
    let url = format!("{scheme}://127.0.0.1:{port}");
    let mut command = Command::new("slapd");
    command.args(["-d", "0", "-h", &url, "-f"]).arg(conf);
    Process(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("start slapd"))
}

pub fn ldap_settings(url: &str) -> Vec<String> {
    vec![
        "nacos.core.auth.system.type=ldap".to_owned(),
        format!("nacos.core.auth.ldap.url={url}"),
        format!("nacos.core.auth.ldap.basedc={BASE_DN}"),
        format!("nacos.core.auth.ldap.userDn=cn=admin,{BASE_DN}"),
        "nacos.core.auth.ldap.password=reader".to_owned(),
        "nacos.core.auth.ldap.case.sensitive=false".to_owned(),
    ]
}

fn start_server(slapd: &Slapd) -> AuthServer {
    let settings = ldap_settings(&format!("ldap://127.0.0.1:{}", slapd.port));
    AuthServer::start_with(&setting_args(&settings))
}

#[test]
fn ldap_users_log_in_alongside_local_users() {
    let Some(mut slapd) = Slapd::start() else { return };
    let auth = start_server(&slapd);
    let server = &auth.server;
    let login = |user: &str, password: &str| {
        post(server, LOGIN, &format!("username={user}&password={password}"), "")
    };

    // Local users still log in. The local administrator `nacos` is not the LDAP user `nacos`.
    log_in(server, "nacos", "first-secret");
    let other = login("nacos", "of-the-directory");
    assert_eq!(other.json()["username"], "LDAP_nacos", "{}", other.text());
    assert_eq!(other.json()["globalAdmin"], false);

    let bob = login("Bob", "bobs-own");
    assert_eq!(bob.json()["username"], "LDAP_bob", "{}", bob.text());
    let token = bob.json()["accessToken"].as_str().expect("a token").to_owned();
    let list = "/nacos/v1/ns/instance/list?serviceName=s&namespaceId=dev";
    assert_eq!(auth.send("GET", list, "", &token).json()["message"], FORBIDDEN);

    // The login has created a local user, which can be given a role.
    auth.admin_ok("POST", "/nacos/v3/auth/role", "role=dev&username=LDAP_bob");
    auth.admin_ok("POST", "/nacos/v3/auth/permission", "role=dev&resource=dev:*:*&action=r");
    assert_eq!(auth.send("GET", list, "", &token).status, 200);
    let with_password = format!("{list}&username=bob&password=bobs-own");
    assert_eq!(auth.send("GET", &with_password, "", "").status, 200);

    // LDAP users have no local password, and wrong or crafted credentials are rejected.
    for (user, password) in [
        ("LDAP_bob", "nacos"),
        ("LDAP_bob", "bobs-own"),
        ("bob", "nacos"),
        ("bob", "wrong"),
        ("bob", ""),
        (" bob", "bobs-own"),
        ("*", "bobs-own"),
        ("bob)(uid=*", "bobs-own"),
        ("nobody", "bobs-own"),
        ("twin", "twins"),
        ("uid=bob,ou=people,dc=example,dc=org", "bobs-own"),
    ] {
        let rejected = login(user, password);
        assert_eq!(rejected.status, 403, "{user}/{password}: {}", rejected.text());
        assert!(rejected.text().contains(UNKNOWN_USER), "{}", rejected.text());
    }
    for (method, form) in
        [("POST", "username=LDAP_eve&password=x"), ("PUT", "username=LDAP_bob&newPassword=x")]
    {
        let rejected = auth.send(method, "/nacos/v3/auth/user", form, &auth.admin_token);
        assert_eq!(rejected.status, 400, "{form}: {}", rejected.text());
        assert!(rejected.text().contains("managed by the directory"), "{}", rejected.text());
    }

    // A user whom the directory has locked out does not block the logins of others.
    assert_eq!(login("locked", "lockeds").status, 403);
    assert_eq!(login("bob", "bobs-own").status, 200);

    // The directory is down: local users can log in, others get a 503 and may try again.
    slapd.stop();
    let outage = login("twin", "x");
    assert_eq!(outage.status, 503, "{}", outage.text());
    assert!(outage.text().contains("cannot be reached"), "{}", outage.text());
    log_in(server, "nacos", "first-secret");
    assert_eq!(auth.send("GET", list, "", &token).status, 200, "a token needs no directory");
    slapd.start_again();
    until("LDAP recovers", || login("bob", "bobs-own").status == 200);
}

fn login_status(server: &nacre_testkit::server::Server, user: &str, password: &str) -> u16 {
    post(server, LOGIN, &format!("username={user}&password={password}"), "").status
}

#[test]
fn deleting_a_directory_user_revokes_its_tokens() {
    let Some(slapd) = Slapd::start() else { return };
    let auth = start_server(&slapd);
    let renew = |token: &str| post(&auth.server, LOGIN, "", token).status;
    let old = log_in(&auth.server, "bob", "bobs-own");
    assert_eq!(renew(&old), 200);
    auth.admin_ok("DELETE", "/nacos/v3/auth/user?username=LDAP_bob", "");
    assert_eq!(renew(&old), 403);
    let new = log_in(&auth.server, "bob", "bobs-own");
    assert_eq!((renew(&old), renew(&new)), (403, 200));
}

#[test]
fn ldap_token_is_renewed_only_with_the_password() {
    let Some(slapd) = Slapd::start() else { return };
    let auth = start_server(&slapd);
    let login = |form: &str, token: &str| {
        let response = post(&auth.server, LOGIN, form, token).json();
        response["accessToken"].as_str().expect("a token").to_owned()
    };
    // A user's tokens differ only in their expiry time, so log in until the token changes.
    let first = log_in(&auth.server, "bob", "bobs-own");
    until("a later expiry", || login("username=bob&password=bobs-own", &first) != first);
    assert_eq!(login("", &first), first);
    assert_ne!(
        login("", &auth.admin_token),
        auth.admin_token,
        "the console renews local users' tokens"
    );
}

#[test]
fn logins_fail_over_to_the_next_server() {
    let Some(slapd) = Slapd::start() else { return };
    let (_hung, hung_port) = start_hung_service();
    let urls = [free_port(), hung_port, slapd.port].map(|port| format!("ldap://127.0.0.1:{port}"));
    let auth = AuthServer::start_with(&setting_args(&ldap_settings(&urls.join(" "))));
    assert_eq!(login_status(&auth.server, "bob", "bobs-own"), 200);
    assert_eq!(login_status(&auth.server, "bob", "wrong"), 403);
    assert_eq!(auth.server.log_tail().matches("LDAP server is unavailable").count(), 2);
}

#[test]
fn nacos_2_0_user_dn_template_is_used_instead_of_a_search() {
    let Some(slapd) = Slapd::start() else { return };
    let mut settings = ldap_settings(&format!("ldap://127.0.0.1:{}", slapd.port));
    settings.insert(2, format!("nacos.core.auth.ldap.userdn=uid={{0}},{BASE_DN}"));
    let auth = AuthServer::start_with(&setting_args(&settings[..3]));
    assert_eq!(login_status(&auth.server, "twin", "twins"), 200);
    assert_eq!(login_status(&auth.server, "twin", "wrong"), 403);
    assert_eq!(login_status(&auth.server, "bob,ou=people", "bobs-own"), 403, "a name is escaped");
    let searching = AuthServer::start_with(&setting_args(&settings));
    assert_eq!(login_status(&searching.server, "bob", "bobs-own"), 200);
    assert!(searching.server.log_tail().contains("ldap.userdn is ignored"));
}

#[test]
fn a_panic_in_the_ldap_client_fails_one_login() {
    let Some(slapd) = Slapd::start() else { return };
    let server =
        start_with_failpoint("ldap", &ldap_settings(&format!("ldap://127.0.0.1:{}", slapd.port)));
    assert_eq!(login_status(&server, "bob", "bobs-own"), 503);
    assert_eq!(login_status(&server, "bob", "bobs-own"), 200);
}
