//! Finds the AI resources of a Nacos server that are not stored as configs or services. Nacos 3.0,
//! 3.1 and nacre store the whole AI registry as configs and services, which the import copies. From
//! 3.2 on, Nacos keeps metadata in the tables `ai_resource` and `ai_resource_version`, and hides
//! the contents from the config list, so only its AI API lists them.

use super::http::{HttpError, Method, Pair};
use super::side::{Server, array, string};
use serde_json::Value;

/// The largest page size that all of Nacos' AI list endpoints accept.
const PAGE_ROWS: &str = "100";

type NacosRelease = (u32, u32);

const AI_TABLES_SINCE: NacosRelease = (3, 2);

/// A type of AI resource. Paths are relative to `/v3/admin/ai`.
struct ResourceType {
    title: &'static str,
    /// The first Nacos release that stores this resource type in its database tables.
    since: NacosRelease,
    path: &'static str,
    name_field: &'static str,
    /// The API paths that list a resource's versions: the first on Nacos, the second on nacre.
    version_paths: [&'static str; 2],
    /// Whether online versions are fully stored in configs, which the import copies.
    has_online_configs: bool,
}

const RESOURCE_TYPES: [ResourceType; 5] = [
    ResourceType {
        title: "MCP server",
        since: (3, 3),
        path: "mcp",
        name_field: "mcpName",
        version_paths: ["mcp/versions"; 2],
        has_online_configs: true,
    },
    ResourceType {
        title: "agent",
        since: (3, 3),
        path: "agents",
        name_field: "agentName",
        version_paths: ["agents/versions", "a2a/version/list"],
        has_online_configs: false,
    },
    ResourceType {
        title: "prompt",
        since: AI_TABLES_SINCE,
        path: "prompt",
        name_field: "promptKey",
        version_paths: ["prompt/versions"; 2],
        has_online_configs: false,
    },
    ResourceType {
        title: "skill",
        since: AI_TABLES_SINCE,
        path: "skills",
        name_field: "skillName",
        version_paths: ["skills"; 2],
        has_online_configs: false,
    },
    ResourceType {
        title: "agent spec",
        since: AI_TABLES_SINCE,
        path: "agentspecs",
        name_field: "agentSpecName",
        version_paths: ["agentspecs"; 2],
        has_online_configs: false,
    },
];

#[derive(Debug, Default)]
pub struct UncopiedResources {
    /// One message for each resource that has versions which the target server lacks.
    pub missing: Vec<String>,
    /// Messages for the user about other AI data that the import does not copy.
    pub notes: Vec<String>,
    /// One message for each resource list that could not be read, with the reason.
    pub failures: Vec<String>,
}

pub fn find_uncopied_resources<'a>(
    [source, target]: [&Server; 2],
    namespaces: impl Iterator<Item = &'a str>,
) -> Result<UncopiedResources, HttpError> {
    let mut uncopied = UncopiedResources::default();
    let release = parse_release(&source.version).unwrap_or_default();
    if release < AI_TABLES_SINCE || source.cluster_id()?.is_some() {
        return Ok(uncopied);
    }
    let hidden = "configs that this Nacos hides from its list, in groups that start with skill_, \
                  agentspec__ or prompt__";
    uncopied.notes.push(hidden.to_owned());
    for namespace in namespaces {
        for kind in RESOURCE_TYPES.iter().filter(|kind| kind.since <= release) {
            match kind.collect_uncopied_resources([source, target], namespace, &mut uncopied) {
                Ok(()) => {}
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => {
                    let title = kind.title;
                    uncopied.failures.push(format!("{title}s of namespace {namespace}: {error}"));
                }
            }
        }
    }
    Ok(uncopied)
}

/// Lists the private MCP servers. Empty if this Nacos release has no scopes.
pub fn list_private_mcp_servers(side: &Server, namespace: &str) -> Result<Vec<Value>, HttpError> {
    if parse_release(&side.version).is_none_or(|release| release < RESOURCE_TYPES[0].since) {
        return Ok(Vec::new());
    }
    let pairs = [("namespaceId", namespace), ("search", "blur"), ("scope", "PRIVATE")];
    let mut servers = empty_if_absent(list_all_rows(side, "mcp/list", &pairs))?;
    servers.retain(|server| server["scope"] != "PUBLIC");
    Ok(servers)
}

impl ResourceType {
    fn collect_uncopied_resources(
        &self,
        [source, target]: [&Server; 2],
        namespace: &str,
        uncopied: &mut UncopiedResources,
    ) -> Result<(), HttpError> {
        let all = [("namespaceId", namespace), ("search", "blur")];
        let resources =
            empty_if_absent(list_all_rows(source, &format!("{}/list", self.path), &all))?;
        if self.has_online_configs && !resources.is_empty() {
            uncopied.notes.push(format!(
                "labels of the {}s in namespace {namespace}, and the owners of public ones",
                self.title
            ));
        }
        for resource in resources {
            let name = string(&resource, &[self.name_field, "name"]);
            let pairs = [("namespaceId", namespace), (self.name_field, &*name)];
            let versions = list_all_rows(source, self.version_paths[0], &pairs)?;
            let existing = empty_if_absent(list_all_rows(target, self.version_paths[1], &pairs))?;
            let is_missing = |version: &&Value| {
                let is_copied = self.has_online_configs && version["status"] == "online";
                !is_copied && existing.iter().all(|other| other["version"] != version["version"])
            };
            let describe = |version| match string(version, &["status"]).as_str() {
                "" => string(version, &["version"]),
                status => format!("{} ({status})", string(version, &["version"])),
            };
            let missing: Vec<_> = versions.iter().filter(is_missing).map(describe).collect();
            if !missing.is_empty() {
                let (title, missing) = (self.title, missing.join(", "));
                uncopied.missing.push(format!("{title} {namespace} {name}: {missing}"));
            }
        }
        Ok(())
    }
}

/// Fetches all rows of a list endpoint, whether paged, a plain array or a resource's versions.
fn list_all_rows(side: &Server, path: &str, pairs: &[Pair<'_>]) -> Result<Vec<Value>, HttpError> {
    let (path, mut found) = (format!("/v3/admin/ai/{path}"), Vec::new());
    for number in 1_u64.. {
        let number = number.to_string();
        let pairs = [pairs, &[("pageNo", &*number), ("pageSize", PAGE_ROWS)]].concat();
        let page = side.http.json(Method::Get, &path, &pairs, &[])?;
        let rows =
            page.as_array().map_or_else(|| array(&page, &["pageItems", "versions"]), Vec::as_slice);
        found.extend_from_slice(rows);
        if rows.is_empty() || found.len() as u64 >= page["totalCount"].as_u64().unwrap_or(0) {
            break;
        }
    }
    Ok(found)
}

/// Treats a missing resource or a disabled AI module as an empty list.
fn empty_if_absent(listed: Result<Vec<Value>, HttpError>) -> Result<Vec<Value>, HttpError> {
    match listed {
        Err(error) if error.is_not_found() || error.status == 501 => Ok(Vec::new()),
        // Nacos reports Spring's error for an unknown path with status 500.
        Err(error) if error.text.contains("No static resource") => Ok(Vec::new()),
        listed => listed,
    }
}

fn parse_release(version: &str) -> Option<NacosRelease> {
    let mut numbers = version.split(['.', '-']).map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}
