//! Connected clients of all nodes, and the details of one: `/v3/console/nacre/clients`.

mod rows;

use super::instance_edits::set_fields;
use crate::controllers::{RequestCaller, control, gather};
use crate::naming_clients::find::{self, ClientData};
use nacre_api::denial::missing_on_call;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::typed_reply::Json;
use nacre_api::http_api::{Api, response};
use nacre_control::applications::list::find_connections;
use nacre_control::caller::Caller;
use nacre_control::processes::names;
use nacre_control::query::{self, NodeQuery, local_address};
use nacre_control::watchers;
use nacre_messages::clients::{
    ClientDetails, ClientEdit, ClientPage, ClientPageRow, ClientSummary, ConfigUsage,
    ConnectionDetails, FoundClient, ServiceUsage,
};
use nacre_messages::requests::{GetClient, ListClients, PageParams, SetClientEnabled};
use nacre_messages::services::ServiceRef;
use nacre_node::memory;
use nacre_node::reactor::scan;
use nacre_node::telemetry::members::MemberStatus;
use nacre_proto::code::Code;
use nacre_runtime::executor::{for_each, run_blocking, yield_if_slice_ended};
use nacre_shards::auth::{Action, Resource, ResourceKind, Subject};
use nacre_shards::key::{ConfigKey, ConnKey, PUBLIC};
use nacre_shards::message::call::RawName;
use nacre_shards::message::checked_call::InstanceAddr;
use nacre_shards::message::inspection::clients::{AddressRow, HttpClientRole};
use nacre_shards::message::inspection::{ClientRow, RowFilter, Viewer};
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::host::Edit;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const PAGE_SIZE_MAX: i64 = 100;

/// The maximum number of core queries per request; each visits at most 2,048 connections. When the
/// limit is reached, the response includes a cursor to continue from.
const QUERIES_MAX: usize = 64;

#[derive(Serialize, Deserialize)]
pub struct NodeClients {
    rows: Vec<ClientSummary>,
    /// The core and the slot at which the next page starts.
    next: Option<(u16, u32)>,
}

fn parse_cursor(text: &str) -> Option<(&str, (u16, u32))> {
    let mut parts = text.splitn(3, '.');
    let (core, slot) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    Some((parts.next()?, (core, slot)))
}

/// One page of the clients whose id, address or application contains `text`; with `doesNotRead`,
/// only those that have stopped reading their socket.
pub async fn list_clients(
    api: &Api,
    input: &Input<'_>,
    request: ListClients,
) -> Result<Json<ClientPage>, CallError> {
    let (_, page_size) = input.page(&PageParams::first(request.page_size), PAGE_SIZE_MAX)?;
    let size = usize::try_from(page_size.min(PAGE_SIZE_MAX)).unwrap_or(1);
    let stuck = request.does_not_read;
    // The order of nodes must be the same on every node.
    let members = api.info.members.snapshot();
    let mut addresses: Vec<&str> = members.iter().map(|member| member.address.as_str()).collect();
    addresses.sort_unstable();
    if addresses.is_empty() {
        addresses.push("");
    }
    let from = request.from.as_deref().map(|text| {
        parse_cursor(text).ok_or_else(|| {
            CallError::invalid(
                "invalid cursor 'from': expected the 'next' value of a previous page",
            )
        })
    });
    let (start, mut at) = from.transpose()?.unwrap_or((addresses[0], (0, 0)));
    let text = request.text.unwrap_or_default();
    let ids = find_by_application(api, input, &text).await?;
    let (mut clients, mut unreachable, mut next) = (Vec::new(), Vec::new(), None);
    for address in addresses.into_iter().filter(|address| *address >= start) {
        if clients.len() >= size {
            next = Some(format!("0.0.{address}"));
            break;
        }
        let from = std::mem::take(&mut at);
        let rows = size - clients.len();
        let page = ClientPageQuery { text: text.clone(), ids: ids.clone(), stuck, from, rows };
        let reply = list_visible(api, input, address, page).await?;
        let Some(reply) = reply else {
            unreachable.push(address.to_owned());
            continue;
        };
        let is_allowed = |id: &str| id.is_empty() || input.namespace_access.may_read_in(id);
        let visible = reply.rows.into_iter().filter(|row| is_allowed(&row.namespace_id));
        clients.extend(visible.map(|client| ClientPageRow { client, node: address.to_owned() }));
        if let Some((core, slot)) = reply.next {
            next = Some(format!("{core}.{slot}.{address}"));
            break;
        }
    }

    if let Some(namespace) = request.namespace_id.as_deref() {
        clients.retain(|row| namespace_of(&row.client) == Some(namespace));
    }
    name_applications(api, input, clients.iter_mut().map(|it| &mut it.client)).await;
    Ok(Json::new(&ClientPage { rows: clients, next, silent: unreachable }))
}

/// A connection for configs declares its namespace, so without one it is in the default one.
fn namespace_of(client: &ClientSummary) -> Option<&str> {
    let named = [&client.namespace, &client.namespace_id].into_iter().find(|it| !it.is_empty());
    named.map(String::as_str).or((client.module == "config").then_some(PUBLIC))
}

/// The connections that `text` finds only by the derived name of their application.
async fn find_by_application(
    api: &Api,
    input: &Input<'_>,
    text: &str,
) -> Result<BTreeSet<String>, CallError> {
    let text = text.trim().to_owned();
    if !text.contains(char::is_alphabetic) {
        return Ok(BTreeSet::new());
    }

    let _permit = api.searches.acquire()?;
    find_connections(control(api), &RequestCaller { api, input }, text).await
}

async fn name_applications(
    api: &Api,
    input: &Input<'_>,
    clients: impl Iterator<Item = &mut ClientSummary>,
) {
    let fields = clients.map(|it| (&*it.client_id, &*it.ip, &mut it.app_name)).collect();
    names::complete(control(api), &RequestCaller { api, input }, fields).await;
}

/// A page of the clients of one node that the caller may see; `None` if the node gives no reply.
async fn list_visible(
    api: &Api,
    input: &Input<'_>,
    node: &str,
    page: ClientPageQuery,
) -> Result<Option<NodeClients>, CallError> {
    let sees_all = ReadAccess::new(api, input).is_on_call();
    let Some(claims) = input.claims.as_ref().filter(|_| !sees_all) else {
        return run_on(api, node, &page).await;
    };

    let query = VisibleClientsQuery {
        page,
        user: claims.user.name.clone(),
        roles: claims.user.roles.clone(),
        denied_namespaces: input.namespace_access.unreadable_namespaces(),
    };
    run_on(api, node, &query).await
}

async fn run_on<Q: NodeQuery<State = Api>>(
    api: &Api,
    node: &str,
    query: &Q,
) -> Result<Option<Q::Reply>, CallError> {
    let members = api.info.members.snapshot();
    match members.iter().find(|it| it.address == node && it.status != MemberStatus::Local) {
        Some(other) => Ok(query::query_node(control(api), other, query).await),
        None => query.run_locally(api).await.map(Some),
    }
}

/// Lists the clients whose ID, address or application contains `text`, starting at a cursor. With
/// `stuck`, lists only those that have stopped reading their socket.
#[derive(Default, Serialize, Deserialize)]
pub struct ClientPageQuery {
    text: String,
    /// These clients match regardless of `text`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    ids: BTreeSet<String>,
    #[serde(default)]
    stuck: bool,
    from: (u16, u32),
    rows: usize,
}

impl NodeQuery for ClientPageQuery {
    const NAME: &str = "Clients";
    type State = Api;
    type Reply = NodeClients;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        list_local_clients(api, self, |filter| scan::Clients { filter }).await
    }
}

/// Lists the clients that use a name which the user may read.
#[derive(Serialize, Deserialize)]
pub struct VisibleClientsQuery {
    page: ClientPageQuery,
    user: Box<str>,
    /// The roles from an identity provider.
    roles: Box<[Box<str>]>,
    denied_namespaces: Vec<String>,
}

impl NodeQuery for VisibleClientsQuery {
    const NAME: &str = "VisibleClients";
    type State = Api;
    type Reply = NodeClients;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        let user = Subject { roles: self.roles.clone(), ..Subject::from(&*self.user) };
        let viewer = Box::new(Viewer { user, denied_namespaces: self.denied_namespaces.clone() });
        let query = |filter| scan::VisibleClients { filter, viewer: viewer.clone() };
        list_local_clients(api, &self.page, query).await
    }
}

async fn list_local_clients<Q: scan::PagedQuery<Page = Vec<ClientRow>, Cursor = u32>>(
    api: &Api,
    page: &ClientPageQuery,
    query: impl Fn(RowFilter) -> Q,
) -> Result<NodeClients, CallError> {
    let ids = Arc::new(page.ids.clone());
    let filter = |limit| RowFilter {
        client_ids: ids.clone(),
        text: page.text.trim().to_owned(),
        congested: page.stuck,
        limit,
        ..RowFilter::default()
    };
    let mut pages = api.core_query.scan(query(filter(page.rows))).starting_at(page.from);

    let mut rows = Vec::new();
    for _ in 0..QUERIES_MAX {
        let Some(found) = pages.next_page().await? else { break };
        rows.extend(found.into_iter().map(rows::summary));
        if rows.len() >= page.rows {
            break;
        }
        pages.query = query(filter(page.rows - rows.len()));
    }
    Ok(NodeClients { rows, next: pages.position() })
}

pub async fn get_client(
    api: &Api,
    input: &Input<'_>,
    request: GetClient,
) -> Result<Json<FoundClient>, CallError> {
    let mut client = find_readable_details(api, input, &request.client_id).await?;

    let ClientDetails { client_id, ip, connection, .. } = &mut client.client;
    let fields = connection.iter_mut().map(|it| (&**client_id, &**ip, &mut it.app_name)).collect();
    names::complete(control(api), &RequestCaller { api, input }, fields).await;
    Ok(run_blocking(move || Json::new(&client)).await)
}

/// Returns a client's publications, subscriptions and listeners, filtered by read permission.
async fn find_readable_details(
    api: &Api,
    input: &Input<'_>,
    id: &str,
) -> Result<FoundClient, CallError> {
    let query = ClientQuery { id: id.to_owned() };
    let (replies, missing) = gather(api, &query).await?.into_parts();
    let matching = replies.into_iter().find_map(|(node, reply)| Some((node, reply?)));
    let Some((address, mut client)) = matching else {
        if !missing.is_empty() {
            let text = format!(
                "the client may be on a node that does not respond: {}",
                missing.join(", ")
            );
            return Err(CallError::new(ErrorKind::Busy, Code::OverThreshold, text));
        }
        let text = format!("Client id {} not exist.", response::truncate_path(id));
        return Err(CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text));
    };

    retain_readable(api, input, &mut client.publishes, rows::service_resource).await;
    retain_readable(api, input, &mut client.subscribes, rows::service_resource).await;
    retain_readable(api, input, &mut client.listens, rows::config_resource).await;

    let seen = client.publishes.len() + client.subscribes.len() + client.listens.len();
    if seen == 0 && !ReadAccess::new(api, input).is_on_call() {
        // A config client is also listed while it listens to nothing.
        let page = ClientPageQuery { text: id.to_owned(), rows: 1, ..ClientPageQuery::default() };
        let listed = list_visible(api, input, &address, page).await?;
        if !listed.is_some_and(|page| page.rows.iter().any(|row| row.client_id == id)) {
            return Err(missing_on_call());
        }
    }
    Ok(FoundClient { client, node: address, silent: missing })
}

async fn retain_readable<T>(
    api: &Api,
    input: &Input<'_>,
    rows: &mut Vec<T>,
    resource: fn(&T) -> Resource<'_>,
) {
    let caller = RequestCaller { api, input };
    for_each(std::mem::take(rows), |row| {
        if caller.may_see_clients_of(&resource(&row)) {
            rows.push(row);
        }
    })
    .await;
}

/// Reads the details of a client, if the node has it.
#[derive(Serialize, Deserialize)]
pub struct ClientQuery {
    id: String,
}

impl NodeQuery for ClientQuery {
    const NAME: &str = "Client";
    const HAS_LARGE_REPLY: bool = true;
    type State = Api;
    type Reply = Option<ClientDetails>;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        get_local_client(api, &self.id).await
    }
}

/// Returns the details of a client of this node.
async fn get_local_client(api: &Api, id: &str) -> Result<Option<ClientDetails>, CallError> {
    if find::parse_client_id(id).is_some() {
        // Take a search permit, because this scans all clients that have no connection.
        let _walking = api.searches.acquire()?;
        return match find::find_client(api, id, Version::V3).await {
            Ok(data) => connectionless_client(id, &data).await.map(Some),
            Err(rejection) if rejection.reason == ErrorKind::NotFound => Ok(None),
            Err(rejection) => Err(rejection),
        };
    }
    let Some(row) = find::find_connection(api, id).await? else { return Ok(None) };
    let published = find::fetch_publications(api, row.conn).await?;
    let subscribed = find::subscriptions(api, row.conn).await?;
    let user =
        watchers::clients(control(api), vec![row.conn]).await?.pop().map(|it| it.user.into());

    Ok(Some(ClientDetails {
        client_id: id.to_owned(),
        ip: row.client_ip.to_string(),
        last_sign: Some(row.active_ms),
        does_not_read: row.congested,
        connection: Some(ConnectionDetails {
            user,
            app_name: row.app.to_string(),
            version: row.version.to_string(),
            connected_time: row.created_ms,
        }),
        publishes: collect_usages(&published, rows::publication).await?,
        subscribes: collect_usages(subscribed, |it| rows::service_usage(&it.service, None)).await?,
        listens: get_listened_configs(api, row.conn, id).await?,
    }))
}

/// Converts rows, yielding to other tasks periodically.
async fn collect_usages<T>(
    rows: impl IntoIterator<Item = T>,
    encode: impl Fn(T) -> ServiceUsage,
) -> Result<Vec<ServiceUsage>, CallError> {
    let mut all = Vec::new();
    for row in rows {
        yield_if_slice_ended().await;
        all.push(encode(row));
        memory::check_memory_for_rows(all.len())?;
    }
    Ok(all)
}

async fn connectionless_client(id: &str, data: &ClientData) -> Result<ClientDetails, CallError> {
    let mut client = ClientDetails {
        client_id: id.to_owned(),
        ip: id.rsplit_once(':').map_or(id, |(ip, _)| ip).to_owned(),
        last_sign: Some(data.active_ms()).filter(|at_ms| *at_ms > 0),
        ..ClientDetails::default()
    };
    match data {
        ClientData::Persistent(rows) => {
            client.publishes = collect_usages(rows, rows::publication).await?
        }
        ClientData::Addresses(rows) => {
            let polls = |row: &&AddressRow| matches!(row.role, HttpClientRole::Polls { .. });
            client.publishes =
                collect_usages(rows.iter().filter(|row| !polls(row)), rows::http_usage).await?;
            client.subscribes = collect_usages(rows.iter().filter(polls), rows::http_usage).await?;
        }
        ClientData::Connection(_) => {}
    }
    Ok(client)
}

/// The configs that a connection listens to, and whether it has the latest content of each.
async fn get_listened_configs(
    api: &Api,
    conn: ConnKey,
    id: &str,
) -> Result<Vec<ConfigUsage>, CallError> {
    let mut all = Vec::new();
    let mut pages = api.core_query.scan_core(conn.home.0, scan::ListenedConfigs { conn });
    while let Some(rows) = pages.next_page().await? {
        let to_usage = |(key, client_md5): &(ConfigKey, Option<_>)| {
            let entry = api.tables.config_for_default_client(key.name());
            let formal = entry.as_ref().and_then(|entry| entry.formal.as_ref());
            let name = key.name();
            ConfigUsage {
                namespace_id: name.namespace.to_owned(),
                group_name: name.group.to_owned(),
                data_id: name.data_id.to_owned(),
                has_newest: formal.map(|formal| formal.md5) == *client_md5,
                exists: Some(api.tables.resolve(name, |_| true).is_some()),
            }
        };
        for row in &rows {
            let (key, _) = row;
            let mut usage = to_usage(row);
            if api.tables.candidate_configs(key.name()).iter().any(|it| !it.grays.is_empty()) {
                usage.has_newest =
                    watchers::has_served_content(control(api), conn, id, key).await?;
            }
            all.push(usage);
        }
        memory::check_memory_for_rows(all.len())?;
    }
    Ok(all)
}

/// Enables or disables a client's instances. Returns which services were changed and which denied.
pub async fn set_instances_enabled(
    api: &Api,
    input: &Input<'_>,
    request: SetClientEnabled,
) -> Result<Json<ClientEdit>, CallError> {
    let client = find_readable_details(api, input, &request.client_id).await?.client;
    let mut services: BTreeMap<ResourceName, Vec<InstanceAddr>> = BTreeMap::new();
    for usage in client.publishes {
        let ServiceRef { namespace_id, group_name, service_name } = usage.service;
        let Some(it) = usage.address else { continue };
        let cluster = it.cluster_name.unwrap_or_default().into();
        let address = InstanceAddr { ip: it.ip.into(), port: it.port, cluster };
        let name = ResourceName { namespace: namespace_id, group: group_name, name: service_name };
        services.entry(name).or_default().push(address);
    }
    let (mut changed, mut denied) = (Vec::new(), Vec::new());
    for (ResourceName { namespace, group, name: service }, addresses) in services {
        let resource = Resource::Item {
            namespace: &namespace,
            group: &group,
            kind: ResourceKind::Naming,
            name: &service,
        };
        let is_allowed = api.is_allowed(input, Action::Write, &resource);
        let summary = ServiceRef {
            namespace_id: namespace.clone(),
            group_name: group.clone(),
            service_name: service.clone(),
        };
        if !is_allowed {
            denied.push(summary);
            continue;
        }
        let edit = Edit { enabled: Some(request.enabled), ..Edit::default() };
        let name = RawName { namespace, group, service };
        set_fields(api, &name, &addresses, edit).await?;
        changed.push(summary);
    }
    Ok(Json::new(&ClientEdit { changed, refused: denied, node: local_address(control(api)) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_parses_into_node_core_and_slot() {
        assert_eq!(parse_cursor("1.42.10.0.0.1:8848"), Some(("10.0.0.1:8848", (1, 42))));
        assert_eq!(parse_cursor("0.0."), Some(("", (0, 0))));
        for wrong in ["", "1", "1.2", "x.2.a", "1.-2.a", "70000.1.a"] {
            assert_eq!(parse_cursor(wrong), None, "{wrong}");
        }
    }
}
