//! Traefik's file provider reads a directory that the agent writes.

use crate::tools::has_tool;
use nacre_testkit::agent::AgentEnv;
use nacre_testkit::http::mock::StatusServer;
use nacre_testkit::http::{self, get_text};
use nacre_testkit::server::{Server, free_port};
use nacre_testkit::wait::until;

const TRAEFIK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/tools/traefik");

/// Validation script: on a bad config, it blocks until the file `hold` is removed, then fails.
const VALIDATE: &str = "grep -q good $NACRE_FILE || \
                        { touch began; while [ -e hold ]; do sleep 0.1; done; false; }";

#[test]
#[ignore = "slow: tests/run --all"]
fn traefik_routes_to_a_group_and_never_loads_a_rejected_config() {
    if !has_tool("traefik") {
        return;
    }
    let (server, backend, port) = (Server::start(), StatusServer::start(200), free_port());
    let home = AgentEnv::new(&server.address());
    let publish = |path: &str| {
        let router = format!("{{rule: 'Path(`/{path}`)', service: orders}}");
        let content = format!("http: {{routers: {{{path}: {router}}}}}");
        let form = [("dataId", "routes"), ("group", "DEFAULT_GROUP"), ("content", &content)];
        http::request(&server, "POST", "/nacos/v1/cs/configs").form(&form).send_ok();
    };
    let register = |name: &str| {
        let instance = format!("--service {name} --ip 127.0.0.1 --port {}", backend.port());
        home.start(&format!("{instance} --check none --drain 0"))
    };
    let is_routed = |path: &str| get_text(port, path).is_some();
    home.write("traefik.j2", include_str!("../../tuning/agent/traefik.j2"));
    let settings = format!(
        "files:\n- {{path: dynamic/services.yaml, template: traefik.j2, services: ['*']}}\n\
         - {{path: dynamic/routes.yaml, config: routes, validate: '{VALIDATE}'}}\n"
    );
    home.write("agent.yaml", settings);
    publish("good");
    let (_orders, _odd) = (register("orders"), register("{{odd`"));
    let agent = home.start(&format!(
        "--settings agent.yaml -- {TRAEFIK} --entrypoints.web.address=127.0.0.1:{port} \
         --providers.file.directory=dynamic --providers.providersthrottleduration=10ms"
    ));
    until("Traefik has both files", || is_routed("/orders/") && is_routed("/good"));

    home.write("hold", "");
    publish("bad");
    until("the validation begins", || home.path("began").exists());
    // Once Traefik serves the new route, it has reread the directory during the validation.
    let shop = register("shop");
    until("Traefik routes to the new service", || is_routed("/shop/"));
    assert!(is_routed("/good") && !is_routed("/bad"));
    home.remove("hold");
    agent.wait_for_problem("validation failed");
    drop(shop);
    until("the route is removed", || !is_routed("/shop/"));
    assert!(is_routed("/orders/") && is_routed("/good") && !is_routed("/bad"));
}
