//! nacre's own console routes for instance health, clients, and services with problems.

use crate::wire::auth::AuthServer;
use crate::wire::support::*;
use nacre_client::instance;
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::port::Port;
use nacre_testkit::server::Server;
use serde_json::{Value, json};

fn get_console_data(server: &Server, path: &str) -> Value {
    send_ok(server, "GET", &format!("/v3/console/nacre/{path}")).json()["data"].take()
}

fn get_health_row(server: &Server, name: &str) -> Value {
    get_console_data(server, &format!("health?serviceName={name}"))["rows"][0].take()
}

#[test]
fn health_row_shows_if_liveness_comes_from_connection_or_heartbeat() {
    let server = Server::start();
    let provider = client(&server);
    provider.register(&service("connected"), &instance("10.0.0.1", 80, &[])).expect("register");
    let connected = get_health_row(&server, "connected");
    assert_eq!(
        (&connected["livesBy"], &connected["ip"]),
        (&json!("connection"), &"10.0.0.1".into())
    );
    assert!(connected["lastSign"].as_u64() > Some(0) && connected["reason"].is_null());
    let id = connected["clientId"].as_str().expect("its client");
    let one = get_console_data(&server, &format!("clients/one?clientId={id}"));
    assert_eq!(one["publishes"][0]["serviceName"], "connected");

    // The long poll returns as soon as the service changes.
    let path = "changes?serviceName=connected";
    let since = get_console_data(&server, path)["since"].as_u64().expect("a revision");
    let changed = std::thread::scope(|scope| {
        let poll = scope.spawn(|| get_console_data(&server, &format!("{path}&since={since}")));
        provider.register(&service("connected"), &instance("10.0.0.9", 80, &[])).expect("change");
        poll.join().expect("a response")
    });
    assert!(changed["since"].as_u64() > Some(since), "{changed}");

    let times = "%7B%22preserved.heart.beat.interval%22:%22100%22,\
                 %22preserved.heart.beat.timeout%22:%22300%22%7D";
    let beats = format!("serviceName=beats&ip=10.0.0.2&port=80&metadata={times}");
    send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?{beats}"));
    assert_eq!(get_health_row(&server, "beats")["livesBy"], "beat");
    until("it is unhealthy", || get_health_row(&server, "beats")["reason"] == "no beat");
    let silent = get_health_row(&server, "beats");
    assert!(silent["unhealthySince"].as_u64() > silent["lastSign"].as_u64(), "{silent}");
    until("the service is flagged as down", || {
        let row = get_console_data(&server, "troubles")["rows"][0].take();
        (&row["serviceName"], &row["trouble"]) == (&"beats".into(), &"down".into())
    });
}

#[test]
fn failed_health_check_reports_its_reason() {
    let mut port = Port::open();
    let server = Server::start();
    let params = "%7B%22max%22:3000,%22min%22:500,%22factor%22:0%7D";
    send_ok(
        &server,
        "PUT",
        &format!("/nacos/v1/ns/operator/switches?entry=tcpHealthParams&value={params}"),
    );
    let at = format!("ip=127.0.0.1&port={}&ephemeral=false", port.number());
    send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?serviceName=checked&{at}"));
    until("the first health check", || !get_health_row(&server, "checked")["lastSign"].is_null());
    let healthy = get_health_row(&server, "checked");
    assert_eq!((&healthy["livesBy"], &healthy["reason"]), (&json!("check"), &Value::Null));
    port.set_open(false);
    until("it is unhealthy", || get_health_row(&server, "checked")["healthy"] == false);
    let refused = get_health_row(&server, "checked");
    assert_eq!(refused["reason"], "refused", "{refused}");
    assert!(refused["unhealthySince"].as_u64() > Some(0), "{refused}");
}

#[test]
fn bulk_update_changes_only_the_selected_instances() {
    let server = Server::start();
    let providers = ["10.0.0.1", "10.0.0.2", "10.0.0.3"].map(|ip| {
        let provider = client(&server);
        let instance = instance(ip, 80, &[("zone", "a")]);
        provider.register(&service("many"), &instance).expect("register");
        provider
    });
    let addresses = r#"[{"ip":"10.0.0.1","port":80},{"ip":"10.0.0.2","port":80}]"#;
    let addresses = addresses.replace('"', "%22").replace('{', "%7B").replace('}', "%7D");
    let path = format!("/v3/console/nacre/instances?serviceName=many&instances={addresses}");
    send_ok(&server, "PUT", &format!("{path}&enabled=false&weight=0.5"));
    let list = "/v3/console/ns/instance/list?serviceName=many&pageNo=1&pageSize=9";
    let current = |ip: &str| {
        let all = send_ok(&server, "GET", list).json();
        let mut all = all["data"]["pageItems"].as_array().expect("instances").iter();
        let host = all.find(|host| host["ip"] == ip).expect("the instance");
        json!([host["enabled"], host["weight"], host["metadata"]["zone"]])
    };
    for (ip, expected) in [
        ("10.0.0.1", json!([false, 0.5, "a"])),
        ("10.0.0.2", json!([false, 0.5, "a"])),
        ("10.0.0.3", json!([true, 1.0, "a"])),
    ] {
        assert_eq!(current(ip), expected, "{ip}");
    }
    for wrong in ["enabled=maybe", "weight=-1", "weight=20000"] {
        assert_eq!(send(&server, "PUT", &format!("{path}&{wrong}")).status, 400, "{wrong}");
    }

    // The client route disables all instances of one client, in every service.
    let rows = get_console_data(&server, "health?serviceName=many");
    let mut rows = rows["rows"].as_array().expect("rows").iter();
    let third = rows.find(|row| row["ip"] == "10.0.0.3").expect("its row");
    let id = third["clientId"].as_str().expect("its client");
    let path = format!("/v3/console/nacre/clients/one?clientId={id}");
    let changed = send_ok(&server, "PUT", &format!("{path}&enabled=false")).json();
    assert_eq!(changed["data"]["changed"][0]["serviceName"], "many");
    assert_eq!(current("10.0.0.3"), json!([false, 1.0, "a"]));
    drop(providers);
}

fn encode_query(query: &str) -> String {
    query.replace('"', "%22").replace('{', "%7B").replace('}', "%7D")
}

#[test]
fn instances_are_filtered_and_keep_their_order_when_disabled() {
    let server = Server::start();
    let provider = client(&server);
    // Register enough instances that the list is built in the background.
    let zone = |port| [("Zone", if port % 100 == 0 { "East" } else { "west" })];
    let all: Vec<_> = (1..=300).rev().map(|port| instance("10.0.0.1", port, &zone(port))).collect();
    provider.batch_register(&service("large"), &all).expect("register");
    let first = encode_query(r#"instances=[{"ip":"10.0.0.1","port":1}]"#);
    let change = format!("/v3/console/nacre/instances?serviceName=large&{first}");
    send_ok(&server, "PUT", &format!("{change}&enabled=false"));
    let page = |query: &str| {
        get_console_data(
            &server,
            &format!("health?serviceName=large&withInstances=true&pageSize=3&{query}"),
        )
    };
    for (query, total, ports) in [
        ("", 300, vec![1, 2, 3]),
        ("pageNo=100", 300, vec![298, 299, 300]),
        ("enabled=false", 1, vec![1]),
        ("healthy=false", 0, vec![]),
        ("text=zone%3Deast", 3, vec![100, 200, 300]),
        ("text=0.1:29", 11, vec![29, 290, 291]),
        ("clusterName=other", 0, vec![]),
    ] {
        let page = page(query);
        let rows = page["rows"].as_array().expect("rows");
        let found: Value = rows.iter().map(|row| row["port"].clone()).collect();
        assert_eq!((&page["totalCount"], found), (&json!(total), json!(ports)), "{query}");
        let counts =
            json!({"all": 300, "healthy": 300, "disabled": 1, "available": 299, "drained": 0});
        assert_eq!(page["counts"], counts);
    }

    // A metadata update merges by key, and leaves the instance disabled.
    let edit = |query: &str| {
        send_ok(&server, "PUT", &format!("{change}&{}", encode_query(query)));
        let row = page("")["rows"][0].take();
        assert_eq!(row["enabled"], false);
        row["metadata"].clone()
    };
    assert_eq!(edit(r#"metadata={"a":"1"}"#), json!({"Zone": "west", "a": "1"}));
    assert_eq!(edit(r#"metadata={"Zone":"x"}"#), json!({"Zone": "x", "a": "1"}));
    assert_eq!(edit(r#"removeMetadata=["a","Zone"]"#), json!({"Zone": "west"}));
    for wrong in ["removeMetadata=a", "healthy=true"] {
        assert_eq!(send(&server, "PUT", &format!("{change}&{wrong}")).status, 400, "{wrong}");
    }
}

#[test]
fn fully_disabled_service_is_flagged_and_found_ignoring_case() {
    let server = Server::start();
    let provider = client(&server);
    provider.register(&service("OrderQuery"), &instance("10.0.0.1", 80, &[])).expect("register");
    let list = |query: &str| {
        let path = format!("/v3/console/ns/service/list?{query}");
        send_ok(&server, "GET", &path).json()["data"]["pageItems"].take()
    };
    until("the service", || list("serviceNameParam=Query")[0]["availableInstanceCount"] == 1);
    assert_eq!(list("serviceNameParam=query"), json!([]), "as in Nacos");
    assert_eq!(list("hasUnhealthy=true"), json!([]));

    let place = encode_query(r#"instances=[{"ip":"10.0.0.1","port":80}]"#);
    let path = format!("/v3/console/nacre/instances?serviceName=OrderQuery&{place}&enabled=false");
    send_ok(&server, "PUT", &path);
    for more in ["", "&hasUnhealthy=true"] {
        let query = format!("serviceNameParam=rQUERY&groupNameParam=default&ignoreCase=true{more}");
        let line = list(&query)[0].take();
        let counts = json!([line["availableInstanceCount"], line["disabledInstanceCount"]]);
        assert_eq!(counts, json!([0, 1]), "{query}");
    }
    assert_eq!(get_console_data(&server, "troubles")["rows"][0]["trouble"], "disabled");
    assert_eq!(
        get_console_data(&server, "find?text=orderquery")["services"][0]["serviceName"],
        "OrderQuery"
    );
}

#[test]
fn service_whose_weights_are_all_zero_is_unavailable() {
    let server = Server::start();
    let provider = client(&server);
    provider.register(&service("drained"), &instance("10.0.0.1", 80, &[])).expect("register");
    let address = encode_query(r#"instances=[{"ip":"10.0.0.1","port":80}]"#);
    let path = format!("/v3/console/nacre/instances?serviceName=drained&{address}&weight=0");
    send_ok(&server, "PUT", &path);

    let listed = get_console_data(&server, "services?hasUnhealthy=true");
    assert_eq!(listed["pageItems"][0]["availableInstanceCount"], 0);
    assert_eq!(
        get_console_data(&server, "health?serviceName=drained&withInstances=true")["counts"],
        json!({"all": 1, "healthy": 1, "disabled": 0, "available": 0, "drained": 1})
    );
    assert_eq!(get_console_data(&server, "troubles")["rows"][0]["trouble"], "down");
}

#[test]
fn group_scoped_user_lists_only_readable_services() {
    let auth = AuthServer::start();
    for (group, name) in [("other", "pay-0"), ("team-a", "pay-1"), ("team-b", "pay-2")] {
        let service = format!("groupName={group}&serviceName={name}");
        auth.admin_ok("POST", "/nacos/v3/console/ns/service", &service);
    }
    let reader = auth.create_user("reader", "public:team-*:*", "r");
    for name in ["", "PAY", "p.y"] {
        let query = format!("serviceNameParam={name}&ignoreCase=true&pageSize=1&pageNo=2");
        let target = format!("/nacos/v3/console/nacre/services?{query}");
        let page = auth.send("GET", &target, "", &reader).json()["data"].take();
        assert_eq!(json!([page["totalCount"], page["pageItems"][0]["name"]]), json!([2, "pay-2"]));
    }
}

#[test]
fn clients_are_listed_in_pages() {
    let server = Server::start();
    let clients: Vec<_> = (0..5).map(|_| client(&server)).collect();
    let (mut seen, mut from) = (Vec::new(), String::new());
    loop {
        let page = get_console_data(&server, &format!("clients?pageSize=2{from}"));
        let rows = page["rows"].as_array().expect("rows");
        assert!(rows.len() <= 2, "{page}");
        seen.extend(rows.iter().map(|row| row["clientId"].to_string()));
        match page["next"].as_str() {
            Some(next) => from = format!("&from={next}"),
            None => break,
        }
    }
    let all = seen.len();
    seen.sort_unstable();
    seen.dedup();
    assert_eq!((seen.len(), all), (clients.len(), clients.len()));
    assert_eq!(send(&server, "GET", "/v3/console/nacre/clients?from=x").status, 400);
    assert_eq!(send(&server, "GET", "/v3/console/nacre/clients/one?clientId=x").status, 404);
}

#[test]
fn users_can_query_their_own_permissions() {
    let auth = AuthServer::start();
    let namespace = "/v3/console/core/namespace?customNamespaceId=prod&namespaceName=prod";
    assert_eq!(auth.send("POST", namespace, "", &auth.admin_token).status, 200);
    let reader = auth.create_user("reader", "prod:*:*", "r");
    let group_user = auth.create_user("part", "prod:G:*", "rw");
    let me = |token: &str, more: &str| {
        let response = auth.send("GET", &format!("/v3/console/nacre/me{more}"), "", token);
        (response.status, response.json()["data"].take())
    };
    let read = json!({
        "namespace": "prod", "name": "prod", "services": "r", "configs": "r", "ai": "r", "some": [],
        "protected": false,
    });
    let (_, profile) = me(&reader, "");
    assert_eq!(
        (&profile["username"], &profile["administrator"]),
        (&json!("reader"), &json!(false))
    );
    assert_eq!(profile["namespaces"], json!([read]));
    assert_eq!(
        me(&auth.admin_token, "?username=reader").1,
        profile,
        "an admin can query other users"
    );
    assert_eq!(me(&reader, "?username=part").0, 403);
    let (_, part) = me(&group_user, "");
    assert_eq!(part["namespaces"][0]["some"], json!([{"resource": "prod:G:*", "action": "rw"}]));
    assert_eq!(me(&auth.admin_token, "").1["namespaces"].as_array().map(Vec::len), Some(2));
    assert_eq!(me("", "").0, 403);

    // A read-only user cannot use the bulk instance update.
    let forced = "serviceName=s&namespaceId=prod&instances=%5B%5D&enabled=false";
    let path = format!("/v3/console/nacre/instances?{forced}");
    assert_eq!(auth.send("PUT", &path, "", &reader).status, 403);
}

#[test]
fn only_writers_see_the_password_of_a_health_check() {
    let auth = AuthServer::start();
    let (reader, writer) =
        (auth.create_user("r", "public:*:*", "r"), auth.create_user("w", "public:*:*", "rw"));
    // The service detail lists only clusters that have an instance.
    let provider = "/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port=1";
    assert_eq!(auth.send("POST", provider, "", &writer).text(), "ok");
    let set = |password: &str| {
        let checker = format!(r#"{{"type":"MYSQL","user":"u",{password}"cmd":"select+1"}}"#);
        let cluster = "serviceName=db&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
        let form = format!("{cluster}&healthChecker={checker}");
        auth.admin_ok("PUT", "/nacos/v3/console/ns/service/cluster", &form);
    };
    let read = |path: &str, token: &str| {
        let target = format!("/nacos/{path}serviceName=db&pageNo=1&pageSize=9&withInstances=true");
        let response = auth.send("GET", &target, "", token);
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        response.text().to_owned()
    };
    set(r#""pwd":"hunter2","#);
    for path in [
        "v1/ns/service?",
        "v2/ns/service?",
        "v1/ns/catalog/service?",
        "v1/ns/catalog/services?",
        "v3/admin/ns/service?",
        "v3/admin/ns/service/list?",
        "v3/console/ns/service?",
        "v3/console/ns/service/list?",
    ] {
        assert!(read(path, &writer).contains(r#""pwd":"hunter2""#), "{path}");
        let hidden = read(path, &reader);
        assert!(hidden.contains(r#""pwd":null"#) && !hidden.contains("hunter2"), "{hidden}");
    }
    for (sent, stored) in [(r#""pwd":null,"#, "hunter2"), ("", "hunter2"), (r#""pwd":"","#, "")] {
        set(sent);
        let service = read("v1/ns/service?", &writer);
        assert!(service.contains(&format!(r#""pwd":"{stored}""#)), "{sent}: {service}");
    }
}
