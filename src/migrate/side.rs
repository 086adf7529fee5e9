//! A client of the source or target server: API version detection, login and namespaces.

use super::http::{HttpClient, HttpError, Method, Pair};
use nacre_reconcile::ClusterId;
use nacre_shards::budget::quota::AI_CLIENTS_NAMESPACE;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

pub use nacre_shards::key::PUBLIC;

const LOGIN: Paths<'static> = Paths { v1: "/v1/auth/users/login", v3: "/v3/auth/user/login" };

const STATE: Paths<'static> = Paths { v1: "/v1/console/server/state", v3: "/v3/admin/core/state" };

const READINESS: &str = "/v3/admin/core/state/readiness";

const METRICS: Paths<'static> =
    Paths { v1: "/v1/ns/operator/metrics", v3: "/v3/admin/ns/ops/metrics" };

const CLUSTER_LOAD: Paths<'static> =
    Paths { v1: "/v2/core/loader/cluster", v3: "/v3/admin/core/loader/cluster" };

const NAMESPACE_LIST: Paths<'_> =
    Paths { v1: "/v1/console/namespaces", v3: "/v3/admin/core/namespace/list" };

fn is_site_mirror(namespace: &Value) -> bool {
    namespace["mirrorOf"].is_string()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ApiVersion {
    /// 1.x and 2.x: `/v1`.
    V1,
    /// 3.x: `/v3`. 3.0 and 3.1 have most of `/v1` turned off, and 3.2 has none of it.
    V3,
}

/// A client for one server, using that server's API generation.
pub struct Server {
    pub http: HttpClient,
    pub generation: ApiVersion,
    /// `Nacos` or `nacre`.
    pub product: &'static str,
    pub version: String,
    pub requires_login: bool,
    /// Whether this is a nacre server that stores configs in an external database.
    pub has_database: bool,
    /// Whether the server imports password hashes and marks replayed versions; nacre after 0.2.
    pub has_import_api: bool,
    has_conditional_mirrors: AtomicBool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Namespace {
    pub id: String,
    pub name: String,
    pub description: String,
    /// The number of configs, as reported by the server's namespace list.
    pub configs: u64,
}

impl Server {
    /// Detects the server's API generation, and logs in.
    ///
    /// # Errors
    /// Fails if the server is unreachable, is not Nacos-compatible, or rejects the login.
    pub fn connect(http: HttpClient) -> Result<Self, HttpError> {
        let v3_state = http.get_server_state(STATE.v3);
        let (generation, state) = match v3_state {
            Ok(state) if state["version"].is_string() => (ApiVersion::V3, state),
            Err(error) if error.is_retryable() => return Err(error),
            _ => {
                let state = http.json(Method::Get, STATE.v1, &[], &[]);
                let state = state.map_err(|error| match error.status {
                    0 => error,
                    _ => HttpError::no_response(format!(
                        "{} does not respond like Nacos 1.x, 2.x or 3.x ({error}); expected the \
                         address of the HTTP port, such as http://old:8848",
                        http.base_url()
                    )),
                })?;
                (ApiVersion::V1, state)
            }
        };
        http.log_in_at(LOGIN.select(generation))?;
        let version = state["version"].as_str().unwrap_or("of unknown version").to_owned();
        let requires_login = state["auth_enabled"] == "true" && state["auth_enforced"] != "false";
        let has_database = state["external_database"] == "true";
        let product = if state.get("cluster_id").is_some() { "nacre" } else { "Nacos" };
        let has_conditional_mirrors = AtomicBool::new(state["conditional_mirrors"] == "true");
        Ok(Self {
            http,
            generation,
            product,
            version,
            requires_login,
            has_database,
            has_import_api: state["import_api"] == "true",
            has_conditional_mirrors,
        })
    }

    pub fn is_nacre(&self) -> bool {
        self.product == "nacre"
    }

    /// Whether the server ignores a bridge's copy of an instance that a client has registered too.
    pub fn has_conditional_mirrors(&self) -> bool {
        self.has_conditional_mirrors.load(Ordering::Relaxed)
    }

    /// Re-reads the server's features, which an upgrade or a rollback of nacre can change.
    pub fn refresh_features(&self) -> Result<(), HttpError> {
        if self.is_nacre() {
            let state = self.get(STATE, &[])?;
            self.has_conditional_mirrors
                .store(state["conditional_mirrors"] == "true", Ordering::Relaxed);
        }
        Ok(())
    }

    pub(super) fn current_version(&self) -> Result<String, HttpError> {
        Ok(string(&self.get(STATE, &[])?, &["version"]))
    }

    /// Fetches the ID of the nacre cluster that is currently at this address; `None` for Nacos.
    ///
    /// # Errors
    /// Fails if the server is unreachable or still starting.
    pub fn cluster_id(&self) -> Result<Option<ClusterId>, HttpError> {
        let state = self.get(STATE, &[])?;
        let Some(id) = state.get("cluster_id") else { return Ok(None) };
        let id = id.as_str().and_then(|hex| ClusterId::try_from(hex.to_owned()).ok());
        id.map(Some)
            .ok_or_else(|| HttpError::no_response(format!("{} is starting", self.http.base_url())))
    }

    /// Namespaces with services, even if never created. Empty on Nacos 3.x, which cannot list them.
    pub fn service_namespaces(&self) -> Result<BTreeSet<String>, HttpError> {
        let names = match self.http.json(Method::Get, "/v1/ns/service/names", &[], &[]) {
            Err(error) if error.is_retryable() => return Err(error),
            names => names.unwrap_or_default(),
        };
        let listed =
            ["META-INF/services", "services"].iter().find_map(|key| names[key].as_object());
        let is_used = |names: &Value| names.as_array().is_some_and(|names| !names.is_empty());
        let used = listed
            .into_iter()
            .flatten()
            .filter(|(id, names)| *id != AI_CLIENTS_NAMESPACE && is_used(names));
        self.without_site_mirrors(used.map(|(id, _)| id.clone()).collect())
    }

    pub fn get(&self, paths: Paths<'_>, pairs: &[Pair<'_>]) -> Result<Value, HttpError> {
        self.http.json(Method::Get, paths.select(self.generation), pairs, &[])
    }

    /// Like [`Server::get`], but fails with a retryable error if a nacre node is not ready. Such a
    /// node serves only its local view, in which a missing instance would look like a deletion.
    pub fn get_if_ready(&self, paths: Paths<'_>, pairs: &[Pair<'_>]) -> Result<Value, HttpError> {
        if !self.is_nacre() {
            return self.get(paths, pairs);
        }
        let response = self.get(paths, &[pairs, &[("requireComplete", "true")]].concat());
        if response.as_ref().is_err_and(HttpError::is_retryable) {
            return response;
        }
        // Also check readiness: `requireComplete` has no effect in release 0.1, or while no other
        // node has complete lists.
        match self.http.json(Method::Get, READINESS, &[], &[]) {
            Ok(_) => response,
            Err(error) if error.is_retryable() => Err(error),
            Err(_) => Err(HttpError::no_response(format!(
                "{} is not ready, so its instance lists may be incomplete",
                self.http.base_url()
            ))),
        }
    }

    pub fn namespace_param<'a>(&self, namespace: &'a str) -> Pair<'a> {
        match self.generation {
            ApiVersion::V1 if namespace == PUBLIC => ("tenant", ""),
            ApiVersion::V1 => ("tenant", namespace),
            ApiVersion::V3 => ("namespaceId", namespace),
        }
    }

    pub fn group_param<'a>(&self, group: &'a str) -> Pair<'a> {
        match self.generation {
            ApiVersion::V1 => ("group", group),
            ApiVersion::V3 => ("groupName", group),
        }
    }

    pub fn is_ready(&self) -> bool {
        match self.generation {
            ApiVersion::V1 => self.get(METRICS, &[]).is_ok_and(|state| state["status"] == "UP"),
            // The HTTP status is 200 even during startup; the code in the body shows readiness.
            ApiVersion::V3 => self.http.json(Method::Get, READINESS, &[], &[]).is_ok(),
        }
    }

    /// The SDKs' gRPC connections to all members, for naming and configs. `None` if a member does
    /// not report them, if the user may not read them, and before Nacos 2.x, which has only HTTP.
    pub fn connection_count(&self) -> Option<u64> {
        let load = self.get(CLUSTER_LOAD, &[]).ok()?;
        load["total"].as_u64().filter(|_| load["completed"] == true)
    }

    /// The server's description of itself: its version, mode, database and authentication.
    pub fn state(&self) -> Result<Value, HttpError> {
        self.get(STATE, &[])
    }

    pub fn list_namespaces(&self) -> Result<Vec<Namespace>, HttpError> {
        let all = self.get(NAMESPACE_LIST, &[])?;
        let parse = |value: &Value| {
            let id = string(value, &["namespace"]);
            Namespace {
                id: if id.is_empty() { PUBLIC.to_owned() } else { id },
                name: string(value, &["namespaceShowName"]),
                description: string(value, &["namespaceDesc"]),
                configs: value["configCount"].as_u64().unwrap_or(0),
            }
        };
        Ok(all
            .as_array()
            .into_iter()
            .flatten()
            .filter(|it| !is_site_mirror(it))
            .map(parse)
            .collect())
    }

    /// Removes nacre's mirrors of other sites, whose data is not this cluster's to copy.
    pub(crate) fn without_site_mirrors(
        &self,
        mut ids: BTreeSet<String>,
    ) -> Result<BTreeSet<String>, HttpError> {
        if self.is_nacre() && !ids.is_empty() {
            let all = self.get(NAMESPACE_LIST, &[])?;
            for mirror in all.as_array().into_iter().flatten().filter(|it| is_site_mirror(it)) {
                ids.remove(&string(mirror, &["namespace"]));
            }
        }
        Ok(ids)
    }

    pub fn create_namespace(&self, namespace: &Namespace) -> Result<(), HttpError> {
        let Namespace { id, name, description, .. } = namespace;
        let (path, key) = match self.generation {
            ApiVersion::V1 => ("/v1/console/namespaces", "customNamespaceId"),
            ApiVersion::V3 => ("/v3/admin/core/namespace", "namespaceId"),
        };
        let name = if name.is_empty() { id } else { name };
        let pairs = [(key, id.as_str()), ("namespaceName", name), ("namespaceDesc", description)];
        match self.http.json(Method::Post, path, &pairs, &[])? {
            Value::Bool(false) => {
                Err(HttpError::permanent(format!("failed to create namespace {id}")))
            }
            _ => Ok(()),
        }
    }
}

/// The paths of one endpoint in both API generations.
#[derive(Debug, Clone, Copy)]
pub struct Paths<'a> {
    pub v1: &'a str,
    pub v3: &'a str,
}

impl<'a> Paths<'a> {
    pub fn select(self, generation: ApiVersion) -> &'a str {
        match generation {
            ApiVersion::V1 => self.v1,
            ApiVersion::V3 => self.v3,
        }
    }
}

/// Returns the first string field among `names` (aliases across server versions), or "" if none.
pub fn string(value: &Value, names: &[&str]) -> String {
    names.iter().find_map(|name| value[*name].as_str()).unwrap_or_default().to_owned()
}

/// Returns the first array field among `names` (aliases across server versions), or [] if none.
pub fn array<'a>(page: &'a Value, names: &[&str]) -> &'a [Value] {
    let found = names.iter().find_map(|name| page[*name].as_array());
    found.map(Vec::as_slice).unwrap_or_default()
}
