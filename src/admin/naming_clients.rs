//! Naming clients: their addresses, publications and subscriptions (`naming.md` 2.1, `http-api.md`
//! 5, 7.3): `/v2/ns/client`, `/v3/admin/ns/client`.
//!
//! No core has all data of a client. Each request queries all cores one after the other and merges
//! the results (`reactor::core_query`). The limits are 100,000 rows per response and four such
//! requests at a time on one core. Persistent instances are read from the shared tables.

pub(super) mod find;
mod service;
pub mod subscribers;

use find::ClientData;
pub(super) use find::for_each_connection;
use nacre_api::http_api::document::Document;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::pages::check_row_limit;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::{Api, Outcome, persistent_instances, response};
use nacre_node::reactor::scan;
use nacre_proto::code::Code;
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::inspection::RowFilter;
use nacre_shards::message::inspection::clients::{HttpClientRole, PublisherRow, SubscriberRow};
use nacre_shards::message::result::{CallError, ErrorKind};
use serde_json::{Value, json};
pub(super) use service::{list_instance_statuses, list_service_names};
use std::collections::BTreeSet;
pub(super) use subscribers::list_subscribers;

const fn mark_as_client_query(operation: Operation) -> Operation {
    operation.describes_node().target(AuthTarget::Path).or_on_call().exceeds_target().search()
}

pub static OPERATIONS: &[Operation] = &[
    mark_as_client_query(naming!(|api, _| list_clients(api).await))
        .legacy_route(Get, "/v2/ns/client/list", Admin, READ)
        .route(Get, "/v3/admin/ns/client/list", READ_ADMIN)
        .auth_resource("/v3/admin/ns/client"),
    mark_as_client_query(naming!(get_client))
        .takes(&["clientId!"])
        .legacy_route(Get, "/v2/ns/client", Admin, READ)
        .route(Get, "/v3/admin/ns/client", READ_ADMIN)
        .auth_resource("/v3/admin/ns/client"),
    mark_as_client_query(naming!(list_publications))
        .takes(&["clientId!"])
        .legacy_route(Get, "/v2/ns/client/publish/list", Admin, READ)
        .route(Get, "/v3/admin/ns/client/publish/list", READ_ADMIN)
        .auth_resource("/v3/admin/ns/client"),
    mark_as_client_query(naming!(list_subscriptions))
        .takes(&["clientId!"])
        .legacy_route(Get, "/v2/ns/client/subscribe/list", Admin, READ)
        .route(Get, "/v3/admin/ns/client/subscribe/list", READ_ADMIN)
        .auth_resource("/v3/admin/ns/client"),
    mark_as_client_query(naming!(service::list_publishers))
        .takes(&[SERVICE, "ephemeral:b ip port:i"])
        .legacy_route(Get, "/v2/ns/client/service/publisher/list", Admin, READ)
        .route(Get, "/v3/admin/ns/client/service/publisher/list", READ_ADMIN)
        .auth_resource("/v3/admin/ns/client"),
    mark_as_client_query(naming!(service::list_subscriber_clients))
        .takes(&[SERVICE, "ephemeral:b ip port:i"])
        .legacy_route(Get, "/v2/ns/client/service/subscriber/list", Admin, READ)
        .route(Get, "/v3/admin/ns/client/service/subscriber/list", READ_ADMIN)
        .auth_resource("/v3/admin/ns/client"),
    naming!(|_, input| get_responsible_server(input))
        .describes_node()
        .on("naming/switches")
        .exceeds_target()
        .search()
        .takes(&["ip! port!:i"])
        .legacy_route(Get, "/v1/ns/operator/distro/client", Admin, NO_PERMISSION)
        .legacy_route(Get, "/v1/ns/ops/distro/client", Admin, NO_PERMISSION)
        .route(Get, "/v3/admin/ns/client/distro", READ_ADMIN)
        .auth_resource("/v3/admin/ns/client"),
];

async fn list_clients(api: &Api) -> Result<Document, CallError> {
    let mut ids = Vec::new();
    let filter = RowFilter { limit: INSPECTION_ROWS_MAX, ..RowFilter::default() };
    let mut pages = api.core_query.scan(scan::Clients { filter });
    while let Some(rows) = pages.next_page().await? {
        let naming = rows.into_iter().filter(|row| ["naming", "ai"].contains(&row.module));
        ids.extend(naming.map(|row| row.id));
        check_row_limit(api, ids.len())?;
    }
    // A client may publish several services, on several cores, but counts once.
    let mut addresses = BTreeSet::new();
    let mut pages = api.core_query.scan(scan::HttpClients { address: None });
    while let Some(rows) = pages.next_page().await? {
        addresses.extend(rows.into_iter().map(|row| find::address_client_id(&row.address, true)));
        check_row_limit(api, ids.len() + addresses.len())?;
    }
    persistent_instances::for_each_persistent_instance(api, |_, instance| {
        addresses.insert(find::persistent_client_id(instance));
        check_row_limit(api, ids.len() + addresses.len())
    })
    .await?;
    Ok(Document::default().array(ids.into_iter().chain(addresses), |id| Some(id.into())))
}

async fn get_client(api: &Api, input: &Input<'_>) -> Result<Value, CallError> {
    let id = input.required("clientId")?;
    let client = find::find_client(api, id, input.version).await?;
    let mut detail = json!({
        "clientId": id,
        "ephemeral": !matches!(client, ClientData::Persistent(_)),
        "lastUpdatedTime": client.active_ms(),
        "clientType": "ipPort",
    });
    let extra = match (&client, input.version) {
        (ClientData::Connection(row), version) => {
            let port = match version {
                Version::V3 => json!(row.remote_port),
                Version::V1 | Version::V2 => json!(row.remote_port.to_string()),
            };
            detail["clientType"] = "connection".into();
            json!({
                "connectType": "GRPC",
                "appName": row.app,
                "version": row.version,
                "clientIp": row.client_ip,
                "clientPort": port,
            })
        }
        (_, Version::V3) => json!({
            "connectType": null,
            "appName": null,
            "version": null,
            "clientIp": null,
            "clientPort": 0,
        }),
        _ => {
            let address = find::parse_client_id(id).map(|(address, _)| address);
            let ip = address.as_ref().map(|address| &*address.ip);
            let port = address.as_ref().map(|address| address.port.to_string());
            json!({ "clientIp": ip, "clientPort": port })
        }
    };
    if let (Value::Object(detail), Value::Object(extra)) = (&mut detail, extra) {
        detail.extend(extra);
    }
    Ok(detail)
}

async fn list_publications(api: &Api, input: &Input<'_>) -> Result<Document, CallError> {
    let id = input.required("clientId")?;
    let rows = match find::find_client(api, id, input.version).await? {
        ClientData::Connection(row) => find::fetch_publications(api, row.conn).await?,
        ClientData::Addresses(rows) => {
            let published = rows.into_iter().filter_map(|row| match row.role {
                HttpClientRole::Publishes { cluster } => Some(PublisherRow {
                    service: row.service,
                    client: nacre_shards::message::inspection::clients::Client::Heartbeats,
                    ip: row.address.ip,
                    port: row.address.port,
                    cluster,
                }),
                HttpClientRole::Polls { .. } => None,
            });
            published.collect()
        }
        ClientData::Persistent(rows) => rows,
    };
    let version = input.version;
    let encode = move |row: &PublisherRow| {
        let service = &row.service;
        match version {
            Version::V3 => json!({
                "namespaceId": service.namespace(),
                "groupName": service.group(),
                "serviceName": service.service(),
                "publisherInfo": {
                    "clientId": null,
                    "ip": row.ip,
                    "port": row.port,
                    "clusterName": row.cluster,
                },
                "subscriberInfo": null,
            }),
            Version::V1 | Version::V2 => json!({
                "namespace": service.namespace(),
                "group": service.group(),
                "serviceName": service.service(),
                "registeredInstance": {
                    "ip": row.ip,
                    "port": row.port,
                    "cluster": row.cluster,
                },
            }),
        }
    };
    Ok(Document::default().array(rows, move |row| Some(encode(&row))))
}

async fn list_subscriptions(api: &Api, input: &Input<'_>) -> Result<Document, CallError> {
    let id = input.required("clientId")?;
    let rows = match find::find_client(api, id, input.version).await? {
        ClientData::Connection(row) => find::subscriptions(api, row.conn).await?,
        ClientData::Addresses(rows) => {
            let polled = rows.into_iter().filter_map(|row| match row.role {
                HttpClientRole::Polls { agent } => Some(SubscriberRow {
                    service: row.service,
                    id: String::new(),
                    ip: row.address.ip.into(),
                    port: u16::try_from(row.address.port).unwrap_or(0),
                    agent,
                    app: find::NO_APP.into(),
                    clusters: "".into(),
                }),
                HttpClientRole::Publishes { .. } => None,
            });
            polled.collect()
        }
        // The holder of persistent instances is not a real client, so it has no subscriptions.
        ClientData::Persistent(_) => Vec::new(),
    };
    let version = input.version;
    let encode = move |row: &SubscriberRow| {
        let service = &row.service;
        match version {
            Version::V3 => json!({
                "namespaceId": service.namespace(),
                "groupName": service.group(),
                "serviceName": service.service(),
                "publisherInfo": null,
                "subscriberInfo": {
                    "clientId": null,
                    "appName": row.app,
                    "agent": row.agent,
                    "address": find::format_address(row),
                },
            }),
            Version::V1 | Version::V2 => json!({
                "namespace": service.namespace(),
                "group": service.group(),
                "serviceName": service.service(),
                "subscriberInfo": {
                    "app": row.app,
                    "agent": row.agent,
                    "addr": find::format_address(row),
                },
            }),
        }
    };
    Ok(Document::default().array(rows, move |row| Some(encode(&row))))
}

/// Nacos' query for the Distro node that is responsible for a client. Always returns this node.
pub(super) fn get_responsible_server(input: &Input<'_>) -> Outcome {
    input.required("ip")?;
    input.required_int("port")?;
    let body = json!({ "responsibleServer": input.local.to_string() });
    Ok(response::json_for_version(input.version, body.to_string().into()))
}

fn unknown_client_error(id: &str, version: Version) -> CallError {
    let id = response::truncate_path(id);
    let text = match version {
        Version::V3 => format!("Client id {id} not exist."),
        Version::V1 | Version::V2 => format!("clientId [ {id} ] not exist"),
    };
    CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text)
}
