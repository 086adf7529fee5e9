//! The namespaces, configs and services that exist, and the near matches among them.

use super::near::{CASE, Matcher};
use crate::context::Context;
use crate::lookups;
use nacre_messages::problems::NearMatch;
use nacre_node::reactor::scan;
use nacre_node::{jobs, memory};
use nacre_shards::auth::ResourceKind;
use nacre_shards::key::{PUBLIC, ServiceKey};
use nacre_shards::message::inspection::{RowFilter, ServiceRow};
use nacre_shards::message::result::CallError;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_types::ResourceName;
use std::collections::BTreeSet;
use std::sync::Arc;

pub const NAMESPACE_NAME: &str = "namespace-name";

/// The namespaces that were created.
pub struct Namespaces {
    pub ids: Arc<BTreeSet<Box<str>>>,
    /// Each ID with its display name.
    names: Vec<(Box<str>, String)>,
}

impl Namespaces {
    pub async fn load(cx: &Context) -> Result<Self, CallError> {
        let all = lookups::load_namespaces(cx).await?;
        let names: Vec<_> = all.into_iter().map(|(id, it, _)| (id, it.name.to_string())).collect();
        let ids = names.iter().map(|(id, _)| id.clone()).chain([PUBLIC.into()]);
        Ok(Self { ids: Arc::new(ids.collect()), names })
    }

    pub fn contains(&self, id: &str) -> bool {
        self.ids.contains(id)
    }

    /// The namespaces that a client probably means by an ID that does not exist.
    pub fn matches(&self, text: &str) -> Vec<NearMatch> {
        let compare = |(id, name): &(Box<str>, String)| {
            let difference = match text.trim() {
                text if name.eq_ignore_ascii_case(text) && **id != **name => NAMESPACE_NAME,
                text if id.eq_ignore_ascii_case(text) => CASE,
                text if strsim::osa_distance(id, text) == 1 => "spelling",
                _ => return None,
            };
            let (difference, namespace_id) = (difference.to_owned(), id.to_string());
            Some(NearMatch { difference, namespace_id, ..NearMatch::default() })
        };

        let unknown = self.names.iter().filter(|_| !self.contains(text));
        let mut matches: Vec<_> = unknown.filter_map(compare).collect();
        matches.sort_by_key(|found| found.difference != NAMESPACE_NAME);
        matches
    }
}

/// Calls `visit` with each service of this node.
pub async fn for_each_service(
    cx: &Context,
    mut visit: impl FnMut(ServiceRow),
) -> Result<(), CallError> {
    let mut count = 0;
    let filter = RowFilter { limit: usize::MAX, ..RowFilter::default() };
    let mut pages = cx.core_query.scan(scan::Services { filter });
    while let Some(rows) = pages.next_page().await? {
        count += rows.len();
        memory::check_memory_for_rows(count)?;
        rows.into_iter().for_each(&mut visit);
    }
    Ok(())
}

/// Returns the near matches of each wanted config.
pub async fn match_configs(
    cx: &Context,
    wanted: Vec<ResourceName>,
) -> Result<Vec<Vec<NearMatch>>, CallError> {
    let tables = cx.tables.clone();
    run_matcher(ResourceKind::Config, wanted, move |matcher| {
        let names = tables.config_names();
        let mut scan = names.scan(0);
        while let Some(name) = scan.next_name() {
            matcher.compare(name.key().parts());
        }
    })
    .await
}

/// Returns the near matches of each wanted service among `existing`.
pub async fn match_services(
    wanted: Vec<ResourceName>,
    existing: Vec<ServiceKey>,
) -> Result<Vec<Vec<NearMatch>>, CallError> {
    run_matcher(ResourceKind::Naming, wanted, move |matcher| {
        existing.iter().for_each(|key| matcher.compare(key.parts()));
    })
    .await
}

async fn run_matcher(
    kind: ResourceKind,
    wanted: Vec<ResourceName>,
    compare_all: impl FnOnce(&mut Matcher<'_>) + Send + 'static,
) -> Result<Vec<Vec<NearMatch>>, CallError> {
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    let job = move || {
        let wanted: Vec<_> = wanted.iter().map(ResourceName::parts).collect();
        let mut matcher = Matcher::new(kind, &wanted);
        compare_all(&mut matcher);
        matcher.into_matches()
    };
    Ok(jobs::run("search", job).await?)
}
