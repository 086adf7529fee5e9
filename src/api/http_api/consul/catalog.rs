//! The queries for a whole namespace. They read its instances from the owner cores in pages.

use super::blocking::{self, WaitParams};
use super::cache::{self, CacheKey, CachedDocument, Freshness};
use super::collector::Collector;
use super::document::Document;
use super::pace::{TURN_BUDGET, wait_for_budget};
use super::request::Request;
use crate::http_api::identity::denial_to_error;
use crate::http_api::{Api, Outcome};
use nacre_auth::ext_authz::Protocol;
use nacre_node::reactor::scan;
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_shards::auth::resource::for_service;
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind};
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::message::call::{Call, RawName};
use nacre_shards::message::inspection::InstanceFilter;
use nacre_shards::message::result::{CallError, CallResult};
use nacre_shards::response::naming::UNLOADED_MIRROR;
use std::rc::Rc;

/// Interval at which a blocking query checks its namespace for changes.
const POLL_INTERVAL_MS: u64 = 250;

/// A namespace's revision is `(sharing rules epoch << EPOCH_SHIFT) + service changes`.
const EPOCH_SHIFT: u32 = 40;

/// `GET /v1/catalog/services`: the tags of each service that has a listed instance.
pub async fn list_services(request: &Request<'_>) -> Outcome {
    request.reject_parameters(&["filter"])?;
    serve_namespace_query(request, false).await
}

/// `GET /v1/health/state/any` without a filter, which Traefik watches.
pub async fn list_checks(request: &Request<'_>) -> Outcome {
    serve_namespace_query(request, true).await
}

async fn serve_namespace_query(request: &Request<'_>, lists_checks: bool) -> Outcome {
    let any_service = request.service_key("any")?;
    let query = NamespaceQuery { request, namespace: any_service.namespace(), lists_checks };
    query.check_policy().await?;
    query.check_mirrors()?;
    if let Some(claims) = &request.claims {
        request.api.authenticator.observe_listing(
            &claims.user,
            query.namespace,
            ResourceKind::Naming,
        );
    }

    let wait = WaitParams::from_request(request)?;
    let (mut state, mut cached) = query.load_document(Freshness::Current, None).await?;
    if blocking::consul_index([&cached.document]) == wait.index {
        let (mut blocked, digest) = (wait.start_query(request, &[])?, cached.document.digest);
        while !blocked.is_finished()? && cached.document.digest == digest {
            blocked.sleep_within_deadline(POLL_INTERVAL_MS).await;
            if query.revisions() != state {
                (state, cached) =
                    query.load_document(Freshness::Eventual, Some(cached.document)).await?;
            }
        }
    }
    blocking::respond(request, vec![cached.document], if lists_checks { "[]" } else { "{}" }).await
}

struct NamespaceQuery<'a> {
    request: &'a Request<'a>,
    namespace: &'a str,
    lists_checks: bool,
}

/// The namespace's revision and the permission epoch. A response changes only if one of them does.
type CatalogRevisions = (u64, u64);

impl NamespaceQuery<'_> {
    /// Checks the whole namespace with the policy service. A denial or outage is an error, because
    /// an empty list would make clients drop their routes and targets.
    async fn check_policy(&self) -> Result<(), CallError> {
        let Request { api, claims, source, .. } = self.request;
        let from = (*source, Protocol::Http);
        let access =
            api.authenticator.namespace_access(claims.as_deref(), from, &[Action::Read]).await;
        let services = Resource::Item {
            namespace: self.namespace,
            group: "",
            kind: ResourceKind::Naming,
            name: "",
        };
        match access.map_err(denial_to_error)?.allows(Action::Read, &services) {
            true => Ok(()),
            false => Err(denial_to_error(Denial::PolicyDenied)),
        }
    }

    /// Fails while the list would lack the services of a mirror that is being loaded.
    fn check_mirrors(&self) -> Result<(), CallError> {
        let sharing = self.request.api.tables.sharing().load();
        let sources = sharing.rules.source_namespaces(Kind::Service, self.namespace);
        match sharing.loading_mirrors().any(|it| it == self.namespace || sources.contains(it)) {
            true => Err(CallError::busy(UNLOADED_MIRROR)),
            false => Ok(()),
        }
    }

    fn revisions(&self) -> CatalogRevisions {
        let tables = &self.request.api.tables;
        let rules = tables.sharing().rules();
        let sources = rules.source_namespaces(Kind::Service, self.namespace);
        let namespaces = sources.into_iter().chain([self.namespace]);
        let changes: u64 = namespaces.map(|it| tables.local().namespace_revisions().get(it)).sum();
        // Removing a linked source lowers `changes`, but the new epoch still raises the revision.
        ((rules.epoch() << EPOCH_SHIFT) + changes, tables.identities().load().epoch())
    }

    /// `known` is an earlier document of this query. The cache may have evicted its own.
    async fn load_document(
        &self,
        freshness: Freshness,
        known: Option<Rc<Document>>,
    ) -> Result<(CatalogRevisions, CachedDocument), CallError> {
        let Self { request, namespace, lists_checks } = *self;
        let identities = request.api.tables.identities().load_full();
        let user = request.claims.as_ref().map(|claims| &claims.user);
        let user = user.filter(|user| !identities.is_administrator(user));
        let reader = user.map(|user| (user.without_observer(), identities.epoch()));
        let key = CacheKey::Namespace { namespace: namespace.into(), lists_checks, reader };
        let build = async |outdated: Option<Rc<Document>>| {
            let previous = outdated.or(known).unwrap_or_default();
            let granted = user.map(|user| identities.permissions_of(user));
            let listing = Collector::new(granted, lists_checks, previous);
            scan_namespace(request.api, namespace, listing).await
        };
        let cached = cache::get(&key, self.revisions().0, freshness, build).await?;
        Ok(((cached.revision, identities.epoch()), cached))
    }
}

async fn scan_namespace(
    api: &Api,
    namespace: &str,
    mut listing: Collector,
) -> Result<Document, CallError> {
    if listing.granted.as_ref().is_some_and(|granted| !granted.may_read_namespace(namespace)) {
        return Ok(Document::default());
    }
    let mut linked = api.tables.sharing().load().linked_services(namespace, &|_| true);
    if let Some(granted) = &listing.granted {
        linked.retain(|service| granted.authorize(Action::Read, &for_service(service)).is_ok());
    }
    for service in &linked {
        let call = Call::Sources { name: RawName::from_key(service) };
        let CallResult::Sources(found) = api.call_shard(call).await? else {
            return Err(unexpected_reply());
        };
        let hosts = found.selection.merge(&found.own).into_iter().map(|(_, host)| host.clone());
        listing.add_instances(service.clone(), hosts.collect()).await?;
    }
    let target_filter = InstanceFilter { namespace: Some(namespace.to_owned()), service: None };
    wait_for_budget(TURN_BUDGET / 2).await;
    let mut pages = api.core_query.scan(scan::Instances { filter: target_filter });
    while let Some(rows) = pages.next_page().await? {
        for (service, hosts) in rows.into_iter().filter(|(key, _)| !linked.contains(key)) {
            listing.add_instances(service, hosts).await?;
        }
        wait_for_budget(TURN_BUDGET / 2).await;
    }
    listing.into_document().await
}
