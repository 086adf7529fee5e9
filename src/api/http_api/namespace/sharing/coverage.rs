//! Rejects the edits that would leave a link without its source, unless they are forced.

use crate::http_api::namespace::sites::local_status;
use crate::http_api::{Api, CallError};
use nacre_proto::code::Code;
use nacre_runtime::executor::{now, sleep};
use nacre_shards::config::sharing::record::{Edit, Export, Link, LinkSource, Side};
use nacre_shards::config::sharing::rules::RuleSet;
use nacre_shards::message::result::ErrorKind;
use std::time::Duration;

/// How long a new link waits for an export that may just have been created at a mirror's origin.
const ORIGIN_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Fails if a link or a site may lose something when `namespace` has only the exports `new`.
pub fn check_dependents(
    rules: &RuleSet,
    namespace: &str,
    new: &[&Export],
) -> Result<(), CallError> {
    let cut = Vec::from_iter(rules.cut_dependents(namespace, new)).join(", ");
    if cut.is_empty() {
        return Ok(());
    }

    let text = format!(
        "{cut:.400} would lose services or configs of {namespace}: keep the current consumers, \
         patterns and options, or use --force (force=true)"
    );
    Err(CallError::new(ErrorKind::Conflict, Code::ResourceConflict, text))
}

pub async fn check_edit(api: &Api, edit: &Edit) -> Result<(), CallError> {
    let rules = api.tables.sharing().rules();
    let (_, namespace, name) = edit.target_record();
    let exports = rules.exports_of(namespace).iter().map(|it| &**it);

    let new = match edit {
        Edit::PutLink { link } => return check_link(api, &rules, link).await,
        Edit::Delete { side: Side::Link, .. } => return Ok(()),
        Edit::Delete { side: Side::Export, .. } => None,
        Edit::PutExport { export } => Some(export.clone()),
        Edit::ChangeConsumers { change } => {
            let old = exports.clone().find(|it| it.header.name == name);
            old.map(|old| old.with_consumer_change(change))
        }
    };

    let remaining = exports.filter(|it| it.header.name != name).chain(&new);
    check_dependents(&rules, namespace, &Vec::from_iter(remaining))
}

async fn check_link(api: &Api, rules: &RuleSet, link: &Link) -> Result<(), CallError> {
    // The state machine rejects the other sources, even with force.
    for source in link.sources.iter().filter(|it| rules.is_exported_for_link(link, it)) {
        if let Some(problem) = find_problem(api, link, source).await {
            return Err(CallError::invalid(format!("{problem}: export it first, or use --force")));
        }
    }
    Ok(())
}

/// An origin that this node has never read has no problem, so a site can act while it is down.
async fn find_problem(api: &Api, link: &Link, source: &LinkSource) -> Option<String> {
    let deadline = now() + ORIGIN_TIMEOUT;
    loop {
        let sharing = api.tables.sharing().load_full();
        let problem = sharing.link_problem(link, source);

        let is_confirmed = problem.is_none() && sharing.origin_exports(&source.namespace).is_some();
        let may_change = sharing.rules.mirror(&source.namespace).is_some()
            && local_status(api, &source.namespace).is_none_or(|it| it.state != "stale");
        if is_confirmed || !may_change || now() >= deadline {
            return problem;
        }
        sleep(POLL_INTERVAL).await;
    }
}
