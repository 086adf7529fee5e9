//! Finds the clients of every member of the old cluster, over gRPC and HTTP.

use super::Evidence;
use super::members::{Member, is_http_only};
use crate::bridge::is_mirror;
use crate::configs::{ListScope, Name, PAGE_ROWS};
use crate::http::HttpError;
use crate::parallel;
use crate::services::{Service, ServiceName};
use crate::side::{ApiVersion, Paths, Server, array, string};
use serde::Serialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const CLIENT_IDS: Paths<'_> = Paths { v1: "/v2/ns/client/list", v3: "/v3/admin/ns/client/list" };
const PUBLICATIONS: Paths<'_> =
    Paths { v1: "/v2/ns/client/publish/list", v3: "/v3/admin/ns/client/publish/list" };
const SUBSCRIPTIONS: Paths<'_> =
    Paths { v1: "/v2/ns/client/subscribe/list", v3: "/v3/admin/ns/client/subscribe/list" };
const SUBSCRIBERS: Paths<'_> =
    Paths { v1: "/v1/ns/service/subscribers", v3: "/v3/admin/ns/service/subscribers" };
const LISTENERS: Paths<'_> =
    Paths { v1: "/v1/cs/communication/configWatchers", v3: "/v3/admin/cs/config/listener" };

/// The end of the ID of an HTTP client with ephemeral data, after its address.
const HTTP_ID_SUFFIX: &str = "#true";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Client {
    /// `None` if the client sends no name, or the server does not report it.
    pub application: Option<String>,
    pub address: String,
    pub protocol: &'static str,
    pub module: String,
    pub version: Option<String>,
}

impl Client {
    fn http(module: &str, application: &str, address: &str, version: &str) -> Self {
        Self {
            application: known(application),
            address: address.to_owned(),
            protocol: "HTTP",
            module: module.to_owned(),
            version: known(version),
        }
    }

    fn subscriber(info: &Value) -> Self {
        let application = string(info, &["app", "appName"]);
        let address = string(info, &["addr", "address", "addrStr", "ip"]);
        Self::http("naming", &application, &address, &string(info, &["agent"]))
    }
}

/// Servers have several spellings for a missing name.
fn known(text: &str) -> Option<String> {
    (!["", "-", "unknown"].contains(&text)).then(|| text.to_owned())
}

#[derive(Default)]
pub struct Survey {
    /// Each client, with the members that have it. HTTP providers belong to the whole cluster.
    pub clients: BTreeMap<Client, BTreeSet<String>>,
    /// A line for each kind of client that a member did not report.
    pub failures: Vec<String>,
}

impl Survey {
    pub fn new(evidence: &Evidence<'_>) -> Result<Self, HttpError> {
        let mut survey = Self { failures: evidence.members.failures.clone(), ..Self::default() };
        let configs = list_configs(evidence)?;

        for member in &evidence.members.reachable {
            for connection in member.connections.iter().flatten() {
                let client = Client {
                    application: known(&connection.application),
                    address: connection.address.clone(),
                    protocol: "gRPC",
                    module: connection.module.clone(),
                    version: known(&connection.version),
                };
                survey.add(member, client);
            }

            let naming = survey.add_naming_clients(member, evidence);
            let listeners = survey.add_listeners(member, &configs, evidence.jobs);
            for (kind, result) in [("naming", naming), ("config", listeners)] {
                let line = |error| format!("HTTP {kind} clients of {}: {error}", member.address);
                survey.failures.extend(result.err().map(line));
            }
        }
        Ok(survey)
    }

    fn add(&mut self, member: &Member, client: Client) {
        self.clients.entry(client).or_default().insert(member.address.clone());
    }

    fn add_naming_clients(
        &mut self,
        member: &Member,
        evidence: &Evidence<'_>,
    ) -> Result<(), HttpError> {
        let (server, services) = (&member.server, &evidence.services[0]);
        let ids = match server.get(CLIENT_IDS, &[]) {
            // Before Nacos 2.2, subscribers are listed only by service.
            Err(error) if error.is_unsupported_route() => {
                if is_http_only(server) {
                    providers(services)
                        .for_each(|(name, address)| self.add_provider(name, &address));
                }
                let found =
                    parallel::map(services, evidence.jobs, |it| subscribers_of(server, &it.name));
                return self.add_all(member, found);
            }
            ids => ids?,
        };

        let ids = ids.as_array().ok_or_else(|| HttpError::permanent("no list of clients"))?;
        let ids = ids.iter().filter_map(Value::as_str).filter(|id| id.ends_with(HTTP_ID_SUFFIX));
        let ids: BTreeSet<_> = ids.collect();
        let id_of = |address: &str| format!("{address}{HTTP_ID_SUFFIX}");
        let candidates: Vec<_> =
            providers(services).filter(|(_, address)| ids.contains(&*id_of(address))).collect();
        // The ID of a removed mirror stays listed for a while, so ask what each ID still has.
        let is_provider =
            |(name, address): &(&ServiceName, String)| publishes(server, &id_of(address), name);
        for ((name, address), is_provider) in
            candidates.iter().zip(parallel::map(&candidates, evidence.jobs, is_provider))
        {
            if is_provider? {
                self.add_provider(name, address);
            }
        }

        let ids = Vec::from_iter(ids);
        self.add_all(member, parallel::map(&ids, evidence.jobs, |id| subscriptions_of(server, id)))
    }

    fn add_all(
        &mut self,
        member: &Member,
        found: Vec<Result<Vec<Client>, HttpError>>,
    ) -> Result<(), HttpError> {
        for clients in found {
            clients?.into_iter().for_each(|client| self.add(member, client));
        }
        Ok(())
    }

    /// Adds an HTTP provider, with its service as the application.
    fn add_provider(&mut self, name: &ServiceName, address: &str) {
        self.clients.entry(Client::http("naming", &name.service, address, "")).or_default();
    }

    /// Adds the long-polling clients. The server lists them by config and only by IP address,
    /// together with gRPC clients, so an address that has a gRPC config client is skipped.
    fn add_listeners(
        &mut self,
        member: &Member,
        configs: &[Name],
        jobs: usize,
    ) -> Result<(), HttpError> {
        let connections = member.connections.iter().flatten().filter(|it| it.module == "config");
        let connected: BTreeSet<_> = connections.map(|it| &it.address).collect();

        // Work in parts, so that a member that has stopped responding ends the search early.
        for names in configs.chunks(PAGE_ROWS) {
            for addresses in parallel::map(names, jobs, |name| listeners_of(&member.server, name)) {
                for address in addresses?.iter().filter(|address| !connected.contains(address)) {
                    self.add(member, Client::http("config", "", address, ""));
                }
            }
        }
        Ok(())
    }
}

/// The names of all configs on the old server.
pub fn list_configs(evidence: &Evidence<'_>) -> Result<Vec<Name>, HttpError> {
    let mut names = Vec::new();
    for namespace in &evidence.plan.namespaces {
        evidence.sides[0].for_each_config_page(
            &namespace.id,
            ListScope::Visible,
            &mut |rows, _| {
                names.extend(rows.into_iter().map(|row| row.name));
                Ok::<(), HttpError>(())
            },
        )?;
    }
    Ok(names)
}

/// The service and the address of each ephemeral instance that a client has registered.
fn providers(services: &[Service]) -> impl Iterator<Item = (&ServiceName, String)> {
    services.iter().flat_map(|service| {
        let own = service.instances.iter().filter(|it| it.ephemeral && !is_mirror(it));
        own.map(|it| (&service.name, format!("{}:{}", it.ip, it.port)))
    })
}

/// The publications or subscriptions of a client; none if it has expired since it was listed.
fn rows_of(member: &Server, paths: Paths<'_>, id: &str) -> Result<Vec<Value>, HttpError> {
    match member.get(paths, &[("clientId", id)]) {
        Ok(Value::Array(rows)) => Ok(rows),
        Ok(_) => Err(HttpError::permanent("no list of a client's services")),
        Err(error) if error.is_not_found() => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

fn publishes(member: &Server, id: &str, name: &ServiceName) -> Result<bool, HttpError> {
    Ok(rows_of(member, PUBLICATIONS, id)?.iter().any(|row| row["serviceName"] == *name.service))
}

fn subscriptions_of(member: &Server, id: &str) -> Result<Vec<Client>, HttpError> {
    let rows = rows_of(member, SUBSCRIPTIONS, id)?;
    Ok(rows.iter().map(|row| Client::subscriber(&row["subscriberInfo"])).collect())
}

/// The HTTP subscribers of a service. Unlike gRPC subscribers, they have a port for UDP pushes.
fn subscribers_of(member: &Server, name: &ServiceName) -> Result<Vec<Client>, HttpError> {
    let grouped = name.grouped_name();
    let mut pairs = member.service_params(name, &grouped);
    pairs.extend([("aggregation", "false"), ("pageNo", "1"), ("pageSize", "100000")]);

    let page = member.get(SUBSCRIBERS, &pairs)?;
    let rows = array(&page, &["subscribers", "pageItems"]).iter();
    let over_http = rows.filter(|row| is_http_only(member) || row["port"] != 0);
    Ok(over_http.map(Client::subscriber).collect())
}

fn listeners_of(member: &Server, name: &Name) -> Result<Vec<String>, HttpError> {
    let mut pairs = member.name_params(name).to_vec();
    pairs.extend((member.generation == ApiVersion::V3).then_some(("aggregation", "false")));

    // The misspelled field name is Nacos'.
    let response = member.get(LISTENERS, &pairs)?;
    let keys = ["lisentersGroupkeyStatus", "listenersStatus"];
    let listeners = keys.iter().find_map(|key| response[key].as_object());
    let listeners = listeners.ok_or_else(|| HttpError::permanent("no list of listeners"))?;
    Ok(listeners.keys().cloned().collect())
}
