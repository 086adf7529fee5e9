//! Connected clients of all nodes, and the details of one: `/v3/console/nacre/clients`.

use super::{Api, CallError, may_read, unexpected_reply};
use crate::http_api::client::find::{self, ClientData};
use crate::http_api::input::Input;
use crate::http_api::nodes::{self, NodeQuery, gather, local_address};
use crate::http_api::route::Version;
use crate::http_api::{memory, response};
use nacre_node::reactor::scan;
use nacre_node::telemetry::members::MemberStatus;
use nacre_proto::code::Code;
use nacre_runtime::executor::{for_each, yield_if_slice_ended};
use nacre_shards::auth::{Action, Resource, ResourceKind};
use nacre_shards::durable::naming::EditMode;
use nacre_shards::key::{ConfigKey, Core};
use nacre_shards::message::call::{Call, RawName};
use nacre_shards::message::checked_call::InstanceAddr;
use nacre_shards::message::inspection::clients::{AddressRow, HttpClientRole, PublisherRow};
use nacre_shards::message::inspection::{ClientRow, Inspection, InspectionReply, RowFilter};
use nacre_shards::message::result::ErrorKind;
use nacre_shards::naming::host::Edit;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const PAGE_SIZE_MAX: i64 = 100;

/// The maximum number of core queries per request; each visits at most 2,048 connections. When the
/// limit is reached, the response includes a cursor to continue from.
const QUERIES_MAX: usize = 64;

#[derive(Serialize, Deserialize)]
pub struct ClientPage {
    rows: Vec<Value>,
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
pub async fn list_clients(api: &Api, input: &Input<'_>) -> Result<Value, CallError> {
    let (_, page_size) = input.paging(PAGE_SIZE_MAX, PAGE_SIZE_MAX)?;
    let size = usize::try_from(page_size).unwrap_or(1);
    let stuck = input.flag("doesNotRead")?.unwrap_or_default();
    // The order of nodes must be the same on every node.
    let members = api.info.members.snapshot();
    let mut addresses: Vec<&str> = members.iter().map(|member| member.address.as_str()).collect();
    addresses.sort_unstable();
    if addresses.is_empty() {
        addresses.push("");
    }
    let from = input.get("from").map(|text| {
        parse_cursor(text).ok_or_else(|| {
            CallError::invalid(
                "invalid cursor 'from': expected the 'next' value of a previous page",
            )
        })
    });
    let (start, mut at) = from.transpose()?.unwrap_or((addresses[0], (0, 0)));
    let (mut clients, mut unreachable, mut next) = (Vec::new(), Vec::new(), None);
    for address in addresses.into_iter().filter(|address| *address >= start) {
        if clients.len() >= size {
            next = Some(format!("0.0.{address}"));
            break;
        }
        let text = input.string("text");
        let from = std::mem::take(&mut at);
        let rows = size - clients.len();
        let reply = match members.iter().find(|member| member.address == address) {
            Some(other) if other.status != MemberStatus::Local => {
                nodes::query_node(api, other, &NodeQuery::Clients { text, stuck, from, rows }).await
            }
            _ => Some(list_local_clients(api, &text, stuck, from, rows).await?),
        };
        let Some(reply) = reply else {
            unreachable.push(address.to_owned());
            continue;
        };
        clients.extend(reply.rows.into_iter().filter(|row| may_see_client(api, input, row)).map(
            |mut row| {
                row["node"] = address.into();
                row
            },
        ));
        if let Some((core, slot)) = reply.next {
            next = Some(format!("{core}.{slot}.{address}"));
            break;
        }
    }
    Ok(json!({ "rows": clients, "next": next, "silent": unreachable }))
}

/// Whether the caller may see a client's row. A non-administrator must be able to read all configs
/// of the client's namespace. Naming clients have no namespace and are listed with their services.
fn may_see_client(api: &Api, input: &Input<'_>, row: &Value) -> bool {
    let tenant = row["namespaceId"].as_str().unwrap_or_default();
    if !tenant.is_empty() && !input.namespace_access.may_read_in(tenant) {
        return false;
    }
    let Some(claims) = &input.claims else { return true };
    let granted = api.authenticator.identities().load().permissions_of(&claims.user);
    let all_configs =
        Resource::Item { namespace: tenant, group: "", kind: ResourceKind::Config, name: "" };
    granted.is_administrator()
        || !tenant.is_empty() && granted.authorize(Action::Read, &all_configs).is_ok()
}

pub async fn list_local_clients(
    api: &Api,
    text: &str,
    stuck: bool,
    (mut core, mut slot): (u16, u32),
    size: usize,
) -> Result<ClientPage, CallError> {
    let mut clients: Vec<Value> = Vec::new();
    for _ in 0..QUERIES_MAX {
        if core >= api.core_query.core_map().cores {
            return Ok(ClientPage { rows: clients, next: None });
        }
        if clients.len() >= size {
            break;
        }
        let text = text.trim().to_owned();
        let rows = size - clients.len();
        let filter = RowFilter { text, congested: stuck, limit: rows, ..RowFilter::default() };
        let query = Inspection::Clients { from: slot, filter };
        let InspectionReply::Clients { rows, next } = api.inspect(Core(core), query).await? else {
            return Err(unexpected_reply());
        };
        clients.extend(rows.iter().map(client_row_json));
        (core, slot) = next.map_or((core + 1, 0), |slot| (core, slot));
    }
    Ok(ClientPage { rows: clients, next: Some((core, slot)) })
}

fn client_row_json(row: &ClientRow) -> Value {
    json!({
        "clientId": row.id,
        "ip": row.ip,
        "appName": row.app,
        "version": row.version,
        "namespaceId": row.tenant,
        "namespace": row.namespace,
        "user": row.user,
        "module": row.module,
        "publishes": row.publishes,
        "subscribes": row.subscribes,
        "listens": row.listens,
        "silentMs": row.idle_ms,
        "doesNotRead": row.congested,
    })
}

/// Returns a client's publications, subscriptions and listeners, filtered by read permission.
pub async fn get_client(api: &Api, input: &Input<'_>) -> Result<Value, CallError> {
    let id = input.required("clientId")?;
    let query = NodeQuery::Client { id: id.to_owned() };
    let (replies, missing) = gather(api, &query, get_local_client(api, id)).await?.into_parts();
    let matching = replies.into_iter().find(|(_, reply)| reply.is_object());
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
    let mut seen = 0;
    for (list, kind, name) in [
        ("publishes", ResourceKind::Naming, "serviceName"),
        ("subscribes", ResourceKind::Naming, "serviceName"),
        ("listens", ResourceKind::Config, "dataId"),
    ] {
        let Some(rows) = client[list].as_array_mut() else { continue };
        for_each(std::mem::take(rows), |row| {
            let text = |key: &str| row[key].as_str().unwrap_or_default();
            let (namespace, group) = (text("namespaceId"), text("groupName"));
            let resource = Resource::Item { namespace, group, kind, name: text(name) };
            if may_read(api, input, &resource) {
                rows.push(row);
            }
        })
        .await;
        seen += rows.len();
    }
    let is_administrator =
        input.claims.as_ref().is_none_or(|claims| api.authenticator.is_administrator(&claims.user));
    if seen == 0 && !is_administrator {
        let text = "no permission to read any of this client's services or configs";
        return Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text));
    }
    client["node"] = address.into();
    client["silent"] = missing.into();
    Ok(client)
}

/// Returns the details of a client of this node, or JSON null if there is no such client.
pub async fn get_local_client(api: &Api, id: &str) -> Result<Value, CallError> {
    if find::parse_client_id(id).is_some() {
        // Take a search permit, because this scans all clients that have no connection.
        let _walking = api.searches.acquire()?;
        return match find::find_client(api, id, Version::V3).await {
            Ok(data) => connectionless_client_json(id, &data).await,
            Err(rejection) if rejection.reason == ErrorKind::NotFound => Ok(Value::Null),
            Err(rejection) => Err(rejection),
        };
    }
    let Some(row) = find::find_connection(api, id).await? else { return Ok(Value::Null) };
    let published = find::fetch_publications(api, row.conn).await?;
    let subscribed = find::subscriptions(api, row.conn).await?;
    let subscribes = encode_array(subscribed, |row| {
        let key = &row.service;
        json!({
            "namespaceId": key.namespace(), "groupName": key.group(), "serviceName": key.service(),
        })
    });
    let user = super::watchers::clients(api, vec![row.conn]).await?.pop().map(|it| it.user);
    let mut client = json!({
        "clientId": id,
        "user": user,
        "ip": row.client_ip,
        "appName": row.app,
        "version": row.version,
        "connectedTime": row.created_ms,
        "lastSign": row.active_ms,
        "doesNotRead": row.congested,
    });
    client["publishes"] = encode_array(published, |row| instance_json(&row)).await?;
    client["subscribes"] = subscribes.await?;
    client["listens"] = get_listened_configs(api, &row).await?.into();
    Ok(client)
}

/// Builds a JSON array, yielding to other tasks periodically.
async fn encode_array<T>(
    rows: impl IntoIterator<Item = T>,
    encode: impl Fn(T) -> Value,
) -> Result<Value, CallError> {
    let mut all = Vec::new();
    for row in rows {
        yield_if_slice_ended().await;
        all.push(encode(row));
        memory::check_memory_for_rows(all.len())?;
    }
    Ok(all.into())
}

fn instance_json(row: &PublisherRow) -> Value {
    let key = &row.service;
    json!({
        "namespaceId": key.namespace(), "groupName": key.group(), "serviceName": key.service(),
        "ip": row.ip, "port": row.port, "clusterName": row.cluster,
    })
}

async fn connectionless_client_json(id: &str, data: &ClientData) -> Result<Value, CallError> {
    let to_json = |row: &AddressRow, instance: Option<&str>| {
        let service = &row.service;
        json!({
            "namespaceId": service.namespace(),
            "groupName": service.group(),
            "serviceName": service.service(),
            "ip": row.address.ip,
            "port": row.address.port,
            "clusterName": instance,
        })
    };
    let active_ms = Some(data.active_ms()).filter(|at_ms| *at_ms > 0);
    let mut client = json!({
        "clientId": id,
        "ip": id.rsplit_once(':').map_or(id, |(ip, _)| ip),
        "lastSign": active_ms,
        "doesNotRead": false,
        "publishes": [],
        "subscribes": [],
        "listens": [],
    });
    match data {
        ClientData::Persistent(rows) => {
            client["publishes"] = encode_array(rows, instance_json).await?
        }
        ClientData::Addresses(rows) => {
            let encode = |row: &AddressRow| match &row.role {
                HttpClientRole::Publishes { cluster } => to_json(row, Some(cluster)),
                HttpClientRole::Polls { .. } => to_json(row, None),
            };
            let polls = |row: &&AddressRow| matches!(row.role, HttpClientRole::Polls { .. });
            client["publishes"] =
                encode_array(rows.iter().filter(|row| !polls(row)), encode).await?;
            client["subscribes"] = encode_array(rows.iter().filter(polls), encode).await?;
        }
        ClientData::Connection(_) => {}
    }
    Ok(client)
}

/// The configs that a connection listens to, and whether it has the latest content of each.
async fn get_listened_configs(
    api: &Api,
    row: &nacre_shards::message::inspection::clients::ConnectionRow,
) -> Result<Vec<Value>, CallError> {
    let mut all = Vec::new();
    let mut pages =
        api.core_query.scan_core(row.conn.home.0, scan::ListenedConfigs { conn: row.conn });
    while let Some(rows) = pages.next_page().await? {
        let to_json = |(key, client_md5): &(ConfigKey, Option<_>)| {
            let entry = api.tables.config_for_default_client(key.name());
            let formal = entry.as_ref().and_then(|entry| entry.formal.as_ref());
            let name = key.name();
            json!({
                "namespaceId": name.namespace, "groupName": name.group, "dataId": name.data_id,
                "hasNewest": formal.map(|formal| formal.md5) == *client_md5,
                "exists": api.tables.resolve(name, |_| true).is_some(),
            })
        };
        all.extend(rows.iter().map(to_json));
        memory::check_memory_for_rows(all.len())?;
    }
    Ok(all)
}

/// Enables or disables a client's instances. Returns which services were changed and which denied.
pub async fn set_instances_enabled(api: &Api, input: &Input<'_>) -> Result<Value, CallError> {
    input.required("enabled")?;
    let enabled = input.flag("enabled")?.unwrap_or_default();
    let client = get_client(api, input).await?;
    let mut services: BTreeMap<[String; 3], Vec<InstanceAddr>> = BTreeMap::new();
    for row in client["publishes"].as_array().into_iter().flatten() {
        let text = |key: &str| row[key].as_str().unwrap_or_default().to_owned();
        let port = row["port"].as_i64().and_then(|port| i32::try_from(port).ok());
        let address = InstanceAddr {
            ip: text("ip").into(),
            port: port.unwrap_or_default(),
            cluster: text("clusterName").into(),
        };
        let service = ["namespaceId", "groupName", "serviceName"].map(text);
        services.entry(service).or_default().push(address);
    }
    let (mut changed, mut denied) = (Vec::new(), Vec::new());
    for ([namespace, group, service], addresses) in services {
        let resource = Resource::Item {
            namespace: &namespace,
            group: &group,
            kind: ResourceKind::Naming,
            name: &service,
        };
        let is_allowed = api.is_allowed(input, Action::Write, &resource);
        let summary = json!({
            "namespaceId": namespace, "groupName": group, "serviceName": service,
        });
        if !is_allowed {
            denied.push(summary);
            continue;
        }
        let edit = Edit { enabled: Some(enabled), ..Edit::default() };
        let name = RawName { namespace, group, service };
        api.call_write(Call::EditMany { name, instances: addresses, edit, mode: EditMode::Patch })
            .await?;
        changed.push(summary);
    }
    Ok(json!({ "changed": changed, "refused": denied, "node": local_address(api) }))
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
