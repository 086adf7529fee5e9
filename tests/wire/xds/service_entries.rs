//! The fields of a `ServiceEntry` that decide where a sidecar sends traffic.

use super::*;
use nacre_testkit::values::url_encode;
use serde_json::{Value, json};

type Entries = BTreeMap<String, ServiceEntry>;

fn start_server_with(setting: &str) -> Server {
    let server = Server::start_with(&["-D", setting]);
    send_ok(&server, "PUT", DISABLE_CHECKS);
    server
}

fn register_with(server: &Server, service: &str, port: u16, metadata: &Value) {
    register(server, service, port, &format!("&metadata={}", url_encode(&metadata.to_string())));
}

fn subscribe(server: &Server) -> XdsStream<DiscoveryResponse> {
    let mut stream = XdsStream::open(server, SOTW);
    stream.subscribe(ENTRIES, &[]);
    stream
}

/// The entries of the next response, by host.
fn next_entries(stream: &mut XdsStream<DiscoveryResponse>) -> Entries {
    let entries = stream.recv().resources.into_iter().map(|any| {
        let body = istio::Resource::decode(&any.value[..]).expect("a resource").body;
        let entry = ServiceEntry::decode(&body.expect("a body").value[..]).expect("an entry");
        (entry.hosts[0].clone(), entry)
    });
    entries.collect()
}

fn host(service: &str) -> String {
    format!("{service}.default-group.public.nacos")
}

#[test]
fn hosts_are_lower_case_unless_the_setting_keeps_their_case() {
    let hosts = |setting| {
        let server = start_server_with(setting);
        register(&server, "USER-SERVICE", 80, "&namespaceId=Dev");
        next_entries(&mut subscribe(&server)).into_keys().collect::<Vec<_>>()
    };

    assert_eq!(hosts("nacos.istio.domain.suffix=Mesh"), ["user-service.default-group.dev.mesh"]);
    assert_eq!(
        hosts("nacre.xds.istio.keep-host-case=true"),
        ["USER-SERVICE.DEFAULT-GROUP.Dev.nacos"]
    );
}

#[test]
fn lower_case_group_and_namespace_keep_their_host() {
    let server = start_server();
    register(&server, "Orders", 1, "&groupName=shop&namespaceId=dev");
    register(&server, "Orders", 2, "&groupName=SHOP&namespaceId=dev");
    register(&server, "orders", 3, "&groupName=shop&namespaceId=Dev");

    let entries = next_entries(&mut subscribe(&server));
    assert_eq!(entries.len(), 3);
    assert_eq!(entries["orders.shop.dev.nacos"].ports[0].number, 1);
}

#[test]
fn entries_have_stable_addresses_and_none_gets_a_contested_one() {
    let server = start_server();
    let dubbo = json!({"protocol": "dubbo"});
    register_with(&server, "s1445", 20880, &dubbo);
    let mut stream = subscribe(&server);
    assert_eq!(next_entries(&mut stream)[&host("s1445")].addresses, ["244.116.169.42"]);

    // This name hashes to the same first address.
    register_with(&server, "s7964", 20880, &dubbo);
    let mut responses = std::iter::repeat_with(|| next_entries(&mut stream));
    let entries = responses.find(|entries| entries.len() == 2).expect("both entries");
    assert_eq!(entries[&host("s1445")].addresses, ["245.109.222.247"]);
    assert_eq!(entries[&host("s7964")].addresses, ["245.33.99.247"]);
}

#[test]
fn http_is_declared_only_on_request_and_never_against_the_metadata() {
    let dubbo = |port: u16, protocol: &str| {
        let endpoints = json!([{"port": port, "protocol": protocol}]);
        json!({"dubbo.endpoints": endpoints.to_string()})
    };
    let cases = [
        ("plain", json!({"secure": "false"}), "HTTP"),
        ("rest", json!({"protocol": "REST"}), "HTTP"),
        ("grpc", json!({"protocol": "grpc"}), "GRPC"),
        ("grpcs", json!({"protocol": "grpcs"}), "TCP"),
        ("https", json!({"protocol": "https"}), "TCP"),
        ("secure", json!({"secure": "true"}), "TCP"),
        ("unknown", json!({"protocol": "bolt"}), "TCP"),
        ("dubbo", dubbo(80, "dubbo"), "TCP"),
        ("triple", dubbo(80, "tri"), "GRPC"),
        ("other-port", dubbo(20880, "dubbo"), "HTTP"),
        ("mixed", json!({}), "HTTP"),
    ];

    for declares_http in [false, true] {
        let server = start_server_with(&format!("nacre.xds.istio.declare-http={declares_http}"));
        for (service, metadata, _) in &cases {
            register_with(&server, service, 80, metadata);
        }
        register_with(&server, "mixed", 81, &json!({"protocol": "dubbo"}));

        let entries = next_entries(&mut subscribe(&server));
        for &(service, _, protocol) in &cases {
            let entry = &entries[&host(service)];
            let expected = if declares_http || protocol == "TCP" { protocol } else { "" };
            assert_eq!(entry.ports[0].protocol, expected, "{service}");
            assert_eq!(entry.addresses.len(), 1, "{service}");
            assert_eq!(entry.endpoints.len(), 1, "{service}");
        }
    }
}

#[test]
fn labels_keep_their_case() {
    let server = start_server();
    register_with(&server, "orders", 80, &json!({"security.istio.io/tlsMode": "istio"}));

    let entries = next_entries(&mut subscribe(&server));
    assert_eq!(entries[&host("orders")].endpoints[0].labels["security.istio.io/tlsMode"], "istio");
}
