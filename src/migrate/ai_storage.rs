//! Reads and writes the metadata records and contents of AI resources on one server.
//!
//! nacre serves both only under [`STORAGE_PATH`]; older releases lack that path and serve them as
//! configs. Nacos has no records, but from 3.3 on it stores scopes (public or private) in its
//! tables, so a record is derived for each of its private MCP servers.

use super::ai;
use super::ai_layout::{self, MCP_INDEX_GROUP, MCP_SERVICE_GROUP};
use super::configs::{Config, ConfigRow, LIST, ListScope, Name, PAGE_ROWS};
use super::http::{HttpError, Method};
use super::services::ServiceName;
use super::side::{Server, array, string};
use nacre_shards::config::class::{AI_RECORD_GROUP, is_internal_group};
use nacre_shards::config::layout::resource_data_id_prefix;
use nacre_shards::config::md5::Md5;
use serde_json::{Value, json};

const STORAGE_PATH: &str = "/v3/admin/ai/storage";

/// Whether the error means that the user is not an administrator or the registry is disabled.
pub fn is_inaccessible(error: &HttpError) -> bool {
    matches!(error.status, 403 | 501)
}

/// Why the endpoints of an MCP server are not copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScopeMismatch {
    /// The MCP server is private on nacre, and its scope cannot be copied to the Nacos server.
    Unsupported,
    /// The MCP server's record has not been copied yet, or has a conflict.
    Differs,
}

impl ScopeMismatch {
    pub fn reason(self) -> &'static str {
        match self {
            Self::Unsupported => "its MCP server is private, and Nacos would publish it",
            Self::Differs => "the scope or owner of its MCP server differs between the servers",
        }
    }
}

impl Server {
    /// Maps the error of a server that lacks [`STORAGE_PATH`] to `None`. Both nacre 0.1 and a
    /// disabled AI registry return 501, so the version is re-read: if the server was upgraded, a
    /// fallback to the config API would miss the records.
    fn none_if_unsupported<T>(&self, result: Result<T, HttpError>) -> Result<Option<T>, HttpError> {
        match result {
            Err(error) if error.status == 404 => Ok(None),
            Err(error) if error.status == 501 && self.current_version()?.starts_with("0.1.") => {
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Lists a namespace's AI metadata records or AI content configs, depending on `group`.
    pub fn list_internal_configs(
        &self,
        namespace: &str,
        group: &str,
    ) -> Result<Vec<ConfigRow>, HttpError> {
        let row = |data_id, id, md5, kind| {
            let name = Name { namespace: namespace.to_owned(), group: group.to_owned(), data_id };
            ConfigRow { name, id, md5, kind: Some(kind) }
        };
        let mut found = Vec::new();
        if !self.is_nacre() {
            if group == AI_RECORD_GROUP {
                for (data_id, record) in self.derive_private_mcp_records(namespace, None)? {
                    found.push(row(
                        data_id,
                        String::new(),
                        Md5::digest(&record),
                        "json".to_owned(),
                    ));
                }
            }
            return Ok(found);
        }
        let (path, size) = (format!("{STORAGE_PATH}/list"), PAGE_ROWS.to_string());
        for number in 1_usize.. {
            let page_number = number.to_string();
            let paging = [("pageNo", &*page_number), ("pageSize", &*size)];
            let pairs =
                [[self.namespace_param(namespace), self.group_param(group)], paging].concat();
            let list = |path| self.http.json(Method::Get, path, &pairs, &[]);
            let page = self.none_if_unsupported(list(&path))?.map_or_else(|| list(LIST.v3), Ok)?;
            for value in array(&page, &["pageItems"]) {
                let [data_id, id, md5, kind] =
                    ["dataId", "id", "md5", "type"].map(|member| string(value, &[member]));
                let md5 = Md5::parse(&md5)
                    .ok_or_else(|| HttpError::permanent("invalid MD5 in a list"))?;
                found.push(row(data_id, id, md5, kind));
            }
            if page["pagesAvailable"].as_u64().is_none_or(|pages| number as u64 >= pages) {
                break;
            }
        }
        Ok(found)
    }

    /// Reads an AI record or content in the config API's format; `null` if it does not exist.
    /// Returns `None` if it must be read through the config API instead.
    pub(super) fn get_internal_config(&self, name: &Name) -> Result<Option<Value>, HttpError> {
        if !is_internal_group(&name.group) {
            return Ok(None);
        }
        if self.is_nacre() {
            return self.none_if_unsupported(self.http.json(
                Method::Get,
                STORAGE_PATH,
                &self.name_params(name),
                &[],
            ));
        }
        let record = self.derive_private_mcp_records(&name.namespace, Some(&name.data_id))?.pop();
        Ok(record.map(|(_, content)| json!({ "content": content, "type": "json" })))
    }

    /// Returns why `service` must not be copied to `target`: it holds the endpoints of an MCP
    /// server whose scope or owner differs between the two servers. Call this after reading the
    /// instances, so that the scope is at least as recent as they are.
    pub fn scope_mismatch(
        &self,
        target: &Self,
        service: &ServiceName,
    ) -> Result<Option<ScopeMismatch>, HttpError> {
        if service.group != MCP_SERVICE_GROUP {
            return Ok(None);
        }
        let source_owner = self.private_mcp_owner(service)?;
        let target_owner = match target.private_mcp_owner(service) {
            // The target's AI registry is disabled, or the target enforces the permission itself.
            Err(error) if is_inaccessible(&error) => None,
            result => result?,
        };
        let public_side = if source_owner.is_none() { self } else { target };
        Ok(match (&source_owner, &target_owner) {
            _ if source_owner == target_owner => None,
            (None, _) | (_, None) if !public_side.is_nacre() => Some(ScopeMismatch::Unsupported),
            _ => Some(ScopeMismatch::Differs),
        })
    }

    /// Returns the owner of `service`'s MCP server, if that is private or was private when deleted.
    fn private_mcp_owner(&self, service: &ServiceName) -> Result<Option<String>, HttpError> {
        let server = service.service.split("::").next().unwrap_or_default();
        let name =
            ai_layout::record_name(&service.namespace, &resource_data_id_prefix("mcp", server));
        let record = self.config(&name)?.and_then(|it| it.content.parse::<Value>().ok());
        Ok(record.filter(|it| it["scope"] == "PRIVATE").map(|it| string(&it, &["owner"])))
    }

    /// Publishes a config of an AI resource that has a metadata record. See [`Server::publish`].
    pub fn publish_ai_config(
        &self,
        name: &Name,
        config: &Config,
        old: Option<Md5>,
    ) -> Result<(), HttpError> {
        let publish = || self.publish_via_path(STORAGE_PATH, name, config, old, None);
        match self.is_nacre() && self.none_if_unsupported(publish())?.is_some() {
            true => Ok(()),
            false => self.publish(name, config, old, None),
        }
    }

    /// Removes a config that belongs to an AI resource with a metadata record.
    pub fn remove_ai_config(&self, name: &Name) -> Result<(), HttpError> {
        let remove = || self.http.json(Method::Delete, STORAGE_PATH, &self.name_params(name), &[]);
        match self.is_nacre() && self.none_if_unsupported(remove())?.is_some() {
            true => Ok(()),
            false => self.remove_config(name),
        }
    }

    /// Builds (data ID, record) for each private MCP server on Nacos, or just for data ID `only`.
    fn derive_private_mcp_records(
        &self,
        namespace: &str,
        only: Option<&str>,
    ) -> Result<Vec<(String, String)>, HttpError> {
        let mut records = Vec::new();
        for server in ai::list_private_mcp_servers(self, namespace)? {
            let name = string(&server, &["mcpName", "name"]);
            let data_id =
                ai_layout::record_name(namespace, &resource_data_id_prefix("mcp", &name)).data_id;
            if only.is_none_or(|only| only == data_id)
                && let Some((id, index)) =
                    self.find_mcp_index(namespace, &name, server["id"].as_str())?
            {
                records.push((
                    data_id,
                    build_private_mcp_record(&string(&server, &["owner"]), &id, &index),
                ));
            }
        }
        Ok(records)
    }

    /// Finds the ID and the versions file (`*-mcp-versions.json`) of the MCP server `server`.
    fn find_mcp_index(
        &self,
        namespace: &str,
        server: &str,
        id: Option<&str>,
    ) -> Result<Option<(String, Value)>, HttpError> {
        const SUFFIX: &str = "-mcp-versions.json";
        let mut ids: Vec<String> = id.map(str::to_owned).into_iter().collect();
        if ids.is_empty() {
            self.for_each_config_page(namespace, ListScope::Visible, &mut |rows, _| {
                let indexes = rows.iter().filter(|row| row.name.group == MCP_INDEX_GROUP);
                let found = indexes.filter_map(|row| row.name.data_id.strip_suffix(SUFFIX));
                ids.extend(found.map(str::to_owned));
                Ok::<(), HttpError>(())
            })?;
        }
        for id in ids {
            let (namespace, group) = (namespace.to_owned(), MCP_INDEX_GROUP.to_owned());
            let name = Name { namespace, group, data_id: format!("{id}{SUFFIX}") };
            let index = self.config(&name)?.and_then(|it| it.content.parse::<Value>().ok());
            if let Some(index) = index.filter(|index| index["name"] == server) {
                return Ok(Some((id, index)));
            }
        }
        Ok(None)
    }
}

/// Builds the record of a private MCP server whose versions exist only in Nacos' layout.
fn build_private_mcp_record(owner: &str, id: &str, index: &Value) -> String {
    let version = |detail: &Value| {
        json!({
            "version": detail["version"], "status": "online", "author": owner, "commitMessage": "",
            "createTime": 0, "updateTime": 0, "publishTime": 0, "content": null,
        })
    };
    let latest = index["latestPublishedVersion"].as_str();
    let rest = json!({
        "schemaVersion": 1, "revision": 1, "name": index["name"],
        "enabled": index["enabled"] != false, "description": string(index, &["description"]),
        "from": "", "bizTags": [], "extra": { "id": id }, "createTime": 0, "updateTime": 0,
        "labels": latest.map_or(json!({}), |latest| json!({ "latest": latest })),
        "versions": array(index, &["versionDetails"]).iter().map(version).collect::<Value>(),
    });
    // nacre's AI store expects a record to start with `owner` and `scope`.
    format!(r#"{{"owner":{},"scope":"PRIVATE",{}"#, json!(owner), &rest.to_string()[1..])
}
