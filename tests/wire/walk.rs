//! Requests all 329 Nacos routes (`http-api.md` 14) and checks that each is served, disabled or
//! protected as specified. Their list, `section_14.txt`, comes from the spec, not from the server.

use crate::wire::auth::AuthServer;
use nacre_testkit::http::Response;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::server::{Server, setting_args};
use std::collections::BTreeMap;

/// One Nacos route (method, path and distinguishing query) from the list in `section_14.txt`.
struct SpecRoute {
    /// The HTTP method. A route with the method `ANY` is tested with both GET and POST.
    method: &'static str,
    path: &'static str,
    query: &'static str,
    /// The route's API compatibility label: `OPEN`, `ADMIN`, `CONSOLE`, `INNER`, or `-` for none.
    label: &'static str,
    /// The required permission, such as `r-open` or `w-admin`, or `-` for none.
    permission: &'static str,
}

fn spec_routes() -> Vec<SpecRoute> {
    let row = |line: &'static str| {
        let mut words = line.split(' ');
        let mut word = || words.next().expect("four words");
        let (method, target) = (word(), word());
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        SpecRoute { method, path, query, label: word(), permission: word() }
    };
    include_str!("section_14.txt").lines().map(row).collect()
}

/// Parameters that pass every handler's initial validation.
const QUERY: &str = "serviceName=walk&dataId=walk&group=G&groupName=G&ip=192.0.2.1&port=1\
                     &pageNo=1&pageSize=1&username=walker&role=walk&resource=walk&action=r";

impl SpecRoute {
    fn url_path(&self) -> String {
        let path = self.path.replace("{key}", "public%23%23walk");
        let path = path.replace("{namespaceId}", "public").replace("{service}", "walk");
        let path = path.replace("{id}", "walk");
        let path = path.replace("{product}", "walk").replace("{cluster}", "walk");
        let query = if self.query.is_empty() { String::new() } else { format!("{}&", self.query) };
        // Address server routes are served outside the context path.
        let prefix = if self.path.starts_with("/{product}") { "" } else { "/nacos" };
        format!("{prefix}{path}?{query}{QUERY}")
    }

    fn methods(&self) -> Vec<&'static str> {
        if self.method == "ANY" { vec!["GET", "POST"] } else { vec![self.method] }
    }
}

fn has_no_handler(response: &Response) -> bool {
    let text = response.text_lossy();
    response.status == 405
        || text.contains("unknown path: ")
        || text.contains("no such api")
        || response.body.is_empty() && response.status >= 400
}

#[test]
fn every_nacos_route_has_a_handler() {
    let rows = spec_routes();
    assert_eq!(rows.len(), 329, "section_14.txt must list every route");
    let server = Server::start();
    let mut http = RawConnection::connect(&server);
    let mut statuses: BTreeMap<u16, usize> = BTreeMap::new();
    for row in &rows {
        for method in row.methods() {
            let response = http.request(method, &row.url_path());
            let got = format!(
                "{method} {}: {} {}",
                row.url_path(),
                response.status,
                response.text_lossy()
            );
            assert!(!has_no_handler(&response), "{got}");
            assert_eq!(response.status == 410, row.label == "INNER", "{got}");
            assert!(response.status != 500 && response.status != 503, "{got}");
            *statuses.entry(response.status).or_default() += 1;
        }
    }
    // Few routes may return 501: only the AI registry and the member lookup are disabled.
    assert!(statuses[&200] > 150 && statuses[&501] < 30, "{statuses:?}");
}

#[test]
fn disabling_api_compatibility_makes_legacy_routes_return_410() {
    let off = ["client", "admin", "console"]
        .map(|api| format!("nacos.core.api.compatibility.{api}.enabled=false"));
    let server = Server::start_with(&setting_args(&off));
    let mut http = RawConnection::connect(&server);
    let rows = spec_routes();
    for row in &rows {
        let labelled = row.label != "-";
        for method in row.methods() {
            let response = http.request(method, &row.url_path());
            assert_eq!(
                response.status == 410,
                labelled,
                "{method} {}: {response:?}",
                row.url_path()
            );
        }
    }
}

#[test]
fn protected_routes_reject_anonymous_requests() {
    let auth = AuthServer::start_with(&["-D", "nacos.core.auth.console.enabled=true"]);
    let mut http = RawConnection::connect(&auth.server);
    let rows = spec_routes();
    let is_protected = |row: &&SpecRoute| row.permission != "-";
    let mut checked = 0;
    for row in rows.iter().filter(is_protected).filter(|row| row.label != "INNER") {
        for method in row.methods() {
            let response = http.request(method, &row.url_path());
            let rejected = response.status == 403 && response.text_lossy().contains("Code: 40");
            // The metrics route is deliberately public, because it reports that a node is up.
            let is_public = row.path.ends_with("/ns/ops/metrics");
            assert_eq!(
                rejected,
                !is_public,
                "{method} {}: {}",
                row.url_path(),
                response.text_lossy()
            );
            checked += 1;
        }
    }
    assert!(checked > 250, "{checked}");
}
