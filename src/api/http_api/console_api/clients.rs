//! Connected clients of all nodes, and the details of one: `/v3/console/nacre/clients`.

use super::nodes::{self, Question, ask_all, own_address};
use super::{Api, Refused, may_read, rows, strange};
use crate::http_api::client::find::{self, Found};
use crate::http_api::input::Input;
use crate::http_api::route::Version;
use crate::http_api::{memory, response};
use nacre_node::telemetry::members::Standing;
use nacre_proto::code::Code;
use nacre_runtime::executor::{cooperate, for_each};
use nacre_shards::auth::{Action, Kind, Resource};
use nacre_shards::durable::naming::Mode;
use nacre_shards::key::{ConfigKey, Core};
use nacre_shards::message::answer::Reason;
use nacre_shards::message::call::{Call, Name};
use nacre_shards::message::checked_call::Place;
use nacre_shards::message::inspection::clients::{AddressRow, PublisherRow, Role};
use nacre_shards::message::inspection::{ClientRow, Inspection, InspectionReply, Wanted};
use nacre_shards::naming::host::Edit;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Maximum clients of one page.
const PAGE_SIZE_MAX: i64 = 100;

/// Queries per request; each visits at most 2,048 connections. The response has a cursor to
/// continue from.
const LOOKS_MAX: usize = 64;

/// Parses a page cursor: a node, and a core and connection slot on it.
fn position(text: &str) -> Option<(&str, (u16, u32))> {
    let mut parts = text.splitn(3, '.');
    let (core, slot) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    Some((parts.next()?, (core, slot)))
}

/// One page of the clients whose id, address or application contains `text`; with `doesNotRead`,
/// only those that have stopped reading their socket.
pub async fn page(api: &Api, input: &Input<'_>) -> Result<Value, Refused> {
    let (_, page_size) = input.page(PAGE_SIZE_MAX, PAGE_SIZE_MAX)?;
    let size = usize::try_from(page_size).unwrap_or(1);
    let stuck = input.flag("doesNotRead")?.unwrap_or_default();
    // The order of nodes must be the same on every node.
    let members = api.facts.members.now();
    let mut addresses: Vec<&str> = members.iter().map(|of| of.address.as_str()).collect();
    addresses.sort_unstable();
    if addresses.is_empty() {
        addresses.push("");
    }
    let from = input.get("from").map(|text| {
        position(text).ok_or_else(|| {
            Refused::invalid("invalid cursor 'from': expected the 'next' value of a previous page")
        })
    });
    let (start, mut at) = from.transpose()?.unwrap_or((addresses[0], (0, 0)));
    let (mut found, mut silent, mut next) = (Vec::new(), Vec::new(), None);
    for address in addresses.into_iter().filter(|address| *address >= start) {
        if found.len() >= size {
            next = Some(format!("0.0.{address}"));
            break;
        }
        let text = input.text("text");
        let question = Question::Clients { text, stuck, from: at, rows: size - found.len() };
        at = (0, 0);
        let answer = match members.iter().find(|of| of.address == address) {
            Some(other) if other.standing != Standing::Own => {
                nodes::ask_one(api, other, &question).await
            }
            _ => Some(super::own(api, &question).await?),
        };
        let Some(answer) = answer else {
            silent.push(address.to_owned());
            continue;
        };
        found.extend(rows(&answer).iter().filter(|row| may_see(api, input, row)).map(|row| {
            let mut row = row.clone();
            row["node"] = address.into();
            row
        }));
        if let (Some(core), Some(slot)) = (answer["next"][0].as_u64(), answer["next"][1].as_u64()) {
            next = Some(format!("{core}.{slot}.{address}"));
            break;
        }
    }
    Ok(json!({ "rows": found, "next": next, "silent": silent }))
}

/// Non-administrators see the clients of a namespace if they may read all its configs. Naming
/// clients have no namespace; they are listed with their services.
fn may_see(api: &Api, input: &Input<'_>, row: &Value) -> bool {
    let tenant = row["namespaceId"].as_str().unwrap_or_default();
    if !tenant.is_empty() && !input.reach.reads_in(tenant) {
        return false;
    }
    let Some(who) = &input.who else { return true };
    let granted = api.authenticator.identities().now().granted(&who.user);
    let whole = Resource::Item { namespace: tenant, group: "", kind: Kind::Config, name: "" };
    granted.is_administrator() || !tenant.is_empty() && granted.decide(Action::Read, &whole).is_ok()
}

/// Clients of this node, starting at a core and connection slot.
pub async fn own(
    api: &Api,
    text: &str,
    stuck: bool,
    (mut core, mut slot): (u16, u32),
    size: usize,
) -> Result<Value, Refused> {
    let mut found: Vec<Value> = Vec::new();
    for _ in 0..LOOKS_MAX {
        if core >= api.core_query.map().cores {
            return Ok(json!({ "rows": found, "next": null }));
        }
        if found.len() >= size {
            break;
        }
        let text = text.trim().to_owned();
        let rows = size - found.len();
        let wanted = Wanted { text, congested: stuck, rows, ..Wanted::default() };
        let look = Inspection::Clients { from: slot, wanted };
        let InspectionReply::Clients { rows, next } = api.look(Core(core), look).await? else {
            return Err(strange());
        };
        found.extend(rows.iter().map(shown));
        (core, slot) = next.map_or((core + 1, 0), |slot| (core, slot));
    }
    Ok(json!({ "rows": found, "next": [core, slot] }))
}

fn shown(row: &ClientRow) -> Value {
    json!({
        "clientId": row.id,
        "ip": row.ip,
        "appName": row.app,
        "version": row.version,
        "namespaceId": row.tenant,
        "publishes": row.publishes,
        "subscribes": row.subscribes,
        "listens": row.listens,
        "silentMs": row.silent_ms,
        "doesNotRead": row.congested,
    })
}

/// What a client publishes, subscribes to and listens to, as far as the user may read it.
pub async fn one(api: &Api, input: &Input<'_>) -> Result<Value, Refused> {
    let id = input.required("clientId")?;
    let said = ask_all(api, &Question::Client { id: id.to_owned() }).await?;
    let found = said.answers.into_iter().find(|(_, answer)| answer.is_object());
    let Some((address, mut client)) = found else {
        let text = format!("Client id {} not exist.", response::echoed(id));
        return Err(Refused::new(Reason::NotFound, Code::ResourceNotFound, text));
    };
    let mut seen = 0;
    for (list, kind, name) in [
        ("publishes", Kind::Naming, "serviceName"),
        ("subscribes", Kind::Naming, "serviceName"),
        ("listens", Kind::Config, "dataId"),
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
        input.who.as_ref().is_none_or(|who| api.authenticator.is_administrator(&who.user));
    if seen == 0 && !is_administrator {
        let text = "no permission to read any of this client's services or configs";
        return Err(Refused::new(Reason::Forbidden, Code::AccessDenied, text));
    }
    client["node"] = address.into();
    client["silent"] = json!(said.silent);
    Ok(client)
}

/// One client, if it is connected to this node; else `null`.
pub async fn own_one(api: &Api, id: &str) -> Result<Value, Refused> {
    if find::address_of(id).is_some() {
        // Scans all clients without a connection, which costs as much as a search.
        let _walking = api.searches.enter()?;
        return match find::client(api, id, Version::V3).await {
            Ok(found) => by_address(id, &found).await,
            Err(refused) if refused.reason == Reason::NotFound => Ok(Value::Null),
            Err(refused) => Err(refused),
        };
    }
    let Some(row) = find::connection(api, id).await? else { return Ok(Value::Null) };
    let published = find::publications(api, row.conn).await?;
    let followed = find::subscriptions(api, row.conn).await?;
    let subscribes = encoded(followed, |row| {
        let of = &row.service;
        json!({
            "namespaceId": of.namespace(), "groupName": of.group(), "serviceName": of.service(),
        })
    });
    let mut client = json!({
        "clientId": id,
        "ip": row.client_ip,
        "appName": row.app,
        "version": row.version,
        "connectedTime": row.created_ms,
        "lastSign": row.active_ms,
        "doesNotRead": row.congested,
    });
    client["publishes"] = encoded(published, |row| instance(&row)).await?;
    client["subscribes"] = subscribes.await?;
    client["listens"] = listened(api, &row).await?.into();
    Ok(client)
}

/// Builds a JSON array, yielding to other tasks periodically.
async fn encoded<T>(
    rows: impl IntoIterator<Item = T>,
    encode: impl Fn(T) -> Value,
) -> Result<Value, Refused> {
    let mut all = Vec::new();
    for row in rows {
        cooperate().await;
        all.push(encode(row));
        memory::check_collected(all.len())?;
    }
    Ok(all.into())
}

fn instance(row: &PublisherRow) -> Value {
    let of = &row.service;
    json!({
        "namespaceId": of.namespace(), "groupName": of.group(), "serviceName": of.service(),
        "ip": row.ip, "port": row.port, "clusterName": row.cluster,
    })
}

/// A client without a connection.
async fn by_address(id: &str, found: &Found) -> Result<Value, Refused> {
    let of = |row: &AddressRow, instance: Option<&str>| {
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
    let active_ms = Some(found.active_ms()).filter(|at_ms| *at_ms > 0);
    let mut client = json!({
        "clientId": id,
        "ip": id.rsplit_once(':').map_or(id, |(ip, _)| ip),
        "lastSign": active_ms,
        "doesNotRead": false,
        "publishes": [],
        "subscribes": [],
        "listens": [],
    });
    match found {
        Found::Logged(rows) => client["publishes"] = encoded(rows, instance).await?,
        Found::Addresses(rows) => {
            let encode = |row: &AddressRow| match &row.role {
                Role::Publishes { cluster } => of(row, Some(cluster)),
                Role::Polls { .. } => of(row, None),
            };
            let polls = |row: &&AddressRow| matches!(row.role, Role::Polls { .. });
            client["publishes"] = encoded(rows.iter().filter(|row| !polls(row)), encode).await?;
            client["subscribes"] = encoded(rows.iter().filter(polls), encode).await?;
        }
        Found::Connection(_) => {}
    }
    Ok(client)
}

/// The configs that a connection listens to, and whether it has the latest content of each.
async fn listened(
    api: &Api,
    row: &nacre_shards::message::inspection::clients::ConnectionRow,
) -> Result<Vec<Value>, Refused> {
    let (mut all, mut next) = (Vec::new(), Some(None));
    while let Some(from) = next {
        let look = Inspection::Listened { conn: row.conn, from };
        let InspectionReply::Listened { rows, next: more } =
            api.look(row.conn.home.0, look).await?
        else {
            return Err(strange());
        };
        let shown = |(key, has): &(ConfigKey, Option<_>)| {
            let entry = api.tables.get(key.name());
            let formal = entry.as_ref().and_then(|entry| entry.formal.as_ref());
            let name = key.name();
            json!({
                "namespaceId": name.namespace, "groupName": name.group, "dataId": name.data_id,
                "hasNewest": formal.map(|formal| formal.md5) == *has,
            })
        };
        all.extend(rows.iter().map(shown));
        memory::check_collected(all.len())?;
        next = more.map(Some);
    }
    Ok(all)
}

/// Disables or enables all instances of a client. Returns the services that changed, and those that
/// this user may not change.
pub async fn set_enabled(api: &Api, input: &Input<'_>) -> Result<Value, Refused> {
    input.required("enabled")?;
    let enabled = input.flag("enabled")?.unwrap_or_default();
    let client = one(api, input).await?;
    let mut services: BTreeMap<[String; 3], Vec<Place>> = BTreeMap::new();
    for row in client["publishes"].as_array().into_iter().flatten() {
        let text = |key: &str| row[key].as_str().unwrap_or_default().to_owned();
        let port = row["port"].as_i64().and_then(|port| i32::try_from(port).ok());
        let place = Place {
            ip: text("ip").into(),
            port: port.unwrap_or_default(),
            cluster: text("clusterName").into(),
        };
        let service = ["namespaceId", "groupName", "serviceName"].map(text);
        services.entry(service).or_default().push(place);
    }
    let (mut changed, mut refused) = (Vec::new(), Vec::new());
    for ([namespace, group, service], places) in services {
        let resource = Resource::Item {
            namespace: &namespace,
            group: &group,
            kind: Kind::Naming,
            name: &service,
        };
        let may = api.may(input, Action::Write, &resource);
        let shown = json!({
            "namespaceId": namespace, "groupName": group, "serviceName": service,
        });
        if !may {
            refused.push(shown);
            continue;
        }
        let edit = Edit { enabled: Some(enabled), ..Edit::default() };
        let name = Name { namespace, group, service };
        api.decide(Call::EditMany { name, places, edit, mode: Mode::Patch }).await?;
        changed.push(shown);
    }
    Ok(json!({ "changed": changed, "refused": refused, "node": own_address(api) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_names_a_node_and_a_connection() {
        assert_eq!(position("1.42.10.0.0.1:8848"), Some(("10.0.0.1:8848", (1, 42))));
        assert_eq!(position("0.0."), Some(("", (0, 0))));
        for wrong in ["", "1", "1.2", "x.2.a", "1.-2.a", "70000.1.a"] {
            assert_eq!(position(wrong), None, "{wrong}");
        }
    }
}
