//! Tests of the `nacre sharing` commands.

use super::support::{assert_contains, start};
use nacre_testkit::grpc;
use nacre_testkit::http::send_ok;
use nacre_testkit::wait::until;
use serde_json::json;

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

#[test]
fn consumers_are_named_by_pattern_and_changed_one_at_a_time() {
    let (mut server, cli) = start();
    cli.put_config("log.txt", "common");
    cli.ok("sharing export e --config * --to dev-*");
    let ids = ["a", "b", "c", "dev-ann"];
    for id in ids {
        cli.ok(&format!("namespace create {id}"));
    }
    let dev = cli.env("NACRE_NAMESPACE", "dev-ann");
    dev.ok("sharing link l --config * --from public");
    let watch = dev.spawn("config watch log.txt", "");
    watch.wait_for_stdout("common");
    cli.put_config("log.txt", "changed");
    watch.wait_for_stdout("changed");
    drop(watch);

    let concurrent = ids.map(|id| cli.spawn(&format!("sharing add-consumer e {id}"), ""));
    concurrent.into_iter().for_each(|command| drop(command.assert_exits(0)));
    server.kill_and_restart();
    assert_contains(&cli.ok("sharing list"), "to a,b,c,dev-*,dev-ann");

    cli.fails(0, "sharing remove-consumer e a,dev-ann", "still matches dev-ann");
    cli.fails(1, "sharing remove-consumer e dev-ann", "but a pattern that matches it");
    cli.fails(1, "sharing add-consumer typo a", "export typo does not exist");
    cli.fails(2, "sharing remove-consumer e dev-*", "dev-ann/l");
    cli.ok("sharing remove-consumer e dev-* --force");
    assert_contains(&dev.ok("sharing list"), "from public (not exported)");
    assert_contains(&cli.ok("sharing list"), "to b,c");
}

#[test]
fn source_lists_its_linked_subscribers() {
    let (server, cli) = start();
    cli.ok("namespace create dev");
    cli.ok("sharing export e --service * --to dev");
    cli.ok("sharing link l --service * --from public -n dev");
    let client = grpc::client(&server);
    let body = json!({"namespace": "dev", "groupName": "DEFAULT_GROUP", "serviceName": "sms", "subscribe": true});
    grpc::call_json(&client, "SubscribeServiceRequest", &body, &[]);

    for api in ["console", "admin"] {
        let target = format!("/nacos/v3/{api}/ns/service/subscribers?serviceName=sms");
        let page = send_ok(&server, "GET", &target).data();
        assert_eq!(page["totalCount"], 1);
        assert_eq!(page["pageItems"][0]["namespaceId"], "dev");
    }
}
