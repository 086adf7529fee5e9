//! The console enforces the same namespace permissions as the rest of the API.

use crate::wire::auth::{AuthServer, FORBIDDEN};
use nacre_testkit::http::{Response, send_with};
use serde_json::{Value, json};

const CONSOLE: &str = "/v3/console";

impl AuthServer {
    fn console_request(&self, method: &str, path: &str, token: &str) -> Response {
        self.send(method, &format!("{CONSOLE}/{path}"), "", token)
    }

    fn console_data(&self, path: &str, token: &str) -> Value {
        let response = self.console_request("GET", path, token);
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        response.json()["data"].take()
    }

    fn create_namespaces(&self, ids: &[&str]) {
        for id in ids {
            let path = format!("core/namespace?customNamespaceId={id}&namespaceName={id}");
            assert_eq!(self.console_request("POST", &path, &self.admin_token).json()["data"], true);
        }
    }

    fn namespace_ids(&self, token: &str) -> Vec<String> {
        let list = self.console_data("core/namespace/list", token);
        let ids = list.as_array().expect("a list").iter().map(|namespace| &namespace["namespace"]);
        ids.map(|id| id.as_str().expect("an id").to_owned()).collect()
    }
}

#[test]
fn console_enforces_namespace_permissions() {
    let auth = AuthServer::start();
    auth.create_namespaces(&["dev", "prod"]);
    let writer = auth.create_user("writer", "dev:*:*", "rw");
    let reader = auth.create_user("reader", "dev:*:*", "r");
    let config = "cs/config?dataId=d&groupName=G&namespaceId=dev";
    let service = "ns/service?serviceName=s&groupName=G&namespaceId=dev";
    for path in [&format!("{config}&content=x"), service] {
        assert_eq!(auth.console_request("POST", path, &writer).status, 200, "{path}");
        let rejected = auth.console_request("POST", path, &reader);
        assert_eq!((rejected.status, &rejected.json()["message"]), (403, &FORBIDDEN.into()));
    }
    for token in [&writer, &reader] {
        assert_eq!(auth.console_data(config, token)["content"], "x");
        assert_eq!(auth.console_data(service, token)["serviceName"], "s");
        for list in
            ["cs/config/list", "cs/config/searchDetail", "cs/history/configs", "cs/history/recent"]
        {
            let path = format!("{list}?namespaceId=dev&pageNo=1&pageSize=9&search=blur");
            assert_eq!(auth.console_request("GET", &path, token).status, 200, "{list}");
            let path = path.replace("dev", "prod");
            assert_eq!(auth.console_request("GET", &path, token).status, 403, "{list}");
        }
        let changes = auth.console_data("cs/history/recent?namespaceId=dev", token);
        assert_eq!(
            (&changes[0]["dataId"], &changes[0]["srcUser"]),
            (&json!("d"), &json!("writer"))
        );
        let path = "ns/service/list?namespaceId=dev&pageNo=1&pageSize=9";
        assert_eq!(auth.console_data(path, token)["totalCount"], 1);
        for dev_path in [config, service, path] {
            let path = dev_path.replace("dev", "prod");
            assert_eq!(auth.console_request("GET", &path, token).status, 403, "{path}");
        }
        for admin_path in ["core/namespace?namespaceId=dev", "core/cluster/nodes"] {
            assert_eq!(auth.console_request("GET", admin_path, token).status, 403);
        }
    }
}

#[test]
fn console_enforces_group_and_name_permissions() {
    let auth = AuthServer::start();
    let apps = auth.create_user("apps", "dev:G:config/app*", "rw");
    for (data_id, group, status) in [("app-1", "G", 200), ("other", "G", 403), ("app-1", "H", 403)]
    {
        let path =
            format!("cs/config?dataId={data_id}&groupName={group}&namespaceId=dev&content=x");
        assert_eq!(auth.console_request("POST", &path, &apps).status, status, "{path}");
    }
}

#[test]
fn users_see_only_readable_namespaces() {
    let auth = AuthServer::start();
    auth.create_namespaces(&["dev", "prod"]);
    assert_eq!(auth.console_request("GET", "core/namespace/list", "").status, 403);
    for (name, resource, action, expected) in [
        ("all", "*:*:*", "r", &["public", "dev", "prod"][..]),
        ("dev", "dev:*:*", "r", &["dev"]),
        ("one", "prod:G:config/a", "rw", &["prod"]),
        ("old", ":*:*", "rw", &["public"]),
        ("deaf", "dev:*:*", "w", &[]),
    ] {
        let token = auth.create_user(name, resource, action);
        assert_eq!(auth.namespace_ids(&token), expected, "{name}");
        assert_eq!(auth.console_data("core/namespace/exist?customNamespaceId=prod", &token), true);
        assert_eq!(
            auth.console_data("ns/service/selector/types", &token),
            json!(["label", "none"])
        );
    }
    assert_eq!(auth.namespace_ids(&auth.admin_token), ["public", "dev", "prod"]);
}

#[test]
fn cloning_configs_requires_permissions_on_both_namespaces() {
    let auth = AuthServer::start();
    auth.create_namespaces(&["from", "to"]);
    let path = "cs/config?dataId=d&groupName=G&namespaceId=from&content=x";
    assert_eq!(auth.console_request("POST", path, &auth.admin_token).status, 200);
    let id =
        auth.console_data("cs/config?dataId=d&groupName=G&namespaceId=from", &auth.admin_token);
    let body = json!([{"cfgId": id["id"], "dataId": "d", "group": "G"}]).to_string();
    let clone = |api: &str, token: &str| {
        let lines = format!("content-type: application/json\r\naccessToken: {token}\r\n");
        let path = format!("{api}/cs/config/clone?targetNamespaceId=to&policy=OVERWRITE");
        send_with(&auth.server, "POST", &path, &lines, body.as_bytes())
    };
    let source = auth.create_user("source", "from:*:*", "rw");
    let target = auth.create_user("target", "to:*:*", "rw");
    let both = auth.create_user("both", "from:*:*", "r");
    auth.admin_ok("POST", "/nacos/v3/auth/permission", "role=of-both&resource=to:*:*&action=w");
    for api in [CONSOLE, "/nacos/v3/admin"] {
        for (token, status) in [(&source, 403), (&target, 403), (&both, 200)] {
            let response = clone(api, token);
            assert_eq!(response.status, status, "{api}: {}", response.text());
            if status == 200 {
                assert_eq!(response.json()["data"]["succCount"], 1, "{}", response.text());
            }
        }
    }
}
