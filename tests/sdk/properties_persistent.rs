//! Persistent instances as SDKs use them, Java over gRPC and Go over HTTP (`naming.md` 3.3, 17),
//! and changes that an operator makes to instances of both kinds (`naming.md` 10, 11).

use crate::sdk::driver::{Instance, Instances, SdkDriver, instance_set};
use crate::sdk::properties_auth::until;
use nacre_testkit::http::mock::StatusServer;
use nacre_testkit::http::send_ok;
use nacre_testkit::port::Port;
use nacre_testkit::server::Server;

const ORDERS: &str = "serviceName=JUDGED@@orders";

pub fn persistent_instances_outlive_their_client_and_a_server_crash(sdk: &str) {
    let mut server = Server::start();
    set_switch(&server, "check", "false");
    let mut provider = SdkDriver::connect(sdk, &server);
    let mut consumer = SdkDriver::connect(sdk, &server);
    let (first, second) = (local_instance(1, "first"), local_instance(2, "second"));
    consumer.subscribe("orders");
    provider.register_persistent("orders", &first).expect("the first of its service");
    consumer.wait_push("orders", &instance_set(&[&first]));
    drop(provider);
    consumer.register_persistent("orders", &second).expect("register");
    consumer.wait_push("orders", &instance_set(&[&first, &second]));
    server.kill_and_restart();
    let mut witness = SdkDriver::connect(sdk, &server);
    witness.query_until("orders", &instance_set(&[&first, &second]));
    let emptied = consumer.take_pushes("orders").iter().any(Instances::is_empty);
    assert!(!emptied, "the outage caused a push of an empty list");
    witness.deregister_persistent("orders", &first);
    consumer.wait_push("orders", &instance_set(&[&second]));
}

pub fn service_rejects_mixing_ephemeral_and_persistent_instances(sdk: &str) {
    let server = Server::start();
    let mut driver = SdkDriver::connect(sdk, &server);
    let instance = local_instance(1, "one");
    driver.register_persistent("orders", &instance).expect("the first of its service");
    let error = driver.try_register("orders", &instance).expect_err("of the other kind");
    assert!(error.contains("is persistent service"), "{error}");
    // Java treats a rejection as a server failure and reconnects.
    until(sdk, "reconnects", || driver.try_register("payments", &instance).is_ok());
    // The SDK may only now start to reconnect, so retry until the request reaches the server.
    let mut error = String::new();
    until(sdk, "has sent the request", || {
        error = driver.register_persistent("payments", &instance).expect_err("of the other kind");
        !error.contains("Client not connected")
    });
    // The Go SDK's error contains only the HTTP status, not the server's message.
    let is_expected = error.contains("is ephemeral service") || error.ends_with("error code 400");
    assert!(is_expected, "{error}");
}

/// With TCP checks, an instance is unhealthy while its port is closed and healthy when it is open.
/// An unhealthy instance is never removed, even after a server crash.
pub fn tcp_checks_mark_instances_unhealthy_and_healthy_again(sdk: &str) {
    let mut server = Server::start();
    set_switch(&server, "healthCheckTimes", "1");
    use_shortest_check_interval(&server);
    let mut port = Port::closed();
    let instance = Instance::on_loopback(port.number());
    let mut driver = SdkDriver::connect(sdk, &server);
    driver.subscribe("orders");
    driver.register_persistent("orders", &instance).expect("the first of its service");
    driver.wait_health("orders", false);
    server.kill_and_restart();
    let mut witness = SdkDriver::connect(sdk, &server);
    assert_eq!(witness.query("orders"), instance_set(&[&instance]), "unhealthy, but listed");
    assert_eq!(witness.select("orders"), Instances::new());
    witness.subscribe("orders");
    witness.wait_health("orders", false);
    port.set_open(true);
    witness.wait_health("orders", true);
    assert_eq!(witness.select("orders"), instance_set(&[&instance]));
}

/// Consecutive failed HTTP checks make an instance unhealthy; as many successes make it healthy.
pub fn http_checks_mark_instances_unhealthy_and_healthy_again(sdk: &str) {
    let (peer, open) = (StatusServer::start(200), Port::open());
    let server = Server::start();
    use_shortest_check_interval(&server);
    let mut driver = SdkDriver::connect(sdk, &server);
    driver.register_persistent("orders", &Instance::on_loopback(peer.port())).expect("register");
    // Configuring a cluster enables the protection threshold, which reports all instances as
    // healthy if none is (`naming.md` 5.2). A second, healthy instance prevents that.
    let open = open.number();
    let other = format!("{ORDERS}&ip=127.0.0.1&port={open}&clusterName=other&ephemeral=false");
    request_ok(&server, "POST", &format!("/v1/ns/instance?{other}"));
    let checker = "%7B%22type%22:%22HTTP%22,%22path%22:%22/up%22%7D";
    let check = format!("checkPort=80&useInstancePort4Check=true&healthChecker={checker}");
    request_ok(&server, "PUT", &format!("/v1/ns/cluster?{ORDERS}&clusterName=DEFAULT&{check}"));
    driver.subscribe("orders");
    driver.wait_port_health("orders", peer.port(), true);
    for (status, healthy) in [(500, false), (200, true)] {
        peer.set_status(status);
        driver.wait_port_health("orders", peer.port(), healthy);
    }
}

/// Operator metadata overrides the client's, even after re-registration (`naming.md` 11).
pub fn operator_metadata_overrides_registered_metadata(sdk: &str) {
    let server = Server::start();
    set_switch(&server, "check", "false");
    for persistent in [false, true] {
        let mut driver = SdkDriver::connect(sdk, &server);
        let service = if persistent { "kept" } else { "held" };
        let register = |driver: &mut SdkDriver, word: &str| {
            let instance = local_instance(1, word);
            if persistent {
                driver.register_persistent(service, &instance).expect("a new service");
            } else {
                driver.register(service, &instance);
            }
        };
        driver.subscribe(service);
        register(&mut driver, "client");
        driver.wait_push(service, &instance_set(&[&local_instance(1, "client")]));
        let named = format!("serviceName={service}&groupName=JUDGED");
        let one = format!("{named}&ip=127.0.2.1&port=8000&ephemeral={}", !persistent);
        let write = |method: &str, path: &str| request_ok(&server, method, path);
        write("PUT", &format!("/v1/ns/instance?{one}&metadata=word=operator"));
        let mut expected = local_instance(1, "operator");
        driver.wait_push(service, &instance_set(&[&expected]));
        let batch = |version: &str| format!("/{version}/ns/instance/metadata/batch?{named}");
        write("PUT", &format!("{}&metadata=%7B%22first%22:%221%22%7D", batch("v1")));
        expected.set_metadata("first", "1");
        driver.wait_push(service, &instance_set(&[&expected]));
        write("PUT", &format!("{}&metadata=%7B%22later%22:%222%22%7D", batch("v2")));
        expected.set_metadata("later", "2");
        driver.wait_push(service, &instance_set(&[&expected]));
        register(&mut driver, "client again");
        write("DELETE", &format!("{}&metadata=%7B%22first%22:%22%22%7D", batch("v1")));
        expected.remove_metadata("first");
        driver.wait_push(service, &instance_set(&[&expected]));
        write("PUT", &format!("/v1/ns/instance?{one}&enabled=false&metadata=word=operator"));
        driver.wait_push(service, &Instances::new());
        write("PUT", &format!("/v1/ns/instance?{one}&enabled=true&metadata=word=operator"));
        driver.wait_push(service, &instance_set(&[&local_instance(1, "operator")]));
    }
}

/// The server connects to persistent instances, so they must not name another host.
fn local_instance(last_octet: u8, word: &str) -> Instance {
    Instance::new(last_octet, word).with_ip(format!("127.0.2.{last_octet}"))
}

fn use_shortest_check_interval(server: &Server) {
    for entry in ["tcpHealthParams", "httpHealthParams"] {
        set_switch(server, entry, "%7B%22max%22:3000,%22min%22:500,%22factor%22:0%7D");
    }
}

fn set_switch(server: &Server, entry: &str, value: &str) {
    let path = format!("/v1/ns/operator/switches?entry={entry}&value={value}");
    request_ok(server, "PUT", &path);
}

fn request_ok(server: &Server, method: &str, path: &str) {
    send_ok(server, method, &format!("/nacos{path}"));
}
