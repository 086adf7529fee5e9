//! Lists, writes and deletes exports and links, the rules for sharing between namespaces.

use super::{coverage, valid_namespace};
use crate::controllers::control;
use bytes::Bytes;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_api::http_api::{Api, Outcome, identity};
use nacre_api::names;
use nacre_control::link_problems::link_problem;
use nacre_control::mirrors::gather_sites;
use nacre_messages::requests::{
    AddConsumers, GetSharing, PutExport, PutLink, RemoveConsumers, RuleParams,
};
use nacre_messages::sharing::{self as message, ExportRequest, LinkRequest, SharingRule};
use nacre_messages::sites::ExportReader;
use nacre_node::jobs;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_node::telemetry::counter::Counter;
use nacre_proto::code::Code;
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind};
use nacre_shards::config::sharing::Sharing;
use nacre_shards::config::sharing::record::{
    ConsumerChange, DEFAULT_STABLE_SECONDS, Edit, Export, Header, Kind, Link, LinkSource, Mode,
    ROLE_PREFIX, Side, TrailingFlag, TrailingText,
};
use nacre_shards::config::sharing::rules::RuleSet;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::durable::sharing;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::validate::read::check_ready;
use serde_json::Value;
use std::collections::BTreeSet;

type JsonResult = Result<Value, CallError>;

pub fn user_name(input: &Input<'_>) -> String {
    input.claims.as_ref().map(|claims| claims.user.name.to_string()).unwrap_or_default()
}

fn header(
    api: &Api,
    input: &Input<'_>,
    rule: &RuleParams,
    fields: [String; 4],
) -> Result<Header, CallError> {
    let [kind, group, pattern, comment] = fields;
    let invalid = || CallError::invalid("invalid kind: expected service or config");
    Ok(Header {
        namespace: valid_namespace(&rule.namespace)?.to_owned(),
        name: rule.name.clone(),
        kind: Kind::from_name(&kind).ok_or_else(invalid)?,
        group,
        pattern,
        comment,
        user: user_name(input),
        modified_ms: api.authenticator.now().unix_ms,
        revision: 0,
    })
}

pub async fn put_export(api: &Api, input: &Input<'_>, PutExport { rule }: PutExport) -> Outcome {
    let body: ExportRequest = input.json_body()?;
    let header =
        header(api, input, &rule, [body.kind, body.group_name, body.pattern, body.comment])?;
    let namespaces = body.consumers.iter().flat_map(|it| names::split(it)).map(str::to_owned);
    let roles = body.roles.iter().flat_map(|it| names::split(it));
    let consumers: BTreeSet<_> =
        namespaces.chain(roles.map(|it| [ROLE_PREFIX, it].concat())).collect();
    let export = Export {
        header,
        consumers: consumers.into_iter().collect(),
        rollouts_ignore_consumers: body.count_in_rollouts == Some(false),
        includes_dubbo: TrailingFlag(body.dubbo),
        dubbo_interfaces: TrailingText(body.dubbo_interfaces),
    };
    commit_edit(api, input, &rule, Edit::PutExport { export }).await
}

pub async fn add_consumers(api: &Api, input: &Input<'_>, request: AddConsumers) -> Outcome {
    change_consumers(api, input, &request.rule, &request.consumers, "").await
}

pub async fn remove_consumers(api: &Api, input: &Input<'_>, request: RemoveConsumers) -> Outcome {
    change_consumers(api, input, &request.rule, "", &request.consumers).await
}

async fn change_consumers(
    api: &Api,
    input: &Input<'_>,
    rule: &RuleParams,
    added: &str,
    removed: &str,
) -> Outcome {
    let change = ConsumerChange {
        namespace: valid_namespace(&rule.namespace)?.to_owned(),
        name: rule.name.clone(),
        added: names::split(added).map(str::to_owned).collect(),
        removed: names::split(removed).map(str::to_owned).collect(),
        user: user_name(input),
        modified_ms: api.authenticator.now().unix_ms,
    };
    commit_edit(api, input, rule, Edit::ChangeConsumers { change }).await
}

pub async fn put_link(api: &Api, input: &Input<'_>, PutLink { rule }: PutLink) -> Outcome {
    let body: LinkRequest = input.json_body()?;
    let mode = body.mode.map_or(Some(Mode::Fallback), |mode| Mode::from_name(&mode));
    let sources = body.sources.into_iter().map(|source| LinkSource {
        site: String::new(),
        namespace: source.namespace_id,
        group: source.group_name.unwrap_or_default(),
    });
    let link = Link {
        header: header(
            api,
            input,
            &rule,
            [body.kind, body.group_name, body.pattern, body.comment],
        )?,
        sources: sources.collect(),
        mode: mode.ok_or_else(|| CallError::invalid("invalid mode: expected fallback or merge"))?,
        min_available: body.min_available.unwrap_or(1),
        stable_seconds: body.stable_seconds.unwrap_or(DEFAULT_STABLE_SECONDS),
        bypasses_approval: body.bypass_approval,
        includes_dubbo: body.dubbo,
    };
    commit_edit(api, input, &rule, Edit::PutLink { link }).await
}

pub async fn delete_export_or_link(
    api: &Api,
    input: &Input<'_>,
    rule: &RuleParams,
    side: Side,
) -> Outcome {
    let (namespace, name) = (valid_namespace(&rule.namespace)?.to_owned(), rule.name.clone());
    commit_edit(api, input, rule, Edit::Delete { side, namespace, name }).await
}

async fn commit_edit(api: &Api, input: &Input<'_>, rule: &RuleParams, edit: Edit) -> Outcome {
    if api.info.database.is_some() {
        return Err(CallError::invalid(
            "exports and links require the embedded store, not an external database",
        ));
    }
    let all = Resource::Item {
        namespace: valid_namespace(&rule.namespace)?,
        group: "",
        kind: ResourceKind::Config,
        name: "",
    };
    // Only links are checked with the external policy service, because they change what a namespace
    // serves. Exports need no check: each read is also authorized against the source namespace.
    if edit.target_record().0 == Side::Link && !input.namespace_access.allows(Action::Write, &all) {
        return Err(identity::denial_to_error(Denial::PolicyDenied));
    }
    edit.validate().map_err(CallError::invalid)?;
    if let Edit::PutExport { export } = &edit {
        export.check_dubbo_interfaces().map_err(CallError::invalid)?;
    }
    let RuleParams { revision, force, .. } = *rule;

    // A request to create an export replaces none.
    let is_new_export = edit.target_record().0 == Side::Export && revision == Some(0);
    let risk = async { if is_new_export { None } else { coverage::find_risk(api, &edit).await } };

    let command = sharing::edit_command(revision, edit.clone());
    coverage::commit_with_risk(input, force, risk, commit_sharing_command(api, command)).await
}

/// Commits an edit of an export, link, site or mirror.
pub async fn commit_sharing_command(api: &Api, command: Bytes) -> JsonResult {
    match api.call_shard(Call::Propose(command)).await? {
        CallResult::Proposed(Ok(CommandReply::Done { .. })) => Ok(true.into()),
        CallResult::Proposed(Ok(CommandReply::Rejected(rejection))) => {
            let kind = match rejection.code {
                Code::ResourceNotFound => ErrorKind::NotFound,
                Code::ResourceConflict => ErrorKind::Conflict,
                Code::ApprovalRequired => ErrorKind::Forbidden,
                Code::OverThreshold => {
                    api.metrics.inc(Counter::LimitSharing);
                    ErrorKind::TooLarge
                }
                _ => ErrorKind::Invalid,
            };
            Err(CallError::new(kind, rejection.code, rejection.text))
        }
        CallResult::Proposed(Err(uncommitted)) => Err(uncommitted.into()),
        other => Err(unexpected_result(&other)),
    }
}

pub async fn list_exports_and_links(
    api: &Api,
    _: &Input<'_>,
    request: GetSharing,
) -> Result<Json<message::Sharing>, CallError> {
    check_ready(&api.tables)?;
    let sharing = api.tables.sharing().load_full();
    let namespace = valid_namespace(&request.namespace)?.to_owned();

    let has_roles = sharing.rules.exports_of(&namespace).iter().any(|it| it.roles().count() > 0);
    let sites = match has_roles && control(api).sites.is_some() {
        true => gather_sites(control(api)).await?,
        false => Default::default(),
    };

    let render = move || {
        let rules = &sharing.rules;
        let mut offers: Vec<_> = rules.exports().filter(|it| it.allows(&namespace)).collect();
        offers.sort_by_key(|it| (&it.header.namespace, &it.header.name));
        Json::new(&message::Sharing {
            exports: rules
                .exports_of(&namespace)
                .iter()
                .map(|it| export(rules, it, &sites.readers))
                .collect(),
            links: rules.links_of(&namespace).iter().map(|it| link(&sharing, it)).collect(),
            offers: offers.iter().map(|it| rule(&it.header, it.includes_dubbo.0)).collect(),
            silent: sites.silent,
        })
    };
    Ok(jobs::run("search", render).await?)
}

fn rule(header: &Header, dubbo: bool) -> SharingRule {
    let Header { namespace, name, kind, group, pattern, comment, user, modified_ms, revision } =
        header.clone();
    SharingRule {
        namespace_id: namespace,
        name,
        kind: kind.name().to_owned(),
        group_name: group,
        pattern,
        comment,
        user,
        modify_time: modified_ms,
        revision,
        dubbo,
    }
}

fn export(rules: &RuleSet, export: &Export, readers: &[ExportReader]) -> message::Export {
    let readers = readers.iter().filter(|it| {
        it.namespace_id == export.header.namespace && export.roles().any(|role| role == it.role)
    });
    let dependents = rules.dependent_links(export).map(|link| {
        let SharingRule { namespace_id, name, group_name, pattern, .. } = rule(&link.header, false);
        message::DependentLink { namespace_id, name, group_name, pattern }
    });
    message::Export {
        rule: rule(&export.header, export.includes_dubbo.0),
        consumers: export
            .consumers
            .iter()
            .filter(|it| !it.starts_with(ROLE_PREFIX))
            .cloned()
            .collect(),
        roles: export.roles().map(str::to_owned).collect(),
        dubbo_interfaces: export.dubbo_interfaces.0.clone(),
        count_in_rollouts: Some(!export.rollouts_ignore_consumers),
        dependents: dependents.collect(),
        readers: readers.cloned().collect(),
    }
}

fn link(sharing: &Sharing, link: &Link) -> message::Link {
    let sources = link.sources.iter().map(|source| {
        let problem = link_problem(sharing, link, source);
        message::LinkSource {
            source: message::Source {
                namespace_id: source.namespace.clone(),
                group_name: source.group.clone(),
            },
            exported: problem.is_none(),
            problem: problem.as_ref().map(ToString::to_string),
            coded_problem: problem,
        }
    });
    message::Link {
        rule: rule(&link.header, link.includes_dubbo),
        sources: sources.collect(),
        mode: link.mode.name().to_owned(),
        min_available: link.min_available,
        stable_seconds: link.stable_seconds,
        bypass_approval: link.bypasses_approval,
    }
}
