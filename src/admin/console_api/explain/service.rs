//! Explains which instances of a service a client receives.

use super::{CLIENTS_MAX, Subject, parse_client, watching_client};
use crate::controllers::{RequestCaller, control, gather};
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_api::http_api::typed_request::raw_name;
use nacre_control::caller::Caller;
use nacre_control::drain::stored;
use nacre_control::failover::dubbo;
use nacre_control::operator_edits::{find_edited, hidden_metadata};
use nacre_control::problems::catalog;
use nacre_control::query::NodeQuery;
use nacre_control::timeline::outages::state::OutageState;
use nacre_control::watchers;
use nacre_messages::explain::{ExplainedInstance, ServiceClient, ServiceExplanation};
use nacre_messages::requests::ExplainService;
use nacre_messages::sharing::Source;
use nacre_node::jobs;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_shards::auth::ResourceKind;
use nacre_shards::auth::resource::for_service;
use nacre_shards::config::sharing::dubbo::Revision;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::table::Tables;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::call::{Call, ExistenceCheck};
use nacre_shards::message::inspection::Topic;
use nacre_shards::message::inspection::diagnosis::EditedInstance;
use nacre_shards::message::result::{CallError, CallResult};
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_shards::naming::host::Host;
use nacre_shards::naming::linked::ServiceSources;
use nacre_shards::naming::view::{Filter, Protection};
use nacre_shards::validate;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::cell::OnceCell;
use std::collections::HashSet;

const INSTANCES_MAX: usize = 200;

pub async fn explain(
    api: &Api,
    input: &Input<'_>,
    request: ExplainService,
) -> Result<Json<ServiceExplanation>, CallError> {
    let name = raw_name(&request.service);
    let key = validate::call::validated_key(&name, api.info.config.param_check)?;
    let client = parse_client(request.client.as_deref())?;
    let owned = ResourceName::from(key.parts());
    let subject = Subject { api, input, kind: ResourceKind::Naming, name: key.parts() };

    let sources = match api.call_shard(Call::Sources { name: name.clone() }).await? {
        CallResult::Sources(sources) => sources,
        other => return Err(unexpected_result(&other)),
    };
    let mut matches = Vec::new();
    if !sources.selection.uses_sources() && !sources.own.iter().any(Host::is_available) {
        let mut existing = Vec::new();
        catalog::for_each_service(control(api), |row| {
            existing.extend((row.available > 0).then_some(row.service))
        })
        .await?;
        matches = catalog::match_services(vec![owned.clone()], existing).await?.concat();
    }
    let mut context = subject.context(client.as_deref(), matches).await?;

    let query = ServiceClientsQuery { name: owned, address: client.clone() };
    let gathered = gather(api, &query).await?;
    let clients = subject.clients(gathered, |it| &mut it.client, &mut context).await;
    let own_client = clients.iter().find(|it| it.client.namespace_id == key.namespace());
    let clusters = own_client.filter(|_| client.is_some()).map(|it| it.clusters.clone());
    let clusters = clusters.unwrap_or_default();

    let (needs, poller) = (ExistenceCheck::Nothing, None);
    let list = Call::List { name, clusters: clusters.clone(), healthy_only: false, needs, poller };
    let (view, filter) = api.fetch_view(list).await?;
    let (tables, rules) = (api.tables.clone(), api.tables.sharing().rules());
    let link = rules.find_link(Kind::Service, key.parts()).map(|link| link.header.name.clone());
    let outages = control(api).state::<OutageState>().table();
    let edits = find_hiding_edits(api, input, &key).await?;

    let job = move || {
        let protection = view.protection(&filter);
        let (instance_count, mut instances) =
            instances(&tables, &key, &sources, (&filter, protection), !clients.is_empty());
        add_hidden_metadata(&mut instances, &edits);
        let protect_threshold = view.protect_threshold(protection);
        Json::new(&ServiceExplanation {
            context,
            link,
            clusters,
            protect_threshold,
            protected: protection.is_active(),
            instance_count,
            instances,
            clients,
            outage: outages.record_of(key.parts()).and_then(|it| it.to_message()),
        })
    };
    Ok(jobs::run("search", job).await?)
}

/// The edits that hide registered metadata, which only a reader of the service may see.
async fn find_hiding_edits(
    api: &Api,
    input: &Input<'_>,
    key: &ServiceKey,
) -> Result<Vec<EditedInstance>, CallError> {
    let has_edits = api.tables.services().get(key).is_some_and(|it| !it.overrides.is_empty());
    if !has_edits || !(RequestCaller { api, input }).may_read(&for_service(key)) {
        return Ok(Vec::new());
    }

    let is_wanted = |it: &EditedInstance| it.service == *key && !it.hidden.is_empty();
    find_edited(control(api), Some(key.namespace()), &is_wanted).await
}

fn add_hidden_metadata(instances: &mut [ExplainedInstance], edits: &[EditedInstance]) {
    for instance in instances.iter_mut().filter(|it| it.source.is_none()) {
        let place = (&*instance.ip, instance.port, &*instance.cluster_name);
        let edit =
            edits.iter().find(|it| (&*it.address.ip, it.address.port, &*it.cluster) == place);
        instance.hidden_metadata = edit.map(hidden_metadata).unwrap_or_default();
    }
}

fn status(
    source: Option<usize>,
    host: &Host,
    (filter, protection): (&Filter, Protection),
) -> &'static str {
    match host.healthy() {
        _ if !host.enabled() => "disabled",
        _ if !filter.selects_cluster(host.cluster()) => "other-cluster",
        false if !protection.covers(source) => "unhealthy",
        _ if host.weight() <= 0.0 => "zero-weight",
        false => "protected",
        true => "available",
    }
}

/// Returns the number of instances, and the first of them. Those that clients cannot use are first.
fn instances(
    tables: &Tables,
    key: &ServiceKey,
    ServiceSources { own, selection }: &ServiceSources,
    client: (&Filter, Protection),
    has_subscribers: bool,
) -> (usize, Vec<ExplainedInstance>) {
    // A Dubbo consumer that subscribes to the application has found it, with or without a mapping.
    let is_mapped = OnceCell::new();
    let find_mapping = || {
        let mut sources = selection.sources.iter();
        has_subscribers || sources.any(|it| dubbo::is_mapped(tables, key, it.key.namespace()))
    };
    let lacks_metadata = |host: &Host| {
        Revision::from_host(host).is_some_and(|revision| {
            revision.is_config && dubbo::metadata(tables, key, &revision.id).is_none()
                || !*is_mapped.get_or_init(find_mapping)
        })
    };
    let status = |source: Option<usize>, host: &Host| match status(source, host, client) {
        "available" | "protected" if source.is_some() && lacks_metadata(host) => "no-metadata",
        status => status,
    };

    // Clients get equal registrations as one instance.
    let mut hosts = selection.merge(own);
    let mut distinct = HashSet::new();
    hosts.retain(|it| distinct.insert(*it));
    hosts.sort_by_cached_key(|(source, host)| {
        (status(*source, host) == "available", host.ip(), host.port())
    });

    let maintenance = tables.services().maintenance();
    let explain = |(source, host): &(Option<usize>, &Host)| {
        let status = status(*source, host).to_owned();
        let source = source.map(|index| &selection.sources[index].key);
        let entry = tables.services().get(source.unwrap_or(key));
        let over = entry
            .as_ref()
            .and_then(|it| it.instance_override(host.ip(), host.port(), host.cluster()));
        let of_host = maintenance.drain_of(source.unwrap_or(key), host.ip(), host.port());
        let drain = of_host.or_else(|| over?.drain.as_ref()).filter(|_| !host.enabled());
        ExplainedInstance {
            ip: host.ip().to_owned(),
            port: host.port(),
            cluster_name: host.cluster().to_owned(),
            weight: host.weight(),
            status,
            overridden: over.is_some_and(|it| it.has_values()),
            hidden_metadata: Vec::new(),
            drain: drain.map(stored::details),
            source: source.map(|key| Source {
                namespace_id: key.namespace().to_owned(),
                group_name: key.group().to_owned(),
            }),
        }
    };
    (hosts.len(), hosts.iter().take(INSTANCES_MAX).map(explain).collect())
}

/// Lists the subscribers of a service, optionally only those at one address.
#[derive(Serialize, Deserialize)]
pub struct ServiceClientsQuery {
    name: ResourceName,
    address: Option<String>,
}

impl NodeQuery for ServiceClientsQuery {
    const NAME: &str = "ServiceClients";
    type State = Api;
    type Reply = Vec<ServiceClient>;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        local_clients(api, &self.name, self.address.as_deref()).await
    }
}

/// Lists this node's subscribers of a service and of the names that link to it.
async fn local_clients(
    api: &Api,
    service: &ResourceName,
    address: Option<&str>,
) -> Result<Vec<ServiceClient>, CallError> {
    let own = service.parts();
    let rules = api.tables.sharing().rules();
    let names = std::iter::once(own).chain(rules.dependents(Kind::Service, own));
    let mut rows = Vec::new();

    for name in names {
        let topic = Topic::Service(ServiceKey::new(name[0], name[1], name[2])?);
        for watcher in
            watchers::list(control(api), &topic, address, CLIENTS_MAX + 1 - rows.len()).await?
        {
            let client = watching_client(&watcher, name);
            rows.push(ServiceClient { client, clusters: watcher.clusters.into() });
        }
    }
    Ok(rows)
}
