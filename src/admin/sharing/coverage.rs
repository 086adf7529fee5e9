//! Finds the edits that would leave a link without its source. The parameter `force` decides about
//! them: `true` commits the edit, `false` rejects it, and without it the response has a warning.

use crate::coded_error::coded_error_reply;
use crate::controllers::control;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::IntoOutcome;
use nacre_api::http_api::{Api, Outcome};
use nacre_control::link_problems::link_problem;
use nacre_control::mirrors::local_status;
use nacre_messages::reason;
use nacre_messages::reasons::Reason;
use nacre_proto::code::Code;
use nacre_runtime::executor::{now, sleep};
use nacre_shards::config::sharing::coverage::Dependents;
use nacre_shards::config::sharing::record::{Edit, Export, Link, LinkSource, Side};
use nacre_shards::config::sharing::rules::RuleSet;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_transport::http1::{StatusCode, reply};
use serde_json::{Value, json};
use std::time::Duration;

/// How long a new link waits for an export that may just have been created at a mirror's origin.
const ORIGIN_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What an edit would leave without a source.
pub enum Risk {
    /// These links and sites use what the namespace would no longer export.
    CutsOff { dependents: Dependents, namespace: String },
    /// The reason why a source cannot supply the link.
    NotExported(Reason),
}

impl Risk {
    fn to_reason(&self) -> Reason {
        match self {
            Self::CutsOff { dependents, namespace } => {
                let names = describe_dependents(dependents);
                let [links, roles] = [&dependents.links, &dependents.roles]
                    .map(|it| Vec::from_iter(it.iter().map(String::as_str)).join(", "));
                reason!(
                    DependentsCutOff,
                    "{names:.400} would lose services or configs of {namespace}",
                    links,
                    roles,
                    namespace
                )
            }
            Self::NotExported(problem) => problem.clone(),
        }
    }

    fn to_refusal(&self) -> reply::Reply {
        let risk = self.to_reason();
        let error = match self {
            Self::CutsOff { .. } => {
                let text = format!(
                    "{risk}: keep the current consumers, patterns and options, or use --force \
                     (force=true)"
                );
                CallError::new(ErrorKind::Conflict, Code::ResourceConflict, text)
            }
            Self::NotExported(_) => {
                CallError::invalid(format!("{risk}: export it first, or use --force"))
            }
        };
        coded_error_reply(&error, &reason!(ForceRequired, "{risk}").with_cause(risk))
    }

    fn into_warning(self) -> String {
        match self {
            Self::CutsOff { dependents, namespace } => {
                let names = describe_dependents(&dependents);
                format!("{names:.400} lost services or configs of {namespace}")
            }
            Self::NotExported(problem) => problem.text,
        }
    }
}

fn describe_dependents(dependents: &Dependents) -> String {
    let links = dependents.links.iter().map(|link| format!("link {link}"));
    let roles = dependents.roles.iter().map(|role| format!("site role {role}"));
    Vec::from_iter(links.chain(roles)).join(", ")
}

/// Runs `commit`, unless `find_risk` finds one and the request has `force=false`.
pub async fn commit_with_risk(
    input: &Input<'_>,
    force: Option<bool>,
    find_risk: impl Future<Output = Option<Risk>>,
    commit: impl Future<Output = Result<Value, CallError>>,
) -> Outcome {
    let risk = if force == Some(true) { None } else { find_risk.await };
    let Some(risk) = risk else { return commit.await.into_outcome(input) };
    if force == Some(false) {
        return Ok(risk.to_refusal());
    }

    let data = commit.await?;
    let warning = risk.into_warning();
    tracing::warn!(
        target: "nacre::sharing", client = %input.source, warning,
        "an edit has left a link or a site without a source; force=false would reject it"
    );

    let body =
        format!(r#"{{"code":0,"message":"success","data":{data},"warning":{}}}"#, json!(warning));
    Ok(reply::json(StatusCode::OK, body))
}

/// The links and sites that may lose something when `namespace` has only the exports `new`.
pub fn find_dependents(rules: &RuleSet, namespace: &str, new: &[&Export]) -> Option<Risk> {
    let dependents = rules.cut_dependents(namespace, new);
    let is_risky = !dependents.links.is_empty() || !dependents.roles.is_empty();
    is_risky.then(|| Risk::CutsOff { dependents, namespace: namespace.to_owned() })
}

pub async fn find_risk(api: &Api, edit: &Edit) -> Option<Risk> {
    let rules = api.tables.sharing().rules();
    let (_, namespace, name) = edit.target_record();
    let exports = rules.exports_of(namespace).iter().map(|it| &**it);

    let new = match edit {
        Edit::PutLink { link } => return find_missing_export(api, &rules, link).await,
        Edit::Delete { side: Side::Link, .. } => return None,
        Edit::Delete { side: Side::Export, .. } => None,
        Edit::PutExport { export } => Some(export.clone()),
        Edit::ChangeConsumers { change } => {
            let old = exports.clone().find(|it| it.header.name == name);
            old.map(|old| old.with_consumer_change(change))
        }
    };

    let remaining = exports.filter(|it| it.header.name != name).chain(&new);
    find_dependents(&rules, namespace, &Vec::from_iter(remaining))
}

async fn find_missing_export(api: &Api, rules: &RuleSet, link: &Link) -> Option<Risk> {
    // The state machine rejects the other sources, even with force.
    for source in link.sources.iter().filter(|it| rules.is_exported_for_link(link, it)) {
        if let Some(problem) = find_problem(api, link, source).await {
            return Some(Risk::NotExported(problem));
        }
    }
    None
}

/// An origin that this node has never read has no problem, so a site can act while it is down.
async fn find_problem(api: &Api, link: &Link, source: &LinkSource) -> Option<Reason> {
    let deadline = now() + ORIGIN_TIMEOUT;
    loop {
        let sharing = api.tables.sharing().load_full();
        let problem = link_problem(&sharing, link, source);

        let is_confirmed = problem.is_none() && sharing.origin_exports(&source.namespace).is_some();
        let may_change = sharing.rules.mirror(&source.namespace).is_some()
            && local_status(control(api), &source.namespace).is_none_or(|it| it.state != "stale");
        if is_confirmed || !may_change || now() >= deadline {
            return problem;
        }
        sleep(POLL_INTERVAL).await;
    }
}
