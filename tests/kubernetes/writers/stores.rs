//! Reads and conditional writes of configs in a ConfigMap, the old server and the nacre node.

use super::Scenario;
use crate::kubernetes::support::CONFIG_MAPS;
use nacre_testkit::grpc;
use nacre_testkit::http::{self, Request};
use nacre_testkit::server::Server;
use nacre_testkit::values::md5_hex;
use serde_json::{Value, json};

/// The group that is synced with the ConfigMap `app`.
pub const GROUP: &str = "configmap.app";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Store {
    Node,
    Old,
    ConfigMap,
}

impl Store {
    pub const ALL: [Self; 3] = [Self::Node, Self::Old, Self::ConfigMap];
}

pub fn md5(content: &str) -> String {
    md5_hex(content)
}

pub fn console_request(
    server: &Server,
    method: &str,
    path: &str,
    [namespace, id]: [&str; 2],
) -> Request {
    let name = [("namespaceId", namespace), ("groupName", GROUP), ("dataId", id)];
    http::request(server, method, &format!("/nacos/v3/console/{path}")).query(&name)
}

/// Sends a request as an SDK does. Returns false for a failed compare-and-swap.
fn sdk_call(server: &Server, kind: &str, id: &str, mut request: Value) -> bool {
    let client = grpc::config_client(server);
    (request["tenant"], request["group"]) = (json!("prod"), json!(GROUP));
    request["dataId"] = json!(id);
    let response = grpc::call_json(&client, kind, &request, &[]);
    let is_conflict = response["message"].as_str().is_some_and(|text| text.contains("Cas publish"));
    assert!(response["resultCode"] == 200 || is_conflict, "{response}");
    !is_conflict
}

impl Scenario {
    fn server(&self, store: Store) -> &Server {
        if store == Store::Old { &self.old } else { &self.node }
    }

    pub(super) fn read_config(&self, store: Store, id: &str) -> Option<String> {
        if store == Store::ConfigMap {
            return self.kube.get(CONFIG_MAPS, "app")["data"][id].as_str().map(str::to_owned);
        }
        let response = console_request(self.server(store), "GET", "cs/config", ["prod", id]).send();
        assert!(matches!(response.status, 200 | 404), "{}", response.text());
        response.json()["data"]["content"].as_str().map(str::to_owned)
    }

    /// Writes a config if it still has the content `base`. Returns false for a conflict.
    pub(super) fn compare_and_swap(
        &self,
        store: Store,
        id: &str,
        base: Option<&str>,
        content: &str,
    ) -> bool {
        if store != Store::ConfigMap {
            let request = json!({"content": content, "casMd5": md5(base.unwrap_or_default())});
            return sdk_call(self.server(store), "ConfigPublishRequest", id, request);
        }
        let map = self.kube.get(CONFIG_MAPS, "app");
        if map["data"][id].as_str() != base {
            return false;
        }
        let metadata = json!({"resourceVersion": map["metadata"]["resourceVersion"]});
        let patch = json!({"metadata": metadata, "data": {id: content}});
        let path = format!("/api/v1/namespaces/{}/configmaps/app", self.kube.name);
        let (status, body) = self.kube.api.request("PATCH", &path, Some(&patch));
        assert!(matches!(status, 200 | 409), "{body}");
        status == 200
    }

    pub(super) fn overwrite_config(&self, id: &str, content: &str) {
        assert!(sdk_call(&self.node, "ConfigPublishRequest", id, json!({ "content": content })));
    }

    pub(super) fn delete_config(&self, store: Store, id: &str) {
        match store {
            Store::ConfigMap => self.kube.patch(CONFIG_MAPS, "app", &json!({"data": {id: null}})),
            _ => assert!(sdk_call(self.server(store), "ConfigRemoveRequest", id, json!({}))),
        }
    }

    /// Every content that a config has had on the node, oldest first.
    pub(super) fn content_history(&self, id: &str) -> Vec<String> {
        let get = |path, query: &[(&str, &str)]| {
            console_request(&self.node, "GET", path, ["prod", id]).query(query).send_ok().data()
        };
        let page = get("cs/history/list", &[("pageNo", "1"), ("pageSize", "500")]);
        let rows = page["pageItems"].as_array().expect("a list").iter().rev();
        let after = |row: &Value| {
            let change = get("cs/history/detail", &[("nid", row["id"].as_str().expect("an id"))]);
            change["updatedContent"].as_str().unwrap_or_default().to_owned()
        };
        rows.filter(|row| row["publishType"] == "formal").map(after).collect()
    }

    pub(super) fn prompt_api(&self, method: &str, path: &str, query: &[(&str, &str)]) -> Value {
        let request =
            http::request(&self.node, method, &format!("/nacos/v3/admin/ai/prompt/{path}"));
        let name = [("namespaceId", "prod"), ("promptKey", "greeting")];
        request.query(&name).query(query).send_ok().data()
    }
}
