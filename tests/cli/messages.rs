//! Error messages for common mistakes are self-explanatory and omit Nacos' error texts.

use crate::cli::support::{Cli, assert_contains, start};
use nacre_testkit::http::request;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{Server, free_port};
use nacre_testkit::wait::until;

const PASSWORD: &str = "correct-horse-battery";

fn local_cli(server: &Server) -> Cli {
    Cli::new(&server.address()).env("NACRE_DATA", server.home().join("data").to_str().unwrap())
}

#[test]
fn connection_errors_include_troubleshooting_hints() {
    let (server, cli) = start();
    let unused = format!("config list -s 127.0.0.1:{}", free_port());
    cli.fails(2, &unused, "check that the server is running");
    cli.fails(2, &format!("config list -s {}", server.grpc_address()), "not the gRPC port");
    cli.fails(2, "config get a/b", "the data ID has an illegal character");
    cli.fails(2, "verify", "specify its directory with --data");
}

#[test]
fn auth_failures_have_actionable_messages() {
    let server = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    let anonymous = Cli::new(&server.address());
    anonymous.fails(4, "config list", "no administrator yet: run `nacre user admin`");
    local_cli(&server).spawn("user admin", PASSWORD).assert_exits(0);
    local_cli(&server).spawn("user add guest", PASSWORD).assert_exits(0);
    anonymous.fails(4, "namespace list", "authentication is required; use --user");

    let admin = anonymous.env("NACRE_USER", "nacos").env("NACRE_PASSWORD", PASSWORD);
    let wrong = admin.env("NACRE_PASSWORD", "wrong").exits(4, "login").stderr;
    assert_eq!(wrong, "nacre: login as nacos failed: wrong user name or password\n");

    admin.ok("namespace create id-1 --name Dev");
    let authorization = format!("Bearer {}", admin.ok("login").trim());
    for grant in ["role?role=dev&username=guest", "permission?role=dev&resource=id-1:*:*&action=r"]
    {
        let path = format!("/nacos/v3/auth/{grant}");
        request(server.http_port(), "POST", &path)
            .header("authorization", &authorization)
            .send_ok();
    }
    let guest = admin.env("NACRE_USER", "guest");
    guest.ok("config list -n id-1");
    guest.fails(4, "config list -n Dev", "is the name of a namespace; specify its ID: id-1");
    guest.fails(4, "namespace create x", "user guest does not have the required permission");

    let token = anonymous.env("NACRE_TOKEN", guest.ok("login").trim());
    local_cli(&server).spawn("user password guest", "another-password").assert_exits(0);
    token.fails(4, "config list -n id-1", "has a new password; get a new one with nacre login");
}

#[test]
fn counts_use_correct_plural_forms() {
    let (server, cli) = start();
    cli.put_config("a", "1");
    let local = local_cli(&server);
    assert_contains(&local.ok("status"), "1 config, 0 listeners");
    assert_contains(&local.ok("backup copy"), "1 config, 1 history entry, ");
}

#[test]
fn members_are_shown_with_their_state_and_role() {
    let mut nodes = Nodes::start(3);
    let cli = local_cli(&nodes.nodes[0]);
    let members = |node: &Server| node.run_command(&["cluster", "status"]).stdout;
    until("a leader is shown", || members(&nodes.nodes[0]).contains("up, leader"));
    assert_contains(&members(&nodes.nodes[0]), " (this node)");
    nodes.nodes[2].kill();
    until("the member is shown as down", || members(&nodes.nodes[0]).contains("ALERT members"));
    assert_contains(&cli.exits(1, "cluster status").stdout, "UNREACHABLE, ");
}

#[test]
fn yaml_that_spring_cannot_load_is_rejected() {
    let (_server, cli) = start();
    for (content, reason) in [("a:\t1\n", "a tab is not allowed"), ("a: !x\n", "unknown tag")] {
        cli.write("a.yaml", content);
        cli.fails(2, "config put a.yaml a.yaml --dry-run", reason);
    }
}
