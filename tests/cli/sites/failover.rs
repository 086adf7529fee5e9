//! Broken failovers are refused or reported.

use super::*;
use nacre_client::Client;

const EXPORT: &str = "sharing export failover -n prod --force";
const LINK: &str = "sharing link failover -n prod --from shanghai-prod --stable-seconds 0";

/// Both sites provide `orders`, and Beijing has a consumer that selects the default cluster.
struct Drill {
    shanghai: Site,
    beijing: Site,
    consumer: Client,
}

impl Drill {
    fn start() -> Self {
        let (shanghai, beijing) = start_pair();
        beijing.register("orders", 2, "");
        beijing.register("unused", 3, "");
        assert_contains(&beijing.cli.exits(2, "site check prod").stdout, "no client is known");

        let consumer = client(&beijing.server);
        consumer.subscribe(&prod_service("orders"), "DEFAULT").unwrap();
        Self { shanghai, beijing, consumer }
    }

    /// Expects the check to name `cause`, or to pass if it is empty, and a real failover to agree.
    fn expect(&self, cause: &str) {
        let works = cause.is_empty();
        let check = self.beijing.wait_for_check(if works { "yes" } else { "no" }, cause);
        assert_eq!(check["unusedCount"], 1);

        // A changed mirror connects again a moment later, and the verdict is unknown meanwhile.
        until("the command agrees", || {
            let code = self.beijing.cli.spawn("site check prod", "").wait_exit_code();
            code == Some(i32::from(!works))
        });

        self.beijing.send_ok("DELETE", &instance_target("prod", "orders", 2));
        until("a real failover agrees", || {
            let hosts =
                self.consumer.query(&prod_service("orders"), "DEFAULT", true).unwrap().hosts;
            hosts.iter().any(|it| it.port == 1 && it.weight > 0.0) == works
        });
        self.beijing.register("orders", 2, "");
    }

    fn break_and_repair(&self, site: &Site, mistake: &str, cause: &str, repair: &str) {
        site.cli.ok(mistake);
        self.expect(cause);
        site.cli.ok(repair);
        self.expect("");
    }
}

#[test]
fn the_check_names_mistakes_at_the_origin() {
    let drill = Drill::start();
    let shanghai = &drill.shanghai;
    let export = format!("{EXPORT} -g * --service * --to-role site-beijing");
    for mistake in [
        "sharing unexport failover -n prod --force".to_owned(),
        format!("{EXPORT} -g * --service * --to-role site-bejing"),
        format!("{EXPORT} -g * --service stock* --to-role site-beijing"),
        format!("{EXPORT} -g OTHER --service * --to-role site-beijing"),
    ] {
        drill.break_and_repair(shanghai, &mistake, "not-exported", &export);
    }

    shanghai.register("orders", 1, "&weight=0");
    drill.expect("unavailable");
    shanghai.send_ok("DELETE", &instance_target("prod", "orders", 1));
    drill.expect("no-instances");
    shanghai.register("orders", 2, "");
    drill.expect("same-instances");
    shanghai.send_ok("DELETE", &instance_target("prod", "orders", 2));
    shanghai.register("orders", 1, "");

    let disable = "instance disable orders 127.0.0.1:1 -n prod --force";
    let enable = "instance enable orders 127.0.0.1:1 -n prod";
    drill.break_and_repair(shanghai, disable, "unavailable", enable);

    shanghai.cli.ok("token revoke beijing");
    let check = drill.beijing.wait_for_check("no", "stale-mirror");
    assert_contains(&check.to_string(), "the origin rejected the token");
}

#[test]
fn the_check_names_mistakes_at_the_importer() {
    let drill = Drill::start();
    let link = format!("{LINK} -g * --service *");
    let mirror = "site mirror shanghai/prod --to prod --rename-cluster sh=bj";
    let enable = "site enable shanghai-prod orders 127.0.0.1:1";
    drill.beijing.cli.ok(mirror);
    drill.beijing.cli.ok("sharing export local --service * --to prod");

    for (mistake, cause, repair) in [
        ("sharing unlink failover -n prod", "no-link", &*link),
        (&format!("{LINK} -g OTHER --service *"), "no-link", &link),
        (
            "sharing link l -n prod --service orders --from public",
            "no-link",
            "sharing unlink l -n prod",
        ),
        ("site mirror shanghai/prod --to public --force", "not-exported", mirror),
        ("site unmirror shanghai-prod --force", "not-exported", mirror),
        ("site mirror shanghai/prod --rename-cluster DEFAULT=sh", "cluster", mirror),
        ("site disable shanghai-prod orders 127.0.0.1:1", "unavailable", enable),
    ] {
        drill.break_and_repair(&drill.beijing, mistake, cause, repair);
    }

    drill.beijing.cli.ok("sharing unlink failover -n prod");
    for series in [
        r#"nacre_failover_services{namespace="prod",verdict="no",cause="no-link"}"#,
        r#"nacre_failover_verdict{namespace="prod",verdict="no"}"#,
    ] {
        until(series, || metric(&drill.beijing.server, series) == Some(1.0));
    }
}

#[test]
fn a_deleted_mirror_can_be_created_again_immediately() {
    let drill = Drill::start();

    for _ in 0..5 {
        assert!(!drill.beijing.ports("shanghai-prod", "orders").is_empty());

        drill.beijing.cli.ok("site unmirror shanghai-prod --force");
        drill.beijing.cli.ok("site mirror shanghai/prod --to prod --rename-cluster sh=bj");
        drill.expect("");
    }
}

#[test]
fn the_check_covers_queries_and_local_instances_that_stay_listed() {
    let (_shanghai, beijing) = start_pair();
    let service = "namespaceId=prod&serviceName=orders";
    beijing.send_ok("POST", &format!("/v1/ns/service?{service}&protectThreshold=0"));
    let unchecked =
        "checkPort=0&useInstancePort4Check=true&healthChecker=%7B%22type%22:%22NONE%22%7D";
    beijing.send_ok("PUT", &format!("/v1/ns/cluster?{service}&clusterName=DEFAULT&{unchecked}"));
    beijing.register("orders", 2, "&ephemeral=false");

    assert_eq!(beijing.ports("prod", "orders"), [2]);
    beijing.wait_for_check("unknown", "unchecked");
    beijing.send_ok("PUT", &format!("/v1/ns/service?{service}&protectThreshold=0.5"));
    beijing.wait_for_check("no", "protection");
}

#[test]
fn an_edit_that_cuts_off_a_link_or_a_site_can_be_refused() {
    let (shanghai, beijing) = start_pair();
    let narrow = "site mirror shanghai/prod --to public";
    beijing.cli.fails(5, &format!("{narrow} --on-risk refuse"), "link prod/failover");
    beijing.cli.at_terminal("n").fails(2, narrow, "of shanghai-prod. Continue?");
    assert_eq!(beijing.ports("prod", "orders"), [1]);

    for cli in [beijing.cli.clone(), beijing.cli.at_terminal("y")] {
        cli.fails(0, narrow, "link prod/failover");
        until("the link is cut off", || beijing.ports("prod", "orders").is_empty());
        beijing.cli.ok("site mirror shanghai/prod --to prod,public");
        until("the link works", || beijing.ports("prod", "orders") == [1]);
    }

    shanghai.cli.ok("sharing add-consumer failover public -n prod");
    shanghai.cli.ok("sharing link l --service orders --from prod");
    assert_contains(&shanghai.cli.ok("sharing list -n prod"), "public/l,site:beijing");

    let narrower = json!({
        "kind": "service", "groupName": "*", "pattern": "o*",
        "consumers": ["public"], "roles": ["site-beijing"],
    });
    let query = "namespaceId=prod&name=failover&force=false";
    for api in ["admin", "console"] {
        for (method, route, loser) in [
            ("PUT", "?", "site role site-beijing would"),
            ("DELETE", "?", "link public/l, site role"),
            ("DELETE", "/consumers?consumers=public&", "link public/l would"),
        ] {
            let target = format!("/nacos/v3/{api}/core/sharing/export{route}{query}");
            let response = request(&shanghai.server, method, &target)
                .header("content-type", "application/json")
                .body(narrower.to_string())
                .send();
            assert_eq!(response.status, 409, "{method} {target}");
            assert_contains(response.text(), &format!("\"{loser}"));
        }
    }

    shanghai
        .cli
        .ok("sharing export new -n prod -g * --service * --to public --to-role site-beijing");
    shanghai.send_ok("DELETE", &format!("/v3/admin/core/sharing/export?{query}"));
}

#[test]
fn a_link_is_compared_with_the_exports_of_the_origin() {
    let (shanghai, beijing) = start_pair();
    shanghai.cli.ok(&format!("{EXPORT} -g * --service * --to-role site-bejing"));

    let problem = "site shanghai does not export any service that matches */* to role site-beijing";
    assert_eq!(
        beijing.wait_for_state("failing")["reason"],
        format!("link prod/failover: {problem}")
    );
    beijing.cli.fails(0, "sharing list -n prod", problem);
    let link = format!("{LINK} -g * --service *");
    beijing.cli.fails(2, &format!("{link} --on-risk refuse"), problem);
    beijing.cli.at_terminal("y").fails(0, &link, &format!("{problem}. Continue?"));
    beijing.cli.fails(0, &link, &format!("warning: {problem}"));
    beijing.cli.ok(&format!("{link} --force"));

    shanghai.cli.ok("sharing add-consumer failover role:site-beijing -n prod");
    beijing.wait_for_state("current");
}

#[test]
fn one_instance_is_disabled_only_at_this_site() {
    let (shanghai, mut beijing) = start_pair();
    beijing.cli.fails(1, "site disable shanghai-prod orders 127.0.0.1:9", "has no instance");
    beijing.cli.ok("site disable shanghai-prod orders 127.0.0.1:1");
    beijing.server.kill_and_restart();
    beijing.wait_for_state("current");

    shanghai.register("orders", 2, "");
    until("only the new instance", || beijing.ports("prod", "orders") == [2]);
    assert_eq!(shanghai.ports("prod", "orders"), [1, 2]);
    assert_contains(&beijing.cli.ok("site status"), "disabled here: 127.0.0.1:1");

    beijing.cli.ok("site enable shanghai-prod orders 127.0.0.1:1");
    until("both instances", || beijing.ports("prod", "orders") == [1, 2]);
}

#[test]
fn one_delayed_config_is_released() {
    let (shanghai, beijing) = start_pair();
    beijing.delay_configs(&shanghai);
    shanghai.publish("b.txt", "other");

    for content in ["second", "third"] {
        shanghai.publish("a.txt", content);
        beijing.wait_for_status("both changes", |it| it["pendingCount"] == 2);
        beijing.cli.fails(1, "site release shanghai-prod a.txt", "delays no change");
        beijing.cli.ok("site release shanghai-prod a.txt -g COMMON");
        beijing.wait_for_content("a.txt", Some(content));
        beijing.wait_for_status("the other change", |it| it["pendingCount"] == 1);
    }
    assert_eq!(beijing.content("prod", "b.txt"), None);
}
