//! `nacre service` and `nacre instance`.

use crate::args::{InstanceCommand, InstanceSelector, ListFilter, ServiceName};
use crate::client::Session;
use crate::error::Error;
use crate::http::{Pair, REQUIRE_COMPLETE};
use crate::listing::{Listing, Part};
use crate::output::{mark_shortage, mark_status, table, to_cell};
use crate::{group_hint, links, namespace, outage};
use nacre_messages::requests::EditInstances;
use nacre_messages::resource_status::ResourceStatus;
use nacre_runtime::escape;
use nacre_terminal::colour::Tone;
use nacre_transport::outbound::authority;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Service {
    #[serde(alias = "groupName")]
    pub group: String,
    pub name: String,
    #[serde(alias = "ipCount")]
    instances: u64,
    #[serde(alias = "healthyInstanceCount")]
    healthy: u64,
    #[serde(default)]
    status: ResourceStatus,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Instance {
    ip: String,
    port: u16,
    #[serde(alias = "clusterName")]
    cluster: String,
    weight: f64,
    healthy: bool,
    enabled: bool,
    ephemeral: bool,
    #[serde(default)]
    metadata: Value,
}

impl Instance {
    fn address(&self) -> String {
        authority(self.ip.trim_matches(['[', ']']), Some(self.port))
    }
}

fn service_query_params<'a>(session: &'a Session, name: &'a ServiceName) -> [Pair<'a>; 3] {
    [
        ("namespaceId", &session.namespace),
        ("groupName", &name.group),
        ("serviceName", &name.service),
    ]
}

/// Lists the readable services whose group and name contain the given texts.
pub fn fetch_services(session: &Session, group: &str, name: &str) -> Result<Vec<Service>, Error> {
    let pairs = [
        ("namespaceId", &*session.namespace),
        ("groupNameParam", group),
        ("serviceNameParam", name),
        ("withOutages", "true"),
        REQUIRE_COMPLETE,
    ];
    let all = session.client.get_paged("/v3/console/ns/service/list", &pairs, usize::MAX);
    all.map_err(|error| {
        error
            .context(format_args!("failed to list the services of namespace {}", session.namespace))
    })
}

pub fn list_services(session: &mut Session, filter: &ListFilter) -> Result<(), Error> {
    let (group, name) = (filter.group.as_deref(), filter.name.as_deref());
    let fetch = &|session: &Session| {
        let mut all = fetch_services(session, group.unwrap_or_default(), name.unwrap_or_default())?;
        if all.is_empty() {
            namespace::warn_if_unknown(session);
        }
        // The server matches the group as a substring, so filter for the exact name.
        all.retain(|service| group.is_none_or(|group| group == service.group));

        let json = json!(all);
        let rows = all.into_iter().map(|it| {
            let healthy = mark_shortage(it.healthy.to_string(), it.healthy, it.instances);
            let status = mark_status(it.status.to_string(), it.status);
            [it.group, it.name, it.instances.to_string(), healthy, status]
        });
        Ok(Part::new(json, rows))
    };

    let header = &["GROUP", "SERVICE", "INSTANCES", "HEALTHY", "STATUS"];
    Listing { noun: &filter.describe("services"), header, fetch }.print(session, filter.scope)
}

pub fn fetch_instances(session: &Session, name: &ServiceName) -> Result<Vec<Instance>, Error> {
    let pairs = [&service_query_params(session, name)[..], &[REQUIRE_COMPLETE]].concat();
    let all = session.client.get_paged("/v3/console/ns/instance/list", &pairs, usize::MAX);
    let mut all: Vec<Instance> = all.map_err(|error| match error {
        Error::NotFound(_) => Error::NotFound(format!(
            "service {}/{} does not exist in namespace {}",
            name.group, name.service, session.namespace
        )),
        error => error.context(format_args!("failed to read service {}", name.service)),
    })?;
    all.sort_by_cached_key(|it| (it.ip.clone(), it.port, it.cluster.clone()));
    Ok(all)
}

pub fn format_instances(instances: &[Instance]) -> String {
    let rows = instances.iter().map(|it| {
        let healthy = Tone::Bad.mark_if(!it.healthy, it.healthy.to_string());
        let enabled = Tone::Warning.mark_if(!it.enabled, it.enabled.to_string());
        let ephemeral = it.ephemeral.to_string();
        let metadata = it.metadata.as_object().into_iter().flatten();
        let metadata: Vec<_> = metadata.map(|(key, it)| format!("{key}={}", to_cell(it))).collect();
        let weight = Tone::Warning.mark_if(it.weight == 0.0, it.weight.to_string());
        [it.address(), it.cluster.clone(), healthy, enabled, ephemeral, weight, metadata.join(",")]
    });
    table(["ADDRESS", "CLUSTER?", "HEALTHY", "ENABLED", "EPHEMERAL?", "WEIGHT", "METADATA"], rows)
}

/// Prints the service's own instances, and says what links add to them.
pub fn print_instances(session: &Session, name: &ServiceName) -> Result<(), Error> {
    let own = fetch_instances(session, name);
    let own = own.map_err(|error| group_hint::for_service(session, name, error));
    if own.as_ref().is_err_and(|error| !matches!(error, Error::NotFound(_))) {
        return own.map(drop);
    }
    links::note_service(session, name, &links::service_sources(session, name)?);
    let is_down = outage::note_if_down(session, name);

    // The cleanup of empty services also removes one that is down.
    let all = if is_down { own.unwrap_or_default() } else { own? };
    let absence = all.is_empty().then(|| {
        format!(
            "no instances of {}/{} in namespace {}",
            name.group, name.service, session.namespace
        )
    });
    session.output.print_list(&json!(all), absence, || format_instances(&all))
}

pub fn run_instance_command(session: &Session, command: &InstanceCommand) -> Result<(), Error> {
    let set_enabled =
        |enabled| EditInstances { enabled: Some(enabled), ..EditInstances::default() };
    let (targets, state, edit, is_guarded) = match command {
        InstanceCommand::List(name) => return print_instances(session, name),
        InstanceCommand::Enable(instances) => (instances, "enabled", set_enabled(true), false),
        InstanceCommand::Reset { instances, fields } => {
            let edit = EditInstances { reset: Some(fields.join(",")), ..EditInstances::default() };
            (instances, "reset", edit, false)
        }
        InstanceCommand::Disable { instances, force } => {
            (instances, "disabled", set_enabled(false), !force)
        }
    };
    let all = fetch_instances(session, &targets.name);
    let all = all.map_err(|error| group_hint::for_service(session, &targets.name, error))?;
    // Validate the addresses here, because the server silently accepts unknown ones.
    let selected = select_instances(&all, targets)?;
    let serving: Vec<_> = all.iter().filter(|it| it.enabled && it.healthy).collect();
    if is_guarded && !serving.is_empty() && serving.iter().all(|it| selected.contains(it)) {
        let service = &targets.name.service;
        let text = format!("{service} would have no healthy, enabled instance; use --force");
        return Err(Error::Input(text));
    }
    let to_json =
        |it: &&Instance| json!({ "ip": it.ip, "port": it.port, "clusterName": it.cluster });
    let addresses = selected.iter().map(to_json).collect::<Value>().to_string();
    let (field, value) = match edit.enabled {
        Some(enabled) => ("enabled", json!(enabled)),
        None => ("reset", json!(edit.reset)),
    };
    let service = session.service_params(&targets.name);
    session.client.send(&EditInstances { service, instances: addresses, ..edit }).map_err(
        |error| {
            error.context(format_args!("failed to update instances of {}", targets.name.service))
        },
    )?;
    let result = |it: &&Instance| json!({ "ip": it.ip, "port": it.port, "cluster": it.cluster, field: value });
    session.output.print(&selected.iter().map(result).collect(), || {
        selected.iter().map(|it| format!("{state} {}\n", escape::one_line(&it.address()))).collect()
    })
}

fn select_instances<'a>(
    all: &'a [Instance],
    targets: &InstanceSelector,
) -> Result<Vec<&'a Instance>, Error> {
    let mut selected = Vec::new();
    for (ip, port) in &targets.addresses {
        let (address, service) = (authority(ip, Some(*port)), &targets.name.service);
        let is_in_cluster = |it: &&Instance| targets.cluster.iter().all(|name| *name == it.cluster);
        let mut matches = all.iter().filter(is_in_cluster).filter(|it| it.address() == address);
        let Some(first) = matches.next() else {
            return Err(Error::NotFound(format!("{service} has no instance {address}")));
        };
        if matches.clone().any(|other| other.cluster != first.cluster) {
            return Err(Error::Input(format!("{address} is in several clusters; use --cluster")));
        }
        selected.push(first);
        selected.extend(matches);
    }
    Ok(selected)
}
