//! The resources of other namespaces that a read may return through links.

use nacre_shards::auth::{Action, Resource, ResourceKind};
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::sharing::rules::RuleSet;
use nacre_shards::key::PUBLIC;

/// The other namespaces' resources that a read may return through links. Includes inactive sources,
/// which may be activated after the check. A wildcard read covers each source's whole namespace.
pub fn linked_resources<'a>(
    rules: &'a RuleSet,
    action: Action,
    read: &Resource<'a>,
) -> Vec<Resource<'a>> {
    let Resource::Item { namespace, group, kind, name } = *read else { return Vec::new() };
    let shared = match (action, kind) {
        (Action::Read, ResourceKind::Config) => Kind::Config,
        (Action::Read, ResourceKind::Naming) => Kind::Service,
        _ => return Vec::new(),
    };
    let namespace = Some(namespace.trim()).filter(|id| !id.is_empty()).unwrap_or(PUBLIC);
    let resource =
        |[namespace, group, name]: [&'a str; 3]| Resource::Item { namespace, group, kind, name };
    let is_exact = |part: &str| {
        !part.is_empty() && part == part.trim() && !part.contains('*') && !part.contains("@@")
    };
    let is_config = shared == Kind::Config;
    if is_exact(group) && is_exact(name) {
        let parts = [namespace, group, name];
        let dubbo = rules.dubbo_candidates(parts).filter(|_| is_config).map(|(_, source)| source);
        return rules.sources(shared, parts).chain(dubbo).map(resource).collect();
    }

    let mut sources = rules.source_namespaces(shared, namespace);
    sources.extend(rules.dubbo_links(namespace).filter(|_| is_config).map(|(_, source)| source));
    sources.into_iter().map(|id| resource([id, "", ""])).collect()
}
