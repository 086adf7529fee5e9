//! Tells the user when a name is linked to another namespace. Servers without links are silent.

use crate::args::ServiceName;
use crate::client::Session;
use crate::config::api::Key;
use crate::diagnosis;
use crate::error::Error;
use crate::output::{note, pluralize};
use crate::request::Encoded;
use nacre_messages::requests::{
    GetConfigSources, GetServiceSources, LinkedFilter, ListLinkedConfigs,
};
use nacre_messages::sharing::{ConfigSources, LinkedName, ServiceSources, Source};
use std::collections::BTreeMap;

pub fn describe_source(source: &Source, own_group: &str) -> String {
    match source.group_name == own_group {
        true => format!("namespace {}", source.namespace_id),
        false => format!("group {} of namespace {}", source.group_name, source.namespace_id),
    }
}

pub fn config_sources(session: &Session, key: &Key) -> Result<ConfigSources, Error> {
    let request = GetConfigSources {
        data_id: key.data_id.clone(),
        group_name: key.group.clone(),
        namespace: session.namespace_param(),
    };
    session.client.send(&request)
}

pub fn service_sources(session: &Session, name: &ServiceName) -> Result<ServiceSources, Error> {
    let request = GetServiceSources { service: session.service_params(name) };
    session.client.send(&request)
}

/// The source of a config that the namespace does not have itself.
pub fn active_source(sources: &ConfigSources) -> Option<&Source> {
    sources.sources.iter().find(|it| it.active).map(|it| &it.source)
}

fn note_override(key: &Key, source: &Source) {
    let source = describe_source(source, &key.group);
    note(&format!("{key} overrides the config of {source}; its clients receive the new content"));
}

fn note_fallback(key: &Key, source: &Source) {
    let source = describe_source(source, &key.group);
    note(&format!("without {key}, its clients receive the config of {source}"));
}

/// Says what the creation or deletion of one config means for links.
pub fn note_write(session: &Session, key: &Key, is_deletion: bool) {
    let links = match config_sources(session, key) {
        Ok(links) => links,
        // The user may be allowed to write the config, but not to read it.
        Err(error) => return note(&format!("failed to check the links of {key}: {error}")),
    };
    if !is_deletion {
        return active_source(&links).into_iter().for_each(|source| note_override(key, source));
    }

    links.activated_by_deletion.inspect(|source| note_fallback(key, source));
    if links.dependent_count > 0 {
        note(&format!("linked configs that have {key} as a source: {}", links.dependent_count));
    }
}

fn linked_configs(session: &Session) -> Vec<LinkedName> {
    let filter = LinkedFilter { namespace: session.namespace_param(), ..LinkedFilter::default() };
    let request = Encoded::new(&ListLinkedConfigs { filter });
    session.client.get_paged(request.path, &request.pairs(), usize::MAX).unwrap_or_else(|error| {
        // Otherwise the server has no links, or the user may read only a part of the namespace.
        if let Error::Unavailable(cause) = error {
            note(&format!("failed to list the links: {cause}"));
        }
        Vec::new()
    })
}

/// The contents that clients receive through links for those of `created` that override one.
pub fn overridden_contents(
    session: &Session,
    created: &[&Key],
) -> Result<BTreeMap<Key, String>, Error> {
    let mut contents = BTreeMap::new();
    if created.is_empty() {
        return Ok(contents);
    }

    for LinkedName { group_name, name, .. } in linked_configs(session) {
        let key = Key { group: group_name, data_id: name };
        if created.contains(&&key) {
            contents.extend(config_sources(session, &key)?.content.map(|content| (key, content)));
        }
    }
    Ok(contents)
}

/// Says which of these configs override a linked one, or uncover it.
pub fn note_writes(session: &Session, created: &[Key], deleted: &[Key]) {
    if created.is_empty() && deleted.is_empty() {
        return;
    }
    for LinkedName { group_name, name, source, .. } in linked_configs(session) {
        let key = Key { group: group_name, data_id: name };
        if created.contains(&key) {
            note_override(&key, &source);
        } else if deleted.contains(&key) {
            note_fallback(&key, &source);
        }
    }
}

/// Says which sources add to a service, and which other namespaces subscribe to it.
pub fn note_service(session: &Session, name: &ServiceName, links: &ServiceSources) {
    for source in links.sources.iter().filter(|source| source.active) {
        let instances = pluralize(source.instance_count, "instance");
        let source = describe_source(&source.source, &name.group);
        note(&format!("a link supplies {instances} of {source}; see nacre explain service"));
    }
    if links.dependent_count == 0 {
        return;
    }

    let explanation = match diagnosis::fetch_service(session, name, None) {
        Ok(explanation) => explanation,
        Err(error) => return note(&format!("failed to list the linked subscribers: {error}")),
    };
    let mut linked = BTreeMap::<_, Vec<_>>::new();
    for client in explanation.clients.into_iter().map(|it| it.client) {
        if client.namespace_id != session.namespace {
            linked.entry(client.namespace_id).or_default().push(client.address);
        }
    }
    for (namespace, addresses) in linked {
        note(&format!("linked subscribers in namespace {namespace}: {}", addresses.join(", ")));
    }
}
