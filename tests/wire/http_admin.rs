//! The HTTP admin API for services and instances (`http-api.md` 3, 5, 7.3; `naming.md` 11). Its
//! changes are written to the Raft log and survive restarts.

use crate::wire::support::*;
use nacre_client::instance;
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const V1: &str = "/nacos/v1/ns";
const V3: &str = "/nacos/v3/admin/ns";

fn first_host(server: &Server, service: &str) -> Value {
    let path = format!("{V1}/instance/list?serviceName={service}");
    send_ok(server, "GET", &path).json()["hosts"][0].clone()
}

/// An operator's update still applies after the instance registers again (`naming.md` 11).
#[test]
fn updated_metadata_overrides_registered_metadata() {
    let mut server = Server::start();
    let address = "serviceName=laid&ip=127.1.0.1&port=80&ephemeral=false";
    send_ok(&server, "POST", &format!("{V1}/instance?{address}&metadata=a=1,b=1"));
    send_ok(&server, "PUT", &format!("{V1}/instance?{address}&weight=3&metadata=b=2,c=2"));
    let expected = json!({"a": "1", "b": "2", "c": "2"});
    let updated = first_host(&server, "laid");
    assert_eq!((&updated["metadata"], &updated["weight"]), (&expected, &json!(3.0)));
    server.kill_and_restart();
    assert_eq!(first_host(&server, "laid")["metadata"], expected);
    send_ok(&server, "POST", &format!("{V1}/instance?{address}&metadata=a=9"));
    assert_eq!(first_host(&server, "laid")["metadata"], json!({"a": "9", "b": "2", "c": "2"}));
    // An operator's update also overrides the values that a client registers for its instance.
    let client = client(&server);
    let name = service("laid_over_clients");
    client.register(&name, &instance("127.1.0.1", 80, &[("a", "1")])).unwrap();
    let address = "serviceName=laid_over_clients&ip=127.1.0.1&port=80";
    client.subscribe(&name, "").unwrap();
    send_ok(&server, "PUT", &format!("{V1}/instance?{address}&enabled=false"));
    client.wait_for_push(WAIT, |info| info.hosts.is_empty()).unwrap();
    client.register(&name, &instance("127.1.0.1", 80, &[("a", "2")])).unwrap();
    assert!(client.query(&name, "", false).unwrap().hosts.is_empty());
    let missing = format!("{V1}/instance?serviceName=laid_on_nothing&ip=127.1.0.1&port=80");
    assert_eq!(send(&server, "PUT", &missing).status, 400);
}

#[test]
fn metadata_is_updated_and_deleted_in_batches() {
    let server = shared_server();
    for ip in ["127.1.0.1", "127.1.0.2"] {
        let address = format!("serviceName=many&ip={ip}&port=80&ephemeral=false");
        send_ok(&server, "POST", &format!("{V1}/instance?{address}"));
    }
    let path = format!("{V1}/instance/metadata/batch?serviceName=many");
    let updated = send_ok(&server, "PUT", &format!("{path}&metadata=k=v")).json();
    let expected = json!({"updated": [
        "127.1.0.1:80:unknown:DEFAULT:persist", "127.1.0.2:80:unknown:DEFAULT:persist",
    ]});
    assert_eq!(updated, expected);
    assert_eq!(first_host(&server, "many")["metadata"]["k"], "v");
    let one = "%5B%7B%22ip%22:%22127.1.0.1%22,%22port%22:80%7D%5D";
    let path_of_one = format!("{path}&metadata=k=&instances={one}");
    assert_eq!(send(&server, "DELETE", &path_of_one).status, 400, "no metadata");
    let path_of_one = format!("{path}&metadata=%7B%22k%22:%22%22%7D&instances={one}");
    let updated = send_ok(&server, "DELETE", &path_of_one).json();
    assert_eq!(updated["updated"].as_array().map(Vec::len), Some(1));
    assert_eq!(first_host(&server, "many")["metadata"], json!({}));
    let no_match = format!("{path}&metadata=k=v&consistencyType=ephemeral");
    assert_eq!(send_ok(&server, "PUT", &no_match).json(), json!({"updated": []}));
}

#[test]
fn instance_health_can_be_set_manually_only_if_its_cluster_has_no_health_checker() {
    let server = shared_server();
    let address = "serviceName=by_hand&ip=127.1.0.1&port=80";
    send_ok(&server, "POST", &format!("{V1}/instance?{address}&ephemeral=false"));
    let path = format!("{V1}/health/instance?{address}&healthy=false");
    let rejected = send(&server, "PUT", &path);
    assert!(rejected.status == 400 && rejected.text().contains("health check is still working"));
    let cluster = "serviceName=by_hand&clusterName=DEFAULT&checkPort=81&useInstancePort4Check=true";
    let none = "healthChecker=%7B%22type%22:%22NONE%22%7D";
    send_ok(&server, "PUT", &format!("{V1}/cluster?{cluster}&{none}"));
    let unknown = "healthChecker=%7B%22type%22:%22X%22%7D";
    assert_eq!(send(&server, "PUT", &format!("{V1}/cluster?{cluster}&{unknown}")).status, 400);
    let threshold = format!("{V1}/service?serviceName=by_hand&protectThreshold=0");
    send_ok(&server, "PUT", &threshold);
    send_ok(&server, "PUT", &path);
    let other = "serviceName=by_hand&ip=127.1.0.2&port=80&ephemeral=false";
    send_ok(&server, "POST", &format!("{V1}/instance?{other}"));
    assert_eq!(first_host(&server, "by_hand")["healthy"], false);
    let detail = send_ok(&server, "GET", &format!("{V1}/service?serviceName=by_hand")).json();
    assert_eq!(detail["clusters"][0]["healthChecker"]["type"], "NONE");
    let checkers = send_ok(&server, "GET", &format!("{V1}/health/checkers")).json();
    assert_eq!(checkers["HTTP"]["expectedResponseCode"], 200);
}

#[test]
fn services_survive_a_restart() {
    let mut server = Server::start();
    let path = format!("{V3}/service?serviceName=kept");
    send_ok(&server, "POST", &format!("{path}&protectThreshold=0.5&metadata=a=b"));
    assert_eq!(send(&server, "POST", &path).json()["code"], 21_007);
    server.kill_and_restart();
    let detail = send_ok(&server, "GET", &path).json()["data"].clone();
    assert_eq!((&detail["protectThreshold"], &detail["ephemeral"]), (&json!(0.5), &json!(false)));
    assert_eq!(detail["metadata"], json!({"a": "b"}));
    let instance = format!("{V3}/instance?serviceName=kept&ip=127.1.0.1&port=80&ephemeral=false");
    send_ok(&server, "POST", &instance);
    assert_eq!(send(&server, "DELETE", &path).json()["code"], 21_009, "service not empty");
    send_ok(&server, "DELETE", &instance);
    send_ok(&server, "DELETE", &path);
    assert_eq!(send(&server, "DELETE", &path).json()["code"], 21_008);
}

#[test]
fn v3_admin_api_lists_disabled_instances() {
    let server = shared_server();
    let address = "serviceName=v3_admin&ip=127.1.0.1&port=80&ephemeral=false";
    send_ok(&server, "POST", &format!("{V3}/instance?{address}&metadata=a=1"));
    send_ok(&server, "PUT", &format!("{V3}/instance/partial?{address}&enabled=false"));
    let list = format!("{V3}/instance/list?serviceName=v3_admin");
    let listed = send_ok(&server, "GET", &list).json()["data"][0].clone();
    assert_eq!((&listed["enabled"], &listed["ephemeral"]), (&json!(false), &json!(false)));
    assert_eq!(send(&server, "GET", &format!("{list}&clusterName=x")).status, 404);
    assert_eq!(send(&server, "GET", &format!("{list}x")).status, 404);
    let one = send_ok(&server, "GET", &format!("{V3}/instance?{address}")).json()["data"].clone();
    assert_eq!((&one["ip"], &one["metadata"]["a"]), (&json!("127.1.0.1"), &json!("1")));
    let detail = send_ok(&server, "GET", &format!("{V3}/service?serviceName=v3_admin")).json();
    assert_eq!(detail["data"]["clusterMap"]["DEFAULT"]["hosts"][0]["ip"], "127.1.0.1");
}

#[test]
fn catalogs_list_ephemeral_and_persistent_services() {
    let server = shared_server();
    let (client, name) = (client(&server), service("catalog_of_clients"));
    client.register(&name, &instance("127.1.0.1", 80, &[])).unwrap();
    let address = "serviceName=catalog_of_the_log&ip=127.1.0.1&port=80&ephemeral=false";
    send_ok(&server, "POST", &format!("{V1}/instance?{address}&healthy=false"));
    let query = "pageNo=1&pageSize=10&serviceNameParam=catalog_of";
    let path = format!("{V1}/catalog/services?{query}");
    until("both services are listed", || send_ok(&server, "GET", &path).json()["count"] == 2);
    let list = send_ok(&server, "GET", &path).json()["serviceList"].clone();
    let line = |name: &str, healthy: u32| {
        json!({"name": name, "groupName": "DEFAULT_GROUP", "clusterCount": 1, "ipCount": 1,
            "healthyInstanceCount": healthy, "triggerFlag": (healthy == 0).to_string()})
    };
    assert_eq!(list, json!([line("catalog_of_clients", 1), line("catalog_of_the_log", 0)]));
    let query = query.replace("pageSize=10", "pageSize=1");
    let page = send_ok(&server, "GET", &format!("{V3}/service/list?{query}")).json();
    let (data, total) = (&page["data"], page["data"]["totalCount"].as_u64());
    assert_eq!((total, &data["pageItems"][0]["name"]), (Some(2), &json!("catalog_of_clients")));
    // Filters apply before paging, so pages are full and the total counts only matches.
    send_ok(&server, "POST", &format!("{V1}/service?serviceName=catalog_of_an_empty_one"));
    until("the empty service is in the list", || {
        send_ok(&server, "GET", &path).json()["count"] == 3
    });
    for (filter, expected) in [
        ("hasIpCount=true", &["catalog_of_clients", "catalog_of_the_log"][..]),
        ("hasUnhealthy=true", &["catalog_of_the_log"]),
    ] {
        for (page, name) in (1..).zip(expected) {
            let query = query.replace("pageNo=1", &format!("pageNo={page}"));
            let path = format!("{V1}/catalog/services?{query}&{filter}");
            let filtered = send_ok(&server, "GET", &path).json();
            assert_eq!(filtered["count"], expected.len(), "{filter}");
            assert_eq!(filtered["serviceList"][0]["name"], *name, "{filter}, page {page}");
        }
    }
    let detailed = send_ok(&server, "GET", &format!("{path}&withInstances=true")).json();
    assert_eq!(detailed[1]["clusterMap"]["DEFAULT"]["hosts"][0]["ip"], "127.1.0.1");
    let service_param = "serviceName=catalog_of_the_log";
    let one = send_ok(&server, "GET", &format!("{V1}/catalog/service?{service_param}")).json();
    assert_eq!(one["clusters"][0]["healthChecker"]["type"], "TCP");
    let path =
        format!("{V1}/catalog/instances?{service_param}&clusterName=DEFAULT&pageNo=1&pageSize=10");
    let page = send_ok(&server, "GET", &path).json();
    assert_eq!((&page["count"], &page["list"][0]["healthy"]), (&json!(1), &json!(false)));
}

#[test]
fn delivery_report_lists_which_clients_are_up_to_date() {
    let server = shared_server();
    let (client, name) = (client(&server), service("delivered"));
    client.register(&name, &instance("10.0.0.1", 80, &[])).unwrap();
    client.subscribe(&name, "").unwrap();
    let config = "dataId=delivered&groupName=G&namespaceId=public";
    send_ok(&server, "POST", &format!("/v3/console/cs/config?{config}&content=1"));
    let context = json!({"dataId": "delivered", "group": "G", "tenant": "public", "md5": "old"});
    let listen = json!({"listen": true, "configListenContexts": [context]});
    call(&client, "ConfigBatchListenRequest", &listen);
    let console_data =
        |path: &str| send_ok(&server, "GET", &format!("/v3/console/{path}")).json()["data"].clone();
    let service_path = "ns/service/delivery?serviceName=delivered";
    until("the subscriber has the newest revision", || {
        console_data(service_path)["haveNewest"] == 1
    });
    let config_path = format!("cs/config/delivery?{config}");
    let before = console_data(&config_path);
    assert_eq!((&before["clients"], &before["haveNewest"]), (&json!(1), &json!(0)));
    assert_eq!(before["rows"][0]["hasNewest"], false);
    client.deregister(&name, &instance("10.0.0.1", 80, &[])).unwrap();
    until("the change was acknowledged", || {
        let after = console_data(service_path);
        after["haveNewest"] == 1 && after["rows"][0]["acknowledgedAfterMs"].is_u64()
    });
    for path in
        ["ns/service/delivery?serviceName=nobody", "cs/config/delivery?dataId=a%20b&groupName=G"]
    {
        assert!(send(&server, "GET", &format!("/v3/console/{path}")).status >= 400, "{path}");
    }
}

#[test]
fn plugins_are_listed_with_their_state_and_cannot_be_changed() {
    let server =
        Server::start_with(&["-D", "nacos.core.config.plugin.fileformatcheck.enabled=true"]);
    for base in ["/nacos/v3/admin/core/plugin", "/nacos/v3/console/plugin"] {
        let list = send_ok(&server, "GET", &format!("{base}/list")).json();
        let enabled = list["data"].as_array().unwrap().iter().filter(|row| row["enabled"] == true);
        let ids: Vec<_> = enabled.map(|row| row["pluginId"].as_str().unwrap()).collect();
        assert_eq!(ids, ["auth:nacos", "config-change:fileformatcheck", "encryption:aes"]);
        for (plugin_type, count) in [("auth", 3), ("unknown", 0)] {
            let list = send_ok(&server, "GET", &format!("{base}/list?pluginType={plugin_type}"));
            assert_eq!(list.json()["data"].as_array().unwrap().len(), count);
        }
        let ldap = "pluginType=auth&pluginName=ldap";
        let members = send_ok(&server, "GET", &format!("{base}/availability?{ldap}")).json();
        assert_eq!(members["data"][server.address()], false);
        send_ok(&server, "PUT", &format!("{base}/status?{ldap}&enabled=false"));
        for (target, status, text) in [
            (format!("status?{ldap}&enabled=true"), 400, "set nacos.core.auth.system.type"),
            (format!("config?{ldap}&config=%7B%7D"), 400, "does not support configuration"),
            ("status?pluginType=auth&pluginName=x&enabled=true".to_owned(), 404, "auth:x"),
        ] {
            let response = send(&server, "PUT", &format!("{base}/{target}"));
            assert!(response.status == status && response.text().contains(text), "{response:?}");
        }
    }
}
