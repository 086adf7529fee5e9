//! Secrets stay out of outputs, files and other namespaces unless the user asks for them.

use super::support::{Cli, assert_contains, start};
use crate::wire::auth::AuthServer;
use std::os::unix::fs::PermissionsExt;

#[test]
fn every_diff_masks_passwords() {
    let (_server, cli) = start();
    cli.put_config("db.yml", "password: first\n");
    cli.ok("config pull repository");
    cli.put_config("db.yml", "password: rotated\n");
    cli.write("files/db.yml", "password: example\n");
    cli.ok("config set db.yml password=next --propose");

    for (code, line) in
        [(1, "config diff repository"), (1, "import files --dry-run"), (0, "change show 1")]
    {
        for format in ["", " --json"] {
            let output = cli.exits(code, &format!("{line}{format}")).stdout;
            assert!(output.contains("db.yml") && !output.contains("rotated"), "{line}: {output}");
        }
    }
    assert_contains(&cli.exits(1, "config diff repository --show-secrets").stdout, "rotated");
}

#[test]
fn promote_copies_a_secret_only_by_its_name() {
    let (_server, cli) = start();
    cli.ok("namespace create prod");
    cli.put_config("a.yml", "pool: 5\npay:\n  enabled: true\n  api-secret: sandbox\n");
    cli.put_config("a.yml -n prod", "pool: 50\n");

    for line in ["a.yml --to prod", "a.yml --to-data-id b.yml --create"] {
        cli.fails(2, &format!("config promote {line}"), "\n  pay.api-secret\n");
    }
    assert_eq!(cli.get_config("a.yml -n prod"), "pool: 50\n");

    cli.ok("config promote a.yml pay.api-secret --to prod");
    assert_contains(&cli.get_config("a.yml -n prod"), "sandbox");
}

#[test]
fn pulled_files_are_private() {
    let (_server, cli) = start();
    cli.put_config("db.yml", "password: p");
    cli.ok("config pull configs");

    let file = cli.path("configs/DEFAULT_GROUP/db.yml").metadata().unwrap();
    assert_eq!(file.permissions().mode() & 0o777, 0o600);
}

#[test]
fn an_import_of_one_namespace_grants_nothing_elsewhere() {
    let [old, new] = [AuthServer::start(), AuthServer::start()];
    for (name, resource) in [("team", "reports:*:*"), ("contractor", "prod:*:*"), ("all", "*:*:*")]
    {
        old.create_user(name, resource, "r");
    }
    old.admin_ok("POST", "/nacos/v3/auth/permission", "role=of-team&resource=prod:*:*&action=r");
    old.admin_ok("POST", "/nacos/v3/admin/core/namespace", "namespaceId=reports&namespaceName=r");
    let cli = Cli::new(&new.server.address()).env("NACRE_TOKEN", &new.admin_token);
    cli.write("token", &old.admin_token);

    let plan = cli.ok(&format!("import {} --token-file token -n reports", old.server.address()));

    assert_contains(&plan, "7 users, roles and permissions that reach beyond");
    let (users, permissions) = (cli.ok("user list"), cli.ok("permission list"));
    assert!(users.contains("team") && !users.contains("contractor"), "{users}");
    assert!(permissions.contains("reports") && !permissions.contains("prod"), "{permissions}");
}
