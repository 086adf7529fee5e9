//! Tests the CLI's authentication, TLS, context paths and environment variables.

use crate::cli::support::{Cli, assert_contains};
use nacre_testkit::certificates::{Certificates, as_strs};
use nacre_testkit::server::{Directory, Server, free_port};
use nacre_testkit::wait::{until, until_some};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

const PASSWORD: &str = "correct-horse-battery";
const AUTHENTICATION: [&str; 2] = ["-D", "nacos.core.auth.enabled=true"];

/// Runs a local admin command on the server's data directory, with the password on stdin.
fn run_admin_command(server: &Server, command: &str) {
    let cli = Cli::new(&server.address());
    let cli = cli.env("NACRE_DATA", server.home().join("data").to_str().unwrap());
    cli.spawn(command, PASSWORD).assert_exits(0);
}

#[test]
fn login_works_over_tls_with_a_context_path() {
    let certificates = Certificates::generate();
    let mut server = Server::start_with(&AUTHENTICATION);
    run_admin_command(&server, "user admin");
    run_admin_command(&server, "user add guest");
    server.kill();
    server.add_arguments(&as_strs(&certificates.http_arguments()));
    server.add_arguments(&["-D", "nacos.server.contextPath=/registry"]);
    server.respawn();
    until("the server listens", || TcpStream::connect(server.grpc_address()).is_ok());

    let url = format!("https://{}/registry", server.address());
    let anonymous = Cli::new(&url).env("NACRE_CA_FILE", &certificates.path("authority"));
    let admin = anonymous.env("NACRE_USER", "nacos").env("NACRE_PASSWORD", PASSWORD);
    until("the server is ready", || admin.spawn("status", "").wait_exit_code() == Some(0));
    admin.put_config("a --wait", "1");
    assert_eq!(admin.json("config history a")[0]["user"], "nacos");
    anonymous.fails(4, "config get a", "authentication is required");
    anonymous.fails(2, "config get a --user nacos", "NACRE_PASSWORD");
    anonymous.fails(0, "status", "details are not listed");
    admin.env("NACRE_PASSWORD", "wrong").fails(4, "config get a", "login as nacos");
    admin.fails(4, "config get a --user guest", "failed to read DEFAULT_GROUP/a");
    let denied = "services of namespace public: user guest does not have the required permission";
    admin.fails(4, "service list --user guest", denied);
    anonymous.env("NACRE_TOKEN", "bad").fails(4, "config list", "new one with nacre login");

    anonymous.write("password", format!("{PASSWORD}\r\n"));
    let token = anonymous.ok("login --user nacos --password-file password");
    anonymous.write("token", &token);
    assert_eq!(anonymous.get_config("a --token-file token"), "1");
    assert_eq!(anonymous.env("NACRE_TOKEN", token.trim()).get_config("a"), "1");

    let address = server.address();
    assert_eq!(admin.get_config(&format!("a --server {address} --context-path /registry")), "1");
    admin.fails(2, &format!("config get a --server {address}/wrong"), "context path");
    admin.fails(2, &format!("config get a --server http://{address}"), "does not use https");
    admin.fails(2, "config get a --ca-file password", "password: ");
    let other = Certificates::generate();
    admin.env("NACRE_CA_FILE", &other.path("authority")).fails(2, "config get a", "certificate");
}

#[test]
fn errors_explain_proxy_error_pages_and_non_tls_ports() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let page = "HTTP/1.1 413 Too Large\r\ncontent-length: 13\r\n\r\n<html></html>";
    for (scheme, message) in [("http", "body size limit of a proxy"), ("https", "may not use TLS")]
    {
        let certificates = Certificates::generate();
        let mut cli = Cli::new(&format!("{scheme}://{address}"));
        if scheme == "https" {
            cli = cli.env("NACRE_CA_FILE", &certificates.path("authority"));
        }
        let command = cli.spawn("config get a", "");
        let (mut stream, _) = listener.accept().unwrap();
        assert!(stream.read(&mut [0; 4096]).unwrap() > 0);
        stream.write_all(page.as_bytes()).unwrap();
        assert_contains(&command.assert_exits(2).stderr, message);
    }
}

#[test]
fn proxy_variables_apply_by_scheme_and_not_to_loopback() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = listener.local_addr().unwrap().to_string();
    let stopped = format!("127.0.0.1:{}", free_port());

    let server = Server::start();
    let local = Cli::new(&server.address());
    for variable in ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"] {
        local.env(variable, &stopped).ok("config list");
    }

    // Only a proxy would resolve this name.
    let remote = Cli::new("nacre.invalid");
    let cli = remote.env("http_proxy", &proxy).env("HTTPS_PROXY", &stopped);
    let command = cli.spawn("config list", "");
    listener.set_nonblocking(true).unwrap();
    let (stream, _) = until_some("a connection to the proxy", || listener.accept().ok());
    let lines = BufReader::new(&stream).lines().map(Result::unwrap);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    assert_contains(&head[0], " http://nacre.invalid:8848/nacos/");

    (&stream).write_all(b"HTTP/1.1 407 Login\r\ncontent-length: 0\r\n\r\n").unwrap();
    let message = format!("through the proxy {proxy}: the proxy requires a valid user");
    assert_contains(&command.assert_exits(2).stderr, &message);

    let message = format!("through the proxy {stopped}: Connection refused");
    remote.env("HTTP_PROXY", &stopped).fails(2, "config list", &message);
}

#[test]
fn no_proxy_with_a_port_exempts_only_that_port() {
    let stopped = format!("127.0.0.1:{}", free_port());
    let cli = Cli::new("nacre.invalid:8848").env("HTTP_PROXY", &stopped);

    let direct = cli.env("NO_PROXY", "nacre.invalid:8848").spawn("config list", "");
    let error = direct.assert_exits(2).stderr;
    assert!(error.contains("nacre.invalid") && !error.contains("through the proxy"), "{error}");

    let message = format!("through the proxy {stopped}");
    cli.env("NO_PROXY", "nacre.invalid:8849").fails(2, "config list", &message);
}

#[test]
fn a_watch_logs_in_again_when_its_token_expires() {
    let lifetime = ["-D", "nacos.core.auth.plugin.nacos.token.expire.seconds=5"];
    let server = Server::start_with(&[AUTHENTICATION, lifetime].concat());
    run_admin_command(&server, "user admin");
    let anonymous = Cli::new(&server.address());
    let admin = anonymous.env("NACRE_USER", "nacos").env("NACRE_PASSWORD", PASSWORD);
    let watch = admin.spawn("config watch a --count 2", "");
    watch.wait_for_stdout("does not exist");
    let later = anonymous.env("NACRE_TOKEN", admin.ok("login").trim());
    until("a later token has expired", || {
        std::thread::sleep(std::time::Duration::from_millis(200));
        later.spawn("config get a", "").wait_exit_code() == Some(4)
    });
    admin.put_config("a", "after the expiry");
    assert_contains(&watch.assert_exits(0).stdout, "after the expiry");
}

#[test]
fn client_env_vars_do_not_affect_server_or_local_status() {
    let unused = format!("127.0.0.1:{}", free_port());
    let variables = nacre_testkit::catalog::client_variables().into_iter();
    let environment: Vec<_> = variables.map(|name| (name, "value-of-a-client")).collect();
    let server = Server::start_in(Directory::new("server"), &[], &environment);
    let cli = Cli::new(&unused);
    let all = environment.iter().fold(cli.clone(), |cli, (name, it)| cli.env(name, it));
    let report = all.exits(0, "check-config --all");
    for text in [server.log(), report.stdout, report.stderr] {
        assert!(!text.contains("value-of-a-client"), "{text}");
        assert!(environment.iter().all(|(name, _)| !text.contains(name)), "{text}");
    }
    std::os::unix::fs::symlink(server.home().join("data"), cli.path("data")).unwrap();
    let local = cli.spawn("status --data data --json", "");
    local.wait_for_stdout(r#""fine""#);
    cli.fails(2, "status", &unused);
    cli.fails(2, &format!("status --data data --server {unused}"), "--data");
    assert_contains(&cli.ok(&format!("status --server {}", server.address())), "healthy");
}
