//! Shows operators the linked names of a namespace, and the sources of one service or config.

use super::valid_namespace;
use crate::controllers::control;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::pages::{self, ListEncoder};
use nacre_api::http_api::typed_reply::{Encoded, Json};
use nacre_api::http_api::typed_request::raw_name;
use nacre_control::lookups::service_sources;
use nacre_messages::requests::{GetConfigSources, GetServiceSources, LinkedFilter};
use nacre_messages::sharing::{self as message, LinkedName, Source};
use nacre_node::hooks::encryption;
use nacre_node::{jobs, memory};
use nacre_shards::auth::{Action, Resource, ResourceKind};
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::sharing::rules::RuleSet;
use nacre_shards::config::table::Tables;
use nacre_shards::config::table::linked::config_name;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::call::{CaseSensitivity, Page};
use nacre_shards::message::result::CallError;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_shards::naming::host::{EscapedName, Host};
use nacre_shards::naming::linked::ServiceSources;
use nacre_shards::validate;
use nacre_types::ResourceName;

const INSTANCES_MAX: usize = 1_000;

fn to_source([namespace, group, _]: [&str; 3]) -> Source {
    Source { namespace_id: namespace.to_owned(), group_name: group.to_owned() }
}

fn has_config(tables: &Tables, name: [&str; 3]) -> bool {
    tables.get(config_name(name)).is_some_and(|entry| entry.formal.is_some())
}

/// A service or config that a link supplies.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LinkedResource {
    name: ResourceName,
    first_source: ResourceName,
}

/// Returns a namespace's linked services or configs, sorted by name.
fn linked_names(tables: &Tables, kind: Kind, namespace: &str) -> Vec<LinkedResource> {
    let sharing = tables.sharing().load_full();
    let mut names = Vec::new();
    let mut add = |name: [&str; 3], source: [&str; 3]| {
        names.push(LinkedResource { name: name.into(), first_source: source.into() });
    };

    match kind {
        Kind::Service => {
            for key in sharing.linked_services(namespace, &|_| true) {
                if let Some(source) = sharing.active_source(&key) {
                    add(key.parts(), source.parts());
                }
            }
        }
        Kind::Config => {
            for key in tables.linked_configs(&sharing.rules, namespace) {
                let mut sources = sharing.rules.sources(kind, key.parts());
                if let Some(source) = sources.find(|it| has_config(tables, *it)) {
                    add(key.parts(), source);
                }
            }
        }
    }

    names.sort();
    names
}

/// Responds with a page in the format of [`message::LinkedNames`].
pub async fn list_linked_names(
    api: &Api,
    input: &Input<'_>,
    filter: LinkedFilter,
    kind: Kind,
) -> Result<Encoded<message::LinkedNames>, CallError> {
    validate::read::check_ready(&api.tables)?;
    let (page_no, page_size) = input.page(&filter.page, 100)?;
    let (start, items) = Page { page_no, page_size }.offset_and_count();
    let (tables, access) = (api.tables.clone(), input.namespace_access.clone());
    let granted =
        input.claims.as_ref().map(|it| tables.identities().load().permissions_of(&it.user));
    let namespace = valid_namespace(&filter.namespace)?.to_owned();
    let search = filter.search.unwrap_or_default();
    let find = move || {
        let mut names = linked_names(&tables, kind, &namespace);
        let kind = if kind == Kind::Service { ResourceKind::Naming } else { ResourceKind::Config };
        names.retain(|linked| {
            let ResourceName { namespace, group, name } = &linked.name;
            let source = &linked.first_source.namespace;
            let resource = Resource::Item { namespace, group, kind, name };
            [group, name].iter().any(|part| CaseSensitivity::Insensitive.contains(part, &search))
                && [namespace, source].iter().all(|it| access.may_read_in(it))
                && granted.as_ref().is_none_or(|it| it.authorize(Action::Read, &resource).is_ok())
        });
        (names.len(), names.into_iter().skip(start).take(items).collect::<Vec<_>>())
    };
    let (count, page) = jobs::run("search", find).await?;
    let (rules, mut rows) = (api.tables.sharing().rules(), ListEncoder::new(api));
    for linked in page {
        let name = linked.name.parts();
        let active = match kind {
            Kind::Service => service_sources(control(api), name).await?.selection.uses_sources(),
            Kind::Config => !has_config(&api.tables, name),
        };
        let row = LinkedName {
            group_name: linked.name.group.clone(),
            name: linked.name.name.clone(),
            link: rules.find_link(kind, name).map(|link| link.header.name.clone()),
            source: to_source(linked.first_source.parts()),
            active,
        };
        rows.push(&row).await?;
    }

    let head = format!(r#"{{"totalCount":{count},"pageItems":"#);
    pages::respond(input, rows.finish().prepend(head).raw("}")).map(Encoded::new)
}

pub async fn get_service_sources(
    api: &Api,
    _: &Input<'_>,
    request: GetServiceSources,
) -> Result<Json<message::ServiceSources>, CallError> {
    let key =
        validate::call::validated_key(&raw_name(&request.service), api.info.config.param_check)?;
    let (found, rules) =
        (service_sources(control(api), key.parts()).await?, api.tables.sharing().rules());
    let hosts = found.selection.included_sources().iter().flat_map(|source| source.hosts());
    let bytes: usize = found.own.iter().chain(hosts).take(INSTANCES_MAX).map(Host::text_len).sum();
    let _reservation = memory::reserve(4 * bytes)?;
    Ok(jobs::run("search", move || service_json(&rules, &key, &found)).await?)
}

fn service_json(
    rules: &RuleSet,
    key: &ServiceKey,
    found: &ServiceSources,
) -> Json<message::ServiceSources> {
    let ServiceSources { own, selection } = found;
    let available = |hosts: &[Host]| hosts.iter().filter(|host| host.is_available()).count();
    let (link, included) =
        (rules.find_link(Kind::Service, key.parts()), selection.included_sources().len());
    let sources = selection.sources.iter().enumerate().map(|(at, source)| {
        let hosts = source.any_copy().map_or(&[][..], |copy| &copy.hosts);
        message::ServiceSource {
            source: to_source(source.key.parts()),
            active: at < included && source.copy.is_some(),
            stale: source.is_stale(),
            instance_count: hosts.len(),
            available_count: available(hosts),
        }
    });
    let without_own = &selection.sources[..selection.sources_needed(std::iter::empty())];
    let activated = without_own.iter().skip(included).find(|source| source.copy.is_some());
    let (hosts, grouped) = (selection.merge(own), EscapedName::new(key));
    let instances = hosts.iter().take(INSTANCES_MAX).map(|(source, host)| {
        let mut text = Vec::new();
        host.write_json(&grouped, &mut text);
        message::SourcedInstance {
            instance: serde_json::from_slice(&text).unwrap_or_default(),
            source: source.map(|at| to_source(selection.sources[at].key.parts())),
        }
    });
    Json::new(&message::ServiceSources {
        link: link.map(|link| link.header.name.clone()),
        mode: link.map(|link| link.mode.name().to_owned()),
        min_available: link.map(|link| link.min_available),
        sources: sources.collect(),
        activated_by_deletion: activated.map(|source| to_source(source.key.parts())),
        dependent_count: rules.dependents(Kind::Service, key.parts()).len(),
        available_count: available(own),
        instance_count: hosts.len(),
        instances: instances.collect(),
    })
}

pub fn get_config_sources(
    api: &Api,
    request: &GetConfigSources,
) -> Result<Json<message::ConfigSources>, CallError> {
    let parts = [&request.data_id, &request.group_name, valid_namespace(&request.namespace)?];
    let name = validate::config::check_name(parts.map(Some), &api.info.config)?;
    validate::read::check_ready(&api.tables)?;
    let (parts, rules) = ([name.namespace, name.group, name.data_id], api.tables.sharing().rules());
    let formal = |name: [&str; 3]| api.tables.get(config_name(name))?.formal.clone();
    let sources: Vec<_> =
        api.tables.config_sources(&rules, parts).map(|it| (it, formal(it))).collect();
    let first = sources.iter().find_map(|(source, variant)| Some((*source, variant.as_ref()?)));
    let active = first.filter(|_| !has_config(&api.tables, parts));
    let _reservation = memory::reserve(active.map_or(0, |(_, variant)| 3 * variant.escaped.len()))?;
    let rows = sources.iter().map(|(source, variant)| message::ConfigSource {
        source: to_source(*source),
        active: active.is_some_and(|(active, _)| active == *source),
        md5: variant.as_ref().map(|variant| variant.md5.to_hex()),
    });
    Ok(Json::new(&message::ConfigSources {
        link: rules.find_link(Kind::Config, parts).map(|link| link.header.name.clone()),
        sources: rows.collect(),
        activated_by_deletion: first.filter(|_| active.is_none()).map(|it| to_source(it.0)),
        dependent_count: rules.dependents(Kind::Config, parts).len(),
        content: active.map(|(_, variant)| encryption::plaintext(name.data_id, variant).into()),
        r#type: active.map(|(_, variant)| variant.config_type().to_owned()),
    }))
}
