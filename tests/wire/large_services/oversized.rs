//! Lists and configs that exceed the receive limit of a client's SDK.

use super::{next_list, query_config, register_padded};
use crate::wire::support::*;
use nacre_client::{AckMode, Client, Profile};
use nacre_testkit::server::Server;

const PYTHON: &str = "Nacos-Python-Client:v3.2.0";

fn sdk_client(server: &Server, version: &str) -> Client {
    client_as(server, Profile { version: version.into(), ..Profile::default() })
}

fn wait_for_problem(server: &Server, name: &str) {
    let text = format!("/{name} in namespace public is too large for the client");
    until(&text, || {
        get_data(server, "/nacos/v3/console/nacre/problems").to_string().contains(&text)
    });
}

#[test]
fn list_over_a_fixed_limit_is_withheld_until_it_fits() {
    let server = Server::start();
    let big = service("big");
    let java = client(&server);
    let [early, late, filtered] = [(); 3].map(|()| sdk_client(&server, PYTHON));
    for (subscriber, clusters) in [(&java, ""), (&early, ""), (&filtered, "other")] {
        subscriber.subscribe(&big, clusters).unwrap();
        next_list(subscriber);
    }

    register_padded(&java, &big, "10.0.0.1", 3_600);
    assert_eq!(next_list(&java).0.len(), 3_600);
    assert_eq!(next_list(&filtered).0.len(), 0);
    wait_for_problem(&server, "big");
    let explained = get_data(&server, "/nacos/v3/console/nacre/explain/service?serviceName=big");
    let clients = explained["clients"].as_array().unwrap();
    assert_eq!(clients.iter().filter(|it| it["tooLarge"] == true).count(), 1, "{clients:?}");
    let error = late.subscribe(&big, "").map(drop).unwrap_err().to_string();
    assert!(error.contains("this SDK accepts messages of up to 4194304"), "{error}");

    register_padded(&java, &big, "10.0.0.1", 10);
    assert_eq!([&early, &late].map(|subscriber| next_list(subscriber).0.len()), [10, 10]);
}

#[test]
fn config_over_a_fixed_limit_is_an_error() {
    let server = Server::start();
    let java = client(&server);
    publish_config(&java, "big", &"x".repeat(4 << 20));

    assert_eq!(summary(&query_config(&java, "big")).1, 200);
    let (kind, _, code, _) = summary(&query_config(&sdk_client(&server, PYTHON), "big"));
    assert_eq!((&*kind, code), ("ConfigQueryResponse", 500));
    wait_for_problem(&server, "big");
}

#[test]
fn disconnect_at_a_list_over_the_default_limit_is_reported() {
    let server = Server::start();
    let provider = client(&server);
    register_padded(&provider, &service("big"), "10.0.0.1", 3_600);

    let subscriber = sdk_client(&server, "Other-Client:v1");
    subscriber.set_ack_mode(AckMode::Manual);
    subscriber.subscribe(&service("big"), "").unwrap();
    subscriber.kill();
    wait_for_problem(&server, "big");
}
