use super::{Properties, as_administrator, create_token, nacre};
use crate::wire::auth::AuthServer;
use nacre_testkit::http::request;

const METRICS: [&str; 3] = ["/metrics", "/nacos/metrics", "/nacos/actuator/prometheus"];
const CONSOLE_METRICS: &str = "/nacos/v3/console/nacre/metrics";

fn assert_health_is_public(auth: &AuthServer) {
    for path in ["actuator/health", "v1/console/health/readiness", "v1/ns/operator/metrics"] {
        request(&auth.server, "GET", &format!("/nacos/{path}")).send_ok();
    }
}

#[test]
fn a_disabled_actuator_turns_the_metrics_off() {
    let file = Properties::new("management.endpoints.web.exposure.exclude=*");
    let auth = file.start();

    for path in METRICS {
        assert_eq!(auth.send("GET", path, "", "").status, 404, "{path}");
    }
    assert_eq!(auth.send("GET", CONSOLE_METRICS, "", "").status, 403);
    assert_eq!(auth.send("GET", CONSOLE_METRICS, "", &auth.admin_token).status, 200);
    assert_health_is_public(&auth);
    assert!(auth.server.log().contains("turns the metrics off"));
}

#[test]
fn one_setting_requires_a_login_for_all_that_describes_the_server() {
    let file = Properties::new("nacre.auth.metrics.enabled=true");
    nacre(&["check-config", "--config", &file.path()]).assert_exit(3, "authentication is off");
    let auth = file.start();
    auth.create_user("ci", "dev:*:*", "r");
    let bearer = format!("Bearer {}", create_token(&auth, "prometheus", 3_600, &auth.admin_token));

    for path in METRICS.into_iter().chain([
        "/nacos/actuator",
        "/nacos/openapi.json",
        "/nacos/v1/console/server/state",
        "/nacos/v3/console/server/state",
        "/nacos/v3/admin/core/state",
        "/nacos/v1/ns/operator/metrics?onlyStatus=false",
    ]) {
        assert_eq!(auth.send("GET", path, "", "").status, 403, "{path}");
        request(&auth.server, "GET", path).header("authorization", &bearer).send_ok();
    }
    assert_health_is_public(&auth);

    let status = as_administrator(&auth.server, &["status", "--json"]).json();
    assert!(status["healthy"] == true && status["clientProblems"] == 0, "{status}");
    assert!(nacre(&["status", "--server", &auth.server.address()]).stderr.contains("--user"));
}
