//! Explains which version of a config each client receives.

use super::{CLIENTS_MAX, Subject, parse_client, watching_client};
use crate::controllers::{control, gather};
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::problems::catalog;
use nacre_control::query::NodeQuery;
use nacre_control::watchers;
use nacre_messages::explain::{ConfigClient, ConfigExplanation, ConfigVersion, GrayRule};
use nacre_messages::requests::ExplainConfig;
use nacre_messages::sharing::Source;
use nacre_shards::auth::ResourceKind;
use nacre_shards::config::entry::{Entry, Gray};
use nacre_shards::config::gray::{Labels, RuleKind};
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::table::Tables;
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::inspection::Topic;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_shards::validate;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};

pub async fn explain(
    api: &Api,
    input: &Input<'_>,
    request: ExplainConfig,
) -> Result<Json<ConfigExplanation>, CallError> {
    let parts = [&*request.data_id, &*request.group_name, request.namespace.id()];
    let key = ConfigKey::new(validate::config::check_name(parts.map(Some), &api.info.config)?)?;
    validate::read::check_ready(&api.tables)?;
    let (tables, client) = (&*api.tables, parse_client(request.client.as_deref())?);
    let subject = Subject { api, input, kind: ResourceKind::Config, name: key.parts() };

    let labels = Labels::new(client.as_deref().unwrap_or_default(), None);
    let mut receives = match client {
        Some(_) => tables.served_config(key.name(), labels),
        None => tables.config_for_default_client(key.name()),
    }
    .and_then(|entry| {
        version(tables, &key, &entry, entry.match_gray(labels).filter(|_| client.is_some()))
    });

    let candidates = tables.candidate_configs(key.name());
    let mut gray_rules = Vec::new();
    for entry in &candidates {
        let may_read = subject.may_read_in(entry.key.name().namespace, entry.key.name().group);
        for gray in &entry.grays {
            let rule = gray_rule(tables, entry, gray);
            gray_rules.push(if may_read { rule } else { without_expression(rule) });
        }
    }

    let owned = ResourceName::from(key.parts());
    let wanted = Vec::from_iter(candidates.is_empty().then(|| owned.clone()));
    let matches = catalog::match_configs(control(api), wanted).await?.concat();
    let mut context = subject.context(client.as_deref(), matches).await?;

    let query = ConfigClientsQuery { name: owned, address: client.clone() };
    let gathered = gather(api, &query).await?;
    let mut clients = subject.clients(gathered, |it| &mut it.client, &mut context).await;
    let versions = clients.iter_mut().filter_map(|it| it.receives.as_mut()).chain(&mut receives);
    for version in versions {
        let source = version.source.as_ref();
        if source.is_some_and(|it| !subject.may_read_in(&it.namespace_id, &it.group_name)) {
            version.gray = version.gray.take().map(without_expression);
        }
    }

    Ok(Json::new(&ConfigExplanation { context, receives, gray_rules, clients }))
}

/// Lists the listeners of a config, optionally only those at one address, with what they receive.
#[derive(Serialize, Deserialize)]
pub struct ConfigClientsQuery {
    name: ResourceName,
    address: Option<String>,
}

impl NodeQuery for ConfigClientsQuery {
    const NAME: &str = "ConfigClients";
    type State = Api;
    type Reply = Vec<ConfigClient>;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        local_clients(api, &self.name, self.address.as_deref()).await
    }
}

/// Lists this node's listeners of a config and of the names that link to it.
async fn local_clients(
    api: &Api,
    ResourceName { namespace, group, name: data_id }: &ResourceName,
    address: Option<&str>,
) -> Result<Vec<ConfigClient>, CallError> {
    let names = api.tables.served_names(ConfigKey::new(ConfigName { data_id, group, namespace })?);
    let mut rows = Vec::new();

    // The config's own name is the last one.
    for key in names.iter().rev() {
        let (topic, max) = (Topic::Config(key.clone()), CLIENTS_MAX + 1 - rows.len());
        for watcher in watchers::list(control(api), &topic, address, max).await? {
            let receives = watcher.served.as_ref().and_then(|(entry, gray)| {
                version(&api.tables, key, entry, gray.map(|index| &entry.grays[index]))
            });
            let current =
                receives.as_ref().map(|it| it.md5.clone()) == watcher.md5.map(|md5| md5.to_hex());
            rows.push(ConfigClient {
                client: watching_client(&watcher, key.parts()),
                receives,
                current,
            });
        }
    }
    Ok(rows)
}

/// Describes the variant of `entry` that is served for the name `requested`.
fn version(
    tables: &Tables,
    requested: &ConfigKey,
    entry: &Entry,
    gray: Option<&Gray>,
) -> Option<ConfigVersion> {
    let variant = gray.map(|gray| &gray.variant).or(entry.formal.as_ref())?;
    let (name, rules) = (entry.key.name(), tables.sharing().rules());
    let is_linked = entry.key != *requested;
    let link = rules.find_link(Kind::Config, requested.parts()).filter(|_| is_linked);

    Some(ConfigVersion {
        md5: variant.md5.to_hex(),
        source: is_linked.then(|| Source {
            namespace_id: name.namespace.to_owned(),
            group_name: name.group.to_owned(),
        }),
        link: link.map(|link| link.header.name.clone()),
        gray: gray.map(|gray| gray_rule(tables, entry, gray)),
    })
}

fn gray_rule(tables: &Tables, entry: &Entry, gray: &Gray) -> GrayRule {
    let rule = gray.rule();
    let is_rollout = rule.kind == RuleKind::Rollout;
    GrayRule {
        name: gray.name.to_string(),
        r#type: rule.kind.name().to_owned(),
        expression: if is_rollout { String::new() } else { rule.expression.to_owned() },
        change: tables.changes().rollout_id(entry.key.name()).filter(|_| is_rollout),
    }
}

fn without_expression(rule: GrayRule) -> GrayRule {
    GrayRule { expression: String::new(), ..rule }
}
