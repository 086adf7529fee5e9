use super::fleet::{Client, ClientKind, Fleet, FleetBuilder};
use super::grouping::group;
use super::naming::CANDIDATES_MAX;
use nacre_types::ResourceName;

/// Each client is its kind, followed by `key=value` pairs. Every one arrives from another node.
fn processes(clients: &[&str]) -> Vec<String> {
    let mut builder = FleetBuilder::default();
    for (port, text) in clients.iter().enumerate() {
        builder.add_fleet(parse(text, &format!("h:{port}")));
    }

    let rows = group(&builder.finish()).into_iter().map(|mut process| {
        process.clients.sort_unstable();
        let names = Vec::from_iter(process.names.iter().map(|it| &*it.text)).join("|");
        format!("{} {names} {:?}", process.count, process.clients)
    });
    rows.collect()
}

fn parse(text: &str, endpoint: &str) -> Fleet {
    let mut words = text.split(' ');
    let kind: ClientKind = serde_json::from_value(words.next().into()).unwrap();
    let sdk = if kind == ClientKind::Retained { "" } else { "Nacos-Java-Client" };
    let mut client =
        Client { kind, address: "h".to_owned(), sdk: sdk.to_owned(), ..Client::default() };

    let mut names = Vec::new();
    for (id, (key, value)) in words.map(|it| it.split_once('=').unwrap()).enumerate() {
        let group =
            if value.ends_with(".migration") { "DUBBO_SERVICEDISCOVERY_MIGRATION" } else { "G" };
        names.push(ResourceName::new("n", group, value));
        match key {
            "registers" => {
                client.instances.entry(endpoint.to_owned()).or_default().push((id, true))
            }
            "calls" => client.subscribes.push(id),
            "listens" => client.listens.push(id),
            "name" => client.reported_name = Some(value.to_owned()),
            "dubbo" => client.dubbo_name = Some((0, value.to_owned())),
            "sdk" => client.sdk = format!("Nacos-{value}-Client"),
            "user" => client.user = value.to_owned(),
            "via" => client.source = Some(format!("127.0.0.{value}").parse().unwrap()),
            _ => panic!("unknown key {key}"),
        }
    }
    Fleet { services: names.clone(), configs: names, clients: vec![client] }
}

#[test]
fn the_connections_of_a_spring_application_are_one_process_through_any_proxies() {
    let clients = [
        "naming registers=shop via=1",
        "config listens=db via=2",
        "config listens=rules user=sentinel",
    ];
    assert_eq!(processes(&clients), ["1 shop [0, 1, 2]"]);
}

#[test]
fn applications_on_one_host_are_told_apart_by_their_configs_and_users_or_not_at_all() {
    let clients = [
        "naming registers=shop user=a",
        "naming registers=shop-admin user=b",
        "config listens=shop-admin-prod.yml",
        "config listens=db user=a",
        "config listens=workshop",
    ];
    assert_eq!(
        processes(&clients),
        ["1 shop [0, 3]", "1 shop|shop-admin [4]", "1 shop-admin [1, 2]"]
    );
}

#[test]
fn a_consumer_is_no_part_of_the_provider_on_its_host() {
    assert_eq!(
        processes(&["naming registers=shop", "naming calls=shop"]),
        ["1 h [1]", "1 shop [0]"]
    );
}

#[test]
fn replicas_with_one_address_are_counted() {
    let one_host = ["naming registers=shop", "config listens=db"].repeat(2);
    assert_eq!(processes(&one_host), ["2 shop [0, 1, 2, 3]"]);

    let containers =
        ["naming registers=shop via=1", "naming registers=shop via=2", "config listens=db via=2"];
    assert_eq!(processes(&containers), ["1 shop [0]", "1 shop [1, 2]"]);
}

#[test]
fn dubbo_names_its_providers_and_consumers() {
    let provider = ["naming registers=providers:A:: dubbo=stock", "naming registers=stock"];
    assert_eq!(processes(&provider), ["1 stock [0, 1]"]);

    let consumer =
        ["naming calls=providers:A::", "naming calls=stock", "config listens=web.migration"];
    assert_eq!(
        processes(&[&provider[..], &consumer].concat()),
        ["1 stock [0, 1]", "1 web [2, 3, 4]"]
    );
}

#[test]
fn spring_cloud_and_dubbo_register_one_process_twice() {
    let clients = ["naming registers=shop", "naming registers=shop dubbo=shop"];
    assert_eq!(processes(&clients), ["1 shop [0, 1]"]);
}

#[test]
fn programs_on_one_host_keep_their_calls_through_dubbo_and_seata() {
    let clients = [
        "naming registers=stock dubbo=stock",
        "naming calls=seata-server",
        "naming registers=shop",
        "config listens=shop.migration listens=stock.tag-router",
        "naming calls=stock",
        "naming calls=seata-server",
    ];
    assert_eq!(processes(&clients), ["1 shop [1, 2, 3, 4]", "1 stock [0, 5]"]);
}

#[test]
fn go_reports_its_name_only_for_configs() {
    let clients = ["naming registers=api sdk=Go", "config listens=db name=billing sdk=Go"];
    assert_eq!(processes(&clients), ["1 billing [0, 1]"]);
}

#[test]
fn python_keeps_its_name_until_it_has_registered_again() {
    let clients = ["naming sdk=Python", "config listens=db sdk=Python", "retained registers=jobs"];
    assert_eq!(processes(&clients), ["1 jobs [0, 1]"]);
}

#[test]
fn too_many_applications_on_a_host_leave_its_listeners_unattributed() {
    let providers =
        Vec::from_iter((0..=CANDIDATES_MAX).map(|it| format!("naming registers=s{it}")));
    let clients = ["config listens=s1"].into_iter().chain(providers.iter().map(String::as_str));
    assert_eq!(processes(&Vec::from_iter(clients))[0], "1  [0]");
}

#[test]
fn a_config_names_a_process_only_if_nothing_else_on_its_host_does() {
    let starting = ["config listens=shop.yaml", "naming calls=shop"];
    assert_eq!(processes(&starting), ["1 shop [0, 1]"]);

    let neighbour = ["config listens=shop.yaml", "naming calls=shop registers=web"];
    assert_eq!(processes(&neighbour), ["1 web [0, 1]"]);
}
