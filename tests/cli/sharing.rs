//! Tests of the `nacre sharing` commands.

use super::support::{assert_contains, start};
use nacre_testkit::http::send_ok;
use nacre_testkit::wait::until;

#[test]
fn linked_configs_reach_clients_but_are_not_pulled() {
    let (mut server, cli) = start();
    cli.ok("namespace create dev");
    cli.put_config("log.txt", "common");
    let (dev, link) =
        (cli.env("NACRE_NAMESPACE", "dev"), "sharing link l --config * --from public");
    dev.fails(2, link, "create the export first");
    cli.fails(1, "sharing export e --config * --to typo", "namespace typo does not exist");
    cli.ok("sharing export e --config log* --to dev");
    dev.ok(link);
    server.kill_and_restart();

    assert_contains(&dev.ok("config watch log.txt --count 1"), "common");
    assert_eq!(dev.json("sharing sources --config log.txt")["sources"][0]["active"], true);
    dev.exits(1, "config get log.txt");
    dev.put_config("own.txt", "own");
    dev.ok("config pull out");
    assert!(dev.path("out/DEFAULT_GROUP/own.txt").exists());
    assert!(!dev.path("out/DEFAULT_GROUP/log.txt").exists());

    cli.fails(0, "config delete log.txt --dry-run", "as a source: 1");
    dev.put_config("log.txt", "own");
    dev.fails(0, "config delete log.txt", "receive the config of namespace public");

    let _watcher = dev.spawn("config watch log.txt", "");
    until("the source lists its linked listener", || {
        let target = "/nacos/v3/console/cs/config/delivery?groupName=DEFAULT_GROUP&dataId=log.txt";
        send_ok(&server, "GET", target).data()["longPolls"] == 1
    });
    cli.fails(2, "namespace delete dev --force", "has exports or links");

    cli.ok("sharing export e --config * --to dev,public");
    cli.fails(2, "sharing export e --config * --to public", "dev/l");
    cli.fails(2, "sharing unexport e", "dev/l");
    cli.ok("sharing unexport e --force");
    assert_contains(&dev.ok("sharing list"), "from public (not exported)");
    dev.ok("sharing unlink l");
    dev.fails(1, "sharing unlink l", "does not exist");
}
