//! `nacre import` checks a file before it believes it.

use super::support::{Cli, assert_contains, start};
use crate::wire::auth::AuthServer;
use nacre_testkit::server::Server;

const MD5_OF_1: &str = "c4ca4238a0b923820dcc509a6f75849b";

/// Of `title: 订单服务`.
const MD5_OF_TITLE: &str = "8afe2635fa847a8d3467cf7508743719";

/// A zip file without entries.
const EMPTY_ZIP: &[u8; 22] = b"PK\x05\x06\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";

fn insert(table: &str, data_id: &str, content: &str) -> String {
    format!(
        "INSERT INTO {table} (data_id, group_id, content, md5) \
         VALUES ('{data_id}', 'G', '{content}', '{MD5_OF_1}');\n"
    )
}

#[test]
fn a_dump_without_the_footer_of_its_tool_imports_nothing() {
    let (_server, cli) = start();
    let tools = [
        ("-- MySQL dump 10.13", "-- Dump completed on 2026-05-17"),
        ("/*M!999999\\- sandbox */\n-- MariaDB dump 10.19", "-- Dump completed"),
        ("-- PostgreSQL database dump", "-- PostgreSQL database dump complete"),
        ("/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE */;", "/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;"),
        ("/* Navicat Premium */\nSET FOREIGN_KEY_CHECKS = 0;", "SET FOREIGN_KEY_CHECKS = 1;"),
    ];

    for (number, (header, footer)) in tools.into_iter().enumerate() {
        let cut = format!("{header}\n{}", insert("config_info", &format!("c{number}"), "1"));
        let whole = format!("{cut}{footer}\n");
        for damaged in [cut.clone(), format!("{cut}{whole}"), format!("{whole}{cut}")] {
            cli.write("dump.sql", damaged);
            cli.fails(2, "import dump.sql", "truncated");
        }

        cli.write("dump.sql", whole);
        assert_contains(&cli.ok("import dump.sql"), "configs: 1 new");
    }
}

#[test]
fn a_row_that_differs_from_its_checksum_is_imported_with_a_warning() {
    let (_server, cli) = start();
    cli.write("intact.sql", insert("config_info", "a", "1"));
    cli.write("dump.sql", cli.read("intact.sql") + &insert("config_info", "b", "garbled"));
    assert!(!cli.ok("import intact.sql").contains("warning"));

    cli.ok("namespace create moved");
    let report = cli.ok("import dump.sql --namespace moved");
    assert_contains(&report, "compare them with the old server:\n  config moved G b\n");
    assert_contains(&report, "differ from the dump's own md5: 1;");
    assert_eq!(cli.get_config("b -g G -n moved"), "garbled");
}

#[test]
fn one_of_several_databases_must_be_chosen() {
    let (_server, cli) = start();
    let layouts: [fn(&str) -> String; 5] = [
        |name| format!("USE `{name}`;\n{}", insert("config_info", name, "1")),
        |name| format!("\\connect {name}\n{}", insert("public.\"config_info\"", name, "1")),
        |name| format!("-- Host: db    Database: {name}\n{}", insert("config_info", name, "1")),
        |name| insert(&format!("`{name}`.`config_info`"), name, "1"),
        |name| insert(&format!("{name}.\"config_info\""), name, "1"),
    ];

    for layout in layouts {
        cli.write("all.sql", layout("prod") + &layout("test"));
        cli.fails(2, "import all.sql", "several databases: prod, test");
        cli.fails(2, "import all.sql --database prd", "available: prod, test");
        cli.exits(1, "config get test -g G");

        cli.ok("import all.sql --database test");
        cli.exits(1, "config get prod -g G");
        cli.ok("config delete test -g G");
    }
}

#[test]
fn a_file_without_configs_or_with_rejected_names_fails() {
    let (_server, cli) = start();
    cli.write("empty.zip", EMPTY_ZIP);
    cli.write("blank.sql", insert("config_info", "a", ""));
    cli.write("docs/README.MD", "text");
    for line in ["empty.zip", "empty.zip --dry-run", "blank.sql", "docs"] {
        assert_contains(&cli.exits(1, &format!("import {line}")).stdout, "found no config");
    }

    cli.write("old.sql", insert("config_info", "数据源.yml", "1"));
    let plan = cli.exits(1, "import old.sql --dry-run").stdout;
    assert_contains(&plan, "will reject:\n  config public G 数据源.yml");
    cli.exits(1, "import old.sql");
}

#[test]
fn a_directory_is_imported_with_its_subdirectories_as_groups() {
    let (_server, cli) = start();
    cli.write("nacos/orders.yml", "a: 1");
    cli.write("nacos/SEATA/seata.properties", "b=2");
    cli.write("nacos/README.MD", "text");
    cli.write("nacos/.git/config", "hidden");

    cli.ok("namespace create prod");
    cli.ok("namespace create test");
    let report = cli.ok("import nacos --namespace prod");
    assert_contains(&report, "configs: 2 new");
    assert_contains(&report, "file README.MD: it is not a config");
    assert_eq!(cli.json("config get orders.yml -n prod")["type"], "yaml");
    assert_eq!(cli.get_config("seata.properties -g SEATA -n prod"), "b=2");
    cli.ok("import nacos --group SHOP");
    assert_eq!(cli.get_config("orders.yml -g SHOP"), "a: 1");

    cli.write("nacos/__MACOSX/SEATA/._seata.properties", "hidden");
    cli.write("nacos/orders.yml.bak", "a: 0");
    let inherited = cli.env("NACRE_NAMESPACE", "test").exits(0, "import nacos");
    assert_contains(&inherited.stderr, "namespace test, groups: DEFAULT_GROUP, SEATA");
    assert_contains(&inherited.stdout, "configs: 2 new");
    assert_eq!(cli.get_config("orders.yml -n test"), "a: 1");

    cli.write("nacos/gbk.yml", b"a: \xd6\xd0");
    assert_contains(&cli.exits(1, "import nacos --dry-run").stdout, "gbk.yml");
    std::os::unix::fs::symlink("orders.yml", cli.path("nacos/link.yml")).unwrap();
    cli.fails(2, "import nacos", "no symbolic links");
    cli.fails(2, "import ./absent", "No such file");
}

#[test]
fn a_directory_loses_no_config_and_publishes_no_backup_copy() {
    let (_server, cli) = start();
    for name in ["app.yml", "license.yml", "readme.json"] {
        cli.write(&format!("files/{name}"), "{}");
    }
    for ending in ["old", "BAK", "bak2", "save", "tmp", "rej", "20270101"] {
        cli.write(&format!("files/app.yml.{ending}"), "password: earlier");
        cli.write(&format!("repository/G/app.yml.{ending}"), "password: earlier");
    }
    cli.write("repository/G/app.yml", "a: 1");

    assert_contains(&cli.ok("import files"), "configs: 3 new");
    cli.ok("config apply repository");
    assert_eq!(cli.json("config list").as_array().unwrap().len(), 4);
}

#[test]
fn a_directory_is_imported_whole_and_a_dump_names_what_it_leaves_out() {
    let server = Server::start_with(&["-D", "maxContent=1000"]);
    let cli = Cli::new(&server.address());
    let large = "x".repeat(2_000);
    cli.write("files/a.txt", "1");
    cli.write("files/b.txt", &large);
    cli.write("dump.sql", insert("config_info", "a", "1") + &insert("config_info", "b", &large));

    for line in ["import files --dry-run", "import files"] {
        cli.fails(1, line, "b.txt");
    }
    cli.exits(1, "config get a.txt");

    for line in ["import dump.sql --dry-run", "import dump.sql"] {
        assert_contains(&cli.exits(1, line).stdout, "will reject:\n  config public G b");
    }
    assert_eq!(cli.get_config("a -g G"), "1");
}

#[test]
fn the_dry_run_of_an_import_from_a_server_knows_the_size_limit() {
    let (old, cli) = start();
    cli.put_config("large", &"x".repeat(2_000));
    let new = Server::start_with(&["-D", "maxContent=1000"]);

    let line = format!("import http://{} --to {} --dry-run", old.address(), new.address());
    assert_contains(
        &cli.exits(1, &line).stdout,
        "will reject:\n  config public DEFAULT_GROUP large",
    );
}

#[test]
fn a_dump_that_a_wrong_encoding_has_garbled_is_refused() {
    let (_server, cli) = start();
    let dump = insert("config_info", "a", "title: 璁㈠崟鏈嶅姟").replace(MD5_OF_1, MD5_OF_TITLE);
    cli.write("dump.sql", dump);

    cli.fails(2, "import dump.sql", "wrong encoding");
}

#[test]
fn a_user_of_one_group_imports_into_it() {
    let auth = AuthServer::start();
    let admin = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &auth.admin_token);
    admin.ok("namespace create prod");
    let team = admin.env("NACRE_TOKEN", &auth.create_user("dev", "prod:PAY:*", "rw"));
    team.write("files/pay.yml", "a: 1");

    team.ok("import files -n prod -g PAY");
    assert_eq!(team.get_config("pay.yml -n prod -g PAY"), "a: 1");
}

#[test]
fn an_import_fits_into_a_limited_address_space() {
    let ((old, cli), new) = (start(), Server::start());
    for number in 0..100 {
        cli.write(&format!("files/{number}.yml"), "a: 1");
    }
    let limited = cli.wrapped(&["sh", "-c", "ulimit -v 2000000 && exec \"$@\"", "sh"]);

    assert_contains(&limited.ok("import files"), "copied: 100 configs");
    assert_contains(&limited.ok("import files"), "100 equal");
    let line = format!("import http://{} --to {}", old.address(), new.address());
    assert_contains(&limited.ok(&line), "copied: 100 configs");
}

#[test]
fn a_packed_directory_has_the_guards_of_a_directory() {
    let (_server, cli) = start();
    let pack = |content: &str| {
        let mut zip = zip::ZipWriter::new(std::fs::File::create(cli.path("x.zip")).unwrap());
        let options = zip::write::SimpleFileOptions::default();
        for name in ["G/a.yml", "G/a.yml.old", "G/.DS_Store"] {
            zip.start_file(name, options).unwrap();
            std::io::Write::write_all(&mut zip, content.as_bytes()).unwrap();
        }
        zip.finish().unwrap();
    };

    pack("a: [");
    cli.fails(2, "import x.zip", "invalid yaml");
    pack("a: 1");
    assert_contains(&cli.ok("import x.zip"), "configs: 1 new");
}
