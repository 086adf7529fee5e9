//! The console enforces the same namespace permissions as the rest of the API.

use crate::wire::auth::{FORBIDDEN, Town};
use nacre_testkit::http::{Response, send_with};
use serde_json::{Value, json};

const CONSOLE: &str = "/v3/console";

impl Town {
    /// Sends a request to a path of the console.
    fn console(&self, method: &str, path: &str, token: &str) -> Response {
        self.send(method, &format!("{CONSOLE}/{path}"), "", token)
    }

    /// The `data` field of the response to a GET.
    fn shown(&self, path: &str, token: &str) -> Value {
        let answer = self.console("GET", path, token);
        assert_eq!(answer.status, 200, "{path}: {}", answer.text());
        answer.json()["data"].take()
    }

    /// Creates namespaces.
    fn spaces(&self, ids: &[&str]) {
        for id in ids {
            let path = format!("core/namespace?customNamespaceId={id}&namespaceName={id}");
            assert_eq!(self.console("POST", &path, &self.admin).json()["data"], true);
        }
    }

    /// The ids in the console's list of namespaces.
    fn listed(&self, token: &str) -> Vec<String> {
        let list = self.shown("core/namespace/list", token);
        let ids = list.as_array().expect("a list").iter().map(|space| &space["namespace"]);
        ids.map(|id| id.as_str().expect("an id").to_owned()).collect()
    }
}

#[test]
fn a_namespace_is_worked_on_with_its_rights() {
    let town = Town::guarded();
    town.spaces(&["dev", "prod"]);
    let writer = town.user("writer", "dev:*:*", "rw");
    let reader = town.user("reader", "dev:*:*", "r");
    let config = "cs/config?dataId=d&groupName=G&namespaceId=dev";
    let service = "ns/service?serviceName=s&groupName=G&namespaceId=dev";
    for path in [&format!("{config}&content=x"), service] {
        assert_eq!(town.console("POST", path, &writer).status, 200, "{path}");
        let refused = town.console("POST", path, &reader);
        assert_eq!((refused.status, &refused.json()["message"]), (403, &FORBIDDEN.into()));
    }
    for token in [&writer, &reader] {
        assert_eq!(town.shown(config, token)["content"], "x");
        assert_eq!(town.shown(service, token)["serviceName"], "s");
        for list in
            ["cs/config/list", "cs/config/searchDetail", "cs/history/configs", "cs/history/recent"]
        {
            let path = format!("{list}?namespaceId=dev&pageNo=1&pageSize=9&search=blur");
            assert_eq!(town.console("GET", &path, token).status, 200, "{list}");
            let path = path.replace("dev", "prod");
            assert_eq!(town.console("GET", &path, token).status, 403, "{list}");
        }
        let changes = town.shown("cs/history/recent?namespaceId=dev", token);
        assert_eq!(
            (&changes[0]["dataId"], &changes[0]["srcUser"]),
            (&json!("d"), &json!("writer"))
        );
        let path = "ns/service/list?namespaceId=dev&pageNo=1&pageSize=9";
        assert_eq!(town.shown(path, token)["totalCount"], 1);
        for elsewhere in [config, service, path] {
            let path = elsewhere.replace("dev", "prod");
            assert_eq!(town.console("GET", &path, token).status, 403, "{path}");
        }
        for of_administrators in ["core/namespace?namespaceId=dev", "core/cluster/nodes"] {
            assert_eq!(town.console("GET", of_administrators, token).status, 403);
        }
    }
}

#[test]
fn rights_on_a_group_and_on_names_count_too() {
    let town = Town::guarded();
    let apps = town.user("apps", "dev:G:config/app*", "rw");
    for (data_id, group, status) in [("app-1", "G", 200), ("other", "G", 403), ("app-1", "H", 403)]
    {
        let path =
            format!("cs/config?dataId={data_id}&groupName={group}&namespaceId=dev&content=x");
        assert_eq!(town.console("POST", &path, &apps).status, status, "{path}");
    }
}

#[test]
fn everybody_sees_the_namespaces_he_may_read_in() {
    let town = Town::guarded();
    town.spaces(&["dev", "prod"]);
    assert_eq!(town.console("GET", "core/namespace/list", "").status, 403);
    for (name, resource, action, expected) in [
        ("all", "*:*:*", "r", &["public", "dev", "prod"][..]),
        ("dev", "dev:*:*", "r", &["dev"]),
        ("one", "prod:G:config/a", "rw", &["prod"]),
        ("old", ":*:*", "rw", &["public"]),
        ("deaf", "dev:*:*", "w", &[]),
    ] {
        let token = town.user(name, resource, action);
        assert_eq!(town.listed(&token), expected, "{name}");
        assert_eq!(town.shown("core/namespace/exist?customNamespaceId=prod", &token), true);
        assert_eq!(town.shown("ns/service/selector/types", &token), json!(["label", "none"]));
    }
    assert_eq!(town.listed(&town.admin), ["public", "dev", "prod"]);
}

/// Cloning needs permission to read the source and to write the target.
#[test]
fn cloning_takes_the_rights_of_both_namespaces() {
    let town = Town::guarded();
    town.spaces(&["from", "to"]);
    let path = "cs/config?dataId=d&groupName=G&namespaceId=from&content=x";
    assert_eq!(town.console("POST", path, &town.admin).status, 200);
    let id = town.shown("cs/config?dataId=d&groupName=G&namespaceId=from", &town.admin);
    let body = json!([{"cfgId": id["id"], "dataId": "d", "group": "G"}]).to_string();
    let clone = |api: &str, token: &str| {
        let lines = format!("content-type: application/json\r\naccessToken: {token}\r\n");
        let path = format!("{api}/cs/config/clone?targetNamespaceId=to&policy=OVERWRITE");
        send_with(&town.server, "POST", &path, &lines, body.as_bytes())
    };
    let source = town.user("source", "from:*:*", "rw");
    let target = town.user("target", "to:*:*", "rw");
    let both = town.user("both", "from:*:*", "r");
    town.must("POST", "/nacos/v3/auth/permission", "role=of-both&resource=to:*:*&action=w");
    for api in [CONSOLE, "/nacos/v3/admin"] {
        for (token, status) in [(&source, 403), (&target, 403), (&both, 200)] {
            let answer = clone(api, token);
            assert_eq!(answer.status, status, "{api}: {}", answer.text());
            if status == 200 {
                assert_eq!(answer.json()["data"]["succCount"], 1, "{}", answer.text());
            }
        }
    }
}
