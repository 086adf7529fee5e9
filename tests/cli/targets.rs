//! Which server or data directory a command uses.

use super::support::{Cli, start};
use crate::wire::auth::AuthServer;

#[test]
fn lock_and_agent_use_the_server_and_login_of_the_context() {
    let auth = AuthServer::start();
    let cli = Cli::new("").env("NACRE_CONTEXTS_FILE", "nacre/contexts.json");
    cli.write("token", &auth.admin_token);
    cli.ok(&format!(
        "context set prod --server {} --token-file token --use",
        auth.server.address()
    ));
    cli.put_config("a", "of prod");

    cli.fails(0, "lock migrations --wait-timeout 30s -- /bin/true", "using context prod");
    cli.ok("agent --file a=out --once");
    assert_eq!(cli.read("out"), "of prod");
    assert_eq!(cli.ok("problems"), "no client problems\n");
    cli.fails(3, "lock migrations --context typo -- /bin/true", "does not exist");

    // An explicit server never gets the context's login.
    cli.exits(77, &format!("lock migrations --server {} -- /bin/true", auth.server.address()));
    let (other, other_cli) = start();
    other_cli.put_config("a", "of the other");
    cli.write("agent.yaml", format!("server: {}", other.address()));
    cli.ok("agent --settings agent.yaml --file a=out --once");
    assert_eq!(cli.read("out"), "of the other");
}

#[test]
fn a_named_directory_needs_no_data_to_replace() {
    let (server, cli) = start();
    server.run_command(&["backup", cli.path("saved").to_str().unwrap()]).expect_ok();

    cli.fails(0, "restore --replace saved --data one", "one has no data to replace");
    cli.env("NACRE_DATA", "two").ok("restore --replace saved");
    cli.write("node.properties", "nacre.data=three");
    cli.ok("restore --replace saved --config node.properties");
}
