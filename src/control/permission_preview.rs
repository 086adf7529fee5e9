//! Finds the configs and services that a permission would cover.

use crate::caller::Caller;
use crate::context::Context;
use nacre_messages::permissions::{CoveredNames, PermissionPreview};
use nacre_node::reactor::scan;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::resource::{ResourcePattern, for_config, for_service, matches_wildcards};
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::key::{DEFAULT_GROUP, PUBLIC};
use nacre_shards::message::inspection::RowFilter;
use nacre_shards::message::result::CallError;
use std::collections::BTreeSet;

/// Maximum groups, and names of each kind, in a preview. The counts include all names.
const NAMES_MAX: usize = 200;

/// The lowest [`NAMES_MAX`] distinct texts, and the number of all that were added.
#[derive(Default)]
struct Sample {
    count: usize,
    texts: BTreeSet<String>,
}

impl Sample {
    fn add(&mut self, text: &str) {
        self.count += 1;
        self.texts.insert(text.to_owned());
        if self.texts.len() > NAMES_MAX {
            self.texts.pop_last();
        }
    }

    fn finish(self) -> CoveredNames {
        CoveredNames { count: self.count, names: self.texts.into_iter().collect() }
    }
}

/// AI resources are always in the default group, and locks also in the default namespace.
fn can_match(pattern: &ResourcePattern, kind: ResourceKind) -> bool {
    let parts: Vec<_> = pattern.stored_text().splitn(3, ':').collect();
    let has_default_group = parts.len() < 3 || matches_wildcards(parts[1], DEFAULT_GROUP);

    pattern.may_cover_kind(kind)
        && match kind {
            ResourceKind::Config | ResourceKind::Naming => true,
            ResourceKind::Ai => has_default_group,
            ResourceKind::Lock => has_default_group && pattern.may_cover_namespace(PUBLIC),
        }
}

/// Previews a pattern with the names that the caller may read. It is `valid` only if it can match
/// something in a namespace.
pub async fn preview(
    cx: &Context,
    caller: &dyn Caller,
    pattern: &ResourcePattern,
) -> Result<PermissionPreview, CallError> {
    let [mut configs, mut services, mut groups] = <[Sample; 3]>::default();
    let mut add = |names: &mut Sample, resource: Resource<'_>| {
        if let Resource::Item { group, name, .. } = resource
            && pattern.covers(&resource)
            && caller.may_read(&resource)
        {
            names.add(name);
            groups.add(group);
        }
    };

    let has_configs = pattern.may_cover_kind(ResourceKind::Config);
    if has_configs {
        let index = cx.tables.config_names();
        for_each(index.keys(0..index.len()), |key| add(&mut configs, for_config(&key))).await;
    }

    let has_services = pattern.may_cover_kind(ResourceKind::Naming);
    if has_services {
        let filter = RowFilter { limit: usize::MAX, ..RowFilter::default() };
        let mut pages = cx.core_query.scan(scan::Services { filter });
        while let Some(rows) = pages.next_page().await? {
            for row in rows.iter().filter(|row| row.listed) {
                add(&mut services, for_service(&row.service));
            }
        }
    }

    Ok(PermissionPreview {
        valid: ResourceKind::ALL.into_iter().any(|kind| can_match(pattern, kind)),
        unmatched: (has_configs || has_services) && groups.count == 0,
        configs: configs.finish(),
        services: services.finish(),
        groups: groups.finish().names,
    })
}
