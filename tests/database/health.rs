//! Tests of the MySQL health check for databases that are registered as instances.

use crate::database::support::*;
use nacre_testkit::database::{DatabaseServer, Kind};
use nacre_testkit::server::Server;

#[test]
fn database_is_healthy_while_reachable_and_writable() {
    let Some(mut engine) = DatabaseServer::start(Kind::MariaDb) else { return };
    let node = Server::start();
    let put = |target: &str| {
        let response = call(&node, "PUT", &format!("/nacos/v1/ns/{target}"), "");
        assert_eq!(response.status, 200, "{target}: {}", response.text());
    };
    // Set the shortest health check interval that the server allows.
    let params = "%7B%22max%22:3000,%22min%22:500,%22factor%22:0%7D";
    put(&format!("operator/switches?entry=mysqlHealthParams&value={params}"));
    put("operator/switches?entry=healthCheckTimes&value=1");
    let instance = format!("serviceName=db&ip=127.0.0.1&port={}&ephemeral=false", engine.port());
    let created = call(&node, "POST", "/nacos/v1/ns/instance", &instance);
    assert_eq!(created.text(), "ok");
    let set_checker = |password: &str| {
        let command = "show%20global%20variables%20where%20variable_name='read_only'";
        let checker = format!(
            "%7B%22type%22:%22MYSQL%22,%22user%22:%22nacos%22,%22pwd%22:%22{password}%22,\
             %22cmd%22:%22{command}%22%7D"
        );
        let cluster = "cluster?serviceName=db&clusterName=DEFAULT&checkPort=1";
        put(&format!("{cluster}&useInstancePort4Check=true&healthChecker={checker}"));
    };
    let wait_health = |healthy: bool, description: &str| {
        until(description, || {
            let response = call(&node, "GET", &format!("/nacos/v1/ns/instance?{instance}"), "");
            response.json()["healthy"] == healthy
        });
    };
    set_checker("wrong");
    wait_health(false, "a rejected login is unhealthy");
    set_checker("secret");
    wait_health(true, "a writable database is healthy");
    engine.try_admin_sql("SET GLOBAL read_only = 1").expect("make it a replica");
    wait_health(false, "a read-only replica is unhealthy");
    engine.try_admin_sql("ALTER USER 'nacos'@'%' REQUIRE SSL").expect("require TLS");
    engine.enable_tls();
    wait_health(true, "a database that requires TLS is healthy");
    engine.kill();
    wait_health(false, "a killed database is unhealthy");
}
