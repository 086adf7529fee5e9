//! The routes of other sites and their mirrors (`docs/sites.md`).

mod edits;
pub(in crate::http_api) mod failover;

use crate::http_api::input::Input;
use crate::http_api::nodes::{NodeQuery, gather, query_node};
use crate::http_api::operation::AuthRequirement::UserManagement;
use crate::http_api::operation::prelude::*;
use crate::http_api::{Api, CallError, unsupported_error};
use edits::Decision;
use futures_lite::future::BoxedLocal;
use nacre_messages::sites::{self as message, ExportReader, MirrorStatus};
use nacre_messages::to_json;
use nacre_node::telemetry::members::Member;
use nacre_shards::config::sharing::rules::RuleSet;
use nacre_shards::config::sharing::sites::{Mirror, Site};
use nacre_shards::validate::read::check_ready;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;

/// The permission resource of these routes. Its prefix restricts them to administrators.
const RESOURCE: &str = "console/sites";

const fn for_sites(operation: Operation) -> Operation {
    operation.on(RESOURCE).enabled_if(|info| info.sites.is_some())
}

/// A write makes the node connect to an address or accept its data, so without authentication
/// only local clients may.
const fn for_site_admins(operation: Operation) -> Operation {
    for_sites(operation).requires(UserManagement)
}

pub(in crate::http_api) static OPERATIONS: &[Operation] = &[
    for_sites(handler!(list))
        .returns("Sites")
        .route(Get, "/v3/admin/core/sites", READ_ADMIN)
        .route(Get, "/v3/console/core/sites", READ_CONSOLE),
    for_site_admins(handler!(edits::put_site))
        .accepts("SiteRequest")
        .takes(&["{}", "name!"])
        .route(Put, "/v3/admin/core/site", WRITE_ADMIN)
        .route(Put, "/v3/console/core/site", WRITE_CONSOLE),
    for_site_admins(handler!(edits::delete_site))
        .takes(&["name!"])
        .route(Delete, "/v3/admin/core/site", WRITE_ADMIN)
        .route(Delete, "/v3/console/core/site", WRITE_CONSOLE),
    for_site_admins(handler!(edits::put_mirror))
        .accepts("MirrorRequest")
        .takes(&["{}", "namespaceId! force:b"])
        .route(Put, "/v3/admin/core/mirror", WRITE_ADMIN)
        .route(Put, "/v3/console/core/mirror", WRITE_CONSOLE),
    for_site_admins(handler!(edits::delete_mirror))
        .takes(&["namespaceId! force:b"])
        .route(Delete, "/v3/admin/core/mirror", WRITE_ADMIN)
        .route(Delete, "/v3/console/core/mirror", WRITE_CONSOLE),
    for_site_admins(handler!(|api, input| edits::decide(api, input, Decision::Confirm).await))
        .takes(&["namespaceId! listing"])
        .route(Post, "/v3/admin/core/mirror/confirm", WRITE_ADMIN)
        .route(Post, "/v3/console/core/mirror/confirm", WRITE_CONSOLE),
    for_site_admins(handler!(|api, input| edits::decide(api, input, Decision::Release).await))
        .takes(&["namespaceId! listing"])
        .route(Post, "/v3/admin/core/mirror/release", WRITE_ADMIN)
        .route(Post, "/v3/console/core/mirror/release", WRITE_CONSOLE),
    for_site_admins(handler!(|api, input| edits::decide(api, input, Decision::ReleaseOne).await))
        .takes(&["namespaceId! listing groupName dataId!"])
        .route(Post, "/v3/admin/core/mirror/config/release", WRITE_ADMIN)
        .route(Post, "/v3/console/core/mirror/config/release", WRITE_CONSOLE),
    for_site_admins(handler!(edits::put_instance))
        .takes(&["namespaceId! groupName serviceName! ip! port!:i enabled!:b"])
        .route(Put, "/v3/admin/core/mirror/instance", WRITE_ADMIN)
        .route(Put, "/v3/console/core/mirror/instance", WRITE_CONSOLE),
    for_sites(handler!(failover::get_check))
        .returns("FailoverCheck")
        .takes(&["namespaceId!"])
        .route(Get, "/v3/admin/core/sites/check", READ_ADMIN)
        .route(Get, "/v3/console/core/sites/check", READ_CONSOLE),
];

/// One node's reply to [`NodeQuery::Sites`].
#[derive(Serialize, Deserialize)]
pub(in crate::http_api) struct NodeReport {
    mirrors: Vec<MirrorStatus>,
    readers: Vec<ExportReader>,
}

pub(in crate::http_api) fn local_report(api: &Api) -> Result<NodeReport, CallError> {
    let sites = api.info.sites.as_ref().ok_or(unsupported_error("this build has no sites"))?;
    Ok(NodeReport { mirrors: sites.statuses().to_vec(), readers: sites.readers() })
}

pub(in crate::http_api) fn local_page(api: &Api, namespace: &str, after: &[String; 2]) -> Value {
    let page = api.info.sites.as_ref().map(|it| it.read_mirror_page(&api.tables, namespace, after));
    page.map(hex::encode).into()
}

impl Api {
    /// Asks another node for [`crate::sites::SiteReplication::read_mirror_page`]. `None` if it
    /// does not respond.
    pub fn fetch_mirror_page(
        &self,
        member: Member,
        namespace: String,
        after: [String; 2],
    ) -> BoxedLocal<Option<Vec<u8>>> {
        let (api, query) = (self.clone(), NodeQuery::MirrorPage { namespace, after });
        Box::pin(
            async move { hex::decode(query_node::<String>(&api, &member, &query).await?).ok() },
        )
    }
}

/// This node's status of a mirror; `None` if the namespace is none, or the mirror is just starting.
pub(in crate::http_api) fn local_status(api: &Api, namespace: &str) -> Option<MirrorStatus> {
    api.info.sites.as_ref()?.statuses().iter().find(|it| it.namespace_id == namespace).cloned()
}

async fn list(api: &Api, _: &Input<'_>) -> Result<Value, CallError> {
    Ok(to_json(&gather_sites(api).await?))
}

/// The sites and mirrors, with the states and readers of all nodes.
pub(super) async fn gather_sites(api: &Api) -> Result<message::Sites, CallError> {
    check_ready(&api.tables)?;
    let (reports, silent) =
        gather(api, &NodeQuery::Sites, async { local_report(api) }).await?.into_parts();
    let rules = api.tables.sharing().rules();
    let mut all = message::Sites {
        sites: rules.sites.sites.values().map(|site| site_message(site)).collect(),
        mirrors: rules.sites.mirrors.values().map(|it| mirror_message(&rules, it)).collect(),
        readers: Vec::new(),
        silent,
    };

    for (node, NodeReport { mirrors, readers }) in reports {
        all.readers.extend(readers.into_iter().map(|it| ExportReader { node: node.clone(), ..it }));
        for status in mirrors {
            if let Some(it) =
                all.mirrors.iter_mut().find(|it| it.namespace_id == status.namespace_id)
            {
                it.nodes.push(MirrorStatus { node: node.clone(), ..status });
            }
        }
    }
    Ok(all)
}

fn site_message(site: &Site) -> message::Site {
    message::Site {
        name: site.name.clone(),
        servers: site.servers.clone(),
        has_ca: !site.ca.is_empty(),
        user: site.user.clone(),
        modify_time: site.modified_ms,
    }
}

/// The links that use a mirror, as `namespace/name`.
fn dependent_links(rules: &RuleSet, namespace: &str) -> Vec<String> {
    let links = rules.exports_of(namespace).iter().flat_map(|it| rules.dependent_links(it));
    let names = links.map(|it| format!("{}/{}", it.header.namespace, it.header.name));
    BTreeSet::from_iter(names).into_iter().collect()
}

fn mirror_message(rules: &RuleSet, mirror: &Mirror) -> message::Mirror {
    let cluster_names = mirror.cluster_names.iter().map(|it| (it.remote.clone(), it.local.clone()));
    let disabled = mirror.disabled_instances.iter().cloned().map(|it| message::DisabledInstance {
        group_name: it.group,
        service_name: it.service,
        ip: it.ip,
        port: it.port,
    });
    message::Mirror {
        namespace_id: mirror.namespace.clone(),
        site: mirror.site.clone(),
        source_namespace_id: mirror.source_namespace.clone(),
        consumers: mirror.consumers.clone(),
        delay_seconds: mirror.delay_seconds,
        cluster_names: cluster_names.collect(),
        quota_bytes: mirror.quota_bytes,
        links: dependent_links(rules, &mirror.namespace),
        disabled_instances: disabled.collect(),
        user: mirror.user.clone(),
        modify_time: mirror.modified_ms,
        nodes: Vec::new(),
    }
}
