//! Finds the instances at an address. Every node has all instances, so no other node is asked.

use nacre_api::http_api::Api;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_messages::configs::InstanceMatch;
use nacre_messages::services::ServiceRef;
use nacre_node::reactor::scan;
use nacre_shards::auth::ResourceKind;
use nacre_shards::message::inspection::drain::DrainAddress;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_types::ResourceName;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

fn parse_address(text: &str) -> Option<DrainAddress> {
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Some(DrainAddress { ip: address.ip().to_string(), port: Some(address.port()) });
    }

    let ip: IpAddr = text.trim_matches(['[', ']']).parse().ok()?;
    Some(DrainAddress { ip: ip.to_string(), port: None })
}

/// Finds the readable instances, if `text` is an address. More than `rows_max` means truncation.
pub async fn find_instances(
    api: &Api,
    (reader, only_namespace): (&ReadAccess, Option<&str>),
    text: &str,
    rows_max: usize,
) -> Result<Vec<InstanceMatch>, CallError> {
    let Some(address) = parse_address(text) else { return Ok(Vec::new()) };
    let _searching = api.searches.acquire()?;

    let mut found = BTreeSet::new();
    let mut pages = api.core_query.scan(scan::ServicesAt { address });
    while found.len() <= rows_max
        && let Some(services) = pages.next_page().await?
    {
        for service in services {
            let name = service.key.parts();
            if only_namespace.is_none_or(|it| it == service.key.namespace())
                && reader.may_read(ResourceKind::Naming, name)
            {
                let instances = service.instances.into_iter().take(rows_max + 1);
                found.extend(instances.map(|it| (ResourceName::from(name), it.ip, it.port)));
            }
        }
    }

    let rows = found.into_iter().map(|(name, ip, port)| {
        let ResourceName { namespace: namespace_id, group: group_name, name: service_name } = name;
        InstanceMatch { service: ServiceRef { namespace_id, group_name, service_name }, ip, port }
    });
    Ok(rows.collect())
}
