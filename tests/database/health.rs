//! Databases that are registered as instances, and checked by a command.

use crate::database::support::*;
use nacre_testkit::database::{Engine, Kind};
use nacre_testkit::server::Server;

#[test]
fn database_is_healthy_while_reachable_and_writable() {
    let Some(mut engine) = Engine::start(Kind::MariaDb) else { return };
    let node = Server::start();
    let put = |target: &str| {
        let answer = call(&node, "PUT", &format!("/nacos/v1/ns/{target}"), "");
        assert_eq!(answer.status, 200, "{target}: {}", answer.text());
    };
    // The shortest interval that the switches allow.
    let pace = "%7B%22max%22:3000,%22min%22:500,%22factor%22:0%7D";
    put(&format!("operator/switches?entry=mysqlHealthParams&value={pace}"));
    put("operator/switches?entry=healthCheckTimes&value=1");
    let instance = format!("serviceName=db&ip=127.0.0.1&port={}&ephemeral=false", engine.port());
    let made = call(&node, "POST", "/nacos/v1/ns/instance", &instance);
    assert_eq!(made.text(), "ok");
    let check = |password: &str| {
        let command = "show%20global%20variables%20where%20variable_name='read_only'";
        let checker = format!(
            "%7B%22type%22:%22MYSQL%22,%22user%22:%22nacos%22,%22pwd%22:%22{password}%22,\
             %22cmd%22:%22{command}%22%7D"
        );
        let cluster = "cluster?serviceName=db&clusterName=DEFAULT&checkPort=1";
        put(&format!("{cluster}&useInstancePort4Check=true&healthChecker={checker}"));
    };
    let becomes = |healthy: bool, what: &str| {
        until(what, || {
            let answer = call(&node, "GET", &format!("/nacos/v1/ns/instance?{instance}"), "");
            answer.json()["healthy"] == healthy
        });
    };
    check("wrong");
    becomes(false, "a refused login is seen");
    check("secret");
    becomes(true, "an answer is seen");
    engine.try_sql("SET GLOBAL read_only = 1").expect("make it a replica");
    becomes(false, "a replica is seen");
    engine.try_sql("ALTER USER 'nacos'@'%' REQUIRE SSL").expect("demand encryption");
    engine.enable_tls();
    becomes(true, "a server that wants encryption is asked with it");
    engine.kill();
    becomes(false, "its end is seen");
}
