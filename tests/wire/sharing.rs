//! Exports and links between namespaces. Requests are generated from the route table, so a new
//! route that returns linked data fails the test until it is listed in [`CLIENT_READS`].

use crate::wire::auth::AuthServer;
use crate::wire::support::*;
use nacre_client::messages::GrpcStream;
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_proto::xds::discovery::{DiscoveryRequest, DiscoveryResponse};
use nacre_testkit::catalog::{all_routes, routes_with_ai};
use nacre_testkit::grpc::call_json;
use nacre_testkit::http::{self, Response};
use nacre_testkit::server::Server;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const CLIENT_READS: &[&str] = &[
    "/nacos/v1/cs/configs",
    "/nacos/v1/ns/api/allDomNames",
    "/nacos/v1/ns/api/srvIPXT",
    "/nacos/v1/ns/instance/list",
    "/nacos/v1/ns/service/list",
    "/nacos/v2/cs/config",
    "/nacos/v2/ns/instance/list",
    "/nacos/v2/ns/service/list",
    "/nacos/v3/admin/cs/config/linked",
    "/nacos/v3/admin/cs/config/sources",
    "/nacos/v3/admin/ns/service/linked",
    "/nacos/v3/admin/ns/service/sources",
    "/nacos/v3/client/cs/config",
    "/nacos/v3/client/ns/instance/list",
    "/nacos/v3/console/cs/config/linked",
    "/nacos/v3/console/cs/config/sources",
    "/nacos/v3/console/ns/service/linked",
    "/nacos/v3/console/ns/service/sources",
    "/v1/catalog/service/NAME",
    "/v1/catalog/services",
    "/v1/health/service/NAME",
    "/v1/health/state/any",
    "ConfigQueryRequest",
    "ServiceListRequest",
    "ServiceQueryRequest",
    "SubscribeServiceRequest",
];

fn send_admin(server: &Server, token: &str, method: &str, target: &str, body: &Value) -> Response {
    let request = http::request(server, method, &format!("/nacos/v3/admin/{target}"));
    let request = request.header("accessToken", token).header("Content-Type", "application/json");
    request.body(body.to_string()).send_ok()
}

/// Creates two namespaces: `from` exports `pattern`, and `to` links to all of its exports.
pub fn export_and_link(server: &Server, token: &str, [from, to]: [&str; 2], pattern: &str) {
    for id in [from, to].into_iter().filter(|id| *id != "public") {
        let target = format!("core/namespace?namespaceId={id}&namespaceName={id}");
        send_admin(server, token, "POST", &target, &Value::Null);
    }
    for kind in ["service", "config"] {
        let export = json!({"kind": kind, "groupName": "*", "pattern": pattern, "consumers": [to]});
        let target = format!("core/sharing/export?namespaceId={from}&name={kind}");
        send_admin(server, token, "PUT", &target, &export);
        link(server, token, [from, to], kind);
    }
}

/// Links the namespace `to` to all services or configs that `from` exports to it.
pub fn link(server: &Server, token: &str, [from, to]: [&str; 2], kind: &str) {
    let sources = json!([{"namespaceId": from}]);
    let link = json!({"kind": kind, "groupName": "*", "pattern": "*", "sources": sources});
    let target = format!("core/sharing/link?namespaceId={to}&name={kind}");
    send_admin(server, token, "PUT", &target, &link);
}

fn grpc_body(namespace: &str, name: &str) -> Value {
    json!({
        "namespace": namespace, "groupName": "DEFAULT_GROUP", "serviceName": name, "clusters": "",
        "tenant": namespace, "group": "DEFAULT_GROUP", "dataId": name, "subscribe": true,
        "pageNo": 1, "pageSize": 9,
    })
}

fn query_string(name: &str) -> String {
    format!(
        "namespaceId=dev&tenant=dev&dc=dev&group=DEFAULT_GROUP&groupName=DEFAULT_GROUP\
         &serviceName={name}&dom={name}&dataId={name}&clusterName=DEFAULT&ip=127.0.0.1&port=1\
         &pageNo=1&pageSize=9"
    )
}

/// Namespace `base` exports the config and service `lent`, but not `kept`, to `dev`. Their content,
/// metadata and the names of sibling items contain `lent-marker` or `kept-marker`. No request
/// contains these markers, so one in a response proves that the data was exposed.
struct SharingFixture {
    auth: AuthServer,
    provider: Client,
    consumer: Client,
    /// The token of a user with all permissions in `dev`.
    token: String,
}

impl SharingFixture {
    fn start() -> Self {
        let auth = AuthServer::start_with(&["-D", "nacre.consul.enabled=true"]);
        let (provider, consumer) = (client(&auth.server), client(&auth.server));
        for name in ["lent", "lent-marker", "kept", "kept-marker"] {
            let (mut body, marker) = (grpc_body("base", name), format!("{name}-marker"));
            body["type"] = "registerInstance".into();
            body["instance"] = json!({"ip": "127.0.0.1", "port": 1, "metadata": {"m": marker}});
            body["content"] = marker.into();
            for kind in ["InstanceRequest", "ConfigPublishRequest"] {
                let response =
                    call_json(&provider, kind, &body, &[("accessToken", &auth.admin_token)]);
                assert_eq!(response["resultCode"], 200, "{response}");
            }
        }
        export_and_link(&auth.server, &auth.admin_token, ["base", "dev"], "lent*");
        until("the exported services", || {
            let target = "/nacos/v3/admin/ns/service/linked?namespaceId=dev";
            auth.send("GET", target, "", &auth.admin_token).data()["totalCount"] == 2
        });
        Self { token: auth.create_user("dev", "dev:*:*", "rw"), auth, provider, consumer }
    }

    /// Returns the read routes that reveal the data of `name` to the user of namespace `dev`.
    fn routes_that_expose(&self, name: &str) -> BTreeSet<String> {
        let rows = routes_with_ai().into_iter().filter(|row| row.methods().contains(&"GET"));
        let consul =
            CLIENT_READS.iter().filter(|it| it.starts_with("/v1")).map(|it| it.to_string());
        let variants = ["show=all", "search=blur", "export=true", "exportV2=true"];
        let variants = variants.map(|variant| format!("/nacos/v1/cs/configs?{variant}"));
        let (marker, mut found) = (format!("{name}-marker"), BTreeSet::new());
        for path in rows.map(|row| row.full_path()).chain(consul).chain(variants) {
            let start = path.replace("NAME", name) + if path.contains('?') { "&" } else { "?" };
            for target in
                [query_string(name), query_string("")].map(|query| format!("{start}{query}"))
            {
                let request = http::request(&self.auth.server, "GET", &target);
                let response =
                    request.header("Authorization", &format!("Bearer {}", self.token)).send();
                found.extend(response.text_lossy().contains(&marker).then(|| path.clone()));
            }
        }
        for kind in CLIENT_READS.iter().filter(|kind| kind.ends_with("Request")) {
            let response = call_json(
                &self.consumer,
                kind,
                &grpc_body("dev", name),
                &[("accessToken", &self.token)],
            );
            found.extend(response.to_string().contains(&marker).then(|| kind.to_string()));
        }
        found
    }
}

#[test]
fn only_client_reads_follow_namespace_links_and_only_to_exported_names() {
    let tenants = SharingFixture::start();
    assert_eq!(Vec::from_iter(tenants.routes_that_expose("lent")), CLIENT_READS);
    assert_eq!(tenants.routes_that_expose("kept"), BTreeSet::new());

    for kind in ["service", "config"] {
        let target =
            format!("/nacos/v3/admin/core/sharing/export?namespaceId=base&name={kind}&force=true");
        tenants.auth.admin_ok("DELETE", &target, "");
    }
    let emptied =
        tenants.consumer.wait_for_push(WAIT, |it| it.name == "lent" && it.hosts.is_empty());
    emptied.expect("a push without the source");
    assert_eq!(tenants.routes_that_expose("lent"), BTreeSet::new());
}

#[test]
fn writes_to_a_linked_name_never_change_the_source_namespace() {
    let SharingFixture { auth, provider, token, .. } = &SharingFixture::start();
    let source = || {
        let read = |kind| {
            call_json(
                provider,
                kind,
                &grpc_body("base", "lent"),
                &[("accessToken", &auth.admin_token)],
            )
        };
        ["ConfigQueryRequest", "ServiceQueryRequest"].map(read)
    };
    let before = source();
    for row in all_routes().iter().filter(|row| !row.path.contains("/auth")) {
        for method in row.methods().iter().filter(|method| **method != "GET") {
            let target = format!("{}?{}&content=x&weight=3", row.full_path(), query_string("lent"));
            let response = auth.send(method, &target, "", token);
            assert!(!response.text_lossy().contains("-marker"), "{method} {target}");
            assert_eq!(source(), before, "{method} {target}");
        }
    }
}

#[test]
fn sources_api_shows_the_source_namespace_of_each_instance() {
    let server = Server::start();
    export_and_link(&server, "", ["base", "public"], "*");
    let (own, caller) = (client(&server), client(&server));
    let base = ServiceName { namespace: "base".into(), ..service("s") };
    own.register(&service("s"), &instance("127.0.0.1", 1, &[])).unwrap();
    caller.register(&base, &instance("127.0.0.1", 2, &[])).unwrap();
    let get =
        |target: &str| http::send_ok(&server, "GET", &format!("/nacos/v3/admin/{target}")).data();
    let sources = || get("ns/service/sources?serviceName=s");
    let source = json!({"namespaceId": "base", "groupName": "DEFAULT_GROUP"});
    until("a standby source", || sources()["activatedByDeletion"] == source);
    assert_eq!(get("ns/service/sources?serviceName=s&namespaceId=base")["dependentCount"], 1);
    assert_eq!(caller.subscribe(&service("s"), "").unwrap().hosts[0].port, 1);

    own.kill();
    let (_, list) =
        caller.wait_for_push(WAIT, |it| it.hosts.iter().all(|it| it.port != 1)).unwrap();
    assert_eq!(nacre_client::sorted_addrs(&list), ["127.0.0.1:2"]);
    assert_eq!(sources()["instances"][0]["source"], source);
    until_metric(&server, "nacre_service_fallbacks", 1.0);
    // An address that is registered in both namespaces is listed once.
    caller.register(&service("s"), &instance("127.0.0.1", 2, &[("own", "yes")])).unwrap();
    assert_eq!(
        (&sources()["instanceCount"], &sources()["instances"][0]["source"]),
        (&json!(1), &Value::Null)
    );
}

#[test]
fn xds_lists_services_linked_from_another_namespace() {
    const ADS: &str =
        "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
    let server = Server::start();
    let provider = client(&server);
    provider.register(&service("s"), &instance("127.0.0.1", 80, &[])).unwrap();
    let mut stream =
        GrpcStream::<DiscoveryResponse>::open(server.grpc_address(), ADS, &[], WAIT).unwrap();
    let type_url = "type.googleapis.com/envoy.config.cluster.v3.Cluster".to_owned();
    let mut request = DiscoveryRequest { type_url, ..DiscoveryRequest::default() };
    let mut until_clusters = |count: usize| loop {
        stream.send(&request).unwrap();
        let response = stream.next(WAIT).unwrap();
        (request.version_info, request.response_nonce) = (response.version_info, response.nonce);
        if response.resources.len() == count {
            return;
        }
    };
    until_clusters(1);
    export_and_link(&server, "", ["public", "dev"], "*");
    until_clusters(2);
    http::send_ok(&server, "DELETE", "/nacos/v3/admin/core/sharing/export?name=service&force=true");
    until_clusters(1);
}

#[test]
fn rollout_in_the_source_namespace_reaches_linked_listeners() {
    let server = Server::start();
    export_and_link(&server, "", ["public", "dev"], "*");
    http::send_ok(&server, "POST", "/nacos/v1/cs/configs?dataId=c&group=DEFAULT_GROUP&content=old");
    let (listener, mut context) =
        (client_as(&server, Profile::for_module("config")), grpc_body("dev", "c"));
    let read = || call_json(&listener, "ConfigQueryRequest", &grpc_body("dev", "c"), &[]);
    context["md5"] = read()["md5"].take();
    call(
        &listener,
        "ConfigBatchListenRequest",
        &json!({"listen": true, "configListenContexts": [context]}),
    );
    let item = json!({
        "action": "publish", "groupName": "DEFAULT_GROUP", "dataId": "c", "content": "new",
        "baseMd5": context["md5"],
    });
    let stages = json!([{"clients": 1, "bakeSeconds": 600}, {"percent": 100, "bakeSeconds": 600}]);
    let draft = json!({"items": [item], "plan": {"stages": stages}});
    let id = send_admin(&server, "", "POST", "cs/change", &draft).data()["id"].to_string();
    for (action, content) in [("publish", "new"), ("rollback", "old")] {
        send_admin(
            &server,
            "",
            "POST",
            &format!("cs/change/action?id={id}&action={action}"),
            &Value::Null,
        );
        listener.wait_push(WAIT, content, |_| read()["content"] == content).unwrap();
    }
}
