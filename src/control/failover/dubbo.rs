//! Checks that Dubbo consumers can read the configs that they need to call a linked application.

use super::service::{CheckResult, Evidence, UsedService, fail};
use nacre_messages::reason;
use nacre_messages::sites::ServiceFailover;
use nacre_messages::verdict::Verdict;
use nacre_shards::config::entry::Entry;
use nacre_shards::config::sharing::dubbo::{MAPPING_GROUP, Revision, describes_application};
use nacre_shards::config::table::Tables;
use nacre_shards::config::table::linked::config_name;
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::host::Host;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const REMEDY: &str = "use --dubbo on the export and the link";

/// The config that names the applications of an interface, as its consumers receive it.
pub(crate) fn mapping(tables: &Tables, namespace: &str, interface: &str) -> Option<Arc<Entry>> {
    tables.config_for_default_client(config_name([namespace, MAPPING_GROUP, interface]))
}

/// The metadata of an application's revision, as its consumers receive it.
pub fn metadata(tables: &Tables, application: &ServiceKey, revision: &str) -> Option<Arc<Entry>> {
    let name = [application.namespace(), revision, application.service()];
    tables.config_for_default_client(config_name(name))
}

/// Whether consumers receive a mapping that names the application. Scans the config names of its
/// namespace and of `source`, so do not call it on a core.
pub fn is_mapped(tables: &Tables, application: &ServiceKey, source: &str) -> bool {
    let names = tables.config_names();
    [application.namespace(), source].into_iter().any(|namespace| {
        let range = names.namespace_range(namespace);
        let mut scan = names.scan(range.start);
        range
            .map_while(|_| Some(scan.next_name()?.key()))
            .filter(|key| key.name().group == MAPPING_GROUP)
            .filter_map(|key| mapping(tables, application.namespace(), key.name().data_id))
            .any(|entry| describes_application(&entry, &|it| it == application.service()))
    })
}

/// Reports an interface whose consumers have not found its application.
pub(super) fn check_mapping(
    evidence: Evidence<'_>,
    namespace: &str,
    interface: &str,
) -> Option<ServiceFailover> {
    let is_used = |application: &str| {
        let suffix = format!("@@{}", application.trim());
        evidence.usage.clusters.keys().any(|service| service.ends_with(&suffix))
    };

    let entry = mapping(evidence.tables, namespace, interface);
    let reason = match entry.as_ref().and_then(|it| it.formal.as_ref()) {
        None => reason!(
            DubboMappingMissing,
            "Dubbo consumers find no application for this interface: {REMEDY}, check the \
             export's --interfaces, or restart a local provider"
        ),
        Some(formal) if formal.content().split(',').any(is_used) => return None,
        Some(_) => reason!(
            DubboMappingUnapplied,
            "Dubbo consumers have not applied this mapping: restart them"
        ),
    };
    Some(ServiceFailover {
        group_name: MAPPING_GROUP.to_owned(),
        name: interface.to_owned(),
        verdict: Verdict::No,
        cause: "dubbo-mapping".to_owned(),
        message: reason.text.clone(),
        coded_message: Some(reason),
        local_count: 0,
        remote_count: 0,
    })
}

/// What the metadata lists, each as `[group/]interface[:version]`.
fn provided_interfaces(metadata: &Entry) -> Vec<String> {
    #[derive(Deserialize)]
    struct Metadata {
        services: BTreeMap<String, IgnoredAny>,
    }

    let formal = metadata.formal.as_ref();
    let parsed = formal.and_then(|it| serde_json::from_str::<Metadata>(&it.content()).ok());
    let keys = parsed.iter().flat_map(|it| it.services.keys());
    // Each key ends with a protocol.
    keys.filter_map(|key| Some(key.rsplit_once(':')?.0.to_owned())).collect()
}

/// The data ID of the mapping of `[group/]interface[:version]`.
fn mapping_id(provided: &str) -> String {
    let ungrouped = provided.rsplit('/').next().unwrap_or_default();
    ungrouped.split(':').next().unwrap_or_default().replace('$', "___")
}

/// Checks the instances `remote` that would take over. Metadata that is no config is unknown here.
pub(super) fn check_metadata(service: &UsedService<'_>, remote: &[&Host]) -> CheckResult {
    let tables = service.evidence.tables;
    let stored_revision =
        |host: &Host| Some(Revision::from_host(host).filter(|it| it.is_config)?.id);
    let revisions = BTreeSet::from_iter(remote.iter().copied().map(stored_revision));

    let mut provided = BTreeSet::new();
    for revision in revisions.iter().flatten() {
        let Some(entry) = metadata(tables, service.key, revision) else {
            let revision = format!("{revision:.64}");
            let reason = reason!(
                DubboMetadataMissing,
                "Dubbo consumers cannot read the metadata of revision {revision}: {REMEDY}",
                revision
            );
            return fail("dubbo-metadata", reason);
        };
        provided.extend(provided_interfaces(&entry));
    }
    if revisions.contains(&None) {
        return Ok(());
    }

    let local = BTreeSet::from_iter(service.own.iter().filter_map(stored_revision));
    let entries = local.iter().filter_map(|revision| metadata(tables, service.key, revision));
    let missing = entries.flat_map(|entry| provided_interfaces(&entry)).find(|it| {
        !provided.contains(it) && service.evidence.usage.interfaces.contains(&mapping_id(it))
    });
    missing.map_or(Ok(()), |it| {
        let name = format!("{it:.256}");
        let reason = reason!(
            DubboInterfaceMissing,
            "the other site's revision does not provide {name}",
            name
        );
        fail("dubbo-interface", reason)
    })
}
