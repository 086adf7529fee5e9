//! `nacos.functionMode` disables a module's APIs and background work, but keeps its data.

use crate::wire::support::*;
use nacre_client::messages::GrpcStream;
use nacre_client::{ClientError, Profile};
use nacre_proto::request::{Kind, Module};
use nacre_proto::standard::health::{HealthListRequest, HealthListResponse};
use nacre_proto::standard::reflection::{
    MessageRequest, MessageResponse, ServerReflectionRequest, ServerReflectionResponse,
};
use nacre_testkit::catalog::{all_routes, typed_methods};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::port::Port;
use nacre_testkit::server::Server;
use serde_json::json;

const CONFIG: &str = "/nacos/v1/cs/configs?dataId=kept&group=g";
const NAMING_SERVICE: &str = "nacre.naming.v1.NamingService";
const CONFIG_SERVICE: &str = "nacre.config.v1.ConfigService";

fn start_in_mode(mode: &str) -> Server {
    Server::start_with(&["-D", &format!("nacos.functionMode={mode}")])
}

fn restart_in_mode(server: &mut Server, mode: &str) {
    server.kill();
    server.remove_setting("nacos.functionMode");
    server.add_arguments(&["-D", &format!("nacos.functionMode={mode}")]);
    server.start_again();
}

fn routes_without_module_prefix(disabled: &str) -> &'static [&'static str] {
    match disabled {
        "naming" => &[
            "/prometheus",
            "/v3/console/nacre/health",
            "/v3/console/nacre/changes",
            "/v3/console/nacre/troubles",
            "/v3/console/nacre/timeline/availability",
            "/v3/console/nacre/timeline/changes",
            "/v3/console/nacre/instances",
            "/v3/console/nacre/services",
        ],
        _ => &[
            "/v3/console/nacre/review",
            "/v3/console/nacre/preview/import",
            "/v3/console/nacre/compare",
            "/v3/console/nacre/keys/search",
            "/v3/console/nacre/keys/edit",
            "/v3/console/nacre/configs",
        ],
    }
}

#[test]
fn http_api_and_openapi_document_omit_the_disabled_module() {
    for (mode, disabled, part, kept) in
        [("naming", "config", "/cs/", "/ns/"), ("config", "naming", "/ns/", "/cs/")]
    {
        let server = start_in_mode(mode);
        let state = send_ok(&server, "GET", "/nacos/v3/admin/core/state").json();
        assert_eq!(state["data"]["function_mode"], mode);
        let document = send_ok(&server, "GET", "/nacos/openapi.json").json();
        let mut http = RawConnection::connect(&server);
        let mut rejected = 0;
        for route in all_routes() {
            let is_described = document["paths"].get(route.path).is_some();
            if route.path.contains(kept) {
                assert!(is_described, "{}", route.path);
            } else if route.path.contains(part)
                || routes_without_module_prefix(disabled).contains(&route.path)
            {
                assert!(!is_described, "{}", route.path);
                let response = http.request(route.methods()[0], &route.full_path());
                assert_eq!(response.status, 501, "{}: {response:?}", route.path);
                let reason = format!("the {disabled} module is disabled");
                assert!(response.text().contains(&reason), "{}: {response:?}", route.path);
                rejected += 1;
            }
        }
        assert!(rejected > 70, "{rejected}");
        send_ok(&server, "GET", "/nacos/v3/admin/core/namespace/list");
    }
}

#[test]
fn grpc_has_no_handlers_for_the_disabled_module() {
    for (mode, disabled) in [("naming", Module::Config), ("config", Module::Naming)] {
        let server = start_in_mode(mode);
        let client = client_as(&server, Profile::for_module(mode));
        for kind in Kind::ALL.into_iter().filter(|kind| kind.has_handler()) {
            let (_, _, code, text) = summary(&call(&client, kind.name(), &json!({})));
            assert_eq!(code == 302, kind.module() == disabled, "{}: {text}", kind.name());
        }
    }
}

#[test]
fn typed_api_health_and_reflection_omit_the_disabled_module() {
    for (mode, present, absent) in
        [("naming", NAMING_SERVICE, CONFIG_SERVICE), ("config", CONFIG_SERVICE, NAMING_SERVICE)]
    {
        let server = start_in_mode(mode);
        let client = unary_client(&server);
        for path in typed_methods().into_iter().filter(|path| path.contains(absent)) {
            let error = client.call_bytes(path, vec![0; 5]).unwrap_err();
            assert!(matches!(error, ClientError::Grpc { status: 12, .. }), "{path}: {error}");
        }
        let path = "/grpc.health.v1.Health/List";
        let mut health = GrpcStream::open(server.grpc_address(), path, &[], WAIT).unwrap();
        health.send(&HealthListRequest {}).unwrap();
        health.half_close().unwrap();
        let HealthListResponse { statuses } = health.next(WAIT).unwrap();
        assert!(statuses.contains_key(present) && !statuses.contains_key(absent), "{statuses:?}");

        let path = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
        let mut stream: GrpcStream<ServerReflectionResponse> =
            GrpcStream::open(server.grpc_address(), path, &[], WAIT).unwrap();
        let mut reflect = |request| {
            let message_request = Some(request);
            stream.send(&ServerReflectionRequest { host: String::new(), message_request }).unwrap();
            stream.next(WAIT).unwrap().message_response.unwrap()
        };
        let services = format!("{:?}", reflect(MessageRequest::ListServices(String::new())));
        assert!(services.contains(present) && !services.contains(absent), "{services}");
        let symbol = reflect(MessageRequest::FileContainingSymbol(absent.to_owned()));
        assert!(matches!(symbol, MessageResponse::ErrorResponse(_)), "{symbol:?}");
    }
}

#[test]
fn disabled_module_keeps_its_data_and_runs_no_health_checks() {
    let mut port = Port::open();
    let mut server = start_in_mode("all");
    let check_params =
        "entry=tcpHealthParams&value=%7B%22max%22:3000,%22min%22:500,%22factor%22:0%7D";
    send_ok(&server, "POST", &format!("{CONFIG}&content=one"));
    let instance =
        format!("/nacos/v1/ns/instance?serviceName=kept&ip=127.0.0.1&port={}", port.number());
    let create_instance = |server: &Server| {
        send_ok(server, "PUT", &format!("/nacos/v1/ns/operator/switches?{check_params}"));
        send_ok(server, "POST", &format!("{instance}&ephemeral=false"));
    };
    create_instance(&server);
    let found = |server: &Server| {
        let found = send_ok(server, "GET", "/nacos/v3/console/nacre/find?text=kept").json();
        ["configs", "services"].map(|kind| found["data"][kind].as_array().unwrap().len())
    };

    restart_in_mode(&mut server, "naming");
    assert_eq!(send(&server, "DELETE", CONFIG).status, 501);
    until("the service is found", || found(&server) == [0, 1]);

    restart_in_mode(&mut server, "config");
    port.set_open(false);
    assert_eq!(send_ok(&server, "GET", CONFIG).text(), "one");
    assert_eq!(found(&server), [1, 0]);
    // Use a second node with probes enabled as a clock. A first probe runs within 2 to 5 s and the
    // next 3 s later, so when that node has run two, `server` would have run at least one.
    let control = start_in_mode("all");
    create_instance(&control);
    until_metric(&control, r#"nacre_health_probes_total{outcome="failed"}"#, 2.0);
    assert_eq!(metric(&server, r#"nacre_health_probes_total{outcome="failed"}"#), 0.0);

    restart_in_mode(&mut server, "all");
    until("the instance is probed again", || {
        send_ok(&server, "GET", &instance).json()["healthy"] == false
    });
    until_metric(&server, r#"nacre_health_probes_total{outcome="failed"}"#, 1.0);
}
